//! What a failure job is told about the dead job for which it was enqueued. A failure job is one that Tailcar enqueues when
//! another job is given up, if the pipeline asks for that with `on_failure`.

use serde::{Deserialize, Serialize};

use super::JobId;

/// Which job has died, and why. A failure job, which is enqueued to react when another job is given up, gets this from
/// `Job::death`.
///
/// It is a copy from the moment of that death, so it stays the same if the dead job is redriven or deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Death {
    /// The id of the dead job.
    pub job_id: JobId,
    /// A word in capitals, such as `ATTEMPTS_EXHAUSTED`, `EXPIRED`, or the reason of a permanent failure.
    pub reason: String,
    /// The dead job's last error. A job that has expired before its first attempt has none.
    pub error: Option<String>,
}
