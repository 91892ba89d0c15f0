//! Has explanations revised when the news about their symbol change.
//!
//! A news job cannot see a trigger that is not committed yet, nor can that trigger's explain job see uncommitted news.
//! So both lock the symbol before they read, and whichever comes second sees the other.

use std::collections::BTreeSet;

use chrono::{DateTime, Utc};
use sqlx::PgConnection;
use tailcar::FaultPoint;

use super::Subject;
use super::choice::Scope;
use super::relevance::{AFTER_MAX, CLOSED_MAX, Period};
use super::trigger::{MARKET, TriggerKey};
use crate::config::Config;

/// The first key of our advisory locks: "news" in ASCII.
const LOCK_CLASS: i32 = 0x6e65_7773;

/// A symbol, and when a text about it was published.
pub type Mention = (String, DateTime<Utc>);

/// A headline, and when it was published.
pub type Title = (String, DateTime<Utc>);

/// Locks the news about `symbols` until the transaction ends.
pub(super) async fn lock_news(
    tx: &mut PgConnection,
    config: &Config,
    symbols: &[&str],
) -> Result<(), sqlx::Error> {
    // A model that chooses may be shown any headline, so all news share one lock.
    let symbols = if config.chooser().is_some() { &[MARKET] } else { symbols };
    sqlx::query!(
        r#"
        -- explain::revise::lock_news
        -- Symbols share 64 locks: a text may name thousands, and the server's lock table is small.
        select count(pg_advisory_xact_lock($1, stripe))
          from (select distinct hashtext(symbol) & 63 as stripe from unnest($2::text[]) as symbol order by 1) as stripes
        "#,
        LOCK_CLASS,
        symbols as &[&str],
    )
    .fetch_one(tx)
    .fault_point("explain::revise::lock_news")
    .await?;
    Ok(())
}

/// The triggers whose evidence changes because this transaction adds or removes an item's `titles` and `mentions`.
pub async fn affected(
    tx: &mut PgConnection,
    config: &Config,
    titles: &[Title],
    mentions: &[Mention],
) -> Result<BTreeSet<Subject>, sqlx::Error> {
    if config.chooser().is_none() {
        return of_symbols(tx, config, mentions).await;
    }
    lock_news(tx, config, &[]).await?;
    let found: Vec<String> = mentions.iter().map(|(symbol, _)| symbol.clone()).collect();
    let mut shown_for = Vec::new();
    for (title, published_at) in titles {
        for dataset in &config.datasets {
            let mut symbols = moved(tx, &dataset.name, *published_at).await?;
            symbols.retain(|symbol| Scope::new(dataset, symbol).relation(title, &found).is_some());
            shown_for.extend(symbols.into_iter().map(|symbol| (symbol, *published_at)));
        }
    }
    of_symbols(tx, config, &shown_for).await
}

/// The symbols with a trigger for which news of this time may count.
async fn moved(
    tx: &mut PgConnection,
    dataset: &str,
    published_at: DateTime<Utc>,
) -> Result<Vec<String>, sqlx::Error> {
    sqlx::query_scalar!(
        r#"
        -- explain::revise::moved
        select distinct symbol
          from price_trigger
         where dataset = $1
           -- Anywhere on earth.
           and session_date between $2::date - 1 and $3::date + 1
           and withdrawn_at is null
        "#,
        dataset,
        (published_at - AFTER_MAX).date_naive(),
        (published_at + CLOSED_MAX).date_naive(),
    )
    .fetch_all(tx)
    .fault_point("explain::revise::moved")
    .await
}

async fn of_symbols(
    tx: &mut PgConnection,
    config: &Config,
    mentions: &[Mention],
) -> Result<BTreeSet<Subject>, sqlx::Error> {
    if mentions.is_empty() {
        return Ok(BTreeSet::new());
    }
    let datasets: Vec<&str> = config.datasets.iter().map(|dataset| dataset.name.as_str()).collect();
    let (symbols, times): (Vec<&str>, Vec<_>) =
        mentions.iter().map(|(symbol, at)| (symbol.as_str(), *at)).unzip();
    lock_news(tx, config, &symbols).await?;
    let rows = sqlx::query!(
        r#"
        -- explain::revise::affected
        select dataset, trigger.symbol, rule, direction, window_start, revision, published_at as "published_at!"
          from unnest($2::text[], $3::timestamptz[]) as mention (symbol, published_at)
         cross join lateral (select dataset, symbol, rule, direction, window_start, revision
                               from price_trigger
                              where dataset = any ($1)
                                and symbol = mention.symbol
                                and window_start between published_at - $4::interval and published_at + $5::interval
                                and withdrawn_at is null
                             offset 0) as trigger
        "#,
        &datasets as &[&str],
        &symbols as &[&str],
        &times,
        AFTER_MAX as _,
        CLOSED_MAX as _,
    )
    .fetch_all(tx)
    .fault_point("explain::revise::affected")
    .await?;
    let subjects = rows.into_iter().filter_map(|row| {
        let period = Period::around(config.dataset(&row.dataset)?, row.window_start);
        let key = TriggerKey::read(row.symbol, &row.rule, &row.direction, row.window_start)?;
        period.published.contains(&row.published_at).then_some(Subject {
            dataset: row.dataset,
            key,
            revision: row.revision,
        })
    });
    Ok(subjects.collect())
}
