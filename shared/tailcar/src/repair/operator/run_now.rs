//! Lets an operator make jobs due at once, whether they wait for their scheduled time, their next attempt or their next message.
//!
//! Each job gets a new message. SQS may be hiding an old message until the job's former time, and only the consumer that received
//! that message could make it visible sooner.

use sqlx::{PgConnection, PgPool};

use super::order::{JobOutcome, Order, OrderReport, carry_out};
use super::wire::{Action, Entry, Outcome};
use crate::fault::FaultPoint;
use crate::{Error, JobState};

/// What happened to one job when an operator asked to run it now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Waking {
    /// The job is due now, or would be if this were no dry run. It still has to wait if its destination is paused.
    Woken,
    /// The job is running or finished, or waits for its parts.
    NotWaiting(JobState),
    /// No job has this id.
    Missing,
}

impl JobOutcome for Waking {
    const GROUPS: &'static [Outcome] = &[Outcome::Woken, Outcome::NotWaiting, Outcome::Missing];

    fn entry(&self, job_id: &str) -> (Outcome, Entry) {
        let job_id = job_id.to_owned();
        match self {
            Self::Woken => (Outcome::Woken, Entry::Name(job_id)),
            Self::NotWaiting(JobState::Waiting) => (Outcome::WaitsForParts, Entry::Name(job_id)),
            Self::NotWaiting(state) => {
                (Outcome::NotWaiting, Entry::InState { job_id, state: state.as_str().to_owned() })
            }
            Self::Missing => (Outcome::Missing, Entry::Name(job_id)),
        }
    }
}

/// Makes the waiting jobs that `order` selects due at once, and has a new message sent for each.
pub async fn run_now(db: &PgPool, order: &Order) -> Result<OrderReport<Waking>, Error> {
    let change = async |tx: &mut PgConnection, job_ids: &[String]| wake(tx, job_ids, order.dry_run).await;
    carry_out(db, Action::RunNow, order, change).await
}

async fn wake(
    tx: &mut PgConnection,
    job_ids: &[String],
    dry_run: bool,
) -> Result<Vec<(String, Waking)>, Error> {
    let rows = sqlx::query!(
        r#"
        -- run_now::wake
        with picked as (
            select job_id, tailcar_outbox.tailcar_state(status, enqueued_at, dead_reason, dismissed_at) as state,
                   finished_at is null and status <> 'WAITING' and (lease_until is null or lease_until <= now()) as waits
              from tailcar_outbox.tailcar_job_detail
             where job_id = any($1)
        ), due as materialized (
            select job_id
              from tailcar_outbox.outbox
             where job_id = any($1) and (lease_until > now()) is not true and not $2
             order by job_id
               for no key update
        ), resent as materialized (
            select tailcar_outbox.tailcar_resend(array_agg(job_id), array_agg(now()), 'run_now') from due
        ), of_events as (
            update tailcar_outbox.integration_event
               set (send_round, attempt_count, next_attempt_at) = (send_round + 1, 0, clock_timestamp())
             where event_id = any(array(table due)) and published_at is null and dead_reason is null
        )
        -- A job that was claimed while this statement waited for its row is running.
        select asked.job_id as "job_id!", case when waits and not $2 and not is_woken then 'running' else state end as "state?",
               (waits and ($2 or is_woken)) is true as "waits!"
          from unnest($1) as asked (job_id)
          left join picked using (job_id)
         cross join resent
         cross join lateral (select asked.job_id in (table due)) as changed (is_woken)
         order by asked.job_id
        "#,
        job_ids,
        dry_run,
    )
    .fetch_all(tx)
    .fault_point("run_now::wake")
    .await?;
    let outcomes = rows.into_iter().map(|row| {
        let outcome = match JobState::decode(row.state)? {
            None => Waking::Missing,
            Some(_) if row.waits => Waking::Woken,
            Some(state) => Waking::NotWaiting(state),
        };
        Ok((row.job_id, outcome))
    });
    outcomes.collect()
}
