//! Typed jobs: one struct is what a writer enqueues and what its handler gets.

use chrono::{DateTime, Utc};
use serde::Serialize;
use serde::de::DeserializeOwned;
use sqlx::{PgConnection, PgExecutor};

use super::payload::{self, Refusal};
use super::write::{Row, json, write};
use super::{Cancellation, Enqueued, Error, Identity, JobId, JobState, JobType, NewJob, Rescheduling};

/// The payload of a job type: a struct of at most 1 MiB as JSON.
///
/// Its handler gets the same values. What would not arrive so, such as NaN or a text with a NUL, is refused when it is
/// enqueued.
///
/// ```
/// use std::time::Duration;
/// use serde::{Deserialize, Serialize};
/// use tailcar::{JobType, Payload};
///
/// #[derive(Serialize, Deserialize)]
/// struct Welcome {
///     user_id: i64,
/// }
///
/// impl Payload for Welcome {
///     const TYPE: JobType = JobType::new("welcome").destination("mail").retry_for(Duration::from_hours(6));
/// }
///
/// async fn sign_up(tx: &mut sqlx::PgConnection, user_id: i64) -> Result<(), tailcar::Error> {
///     Welcome { user_id }.key(format!("user:{user_id}")).enqueue(tx).await?;
///     Ok(())
/// }
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not the payload of a job type",
    note = "write `impl Payload for {Self} {{ const TYPE: JobType = JobType::new(\"its-name\"); }}`"
)]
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

    /// A job without a key in the group `name`. See [`JobRequest::group`].
    fn group(self, name: impl Into<String>) -> JobRequest {
        JobRequest::from(self).group(name)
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

    /// Moves the job of this type with `key` to `time`. See [`reschedule`](super::reschedule()).
    fn reschedule(
        tx: &mut PgConnection,
        key: impl AsRef<str>,
        time: impl Into<DateTime<Utc>>,
    ) -> impl Future<Output = Result<Rescheduling, Error>> + Send {
        let (id, time) = (keyed::<Self>(key.as_ref()).job_id(), time.into());
        async move { super::reschedule(tx, &id, time).await }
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
    /// That of `job`, unless it has no key.
    id: JobId,
    has_random_id: bool,
    job: NewJob,
    key: Option<String>,
    run_at: Option<DateTime<Utc>>,
    group: Option<String>,
    ignores_conflict: bool,
    /// Why its payload cannot be enqueued.
    refusal: Option<Refusal>,
}

impl From<NewJob> for JobRequest {
    fn from(job: NewJob) -> Self {
        Self {
            id: job.id(),
            has_random_id: false,
            job,
            key: None,
            run_at: None,
            group: None,
            ignores_conflict: false,
            refusal: None,
        }
    }
}

impl<P: Payload> From<P> for JobRequest {
    fn from(payload: P) -> Self {
        let id = JobId::random(Utc::now());
        let request = Self::new(&payload, P::TYPE.identity().text("random", id.as_str()));
        Self { id, has_random_id: true, ..request }
    }
}

impl JobRequest {
    fn new<P: Payload>(payload: &P, identity: Identity) -> Self {
        let (payload, refusal) = match payload::to_value(payload) {
            Ok(value) => (value, None),
            Err(refusal) => (serde_json::Value::Null, Some(refusal)),
        };
        Self { refusal, ..NewJob::new(&P::TYPE, identity, payload).into() }
    }

    /// For a payload that no Rust type stands for.
    pub(crate) fn untyped(job_type: &JobType, key: &str, payload: serde_json::Value) -> Self {
        let job = NewJob::new(job_type, job_type.identity().text("key", key), payload);
        Self { key: Some(key.to_owned()), ..job.into() }
    }

    /// The id that the job will have. For the same type and key it is the same everywhere, in SQL too.
    pub fn id(&self) -> JobId {
        self.id.clone()
    }

    /// Has the job wait until `time`, a `chrono` time or a `SystemTime`. A time in the past means now.
    ///
    /// Its age, for alarms and `max_age`, counts from then. If its key exists already, that job keeps its time:
    /// [`Payload::reschedule`] changes that.
    pub fn run_at(self, time: impl Into<DateTime<Utc>>) -> Self {
        Self { run_at: Some(time.into().max(DateTime::UNIX_EPOCH)), ..self }
    }

    /// Puts the job into a group of its destination, such as that of a customer or a document. [`Limit`](crate::Limit)s count
    /// each group apart.
    ///
    /// `name` is any text of 1 to 256 characters without a NUL. If the job's key exists already, that job keeps its group.
    pub fn group(self, name: impl Into<String>) -> Self {
        Self { group: Some(name.into()), ..self }
    }

    /// Lets the key alone decide: if it exists with another payload or destination, that job stays and this one is not
    /// new. Use it when a payload has gained a field, or holds something like the time of the request.
    pub fn ignore_conflict(self) -> Self {
        Self { ignores_conflict: true, ..self }
    }

    /// Names the job's tenant, so that SQS does not let the backlog of one delay the others.
    ///
    /// It only reorders messages, and only in a stack. To limit or order a customer's jobs, or in a worker, use
    /// [`group`](Self::group) with a [`Limit`](crate::Limit).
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

    /// The statement that enqueues it, for a transaction of another driver or of another version of sqlx. With
    /// `Profile=on-demand`, call [`wake`](crate::wake()) after it.
    ///
    /// ```
    /// # use tailcar::{JobType, Payload};
    /// # #[derive(serde::Serialize, serde::Deserialize)]
    /// # struct Welcome { user_id: i64 }
    /// # impl Payload for Welcome { const TYPE: JobType = JobType::new("welcome"); }
    /// # async fn sign_up(tx: &mut sqlx::PgConnection) -> Result<(), tailcar::Failed> {
    /// let statement = Welcome { user_id: 17 }.key("user:17").statement()?;
    /// sqlx::query(statement.sql).bind(statement.parameter).execute(tx).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    ///
    /// [`Error::Payload`].
    pub fn statement(&self) -> Result<Statement, Error> {
        let sql = if self.ignores_conflict {
            "select job_id, is_new from tailcar_outbox.tailcar_write_request(tailcar_outbox.tailcar_with_groups($1::text::json), true)"
        } else {
            "select job_id, is_new from tailcar_outbox.tailcar_write_request(tailcar_outbox.tailcar_with_groups($1::text::json), false)"
        };
        let rows = [self.row()?];
        #[cfg(feature = "worker")]
        super::write::hint(&rows);
        Ok(Statement { sql, parameter: json(&rows)? })
    }

    pub(crate) fn row(&self) -> Result<Row<'_>, Error> {
        if let Some(refusal) = &self.refusal {
            return Err(refusal.clone().of_job(self.id()));
        }
        let mut row = Row::new(self.id(), &self.job, self.key.as_deref(), self.run_at)?;
        row.has_random_id = self.has_random_id;
        row.in_group(self.group.as_deref())
    }
}

