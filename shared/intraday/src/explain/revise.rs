//! Has explanations revised when the news about their symbol, or about one that it has moved with, change.
//!
//! A news job cannot see a trigger that is not committed yet, nor can that trigger's explain job see uncommitted news.
//! So both lock the symbol before they read, and whichever comes second sees the other.
//!
//! An explain job reads all the news of its period, so one for each headline of a catch-up would take quadratic time. Those
//! that are read within an [`Interval`] share one.

use std::collections::BTreeMap;

use chrono::{DateTime, TimeDelta, Utc};
use sqlx::PgConnection;
use sqlx::types::Json;
use tailcar::fault::FaultPoint;

use super::Subject;
use super::choice::Scope;
use super::evidence::Market;
use super::market::SAMPLE_SIZE;
use super::relevance::{AFTER_MAX, CLOSED_MAX, Period};
use super::trigger::{MARKET, TriggerKey};
use crate::config::Config;

/// The first key of our advisory locks: "news" in ASCII.
const LOCK_CLASS: i32 = 0x6e65_7773;
/// Bounds how late the news of a catch-up reach an explanation.
const INTERVAL_SECONDS_MAX: i64 = 128;

/// A part of a trigger's life. Each is as long as all before it, so a catch-up's explanations together read its news
/// about three times.
///
/// It is taken under the lock of the news, so a job that is due at its end sees all that were read within it.
#[derive(Clone, Copy, Debug)]
pub struct Interval {
    pub(super) age_at_end: TimeDelta,
    pub(super) end: DateTime<Utc>,
}

impl Interval {
    fn around(now: DateTime<Utc>, found_at: DateTime<Utc>) -> Self {
        let age = (now - found_at).num_seconds().max(0);
        let length = 1 << age.clamp(1, INTERVAL_SECONDS_MAX).ilog2();
        let age_at_end = TimeDelta::seconds((age / length + 1) * length);
        Self { age_at_end, end: found_at + age_at_end }
    }
}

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

/// The triggers whose evidence changes because this transaction adds or removes an item's `titles` and `mentions`, each
/// with its current interval.
pub async fn affected(
    tx: &mut PgConnection,
    config: &Config,
    titles: &[Title],
    mentions: &[Mention],
) -> Result<BTreeMap<Subject, Interval>, sqlx::Error> {
    let (chooses, found) =
        (config.chooser().is_some(), mentions.iter().map(|(symbol, _)| symbol.clone()).collect::<Vec<_>>());
    if found.is_empty() && !chooses {
        return Ok(BTreeMap::new());
    }
    lock_news(tx, config, &found.iter().map(String::as_str).collect::<Vec<_>>()).await?;
    let mut bears_on = mentions.to_vec();
    for dataset in config.datasets.iter().filter(|one| chooses || one.instruments.len() <= SAMPLE_SIZE) {
        for (title, published_at) in titles {
            // In a sampled market nothing is related, so only the symbol is read.
            let moved = sqlx::query!(
                r#"
                -- explain::revise::moved
                select distinct symbol, change as "change?", market as "market: Json<Market>"
                  from price_trigger
                  left join lateral (select move as change, context -> 'market' as market
                                      where context -> 'market' -> 'sampled' = 'false' and symbol <> $4) as whole on true
                 where dataset = $1
                   -- Anywhere on earth.
                   and session_date between $2::date - 1 and $3::date + 1
                   and withdrawn_at is null
                "#,
                dataset.name,
                (*published_at - AFTER_MAX).date_naive(),
                (*published_at + CLOSED_MAX).date_naive(),
                MARKET,
            );
            for row in moved.fetch_all(&mut *tx).fault_point("explain::revise::moved").await? {
                let whole = row.market.as_ref().zip(row.change);
                let related = whole.map_or_default(|(market, change)| market.related(change));
                if found.iter().any(|one| related.contains(&one.as_str()))
                    || chooses && Scope::new(dataset, &row.symbol).relation(title, &found).is_some()
                {
                    bears_on.push((row.symbol, *published_at));
                }
            }
        }
    }
    of_symbols(tx, config, &bears_on).await
}

async fn of_symbols(
    tx: &mut PgConnection,
    config: &Config,
    mentions: &[Mention],
) -> Result<BTreeMap<Subject, Interval>, sqlx::Error> {
    let datasets: Vec<&str> = config.datasets.iter().map(|dataset| dataset.name.as_str()).collect();
    let (symbols, times): (Vec<&str>, Vec<_>) =
        mentions.iter().map(|(symbol, at)| (symbol.as_str(), *at)).unzip();
    let rows = sqlx::query!(
        r#"
        -- explain::revise::affected
        select dataset, trigger.symbol, rule, direction, window_start, revision, published_at as "published_at!",
               created_at, clock_timestamp() as "now!"
          from unnest($2::text[], $3::timestamptz[]) as mention (symbol, published_at)
         cross join lateral (select dataset, symbol, rule, direction, window_start, revision, created_at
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
        let subject = Subject { dataset: row.dataset, key, revision: row.revision };
        period
            .published
            .contains(&row.published_at)
            .then(|| (subject, Interval::around(row.now, row.created_at)))
    });
    Ok(subjects.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_double_up_to_two_minutes_and_end_after_the_present() {
        let found_at = DateTime::UNIX_EPOCH;
        let end =
            |age_ms| Interval::around(found_at + TimeDelta::milliseconds(age_ms), found_at).end.timestamp();
        let ages_ms = [-5_000, 999, 1_000, 3_999, 4_000, 100_000, 128_000, 256_000, 1_000_000];
        assert_eq!(ages_ms.map(end), [1, 1, 2, 4, 8, 128, 256, 384, 1_024]);
    }
}
