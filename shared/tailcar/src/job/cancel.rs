//! Cancels a job in the caller's transaction.

use sqlx::PgConnection;

use super::{Error, JobId, JobState, wake};
use crate::fault::FaultPoint;

/// The result of cancelling a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Cancellation {
    /// The job will not run again, and none of its handler's rows are committed.
    ///
    /// If the job was running, retrying or dead, its handler may have had effects outside the database. A running handler is not
    /// interrupted in Lambda, and a worker stops it only after it has noticed the cancellation.
    Cancelled {
        /// The job's state before it was cancelled.
        was: JobState,
    },
    /// Nothing was changed, because the job has succeeded, was cancelled before, or was dropped as no longer needed (DEAD with
    /// the reason `STALE`). This is also the result if a handler tries to cancel its own job in that job's transaction.
    Finished(JobState),
    /// There is no such job.
    Unknown,
}

impl Cancellation {
    pub(crate) fn read(is_cancelled: bool, was: Option<String>) -> Result<Self, Error> {
        Ok(match JobState::decode(was)? {
            None => Self::Unknown,
            Some(was) if is_cancelled => Self::Cancelled { was },
            Some(state) => Self::Finished(state),
        })
    }
}

/// Cancels a job, provided that `tx` commits. If the job is being completed at the same time, only the first of the two succeeds.
///
/// A parent is cancelled together with its parts. The steps that a job has committed stay committed.
///
/// The job keeps its key, so enqueuing that key again is a conflict; [`reschedule`](super::reschedule()) brings the job back.
/// [`Payload::cancel`](super::Payload::cancel) finds the job by its key instead of its id.
///
/// The job's row stays locked until `tx` ends. Change your own rows first and cancel afterwards: a handler's transaction locks
/// its rows and then the job, so the opposite order could deadlock with it.
pub async fn cancel(tx: &mut PgConnection, id: &JobId) -> Result<Cancellation, Error> {
    let row = sqlx::query!(
        r#"
        -- cancel::cancel
        select outcome = 'CANCELLED' as "is_cancelled!", was from tailcar_outbox.tailcar_cancel_job($1)
        "#,
        id.as_str(),
    )
    .fetch_one(tx)
    .fault_point("cancel::cancel")
    .await
    .map_err(Error::of_writer)?;
    // Under a limit on the job's group, another job may have been waiting for this one. It is the relay that lets such a job
    // start, so wake the relay in case it has stopped for lack of work.
    if row.is_cancelled {
        wake().await;
    }
    Cancellation::read(row.is_cancelled, row.was)
}
