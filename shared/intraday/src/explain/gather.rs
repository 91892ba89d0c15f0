//! Gathers the evidence around a trigger: its prices, the news about it, and what other symbols did.

use std::collections::BTreeSet;
use std::slice;

use chrono::{DateTime, Utc};
use rust_decimal::Decimal;
use sqlx::PgConnection;
use tailcar::fault::FaultPoint;

use super::causes::{Found, Move, most_telling};
use super::evidence::{Market, News, Price, Prices, TAGGED, TriggerEvidence};
use super::market::{Moves, Sample};
use super::relevance::{Period, Role};
use super::tone::Tone;
use super::trigger::{Context, MARKET, Rule, TriggerKey, Values};
use super::{Subject, closes, split};
use crate::config::calendar::WINDOW;
use crate::config::{Dataset, ExtendedHours};

/// How many minutes before the crossing the symbol's closes are shown.
const BEFORE_MINUTES: i32 = 10;

/// `values` and `context` come from the trigger's row. Earlier releases wrote no context.
pub async fn evidence(
    tx: &mut PgConnection,
    dataset: &Dataset,
    subject: &Subject,
    values: &Values,
    context: Option<Context>,
) -> Result<TriggerEvidence, sqlx::Error> {
    let key = &subject.key;
    let (threshold, after, market) = if let Some(context) = context {
        (context.threshold, context.confirmation, context.market)
    } else {
        let market = market(tx, dataset, key, values.reference_at).await?;
        (key.rule.floor(dataset).unwrap_or_default(), None, market)
    };
    let is_overnight =
        key.rule == Rule::PreviousClose && values.extended_hours != Some(ExtendedHours::AfterClose);
    let bars_of = if values.extended_hours.is_some() { &dataset.extended_name() } else { &dataset.name };
    let declared_split = dataset.triggers.split(&key.symbol, values.session).filter(|_| is_overnight);
    let before = before(tx, bars_of, key).await?;
    // A price that has got there bar by bar was not split.
    let is_gap =
        values.extended_hours.is_some() || before.iter().all(|price| price.at <= values.reference_at);
    let peers = market.peers(values.r#move()).filter(|_| !key.is_market()).cloned().collect();
    let prices = Prices {
        reference: Price { at: values.reference_at, close: values.reference_close },
        crossing: Price { at: key.at, close: values.close },
        extended_hours: values.extended_hours,
        change: values.r#move(),
        threshold,
        own_move: market.part().map(|part| values.r#move() - part),
        misses_close: key.rule == Rule::PreviousClose && !dataset.is_close(values.reference_at),
        split_adjusted: declared_split.is_some(),
        likely_split: split::likely(values.r#move()).filter(|_| is_overnight && is_gap && !key.is_market()),
        peers,
        before,
        after: after.into_iter().map(Price::from).collect(),
    };
    let instrument = dataset.instruments.iter().find(|instrument| instrument.symbol == key.symbol);
    let period = Period::around(dataset, key.at);
    let names = match instrument {
        Some(instrument) => instrument.names.clone(),
        None if key.is_market() => Vec::new(),
        None => former_names(tx, &key.symbol, &period).await?,
    };
    let mut found = Vec::new();
    for symbol in news_symbols(key, values.r#move(), &market) {
        found.extend(findings(tx, dataset, symbol, &period).await?);
    }
    let of = Move { dataset, key, values, threshold, market: &market, names: &names, period };
    Ok(TriggerEvidence {
        subject: subject.clone(),
        prices,
        news: most_telling(&of, &found),
        has_name: !names.is_empty(),
        market,
        choice: None,
    })
}

/// The symbols whose news are evidence for a trigger.
pub(super) fn news_symbols<'a>(key: &'a TriggerKey, change: Decimal, market: &'a Market) -> Vec<&'a str> {
    market.related(change).into_iter().filter(|_| !key.is_market()).chain([key.symbol.as_str()]).collect()
}

/// The names by which the rules found a symbol that has since left the configuration. Without them, a revision of
/// its explanation would not recognise the company in its headlines, and lose the cause.
async fn former_names(
    tx: &mut PgConnection,
    symbol: &str,
    period: &Period,
) -> Result<Vec<String>, sqlx::Error> {
    sqlx::query_scalar!(
        r#"
        -- explanation::gather::former_names
        select distinct name as "name!"
          from news_finding
          join news_item using (item_id, revision)
          join news_revision as text using (item_id, revision)
         cross join split_part(matched, ', ', 1) as name
         where symbol = $1 and text.published_at >= $2 and text.published_at < $3
           and coalesce(read_by, 'rules') = 'rules' and not starts_with(matched, $4) and ltrim(name, '$') <> symbol
         order by 1
        "#,
        symbol,
        period.published.start,
        period.published.end,
        TAGGED,
    )
    .fetch_all(tx)
    .fault_point("explanation::gather::former_names")
    .await
}

async fn before(tx: &mut PgConnection, dataset: &str, key: &TriggerKey) -> Result<Vec<Price>, sqlx::Error> {
    let minutes: Vec<_> = (1..=BEFORE_MINUTES).map(|minutes| key.at - WINDOW * minutes).collect();
    let closes = closes::read(tx, dataset, slice::from_ref(&key.symbol), &minutes).await?;
    Ok(closes.into_values().flatten().map(Price::from).collect())
}

pub(super) async fn market(
    tx: &mut PgConnection,
    dataset: &Dataset,
    key: &TriggerKey,
    since: DateTime<Utc>,
) -> Result<Market, sqlx::Error> {
    let sample = Sample::of(dataset.instruments.len()).with_benchmark(dataset.benchmark.as_deref());
    let symbols = dataset.instruments.iter().map(|instrument| &instrument.symbol);
    let symbols: Vec<_> = symbols.filter(|symbol| sample.contains(symbol)).cloned().collect();
    let minutes: BTreeSet<_> = [since, key.at].into_iter().flat_map(Moves::minutes).collect();
    let closes = closes::read(tx, &dataset.name, &symbols, &Vec::from_iter(minutes)).await?;
    Ok(Moves::between(sample, &closes, since, key.at)
        .beside(key, key.rule.floor(dataset).unwrap_or_default()))
}

/// The findings about `symbol` in the newest text of each item that was read.
async fn findings(
    tx: &mut PgConnection,
    dataset: &Dataset,
    symbol: &str,
    period: &Period,
) -> Result<Vec<Found>, sqlx::Error> {
    let findings = sqlx::query!(
        r#"
        -- explanation::gather::news
        select text.item_id, text.revision, text.feed, text.title, text.link, text.published_at, text.has_time, text.tags,
               finding.event_kind, finding.confidence, finding.matched, segment.body as passage,
               segment_index = 0 or coalesce(finding.read_by, 'rules') <> 'rules' as "is_main!"
          from news_finding as finding
          join news_item using (item_id, revision)
          join news_revision as text using (item_id, revision)
          join news_segment as segment using (item_id, revision, segment_index)
         where finding.symbol = $1
           and text.published_at >= $2
           and text.published_at < $3
           -- A company is the same in every dataset, but each has its own market.
           and ($4::text is null or text.dataset = $4)
           -- Most symbols have no news, and are done after this one look-up.
           and exists (select
                         from mention_bucket
                        where symbol = $1 and bucket_start > $2::timestamptz - interval '1 hour' and bucket_start < $3)
         order by text.published_at desc, text.item_id, finding.segment_index, finding.finding_index
        "#,
        symbol,
        period.published.start,
        period.published.end,
        (symbol == MARKET).then_some(&dataset.name),
    )
    .fetch_all(tx)
    .fault_point("explanation::gather::news")
    .await?;

    let found = findings.into_iter().map(|row| Found {
        symbol: symbol.to_owned(),
        news: News {
            item_id: row.item_id,
            revision: row.revision,
            feed: row.feed,
            title: row.title,
            link: row.link,
            published_at: row.published_at,
            time_unknown: !row.has_time,
            event_kind: row.event_kind,
            confidence: row.confidence,
            matched: row.matched,
            tone: Tone::Unclear,
            weight: Decimal::ZERO,
            role: Role::Mention,
            basis: None,
        },
        passage: row.passage,
        is_foreground: row.is_main,
        tags: row.tags,
    });
    Ok(found.collect())
}
