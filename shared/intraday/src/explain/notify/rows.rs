//! What people have been told about a trigger, and so whether there is more to tell.

use chrono::{DateTime, TimeDelta, Utc};
use rust_decimal::Decimal;
use sqlx::PgConnection;
use tailcar::fault::FaultPoint;

use crate::config::Dataset;
use crate::explain::trigger::TriggerKey;

/// A move that is found later than this, beyond the delay and interval of its sources, is history.
const FRESH: TimeDelta = TimeDelta::minutes(15);

#[derive(Clone, Copy, Debug, sqlx::Type)]
#[sqlx(type_name = "text", rename_all = "SCREAMING_SNAKE_CASE")]
pub(super) enum Topic {
    Move,
    /// With the move, if that has not been told.
    Cause,
    Withdrawal,
}

pub(super) struct Numbered {
    pub number: i32,
    pub is_move_told: bool,
    /// Since the trigger was first found.
    pub age_seconds: i64,
}

/// Takes the trigger's next notice number; `None` if `topic` is nothing new. The caller has locked its row.
pub(super) async fn number(
    tx: &mut PgConnection,
    dataset: &Dataset,
    key: &TriggerKey,
    topic: Topic,
) -> Result<Option<Numbered>, sqlx::Error> {
    sqlx::query_as!(
        Numbered,
        r#"
        -- explain::notify::number
        update price_trigger as trigger
           set notice_count = trigger.notice_count + 1,
               notified     = $6
          from price_trigger as former
          left join explanation using (dataset, symbol, rule, direction, window_start)
         where (trigger.dataset, trigger.symbol, trigger.rule, trigger.direction, trigger.window_start) = ($1, $2, $3, $4, $5)
           and (former.dataset, former.symbol, former.rule, former.direction, former.window_start) = ($1, $2, $3, $4, $5)
           and case
                   when $6 = 'WITHDRAWAL' then former.notified in ('MOVE', 'CAUSE')
                   when former.notified is not null then former.notified not in ($6, 'CAUSE')
                   -- It was found in time, however long its first explain job has waited.
                   when former.revision = 1 and explanation.verdict is null and former.created_at <= $7 then true
                   -- Or a correction has only shifted a move, whose withdrawal alone would mislead.
                   else now() <= $7
                        or exists (select
                                     from price_trigger as shifted
                                    where (shifted.dataset, shifted.symbol, shifted.direction) = ($1, $2, $4)
                                      and shifted.window_start between $5 - interval '30 min' and $5 + interval '30 min'
                                      and shifted.notified = 'WITHDRAWAL')
               end
        returning trigger.notice_count as number, former.notified is not distinct from 'MOVE' as "is_move_told!",
                  extract(epoch from now() - former.created_at)::bigint as "age_seconds!"
        "#,
        dataset.name,
        key.symbol,
        key.rule.as_str(),
        key.direction.as_str(),
        key.at,
        topic as _,
        key.at + dataset.bars_lag() + FRESH,
    )
    .fetch_optional(tx)
    .fault_point("explain::notify::number")
    .await
}

/// The last move of the symbol that was told between the close at `since` and the session of `key`, with its size. `None`
/// if `key` has had a notice of its own.
pub(super) async fn told_in_the_night(
    tx: &mut PgConnection,
    dataset: &str,
    key: &TriggerKey,
    since: DateTime<Utc>,
) -> Result<Option<(TriggerKey, Decimal)>, sqlx::Error> {
    let told = sqlx::query!(
        r#"
        -- explain::notify::told_in_the_night
        select rule, direction, window_start, move as change
          from price_trigger
         where (dataset, symbol, rule) = ($1, $2, $3)
           and window_start > $6 and window_start < $5
           and extended_hours is not null
           and notified in ('MOVE', 'CAUSE')
           and not exists (select
                             from price_trigger
                            where (dataset, symbol, rule, direction, window_start) = ($1, $2, $3, $4, $5)
                              and notice_count > 0)
         order by window_start desc
         limit 1
        "#,
        dataset,
        key.symbol,
        key.rule.as_str(),
        key.direction.as_str(),
        key.at,
        since,
    )
    .fetch_optional(tx)
    .fault_point("explain::notify::told_in_the_night")
    .await?;
    Ok(told.and_then(|row| {
        Some((TriggerKey::read(key.symbol.clone(), &row.rule, &row.direction, row.window_start)?, row.change))
    }))
}
