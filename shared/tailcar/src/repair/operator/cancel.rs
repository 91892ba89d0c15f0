//! Lets an operator cancel jobs, with the same SQL function that a user's service calls to cancel one. An operator can also
//! cancel integration events that are not sent yet.

use sqlx::{PgConnection, PgPool};

use super::order::{JobOutcome, Order, OrderReport, carry_out};
use super::wire::{Action, Entry, Outcome};
use crate::fault::FaultPoint;
use crate::{Cancellation, Error};

impl JobOutcome for Cancellation {
    const GROUPS: &'static [Outcome] = &[Outcome::Cancelled, Outcome::AlreadyFinished, Outcome::Missing];

    fn entry(&self, job_id: &str) -> (Outcome, Entry) {
        let job_id = job_id.to_owned();
        match self {
            Self::Cancelled { .. } => (Outcome::Cancelled, Entry::Name(job_id)),
            Self::Finished(state) => {
                (Outcome::AlreadyFinished, Entry::InState { job_id, state: state.as_str().to_owned() })
            }
            Self::Unknown => (Outcome::Missing, Entry::Name(job_id)),
        }
    }
}

/// Cancels the jobs that `order` selects, and records that in the audit log.
pub async fn cancel(db: &PgPool, order: &Order) -> Result<OrderReport<Cancellation>, Error> {
    let change = async |tx: &mut PgConnection, job_ids: &[String]| each(tx, job_ids, order.dry_run).await;
    carry_out(db, Action::Cancel, order, change).await
}

async fn each(
    tx: &mut PgConnection,
    job_ids: &[String],
    dry_run: bool,
) -> Result<Vec<(String, Cancellation)>, Error> {
    let rows = sqlx::query!(
        r#"
        -- cancel::each
        --
        -- A parent comes before its parts. It cancels them itself, and so can restore them.
        select id as "job_id!", was, (is_cancelled or was_unfinished and was = 'cancelled') is true as "is_cancelled!"
          from (select id, (select finished_at is null from tailcar_outbox.tailcar_job_detail where job_id = id) as was_unfinished
                  from unnest($1::text[]) with ordinality as asked (id, position)
                 order by (select depth from tailcar_outbox.job_parent where job_id = id), position
                offset 0) as asked
          left join lateral (
               select was, outcome = 'CANCELLED' as is_cancelled
                 from tailcar_outbox.tailcar_cancel(case when not $2 then id end, by_service => false)
                where not $2
               union all
               select was, was not in ('succeeded', 'cancelled') and dead_reason is distinct from 'STALE'
                 from tailcar_outbox.tailcar_job_detail, tailcar_outbox.tailcar_state(status, enqueued_at, dead_reason, dismissed_at) as was
                where $2 and job_id = id
               union all
               select case status when 'NEW' then 'queued' else 'succeeded' end, status = 'NEW'
                 from tailcar_outbox.integration_event
                where $2 and event_id = id and job_id is null
               ) as answer on true
        "#,
        job_ids,
        dry_run,
    )
    .fetch_all(tx)
    .fault_point("cancel::each")
    .await?;
    rows.into_iter().map(|row| Ok((row.job_id, Cancellation::read(row.is_cancelled, row.was)?))).collect()
}
