//! Lets an operator pause and resume a destination, which is one queue with its jobs. Each action is one statement, which also
//! writes the audit log.
//!
//! An operator's pause is stored in the destination's row of the table `lane`, just like the pause that a handler can ask for. So
//! it always has an end, which for a pause "until resumed" is in the year 9999.

use std::time::Duration;

use chrono::{DateTime, Datelike, Utc};
use sqlx::PgPool;
use sqlx::types::Json;

use super::order::read_committed;
use super::wire::{Action, Outcomes, Report};
use crate::Error;
use crate::fault::FaultPoint;

/// The most jobs that get a new message at once when a pause is ended. The others get theirs later from the reconciler, the
/// regular search for jobs whose message is lost.
const WOKEN_MAX: i64 = 10_000;

/// Who wants a destination paused or resumed, and why.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LaneOrder {
    pub destination: String,
    pub who: String,
    pub why: String,
}

/// Whether a pause with this `end` lasts until the destination is resumed.
pub fn lasts_until_resumed(end: DateTime<Utc>) -> bool {
    end.year() == 9999
}

/// Keeps the destination's jobs from starting for `duration` from now, or else until it is resumed, in place of any earlier pause.
/// The outcome is `paused`, or `missing` if the destination is unknown: it has no row in the table `lane`, because no relay sends
/// to it.
pub async fn pause(db: &PgPool, order: &LaneOrder, duration: Option<Duration>) -> Result<Report, Error> {
    let statement = sqlx::query!(
        r#"
        -- lane::pause
        with paused as (
            update tailcar_outbox.lane
               set pause_count = 1, paused_until = coalesce(now() + make_interval(secs => $4), '9999-06-01Z'), paused_by = $2
             where destination = $1
            returning destination, paused_until as until,
                      (select paused_until from tailcar_outbox.lane where destination = $1 and paused_until > now()) as replaced
        )
        insert into tailcar_outbox.operator_action (action, who, why, dry_run, selection, result)
        values ('PAUSE', $2, $3, false, jsonb_build_object('destination', $1, 'seconds', $4),
                coalesce((select jsonb_build_object('paused', jsonb_strip_nulls(jsonb_build_array(paused))) from paused),
                         jsonb_build_object('missing', array[$1])))
        returning action_id, result as "result: Json<Outcomes>"
        "#,
        order.destination,
        order.who,
        order.why,
        duration.map(|duration| duration.as_secs_f64()),
    );
    let row = read_committed(db, async |tx| statement.fetch_one(tx).await).fault_point("lane::pause").await?;
    Ok(Report {
        action: Action::Pause,
        action_id: row.action_id,
        dry_run: false,
        result: row.result.0,
        notes: None,
        jobs: None,
    })
}

/// Ends the destination's pause, whoever began it. The outcome is `resumed`, `not_paused`, or `missing` for an unknown
/// destination.
///
/// During a pause, jobs normally wait in the outbox, where they are free as soon as it ends. But if a consumer finds a job's event
/// locked, it keeps the message invisible until the time at which the pause was to end. So that such a job need not wait that long,
/// a job whose message has already been sent gets a new one.
pub async fn resume(db: &PgPool, order: &LaneOrder) -> Result<Report, Error> {
    let statement = sqlx::query!(
        r#"
        -- lane::resume
        with resumed as (
            update tailcar_outbox.lane
               set pause_count = 0, paused_until = null, paused_by = null
             where destination = $1 and paused_until > now()
            returning destination
        ), oldest as (
            select job_id
              from tailcar_outbox.outbox
             where destination = (select destination from resumed) and enqueued_at <= now()
             order by enqueued_at
             limit $4
        ), delayed as materialized (
            select job_id, greatest(next_attempt_at, now()) as due_at
              from tailcar_outbox.outbox
             where job_id = any(array(table oldest)) and (lease_until > now()) is not true
               and (sent_at is not null or send_at > greatest(next_attempt_at, now()))
               for no key update skip locked
        ), resent as materialized (
            select tailcar_outbox.tailcar_resend(array_agg(job_id), array_agg(due_at)) from delayed
        )
        insert into tailcar_outbox.operator_action (action, who, why, dry_run, selection, result)
        select 'RESUME', $2, $3, false, jsonb_build_object('destination', $1),
               jsonb_build_object(case when exists (select from resumed) then 'resumed'
                                       when exists (select from tailcar_outbox.lane where destination = $1) then 'not_paused'
                                       else 'missing'
                                  end, array[$1])
          from resent
        returning action_id, result as "result: Json<Outcomes>"
        "#,
        order.destination,
        order.who,
        order.why,
        WOKEN_MAX,
    );
    let row =
        read_committed(db, async |tx| statement.fetch_one(tx).await).fault_point("lane::resume").await?;
    Ok(Report {
        action: Action::Resume,
        action_id: row.action_id,
        dry_run: false,
        result: row.result.0,
        notes: None,
        jobs: None,
    })
}
