//! Reads what a worker has to know before it claims a job that is not new: its lease, its crashes and its remaining attempts.

use std::time::Duration;

use sqlx::PgConnection;

use crate::Error;
use crate::attempt::claim::JobRef;
use crate::fault::FaultPoint;
use crate::job::values::milliseconds;

const CULPRIT: &str = "it kills its process: its last attempt did not finish either, although it ran separately from the jobs \
                       that had crashed with it. Check for an out-of-memory kill, an abort or a stack overflow";

#[derive(Debug, Default)]
pub(super) struct History {
    pub job_type: String,
    /// The state of the job's lease, or `None` if the job is not claimed.
    pub lease: Option<Lease>,
    /// How many attempts in a row were started and never recorded an outcome, as happens when their process dies. If the job is
    /// claimed, the current attempt counts too.
    pub crashes: u32,
    pub attempts_left: u32,
    /// The size of the job's payload if that is over 128 KiB, and otherwise zero.
    pub payload_bytes: u32,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Lease {
    /// The lease lasts for this much longer.
    Lasts(Duration),
    /// The lease ended this long ago.
    Ended(Duration),
    /// The lease has ended, but a lock on the job's row may have kept the worker that runs the job from renewing it.
    Locked,
}

/// Returns a history for each of `asked`. A message that matches no job gets the default.
pub(super) async fn read(db: &mut PgConnection, asked: &[JobRef]) -> Result<Vec<History>, Error> {
    let job_ids: Vec<_> = asked.iter().map(|asked| asked.job_id.as_str()).collect();
    let generations: Vec<_> = asked.iter().map(|asked| asked.redrive_generation).collect();
    let rows = sqlx::query!(
        r#"
        -- history::read
        select (extract(epoch from lease_left) * 1000)::bigint as lease_ms, type_name as job_type, was_locked, attempts_left,
               large_bytes as payload_bytes, crashes
          from unnest($1::text[], $2::integer[]) with ordinality as asked (id, generation, position)
         cross join tailcar_outbox.tailcar_history(id, generation)
         order by position
        "#,
        &job_ids as &[&str],
        &generations,
    )
    .fetch_all(db)
    .fault_point("history::read")
    .await?;
    let count = |number: Option<i32>| number.and_then(|number| number.try_into().ok()).unwrap_or(0);
    let lease = |ms| if ms > 0 { Lease::Lasts(milliseconds(ms)) } else { Lease::Ended(milliseconds(-ms)) };
    let histories = rows.into_iter().map(|row| History {
        job_type: row.job_type.unwrap_or_default(),
        lease: if row.was_locked == Some(true) { Some(Lease::Locked) } else { row.lease_ms.map(lease) },
        crashes: count(row.crashes),
        attempts_left: count(row.attempts_left),
        payload_bytes: count(row.payload_bytes),
    });
    Ok(histories.collect())
}

/// Sets the last error of a DEAD job to say that the job kept killing its process. Otherwise it would have the same error as a
/// job that only happened to run in a process that crashed.
pub(super) async fn blame(db: &mut PgConnection, culprit: &JobRef) -> Result<(), Error> {
    tracing::warn!(job.id = %culprit.job_id, "{CULPRIT}");
    sqlx::query!(
        r#"
        -- history::blame
        update tailcar_outbox.job_death
           set last_error = $3
         where job_id = (select job_id
                           from tailcar_outbox.job_death
                          where job_id = $1 and redrive_generation = $2 and dead_reason in ('ATTEMPTS_EXHAUSTED', 'EXPIRED')
                            for no key update skip locked)
        "#,
        culprit.job_id.as_str(),
        culprit.redrive_generation,
        CULPRIT,
    )
    .execute(db)
    .fault_point("history::blame")
    .await?;
    Ok(())
}