/// Enqueues jobs of any types, and returns them in the same order. Up to 2,000 take one round trip.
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
    let enqueued = requests.iter().zip(rows).zip(outcomes).map(|((request, row), outcome)| match outcome {
        Enqueued::Conflict if !request.ignores_conflict => Err(Error::Conflict(row.job_id)),
        _ => Ok(EnqueuedJob { id: row.job_id, is_new: outcome == Enqueued::Created }),
    });
    enqueued.collect()
}

/// What [`JobRequest::statement`] and `Job::finish_statement` return. Run it in the transaction that writes your rows.
///
/// The one row of a request's has the text `job_id` and the boolean `is_new`. A key that exists with another payload or
/// destination fails with `unique_violation`, unless the job [ignores conflicts](JobRequest::ignore_conflict).
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "a job does nothing until its statement is run"]
#[non_exhaustive]
pub struct Statement {
    /// It has one parameter, `$1`.
    pub sql: &'static str,
    /// Bind it as text.
    pub parameter: String,
}

/// A job that exists, once its transaction commits.
///
/// [`JobRequest::enqueue`] and [`enqueue_all`] return it. [`Enqueued`] is only for the low-level calls that take a [`NewJob`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct EnqueuedJob {
    /// What pages, logs and its handler call it.
    pub id: JobId,
    /// `false` if a job with its key existed already.
    pub is_new: bool,
}
