//! Looks up a job's state. A service that enqueues jobs can do that without permission to read the job's row.

use std::fmt;

use serde::{Serialize, Serializer};
use sqlx::PgExecutor;

use super::words::words;
use super::{Error, JobId};
use crate::fault::FaultPoint;

words! {
    /// The state of a job, as the console shows it. Use this type in a service; the coarser [`JobStatus`](super::JobStatus) is
    /// what the job's row stores.
    #[non_exhaustive]
    JobState {
        /// The job is not due yet.
        Scheduled = "scheduled",
        /// The job sleeps, or waits for a signal or for its parts.
        Waiting = "waiting",
        /// The job is due, and is waiting for its first attempt, or for that of its next step.
        Queued = "queued",
        /// A consumer or a worker has claimed the job.
        Running = "running",
        /// The job is waiting for another attempt.
        Retrying = "retrying",
        /// The job is done, and its effects are committed.
        Succeeded = "succeeded",
        /// The job was given up.
        Dead = "dead",
        /// The job was cancelled, and none of its handler's rows were committed, except those of its earlier steps.
        Cancelled = "cancelled",
    }
}

impl fmt::Display for JobState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl Serialize for JobState {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl JobState {
    /// Whether the job has finished, which means that it will not run again unless it is rescheduled, or an operator revives it
    /// with a redrive.
    pub fn is_finished(self) -> bool {
        matches!(self, Self::Succeeded | Self::Dead | Self::Cancelled)
    }

    pub(crate) fn decode(word: Option<String>) -> Result<Option<Self>, Error> {
        let unknown = |word| sqlx::Error::Decode(format!("{word} is not a valid job state").into()).into();
        word.map(|word| Self::parse(&word).ok_or_else(|| unknown(word))).transpose()
    }
}

/// Returns the state of a job. Returns `None` if the job was never enqueued, or finished so long ago that it has been removed.
///
/// [`Payload::state`](super::Payload::state) finds the job by its key instead of its id.
pub async fn job_state(db: impl PgExecutor<'_>, id: &JobId) -> Result<Option<JobState>, Error> {
    let state = sqlx::query_scalar!(
        r#"
        -- lookup::job_state
        select tailcar_outbox.tailcar_job_state($1)
        "#,
        id.as_str(),
    )
    .fetch_one(db)
    .fault_point("lookup::job_state")
    .await
    .map_err(Error::of_writer)?;
    JobState::decode(state)
}
