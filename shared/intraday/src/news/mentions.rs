//! The mention buckets: how many items mention a symbol, by hour of publication.
//!
//! When an item gets a new head, the old head's mentions are subtracted and the new one's added, under the
//! lock of the item's row. A bucket that reaches zero is kept: deleting it could lose a count that another
//! item is about to add.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, DurationRound, TimeDelta, Utc};
use sqlx::PgConnection;
use tailcar::fault::FaultPoint;

use super::rows::{Collected, Head, RevisionRef};
use crate::explain::revise::Mention;

/// A symbol and an hour of publication.
type MentionBucket = (String, DateTime<Utc>);

/// Counts the mentions of a revision if it is the head. Its findings are already written.
///
/// Returns those of the old head and of the new one.
pub(super) async fn count(
    tx: &mut PgConnection,
    revision: &RevisionRef,
    collected: &Collected,
    head: &Head,
) -> Result<Vec<Mention>, sqlx::Error> {
    let item_id = &revision.item_id;
    let dated = |symbols: Vec<String>, at| symbols.into_iter().map(|symbol| (symbol, at)).collect::<Vec<_>>();
    let removed = match head {
        Head::Newer => return Ok(Vec::new()),
        Head::First => Vec::new(),
        Head::Replaced { revision, published_at, .. } => {
            dated(symbols(&mut *tx, item_id, revision).await?, *published_at)
        }
    };
    let added = dated(symbols(&mut *tx, item_id, &revision.revision).await?, collected.published_at);
    add(tx, &changes(&buckets(&removed), &buckets(&added))).await?;
    Ok([removed, added].concat())
}

/// Counts the symbols that are new to `head`. Call it before their findings are written.
pub(super) async fn count_further(
    tx: &mut PgConnection,
    head: &RevisionRef,
    mentions: &[Mention],
) -> Result<(), sqlx::Error> {
    let counted = symbols(&mut *tx, &head.item_id, &head.revision).await?;
    let further = buckets(mentions).into_iter().filter(|(symbol, _)| !counted.contains(symbol));
    add(tx, &further.map(|bucket| (bucket, 1)).collect()).await
}

fn buckets(mentions: &[Mention]) -> BTreeSet<MentionBucket> {
    // Rounding fails only for years that nanoseconds cannot count.
    let hour = |at: DateTime<Utc>| at.duration_trunc(TimeDelta::hours(1)).unwrap_or(at);
    mentions.iter().map(|(symbol, at)| (symbol.clone(), hour(*at))).collect()
}

/// By how much each bucket changes. Unchanged ones are left out.
fn changes(
    removed: &BTreeSet<MentionBucket>,
    added: &BTreeSet<MentionBucket>,
) -> BTreeMap<MentionBucket, i32> {
    let lost = removed.difference(added).map(|bucket| (bucket.clone(), -1));
    let gained = added.difference(removed).map(|bucket| (bucket.clone(), 1));
    lost.chain(gained).collect()
}

async fn symbols(tx: &mut PgConnection, item_id: &str, revision: &str) -> Result<Vec<String>, sqlx::Error> {
    sqlx::query_scalar!(
        r#"
        -- news::mentions::symbols
        select distinct symbol
          from news_finding
         where item_id = $1
           and revision = $2
        "#,
        item_id,
        revision,
    )
    .fetch_all(tx)
    .fault_point("news::mentions::symbols")
    .await
}

/// Changes each bucket by one, in the order of their key, so that two jobs cannot deadlock.
async fn add(tx: &mut PgConnection, changes: &BTreeMap<MentionBucket, i32>) -> Result<(), sqlx::Error> {
    let (symbols, hours): (Vec<_>, Vec<_>) = changes.keys().cloned().unzip();
    sqlx::query!(
        r#"
        -- news::mentions::add
        insert into mention_bucket as bucket (symbol, bucket_start, mentions)
        -- The table's check would refuse a proposed row with -1, so 0 stands for it.
        select symbol, hour, greatest(count, 0)
          from unnest($1::text[], $2::timestamptz[], $3::integer[]) as change (symbol, hour, count)
         order by symbol, hour
            on conflict (symbol, bucket_start) do update
           set mentions = bucket.mentions + case excluded.mentions when 0 then -1 else 1 end
        "#,
        &symbols,
        &hours,
        &changes.values().copied().collect::<Vec<_>>(),
    )
    .execute(tx)
    .fault_point("news::mentions::add")
    .await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(buckets: &[(&str, &str)]) -> BTreeSet<MentionBucket> {
        let bucket = |(symbol, hour): &(&str, &str)| ((*symbol).to_owned(), hour.parse().unwrap());
        buckets.iter().map(bucket).collect()
    }

    #[test]
    fn bucket_of_both_heads_stays_as_it_is() {
        let old = set(&[("AAPL", "2018-04-04T13:00:00Z"), ("AMD", "2018-04-04T13:00:00Z")]);
        let new = set(&[("AAPL", "2018-04-04T13:00:00Z"), ("TSLA", "2018-04-04T13:00:00Z")]);
        let changed: Vec<_> = changes(&old, &new).into_iter().map(|((symbol, _), by)| (symbol, by)).collect();
        assert_eq!(changed, [("AMD".to_owned(), -1), ("TSLA".to_owned(), 1)]);
    }

    #[test]
    fn item_counts_in_its_hour_of_publication() {
        let published_at = "2018-04-04T13:59:59Z".parse().unwrap();
        let expected = set(&[("AAPL", "2018-04-04T13:00:00Z")]);
        assert_eq!(buckets(&[("AAPL".to_owned(), published_at)]), expected);
    }
}
