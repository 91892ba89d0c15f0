//! Computes the expected results of a market again from its committed bars and texts, and compares them with
//! the rows that the components wrote.
//!
//! This finds triggers, findings, mentions and explanations that are missing, duplicated or outdated. Call it
//! when all jobs are finished and only stale ones are dead.

use std::collections::{BTreeMap, BTreeSet};

use audit::Miscounted;
use intraday::config::Config;
use intraday::news::extraction::rules::RulesExtractor;
use intraday::news::extraction::{Finding, segments};
use intraday::price::triggers::{Close, Closes, TriggerKey, scan};
use rust_decimal::Decimal;
use sqlx::PgPool;

use crate::Result;

/// The dataset of a [`crate::market::Market`].
pub const DATASET: &str = "us8";

/// A finding without its number within the segment.
type Found = (String, String, i32, String, String, Decimal, String);

/// Describes every difference between the rows in `db` and the expected results. `configuration` is the text
/// of the functions' configuration.
pub async fn wrong(db: &PgPool, configuration: &str) -> Result<Vec<String>> {
    let config = Config::load(configuration).map_err(|errors| errors.to_string())?;
    let mut wrong = contradictions(db).await?;
    let (computed, written) = (computed_triggers(db, &config).await?, written_triggers(db).await?);
    if computed != written {
        wrong.push(format!("triggers: found {written:?}, expected {computed:?}"));
    }
    let (computed, written) = (computed_findings(db, &config).await?, written_findings(db).await?);
    if computed != written {
        wrong.push(format!("findings: found {written:?}, expected {computed:?}"));
    }
    if config.datasets.iter().any(|dataset| dataset.triggers.publish_to.is_some())
        && !is_all_published(db).await?
    {
        wrong.push("the published events do not match the triggers".to_owned());
    }
    Ok(wrong)
}

/// Whether each numbered event is in the outbox once, and exactly the live triggers are announced.
async fn is_all_published(db: &PgPool) -> Result<bool> {
    let query = "select coalesce(sum(event_count), 0) = (select count(*) from integration_event) \
                    and coalesce(bool_and(announced = (withdrawn_at is null)), true) from price_trigger";
    Ok(sqlx::query_scalar(query).fetch_one(db).await?)
}

/// Finds missing jobs, wrong counts, and triggers without exactly one current explanation.
pub async fn contradictions(db: &PgPool) -> Result<Vec<String>> {
    let implied = audit::implied_jobs(db, DATASET).await?;
    let absent = audit::absent(db, &implied).await?;
    let miscounted = audit::miscounted(db).await?;
    let mut found = Vec::new();
    if !absent.is_empty() {
        found.push(format!("{} jobs that follow from the committed rows are missing", absent.len()));
    }
    if miscounted != Miscounted::default() {
        found.push(format!("effects contradict each other: {miscounted:?}"));
    }
    Ok(found)
}

/// The reference close and the crossing close of each trigger.
type Triggers = BTreeMap<TriggerKey, (Decimal, Decimal)>;

async fn computed_triggers(db: &PgPool, config: &Config) -> Result<Triggers> {
    let rows: Vec<(String, _, _, Decimal)> = sqlx::query_as(
        "select symbol, window_start, session_date, close from price_bar \
           join collection_window using (dataset, window_start) \
          where dataset = $1 and not backfilled and not from_backfill order by symbol, window_start",
    )
    .bind(DATASET)
    .fetch_all(db)
    .await?;
    let mut closes = Closes::new();
    for (symbol, at, session, price) in rows {
        closes.entry(symbol).or_default().push(Close { at, session, price });
    }
    let dataset = config.dataset(DATASET).ok_or("the configuration has another dataset")?;
    let follow = scan::triggers(&closes, dataset);
    Ok(follow.into_iter().map(|(key, (values, _))| (key, (values.reference_close, values.close))).collect())
}

async fn written_triggers(db: &PgPool) -> Result<Triggers> {
    let rows: Vec<(String, String, String, _, Decimal, Decimal)> = sqlx::query_as(
        "select symbol, rule, direction, window_start, reference_close, close from price_trigger \
          where dataset = $1 and withdrawn_at is null",
    )
    .bind(DATASET)
    .fetch_all(db)
    .await?;
    let read = |(symbol, rule, direction, at, reference, close): (_, String, String, _, _, _)| {
        Some((TriggerKey::read(symbol, &rule, &direction, at)?, (reference, close)))
    };
    Ok(rows.into_iter().filter_map(read).collect())
}

/// A market's items have headlines but no text.
async fn computed_findings(db: &PgPool, config: &Config) -> Result<BTreeSet<Found>> {
    let texts: Vec<(String, String, String)> =
        sqlx::query_as("select item_id, revision, title from news_revision").fetch_all(db).await?;
    let extractor = RulesExtractor::new(config);
    let mut computed = BTreeSet::new();
    for (item, revision, title) in texts {
        for finding in extractor.findings(&segments::split(&title, ""), &[]) {
            computed.insert(found(&item, &revision, finding)?);
        }
    }
    Ok(computed)
}

fn found(item: &str, revision: &str, finding: Finding) -> Result<Found> {
    let segment = i32::try_from(finding.segment)?;
    let kind = finding.kind.as_str().to_owned();
    Ok((
        item.to_owned(),
        revision.to_owned(),
        segment,
        finding.symbol,
        kind,
        finding.confidence.normalize(),
        finding.matched,
    ))
}

async fn written_findings(db: &PgPool) -> Result<BTreeSet<Found>> {
    let rows: Vec<Found> = sqlx::query_as(
        "select item_id, revision, segment_index, symbol, event_kind, confidence, matched from news_finding",
    )
    .fetch_all(db)
    .await?;
    let count = rows.len();
    let distinct: BTreeSet<Found> = rows
        .into_iter()
        .map(|(a, b, c, d, e, confidence, g)| (a, b, c, d, e, confidence.normalize(), g))
        .collect();
    if distinct.len() == count { Ok(distinct) } else { Err("a finding was written twice".into()) }
}
