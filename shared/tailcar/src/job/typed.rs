//! The typed way to enqueue jobs, in which a service enqueues the same struct that the handler receives.
//!
//! That struct implements [`Payload`]. It is turned into a [`JobRequest`], which holds options such as the key and the due time,
//! and enqueuing the request returns an [`EnqueuedJob`].

use std::time::Duration;

use chrono::{DateTime, Utc};
use serde::Serialize;
use serde::de::DeserializeOwned;
use sqlx::{PgConnection, PgExecutor, PgPool};

use super::conflict::Written;
use super::parent::Family;
use super::payload::{self, Refusal};
use super::write::{Row, json, write};
use super::{
    Cancellation, Conflict, Enqueued, Error, Identity, JobId, JobState, JobType, ListedPart, NewJob,
    Rescheduling, ScheduleChange, Signal, Signalled, Status, StoredSchedule, status, stored_schedule,
};

/// The payload of a job type: the job's arguments, which must serialize to a JSON object of at most 1 MiB. Use a struct with named
/// fields, or an enum with `#[serde(tag = "kind")]`.
///
/// The handler gets the same values that were enqueued. A payload that could not be stored unchanged, such as one with NaN or
/// with a NUL in a string, is refused when it is enqueued.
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
    /// The type of the jobs with this payload: their name, their destination, and how they are retried.
    const TYPE: JobType;

    /// Makes a job with a key, which identifies the piece of work. While a job of this type and key exists, repeating the request
    /// does nothing, and a request that [differs](crate::Difference) from that job is an error. The key must not be empty.
    ///
    /// Finished jobs are removed after some weeks, and the same key would then make a new job. So enqueue a job in the
    /// transaction that inserts or changes the row that the job is about: it is then enqueued only when that change happens.
    fn key(self, key: impl AsRef<str>) -> JobRequest {
        let key = key.as_ref();
        let mut request = JobRequest::new(&self, keyed::<Self>(key));
        // PostgreSQL cannot store a NUL in text. Only the stored copy of the key is changed; the id is made from the original.
        request.job.key = Some(key.replace('\0', "\u{fffd}"));
        if key.is_empty() {
            request.refusal =
                Some(Refusal("its key is empty: pass a key that identifies the work, or none".to_owned()));
        }
        request
    }

    /// Makes a job without a key that waits until `time`. See [`JobRequest::run_at`].
    fn run_at(self, time: impl Into<DateTime<Utc>>) -> JobRequest {
        JobRequest::from(self).run_at(time)
    }

    /// Makes a job without a key in the group `name`. See [`JobRequest::group`].
    fn group(self, name: impl Into<String>) -> JobRequest {
        JobRequest::from(self).group(name)
    }

    /// Enqueues a job without a key, so each call makes a new job. See [`JobRequest::enqueue`].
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

    /// Returns the state of the job of this type with `key`. See [`job_state`](super::job_state).
    fn state<'c>(
        db: impl PgExecutor<'c>,
        key: impl AsRef<str>,
    ) -> impl Future<Output = Result<Option<JobState>, Error>> + Send {
        let id = keyed::<Self>(key.as_ref()).job_id();
        async move { super::job_state(db, &id).await }
    }

    /// Returns the state, progress, result and error of the job of this type with `key`. See [`job_status`](super::job_status).
    fn status<'c>(
        db: impl PgExecutor<'c>,
        key: impl AsRef<str>,
    ) -> impl Future<Output = Result<Option<Status<Self>>, Error>> + Send {
        let id = keyed::<Self>(key.as_ref()).job_id();
        async move { status::read(db, &id).await }
    }

    /// Like [`status`](Self::status), but first waits at most `limit` for the job to finish. See
    /// [`wait_for_job`](super::wait_for_job).
    fn wait_for(
        db: &PgPool,
        key: impl AsRef<str>,
        limit: Duration,
    ) -> impl Future<Output = Result<Option<Status<Self>>, Error>> + Send {
        let id = keyed::<Self>(key.as_ref()).job_id();
        async move { status::wait(db, &id, limit).await }
    }

    /// Sends a signal to the job of this type with `key`, provided that `tx` commits. See [`signal`](super::signal()).
    fn signal<T: Serialize + DeserializeOwned>(
        tx: &mut PgConnection,
        key: impl AsRef<str>,
        signal: Signal<T>,
        value: &T,
    ) -> impl Future<Output = Result<Signalled, Error>> + Send {
        super::signal::send(tx, keyed::<Self>(key.as_ref()).job_id(), signal, value)
    }

    /// Returns a page of the parts of the parent of this type with `key`. See [`list_parts`](super::list_parts()).
    fn list_parts<'c>(
        db: impl PgExecutor<'c>,
        key: impl AsRef<str>,
        after: Option<&JobId>,
    ) -> impl Future<Output = Result<Vec<ListedPart>, Error>> + Send {
        let id = keyed::<Self>(key.as_ref()).job_id();
        async move { super::list_parts(db, &id, after).await }
    }

    /// Cancels the parts of the parent of this type with `key`, which itself still runs. See
    /// [`cancel_parts`](super::cancel_parts()).
    fn cancel_parts(
        tx: &mut PgConnection,
        key: impl AsRef<str>,
    ) -> impl Future<Output = Result<Option<u64>, Error>> + Send {
        let id = keyed::<Self>(key.as_ref()).job_id();
        async move { super::cancel_parts(tx, &id).await }
    }

    /// Removes the schedule of this type with `key`, provided that `tx` commits, and returns whether there was one. Its ticks up
    /// to the commit still get their jobs. See [`JobRequest::schedule`].
    fn unschedule(
        tx: &mut PgConnection,
        key: impl AsRef<str>,
    ) -> impl Future<Output = Result<bool, Error>> + Send {
        let key = key.as_ref().to_owned();
        async move { stored_schedule::remove(tx, Self::TYPE.name, &key).await }
    }

    /// Returns the schedule of this type with `key`. See [`JobRequest::schedule`].
    fn get_schedule<'c>(
        db: impl PgExecutor<'c>,
        key: impl AsRef<str>,
    ) -> impl Future<Output = Result<Option<StoredSchedule<Self>>, Error>> + Send {
        let key = key.as_ref().to_owned();
        async move { stored_schedule::get(db, Self::TYPE.name, &key).await }
    }
}

