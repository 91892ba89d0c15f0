//! The traits with which a job type declares its result and its checkpoint.

use std::fmt;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Payload;

/// The largest size of a result or a checkpoint in bytes, as compact JSON. It is 64 KiB.
pub const OUTPUT_BYTES_MAX: usize = 64 * 1024;

/// A job type whose handler returns a result. The result commits with the job, and [`Payload::status`] reads it.
///
/// ```
/// # use tailcar::{Failed, Job, JobType, Payload, Pipeline, Returns};
/// # #[derive(serde::Serialize, serde::Deserialize)]
/// # struct Export { customer: i64 }
/// # impl Payload for Export { const TYPE: JobType = JobType::new("export"); }
/// impl Returns for Export {
///     type Output = String;
/// }
///
/// async fn export(job: Job<Export>) -> Result<String, Failed> {
///     Ok(format!("exports/{}.csv", job.payload.customer))
/// }
///
/// let pipeline = Pipeline::new().external(export);
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` declares no result",
    note = "return `Ok(())` from its handler, or write `impl tailcar::Returns for {Self} {{ type Output = YourResult; }}`"
)]
pub trait Returns: Payload {
    /// The result, which may be any JSON value of up to [`OUTPUT_BYTES_MAX`]. If it is larger, or could not be stored unchanged,
    /// the job's rows are rolled back, and the job becomes DEAD(`BAD_RESULT`).
    type Output: Serialize + DeserializeOwned + Send;
}

/// A job type that runs in steps. Its handler returns a [`Step`](crate::Step), and each step begins at the
/// [checkpoint](crate::Job::checkpoint) that the one before has committed.
#[diagnostic::on_unimplemented(
    message = "`{Self}` declares no checkpoint",
    note = "write `impl tailcar::Steps for {Self} {{ type Checkpoint = YourCheckpoint; }}`"
)]
pub trait Steps: Payload {
    /// The checkpoint, which may be any JSON value of up to [`OUTPUT_BYTES_MAX`]. If it is larger, or could not be stored
    /// unchanged, the step's rows are rolled back, and the job becomes DEAD(`BAD_CHECKPOINT`).
    ///
    /// A job whose checkpoint cannot be read as this type waits for another release, like one with an unreadable payload.
    type Checkpoint: Serialize + DeserializeOwned + Send;
}

/// How much of a job's work is committed, in a unit that the job chooses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Progress {
    /// The work that is done.
    pub done: u64,
    /// All the work, if that is known.
    pub total: Option<u64>,
}

impl Progress {
    /// Returns the progress `done` of `total`. Pass `None` if the total is not known.
    pub fn new(done: u64, total: impl Into<Option<u64>>) -> Self {
        Self { done, total: total.into() }
    }
}

/// Shows `3 of 10`, or `3` if the total is not known.
impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.total {
            Some(total) => write!(f, "{} of {total}", self.done),
            None => write!(f, "{}", self.done),
        }
    }
}
