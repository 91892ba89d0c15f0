//! A trigger's rounds, and the headlines of its period.

use std::future::ready;
use std::ops::Range;

use chrono::{DateTime, Utc};
use futures::{StreamExt, TryStreamExt};
use sqlx::PgConnection;
use sqlx::types::Json;
use tailcar::fault::FaultPoint;

use super::Round;
use super::rounds::Rounds;
use crate::explain::trigger::TriggerKey;

/// Bounds the memory. It counts only the items that are kept, or a busy wire would crowd out the evening's.
const ITEMS_MAX: usize = 20_000;

pub(super) struct State {
    pub revision: i32,
    pub rounds: Json<Rounds>,
    pub now: DateTime<Utc>,
}

/// The newest text of an item that was read.
#[derive(Clone, Debug)]
pub(super) struct Item {
    pub id: String,
    pub revision: String,
    pub feed: String,
    pub title: String,
    pub link: Option<String>,
    pub published_at: DateTime<Utc>,
    pub extracted_at: DateTime<Utc>,
    /// Those that it has findings about.
    pub symbols: Vec<String>,
}

/// Locks the row of a trigger, withdrawn or not.
pub(super) async fn lock(
    tx: &mut PgConnection,
    dataset: &str,
    key: &TriggerKey,
) -> Result<Option<State>, sqlx::Error> {
    sqlx::query_as!(
        State,
        r#"
        -- explain::choice::lock
        select revision, coalesce(choice, '{}') as "rounds!: Json<Rounds>", now() as "now!"
          from price_trigger
         where (dataset, symbol, rule, direction, window_start) = ($1, $2, $3, $4, $5)
           for update
        "#,
        dataset,
        key.symbol,
        key.rule.as_str(),
        key.direction.as_str(),
        key.at,
    )
    .fetch_optional(tx)
    .fault_point("explain::choice::lock")
    .await
}

/// Stores the `rounds` after `round`; `None` if that had ended before.
pub(super) async fn end_round(
    tx: &mut PgConnection,
    round: &Round,
    rounds: &Rounds,
) -> Result<Option<()>, sqlx::Error> {
    let ended = sqlx::query!(
        r#"
        -- explain::choice::end_round
        update price_trigger
           set choice = $6
         where (dataset, symbol, rule, direction, window_start) = ($1, $2, $3, $4, $5)
           and coalesce((choice -> 'ended')::bigint, 0) + 1 = $7
        "#,
        round.dataset,
        round.trigger.symbol,
        round.trigger.rule.as_str(),
        round.trigger.direction.as_str(),
        round.trigger.at,
        Json(rounds) as _,
        i64::from(round.number),
    )
    .execute(tx)
    .fault_point("explain::choice::end_round")
    .await?;
    Ok((ended.rows_affected() == 1).then_some(()))
}

/// Reads the items of the dataset's own feeds and any about the company, newest first. Returns those that `keep` accepts.
pub(super) async fn items(
    tx: &mut PgConnection,
    dataset: &str,
    key: &TriggerKey,
    published: &Range<DateTime<Utc>>,
    mut keep: impl FnMut(&Item) -> bool,
) -> Result<Vec<Item>, sqlx::Error> {
    sqlx::query_as!(
        Item,
        r#"
        -- explain::choice::items
        select item_id as id, revision, feed, text.title, text.link, text.published_at, extracted_at, symbols as "symbols!"
          from news_revision as text
          join news_item using (item_id, revision)
         cross join lateral (select coalesce(array_agg(symbol), '{}') as symbols
                               from news_finding
                              where (item_id, revision) = (text.item_id, text.revision)) as found
         where text.published_at >= $3
           and text.published_at < $4
           and text.has_time
           and (dataset = $1 or $2 = any (symbols))
         order by text.published_at desc, item_id
        "#,
        dataset,
        (!key.is_market()).then_some(&key.symbol),
        published.start,
        published.end,
    )
    .fetch(tx)
    .try_filter(|item| ready(keep(item)))
    .take(ITEMS_MAX)
    .try_collect()
    .fault_point("explain::choice::items")
    .await
}