fn keyed<P: Payload>(key: &str) -> Identity {
    P::TYPE.identity().text("key", key)
}

/// A job that is ready to be enqueued. [`Payload::key`] makes a request with a key, and `JobRequest::from(payload)` makes one
/// without a key.
#[derive(Clone, Debug)]
#[must_use = "a job does nothing until it is enqueued"]
pub struct JobRequest {
    /// The id that the job will have. It is `job.id()`, the hash of its type and key, except for a job without a key, whose id is
    /// random.
    id: JobId,
    has_random_id: bool,
    job: NewJob,
    unset_fields: Option<serde_json::Value>,
    ignores_conflict: bool,
    family: Family,
    /// Why the job cannot be enqueued. The builder methods cannot fail, so the error is kept until the job is written.
    refusal: Option<Refusal>,
}

impl From<NewJob> for JobRequest {
    fn from(job: NewJob) -> Self {
        Self {
            id: job.id(),
            has_random_id: false,
            job,
            unset_fields: None,
            ignores_conflict: false,
            family: Family::default(),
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

    /// Makes a request from plain JSON, for a job type that has no Rust struct, such as one of a Python pipeline.
    pub(crate) fn untyped(job_type: &JobType, key: &str, payload: serde_json::Value) -> Self {
        let job = NewJob::new(job_type, job_type.identity().text("key", key), payload);
        NewJob { key: Some(key.to_owned()), ..job }.into()
    }

    /// Names the fields that were not set in the models of a Python schedule's payload.
    pub(crate) fn unset_fields(self, unset_fields: Option<serde_json::Value>) -> Self {
        Self { unset_fields, ..self }
    }

    /// Returns the id that the job will have. The same type and key always give the same id, in any process and also in SQL.
    pub fn id(&self) -> JobId {
        self.id.clone()
    }

    /// Delays the job until `time`, which is a `chrono` time or a `SystemTime`. A time in the past means now.
    ///
    /// The job's age, which alarms and `max_age` use, counts from that time. To change the time of a job that exists already, use
    /// [`Payload::reschedule`].
    pub fn run_at(self, time: impl Into<DateTime<Utc>>) -> Self {
        Self { job: NewJob { run_at: Some(time.into()), ..self.job }, ..self }
    }

    /// Puts the job into a group within its destination, such as the jobs of one customer or one document. A
    /// [`Limit`](crate::Limit) applies to each group separately.
    ///
    /// `name` is any text of 1 to 256 characters without a NUL.
    pub fn group(self, name: impl Into<String>) -> Self {
        Self { job: NewJob { group: Some(name.into()), ..self.job }, ..self }
    }

    /// Ignores a conflict instead of failing: if a job with this key exists and [differs](crate::Difference) from the request, that
    /// job stays as it is, and the result has `is_new: false`.
    ///
    /// Use this when a payload has gained a field, or holds something that differs between calls, such as the time of the
    /// request. A part whose conflict is ignored is left out of its parent.
    pub fn ignore_conflict(self) -> Self {
        Self { ignores_conflict: true, ..self }
    }

    /// Makes the job a parent, which runs once, after all its `parts` have ended. Without any parts it runs at once.
    ///
    /// ```
    /// # use tailcar::{JobType, Payload};
    /// # #[derive(serde::Serialize, serde::Deserialize)]
    /// # struct Summary { import: i64 }
    /// # impl Payload for Summary { const TYPE: JobType = JobType::new("summary"); }
    /// # #[derive(serde::Serialize, serde::Deserialize)]
    /// # struct Chunk { import: i64, number: u32 }
    /// # impl Payload for Chunk { const TYPE: JobType = JobType::new("chunk"); }
    /// # async fn start_import(tx: &mut sqlx::PgConnection) -> Result<(), tailcar::Error> {
    /// let chunks = (0..50).map(|number| Chunk { import: 8, number }.group("acme").size(100));
    /// Summary { import: 8 }.key("import:8").parts(chunks).enqueue(tx).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// Each call adds to the parts, so they can have different types. A part may have parts itself, up to ten levels of parents.
    /// If the parent exists already, no parts are written, and it is a conflict if it was enqueued with other parts. A part without
    /// a group takes its parent's, if they share a destination.
    pub fn parts(mut self, parts: impl IntoIterator<Item: Into<JobRequest>>) -> Self {
        self.family.parts.get_or_insert_default().extend(parts.into_iter().map(Into::into));
        self
    }

    /// Lets a parent run although some of its parts are dead. Otherwise it waits until each of those is redriven or dismissed.
    /// The parents among its parts do the same.
    ///
    /// This is refused if the parts run [in order](crate::Limit::in_order), since a dead one would block the others.
    pub fn count_dead_parts(mut self) -> Self {
        self.family.counts_dead = Some(true);
        self
    }

    /// Lets a dead part hold this parent, although a parent above it [counts dead parts](Self::count_dead_parts).
    pub fn hold_for_dead_parts(mut self) -> Self {
        self.family.counts_dead = Some(false);
        self
    }

    /// Says how much a part adds to its parent's [progress](crate::Status::progress), such as its number of rows. The default is 1.
    ///
    /// A job that has a size and is not a part is refused.
    pub fn size(mut self, size: u64) -> Self {
        self.family.size = Some(size);
        self
    }

    /// Names the tenant that the job belongs to, so that SQS does not let one tenant's backlog delay the jobs of the others.
    ///
    /// This only changes the order in which SQS delivers messages, and only in a pipeline that is deployed to AWS with SQS
    /// queues. To limit or order a customer's jobs, or to share a worker fairly, use [`group`](Self::group) with a
    /// [`Limit`](crate::Limit).
    pub fn tenant(self, tenant: impl Into<String>) -> Self {
        Self { job: NewJob { ordering_key: Some(tenant.into()), ..self.job }, ..self }
    }

    /// Makes the job continue an X-Ray trace, such as the trace of the job that enqueues it.
    pub fn trace_header(self, header: Option<&str>) -> Self {
        Self { job: NewJob { trace_header: header.map(str::to_owned), ..self.job }, ..self }
    }

    /// Writes the job in the caller's transaction. The job runs if and only if that transaction commits.
    ///
    /// # Errors
    ///
    /// [`Error::Conflict`] if the job with this key differs from the request, [`Error::Payload`] if the job is invalid,
    /// [`Error::Parts`], [`Error::SchemaTooOld`] or [`Error::Database`]. Roll the transaction back after any of them.
    pub async fn enqueue(self, tx: &mut PgConnection) -> Result<EnqueuedJob, Error> {
        Ok(enqueue_all(tx, [self]).await?.pop().ok_or(sqlx::Error::RowNotFound)?)
    }

    /// Stores a schedule that enqueues this job at each tick of `cron`, an expression of five fields, in the time zone `zone`. It
    /// replaces any schedule with the same type and key, and counts from the commit of `tx`.
    ///
    /// ```
    /// # use tailcar::{JobType, Payload};
    /// # #[derive(serde::Serialize, serde::Deserialize)]
    /// # struct Report { customer: i64 }
    /// # impl Payload for Report { const TYPE: JobType = JobType::new("report"); }
    /// # async fn save_settings(tx: &mut sqlx::PgConnection) -> Result<(), tailcar::Error> {
    /// Report { customer: 17 }.key("customer:17").schedule(tx, "0 9 * * MON", "Asia/Tokyo").await?;
    /// # Ok(()) }
    /// ```
    ///
    /// The jobs get the request's payload and group. Their destination and limits are those that the pipeline declares for the type
    /// at each tick.
    ///
    /// # Errors
    ///
    /// [`Error::Schedule`] if `cron` or `zone` is invalid, or if the request has no key or has another option than a group.
    /// Otherwise [`Error::Payload`], [`Error::SchemaTooOld`] or [`Error::Database`].
    pub async fn schedule(
        self,
        tx: &mut PgConnection,
        cron: &str,
        zone: &str,
    ) -> Result<ScheduleChange, Error> {
        let NewJob { job_type, key, run_at, ordering_key, trace_header, artifact, window, .. } = &self.job;
        // A key with a NUL is stored in a changed form, which does not give the request's id.
        if key
            .as_ref()
            .is_none_or(|key| key.is_empty() || Identity::new(job_type).text("key", key).job_id() != self.id)
        {
            return Err(stored_schedule::invalid(
                "key",
                "a schedule needs a key, which cannot contain a NUL character",
            ));
        }
        let options = [
            ("run_at", run_at.is_some()),
            ("tenant", ordering_key.is_some()),
            ("trace_header", trace_header.is_some()),
            ("artifact", artifact.is_some()),
            ("window", window.is_some()),
            ("ignore_conflict", self.ignores_conflict),
            ("parts", self.family.parts.is_some()),
            ("count_dead_parts", self.family.counts_dead == Some(true)),
            ("size", self.family.size.is_some()),
        ];
        if let Some((option, _)) = options.iter().find(|(_, is_set)| *is_set) {
            return Err(stored_schedule::invalid(
                option,
                &format!("a schedule cannot have the option {option}"),
            ));
        }
        stored_schedule::set(tx, &self.row()?, cron, zone).await
    }

    /// Returns the SQL statement that enqueues the job, for a transaction of another driver or of another version of sqlx.
    ///
    /// If you deploy with `Profile=on-demand`, the relay that sends jobs to SQS stops when it is idle. Call
    /// [`wake`](crate::wake()) after you have run the statement, to start it.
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
    /// [`Error::Payload`] if the job is invalid.
    pub fn statement(&self) -> Result<Statement, Error> {
        let sql = if self.ignores_conflict {
            "select job_id, is_new from tailcar_outbox.tailcar_write_request($1::text::json, true)"
        } else {
            "select job_id, is_new from tailcar_outbox.tailcar_write_request($1::text::json, false)"
        };
        let rows = [self.row()?];
        #[cfg(feature = "worker")]
        super::write::hint(&rows);
        Ok(Statement { sql, parameter: json(&rows)? })
    }

    pub(crate) fn row(&self) -> Result<Row<'_>, Error> {
        self.row_below(0)
    }

    /// Validates the job, which has at least `ancestors` parents above it.
    pub(super) fn row_below(&self, ancestors: usize) -> Result<Row<'_>, Error> {
        if let Some(refusal) = &self.refusal {
            return Err(refusal.clone().of_job(self.id()));
        }
        let mut row = Row::new(self.id(), &self.job)?;
        row.has_random_id = self.has_random_id;
        row.unset_fields = self.unset_fields.as_ref();
        row.family = self.family.fields(&self.id, ancestors, self.ignores_conflict)?;
        Ok(row)
    }
}

