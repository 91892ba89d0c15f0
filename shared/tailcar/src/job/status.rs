//! Reads a job's state, progress, result and error in one call, and waits for a job's end by polling.

use std::fmt;
use std::marker::PhantomData;
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use sqlx::{PgExecutor, PgPool};

use super::values::unsigned;
use super::{Backoff, Error, JobId, JobState, PartCounts, Progress, Returns, payload};
use crate::fault::FaultPoint;

/// The pauses between the polls of [`wait_for_job`]. A quick job is noticed at once, and a long one costs a statement a second.
const POLLS: Backoff = Backoff { base: Duration::from_millis(20), cap: Duration::from_secs(1) };

/// What is known about a job at one moment. `P` is its payload's type, if the job was found by its key.
#[non_exhaustive]
pub struct Status<P = ()> {
    /// The job's id.
    pub id: JobId,
    /// The job's state.
    pub state: JobState,
    /// The progress that its last step has committed. A parent without one has the [sizes](super::JobRequest::size) of its
    /// succeeded parts and of all its parts.
    pub progress: Option<Progress>,
    /// How many steps it has committed, not counting the one that completed it.
    pub steps: u32,
    /// Its parts, if it is a parent.
    pub parts: Option<PartCounts>,
    /// Its last error.
    pub error: Option<String>,
    /// Why it was given up, if it was.
    pub dead_reason: Option<String>,
    /// The result stays JSON text until it is asked for, so that one of another release's type does not hide the rest.
    result: Option<String>,
    payload: PhantomData<fn() -> P>,
}

impl<P: Returns> Status<P> {
    /// Returns the job's result, or `None` unless the job has succeeded with one.
    ///
    /// # Errors
    ///
    /// [`Error::UnreadableResult`] if the stored result does not have the declared type.
    pub fn result(&self) -> Result<Option<P::Output>, Error> {
        self.result_as()
    }
}

impl<P> Status<P> {
    /// Like [`result`](Self::result), for a job that was found by its id.
    pub fn result_as<T: DeserializeOwned>(&self) -> Result<Option<T>, Error> {
        self.result.as_deref().map(payload::read).transpose().map_err(Error::UnreadableResult)
    }
}

impl<P> fmt::Debug for Status<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Status")
            .field("id", &self.id)
            .field("state", &self.state)
            .field("progress", &self.progress)
            .field("steps", &self.steps)
            .field("parts", &self.parts)
            .field("error", &self.error)
            .field("dead_reason", &self.dead_reason)
            .field("result", &self.result)
            .finish()
    }
}

/// Returns the state, progress, result and error of a job. Returns `None` if the job was never enqueued, or has been removed.
///
/// [`Payload::status`](super::Payload::status) finds the job by its key instead of its id.
pub async fn job_status(db: impl PgExecutor<'_>, id: &JobId) -> Result<Option<Status>, Error> {
    read(db, id).await
}

/// Like [`job_status`], but first waits at most `limit` for the job to [finish](JobState::is_finished). If the time runs out, it
/// returns the unfinished job's status. It does not wait for a job that does not exist.
///
/// It polls, at first often and later once a second, and holds no connection in between.
pub async fn wait_for_job(db: &PgPool, id: &JobId, limit: Duration) -> Result<Option<Status>, Error> {
    wait(db, id, limit).await
}

pub(super) async fn wait<P>(db: &PgPool, id: &JobId, limit: Duration) -> Result<Option<Status<P>>, Error> {
    let (began, mut polls) = (Instant::now(), 0_u32);
    loop {
        let status = read(db, id).await?;
        let left = limit.saturating_sub(began.elapsed());
        if left.is_zero() || status.as_ref().is_none_or(|status| status.state.is_finished()) {
            return Ok(status);
        }
        polls = polls.saturating_add(1);
        tokio::time::sleep(POLLS.delay(polls, 1.0).min(left)).await;
    }
}

pub(super) async fn read<P>(db: impl PgExecutor<'_>, id: &JobId) -> Result<Option<Status<P>>, Error> {
    let row = sqlx::query!(
        r#"
        -- status::read
        select state, done, total, result::text, error, dead_reason, steps, parts::text from tailcar_outbox.tailcar_job_status($1)
        "#,
        id.as_str(),
    );
    let row = row.fetch_one(db).fault_point("status::read").await.map_err(Error::of_writer)?;
    Ok(JobState::decode(row.state)?.map(|state| Status {
        id: id.clone(),
        state,
        progress: row.done.map(|done| Progress::new(unsigned(done), row.total.map(unsigned))),
        steps: row.steps.map_or(0, i32::unsigned_abs),
        parts: row.parts.as_deref().and_then(PartCounts::parse),
        error: row.error,
        dead_reason: row.dead_reason,
        result: row.result,
        payload: PhantomData,
    }))
}
