//! Typed jobs: one struct is what a writer enqueues and what its handler gets.

use chrono::{DateTime, Utc};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use sqlx::{PgConnection, PgExecutor};
use uuid::Uuid;

use super::write::{Row, write};
use super::{Cancellation, Enqueued, Error, Identity, JobId, JobState, JobType, NewJob};

/// The payload of a job type: a struct of at most 64 KiB as JSON, with references rather than data.
///
/// ```
/// use serde::{Deserialize, Serialize};
/// use tailcar::{JobType, Payload};
///
/// #[derive(Serialize, Deserialize)]
/// struct Welcome {
///     user_id: i64,
/// }
///
/// impl Payload for Welcome {
///     const TYPE: JobType = JobType::new("welcome").destination("mail").max_attempts(5);
/// }
///
/// async fn sign_up(tx: &mut sqlx::PgConnection, user_id: i64) -> Result<(), tailcar::Error> {
///     Welcome { user_id }.key(format!("user:{user_id}")).enqueue(tx).await?;
///     Ok(())
/// }
/// ```
pub trait Payload: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// The name of its jobs, their destination, and how they are retried.
    const TYPE: JobType;

    /// Says which work this is. While a job of this type and key exists, enqueuing it again does nothing.
    ///
    /// Finished jobs are removed after some weeks, so enqueue in the transaction that inserts or changes the row
    /// that the job is about.
    fn key(self, key: impl AsRef<str>) -> JobRequest {
        let key = key.as_ref();
        // PostgreSQL's text has no NUL.
        JobRequest { key: Some(key.replace('\0', "\u{fffd}")), ..JobRequest::new(&self, keyed::<Self>(key)) }
    }

    /// A job without a key that waits until `time`. See [`JobRequest::run_at`].
    fn run_at(self, time: impl Into<DateTime<Utc>>) -> JobRequest {
        JobRequest::from(self).run_at(time)
    }

    /// Enqueues a job without a key, which is always a new one. See [`JobRequest::enqueue`].
    fn enqueue(self, tx: &mut PgConnection) -> impl Future<Output = Result<EnqueuedJob, Error>> + Send {
        JobRequest::from(self).enqueue(tx)
    }

    /// Cancels the job of this type with `key`. See [`cancel`](super::cancel()).
    fn cancel(
        tx: &mut PgConnection,
        key: impl AsRef<str>,
    ) -> impl Future<Output = Result<Cancellation, Error>> + Send {
        let id = keyed::<Self>(key.as_ref()).job_id();
        async move { super::cancel(tx, &id).await }
    }

    /// The state of the job of this type with `key`. See [`job_state`](super::job_state).
    fn state<'c>(
        db: impl PgExecutor<'c>,
        key: impl AsRef<str>,
    ) -> impl Future<Output = Result<Option<JobState>, Error>> + Send {
        let id = keyed::<Self>(key.as_ref()).job_id();
        async move { super::job_state(db, &id).await }
    }
}

fn keyed<P: Payload>(key: &str) -> Identity {
    P::TYPE.identity().text("key", key)
}

/// A job that is ready to be enqueued. [`Payload::key`] makes one with a key, and `From` one without.
#[derive(Clone, Debug)]
#[must_use = "a job does nothing until it is enqueued"]
pub struct JobRequest {
    job: NewJob,
    key: Option<String>,
    run_at: Option<DateTime<Utc>>,
}

impl From<NewJob> for JobRequest {
    fn from(job: NewJob) -> Self {
        Self { job, key: None, run_at: None }
    }
}

impl<P: Payload> From<P> for JobRequest {
    fn from(payload: P) -> Self {
        Self::new(&payload, P::TYPE.identity().text("random", &Uuid::new_v4().to_string()))
    }
}

impl JobRequest {
    fn new<P: Payload>(payload: &P, identity: Identity) -> Self {
        let payload = match serde_json::to_value(payload) {
            // A struct without fields.
            Ok(Value::Null) => json!({}),
            // What JSON cannot hold becomes null, which enqueuing refuses.
            other => other.unwrap_or_default(),
        };
        NewJob::new(&P::TYPE, identity, payload).into()
    }

    /// The id that the job will have. For the same type and key it is the same everywhere, in SQL too.
    pub fn id(&self) -> JobId {
        self.job.id()
    }

    /// Has the job wait until `time`, a `chrono` time or a `SystemTime`. A time in the past means now.
    ///
    /// Its age, for alarms and `max_age`, counts from then. If its key exists already, that job keeps its time.
    pub fn run_at(self, time: impl Into<DateTime<Utc>>) -> Self {
        Self { run_at: Some(time.into().max(DateTime::UNIX_EPOCH)), ..self }
    }

    /// Names the job's tenant, so that SQS does not let the backlog of one delay the others.
    pub fn tenant(self, tenant: impl Into<String>) -> Self {
        Self { job: NewJob { ordering_key: Some(tenant.into()), ..self.job }, ..self }
    }

    /// Continues an X-Ray trace, such as that of the job which enqueues this one.
    pub fn trace_header(self, header: Option<&str>) -> Self {
        Self { job: NewJob { trace_header: header.map(str::to_owned), ..self.job }, ..self }
    }

    /// Writes the job in the caller's transaction. It runs if and only if that commits.
    ///
    /// # Errors
    ///
    /// [`Error::Conflict`] if the key exists with another payload or destination, [`Error::Payload`],
    /// [`Error::SchemaTooOld`] or [`Error::Database`]. Roll back.
    pub async fn enqueue(self, tx: &mut PgConnection) -> Result<EnqueuedJob, Error> {
        Ok(enqueue_all(tx, [self]).await?.pop().ok_or(sqlx::Error::RowNotFound)?)
    }

    pub(crate) fn row(&self) -> Result<Row<'_>, Error> {
        Row::new(&self.job, self.key.as_deref(), self.run_at)
    }
}

/// Enqueues jobs of any types in one round trip, and returns them in the same order.
///
/// # Errors
///
/// Those of [`JobRequest::enqueue`]. Roll back: after a conflict the other jobs are written.
pub async fn enqueue_all(
    tx: &mut PgConnection,
    jobs: impl IntoIterator<Item: Into<JobRequest>>,
) -> Result<Vec<EnqueuedJob>, Error> {
    let requests: Vec<JobRequest> = jobs.into_iter().map(Into::into).collect();
    let rows = requests.iter().map(JobRequest::row).collect::<Result<Vec<_>, _>>()?;
    let outcomes = write(tx, &rows).await?;
    rows.into_iter().zip(outcomes).map(|(row, outcome)| EnqueuedJob::new(row.job_id, outcome)).collect()
}

/// A job that exists, once its transaction commits.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct EnqueuedJob {
    /// What pages, logs and its handler call it.
    pub id: JobId,
    /// `false` if a job with its key existed already.
    pub is_new: bool,
}

impl EnqueuedJob {
    fn new(id: JobId, outcome: Enqueued) -> Result<Self, Error> {
        match outcome {
            Enqueued::Conflict => Err(Error::Conflict(id)),
            Enqueued::Created | Enqueued::Known => Ok(Self { id, is_new: outcome == Enqueued::Created }),
        }
    }
}
