//! What people have been told about a trigger, and so whether there is more to tell.

use chrono::TimeDelta;
use sqlx::PgConnection;
use tailcar::FaultPoint;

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
    let lag = dataset.bars.iter().map(|source| source.pace.delay + source.pace.interval).max();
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
        key.at + lag.unwrap_or_default() + FRESH,
    )
    .fetch_optional(tx)
    .fault_point("explain::notify::number")
    .await
}
