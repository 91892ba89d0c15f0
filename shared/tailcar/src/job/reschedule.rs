//! Moves a job to another time in the caller's transaction.

use chrono::{DateTime, Utc};
use sqlx::PgConnection;

use super::{Error, JobId, JobState, wake};
use crate::fault::FaultPoint;

/// The result of rescheduling a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Rescheduling {
    /// The job will run at the new time, and has all its attempts again.
    Rescheduled {
        /// The job's state before it was rescheduled: scheduled, queued, retrying or cancelled.
        was: JobState,
    },
    /// Nothing was changed, because the job is running, has succeeded or is dead. This is also the result for a job that is
    /// allowed only one attempt, and was cancelled after that attempt had begun: its handler must not start a second time.
    TooLate(JobState),
    /// There is no such job.
    Unknown,
}

/// Makes a waiting or cancelled job run at `time`, provided that `tx` commits. A time in the past means now.
///
/// The job keeps its payload, and its age counts from the new time. Its row stays locked until `tx` ends, as with
/// [`cancel`](super::cancel()). So change your own rows first, as a handler's transaction does, or the two could deadlock.
/// [`Payload::reschedule`](super::Payload::reschedule) finds the job by its key instead of its id.
pub async fn reschedule(
    tx: &mut PgConnection,
    id: &JobId,
    time: impl Into<DateTime<Utc>>,
) -> Result<Rescheduling, Error> {
    let row = sqlx::query!(
        r#"
        -- reschedule::reschedule
        select outcome = 'RESCHEDULED' as "is_rescheduled!", was
          from tailcar_outbox.tailcar_reschedule_job($1, $2::timestamptz)
        "#,
        id.as_str(),
        time.into().max(DateTime::UNIX_EPOCH),
    )
    .fetch_one(tx)
    .fault_point("reschedule::reschedule")
    .await
    .map_err(Error::of_writer)?;
    if row.is_rescheduled {
        wake().await;
    }
    Ok(match JobState::decode(row.was)? {
        None => Rescheduling::Unknown,
        Some(was) if row.is_rescheduled => Rescheduling::Rescheduled { was },
        Some(state) => Rescheduling::TooLate(state),
    })
}