/// Enqueues jobs of any types, and returns a result for each, in the same order. Up to 2,000 jobs take one round trip.
///
/// # Errors
///
/// The same as for [`JobRequest::enqueue`]. Roll the transaction back after an error: when one job conflicts, the others have
/// still been written.
pub async fn enqueue_all(
    tx: &mut PgConnection,
    jobs: impl IntoIterator<Item: Into<JobRequest>>,
) -> Result<Vec<EnqueuedJob>, Error> {
    let requests: Vec<JobRequest> = jobs.into_iter().map(Into::into).collect();
    let rows = requests.iter().map(JobRequest::row).collect::<Result<Vec<_>, _>>()?;
    enqueued(&requests, write(tx, &rows).await?)
}

/// Returns the result of each request, or the first conflict that its request does not ignore.
pub(super) fn enqueued(requests: &[JobRequest], outcomes: Vec<Written>) -> Result<Vec<EnqueuedJob>, Error> {
    let enqueued = requests.iter().zip(outcomes).map(|(request, outcome)| match outcome {
        Err(difference) if !request.ignores_conflict => {
            Err(Error::Conflict(Conflict { id: request.id(), difference }))
        }
        _ => Ok(EnqueuedJob { id: request.id(), is_new: outcome == Ok(Enqueued::Created) }),
    });
    enqueued.collect()
}

/// An SQL statement with its parameter, as [`JobRequest::statement`] and `Job::finish_statement` return it. Run it in the
/// transaction that writes your rows.
///
/// The statement of a [`JobRequest`] returns one row, with the text `job_id` and the boolean `is_new`. If the job with its key
/// differs from the request, the statement fails with `unique_violation`, unless the job [ignores
/// conflicts](JobRequest::ignore_conflict).
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "a job does nothing until its statement is run"]
#[non_exhaustive]
pub struct Statement {
    /// The text of the statement, which has one parameter, `$1`.
    pub sql: &'static str,
    /// The value for `$1`. Bind it as text.
    pub parameter: String,
}

/// The result of enqueuing a job. A new job exists as soon as the caller's transaction commits.
///
/// [`JobRequest::enqueue`] and [`enqueue_all`] return it. [`Enqueued`] is only for the low-level calls that take a [`NewJob`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct EnqueuedJob {
    /// The job's id, as it appears in the console, in logs and to the handler.
    pub id: JobId,
    /// `false` if a job with its key existed already.
    pub is_new: bool,
}
