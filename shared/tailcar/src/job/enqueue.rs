//! The low-level way to enqueue: inserts a job and its outbox event in the caller's transaction.
//!
//! ```
//! # use tailcar::{JobType, NewJob, enqueue_one};
//! # async fn example(tx: &mut sqlx::PgConnection) -> Result<(), tailcar::Error> {
//! const RECEIPT: JobType = JobType::new("receipt");
//!
//! let identity = RECEIPT.identity().text("order_id", "A-17");
//! enqueue_one(tx, &NewJob::new(&RECEIPT, identity, serde_json::json!({ "order_id": "A-17" }))).await?;
//! # Ok(()) }
//! ```
//!
//! Enqueuing the same job again does nothing while its row exists. But finished jobs are removed after some weeks, and enqueuing
//! such a job again would then run it again. So enqueue a job only in the transaction that inserts or changes the row that it is
//! about.

use std::time::Duration;

use chrono::{DateTime, Utc};
use serde::Serialize;
use serde_json::Value;
use sqlx::PgConnection;

use super::write::{Row, write};
use super::{Conflict, Identity, JobId, JobType, WindowRef};
use crate::Error;

/// The largest size of a payload in bytes, as compact JSON. It is 1 MiB, the same as the limit of an SQS message.
pub const PAYLOAD_BYTES_MAX: usize = 1024 * 1024;

/// A range of bytes within an [artifact](crate::artifact), which is an S3 object that holds input for jobs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Part {
    /// The object's key in the bucket.
    pub key: String,
    /// Where the part begins, in bytes from the start of the object.
    pub offset: i64,
    /// The size of the part in bytes.
    pub length: i64,
}

/// A job with all its fields. [`Payload`](crate::Payload) is the simpler, typed way to make one.
///
/// Start from [`NewJob::new`] and change what you need, since later releases may add fields.
#[derive(Clone, Debug)]
pub struct NewJob {
    /// The fields that distinguish this job from others. The job's id is computed from them.
    pub identity: Identity,
    /// The name of the job's type, which is also the type of its outbox event.
    pub job_type: String,
    /// The name of the queue that the job goes to, which decides the Lambda consumer or the worker that runs it.
    pub destination: String,
    /// The handler's arguments: a JSON object of at most [`PAYLOAD_BYTES_MAX`].
    pub payload: Value,
    /// The bytes of an S3 object (an artifact) that the handler reads. The object must be
    /// [referred to](crate::artifact::rows::refer) in the same transaction, which keeps it from being deleted as unused.
    ///
    /// If the job exists already, this field is not compared, so a different value causes no conflict.
    pub artifact: Option<Part>,
    /// The minute of time-series data (the window) that the job works on, with its version. If that data is corrected before the
    /// job runs, the job becomes DEAD(`STALE`).
    pub window: Option<WindowRef>,
    /// How many attempts the job gets before it is given up. It must be at least 1.
    pub max_attempts: i32,
    /// The age after which the job becomes DEAD(`EXPIRED`) instead of running. It is rounded down to microseconds. With
    /// `None`, the job gets the `max_age` that the running pipeline declares for its type, if any.
    pub max_age: Option<Duration>,
    /// The job's tenant, which is sent as the SQS message group. SQS then does not let one tenant's backlog delay the others.
    /// Despite its name, this key guarantees no order.
    pub ordering_key: Option<String>,
    /// The trace that the job continues, as an `AWSTraceHeader`.
    pub trace_header: Option<String>,
    /// The key that the console shows and searches, and that the handler gets from `Job::key`. Only `identity` decides whether
    /// two jobs are the same.
    pub key: Option<String>,
    /// When the job is due, or `None` for now. See [`JobRequest::run_at`](crate::JobRequest::run_at).
    pub run_at: Option<DateTime<Utc>>,
    /// The job's group. See [`JobRequest::group`](crate::JobRequest::group).
    pub group: Option<String>,
}

impl NewJob {
    /// Makes a job of `job_type`, with that type's destination, attempts and maximum age. The other optional fields are `None`.
    ///
    /// `payload` is what the handler reads. It should hold the ids of your rows rather than their content, and usually repeats
    /// the fields of the identity.
    ///
    /// ```
    /// use tailcar::JobType;
    /// use serde_json::json;
    /// use tailcar::NewJob;
    ///
    /// const RECEIPT: JobType = JobType::new("receipt").destination("receipts").max_attempts(5);
    ///
    /// let order_id = "A-17";
    /// let job = NewJob::new(&RECEIPT, RECEIPT.identity().text("order_id", order_id), json!({ "order_id": order_id }));
    ///
    /// assert_eq!((job.destination.as_str(), job.max_attempts), ("receipts", 5));
    /// ```
    pub fn new(job_type: &JobType, identity: Identity, payload: Value) -> Self {
        Self {
            identity,
            job_type: job_type.name.to_owned(),
            destination: job_type.destination.to_owned(),
            payload,
            artifact: None,
            window: None,
            max_attempts: job_type.max_attempts,
            max_age: job_type.max_age,
            ordering_key: None,
            trace_header: None,
            key: None,
            run_at: None,
            group: None,
        }
    }

    /// Returns the id that the job will have, which depends only on its identity.
    pub fn id(&self) -> JobId {
        self.identity.job_id()
    }
}

/// What [`enqueue`] or [`enqueue_one`] has done with a [`NewJob`].
///
/// The usual way, [`Payload`](crate::Payload), returns an [`EnqueuedJob`](crate::EnqueuedJob) instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Enqueued {
    /// The job and its outbox event were inserted.
    Created,
    /// The same job exists already; nothing was done.
    Known,
    /// A job with this id exists and [differs](crate::Difference) from the request, so nothing was done. [`enqueue_one`] returns an
    /// error for it.
    Conflict,
}

/// Enqueues `jobs`, and returns the outcome of each, in the same order. Up to 2,000 jobs take one round trip.
///
/// This is the low-level call. For jobs with a [`Payload`](crate::Payload), use [`enqueue_all`](crate::enqueue_all).
///
/// Rows are inserted in the order of their ids, so that overlapping calls do not deadlock. If another transaction is inserting
/// the same job, the call waits for it.
///
/// A conflict is no error here, so that the other jobs are still enqueued: check for [`Enqueued::Conflict`].
///
/// # Errors
///
/// [`Error::Payload`] for the first invalid payload, [`Error::SchemaTooOld`] or [`Error::Database`]. Roll the transaction back
/// after any of them.
pub async fn enqueue(tx: &mut PgConnection, jobs: &[NewJob]) -> Result<Vec<Enqueued>, Error> {
    let rows = jobs.iter().map(|job| Row::new(job.id(), job)).collect::<Result<Vec<_>, _>>()?;
    let outcomes = write(tx, &rows).await?;
    Ok(outcomes.into_iter().map(|written| written.unwrap_or(Enqueued::Conflict)).collect())
}

/// Enqueues one [`NewJob`]. For a job with a [`Payload`](crate::Payload), use [`JobRequest::enqueue`](crate::JobRequest::enqueue).
///
/// Every Rust service that writes to this database can call it in the transaction that writes its own rows:
///
/// ```
/// # use tailcar::JobType;
/// # use serde_json::json;
/// use sqlx::PgPool;
/// use tailcar::{NewJob, enqueue_one};
/// # const RECEIPT: JobType = JobType::new("receipt");
///
/// async fn place(db: &PgPool, order_id: &str) -> Result<(), tailcar::Error> {
///     let mut tx = db.begin().await?;
///     sqlx::query("insert into purchase (order_id) values ($1)").bind(order_id).execute(&mut *tx).await?;
///     let job = NewJob::new(&RECEIPT, RECEIPT.identity().text("order_id", order_id), json!({ "order_id": order_id }));
///     enqueue_one(&mut tx, &job).await?;
///     tx.commit().await?;
///     Ok(())
/// }
///
/// # #[tokio::main]
/// # async fn main() {
/// # testkit::pools::scratch(async |db| {
/// #     sqlx::query("create table purchase (order_id text primary key)").execute(&db).await.unwrap();
/// place(&db, "A-17").await.unwrap();
/// #     let events: i64 = sqlx::query_scalar("select count(*) from tailcar_outbox.outbox").fetch_one(&db).await.unwrap();
/// #     assert_eq!(events, 1);
/// # }).await;
/// # }
/// ```
///
/// # Errors
///
/// [`Error::Conflict`] if the job exists and differs from the request, and the errors of [`enqueue`]. Roll the transaction back after any
/// of them.
pub async fn enqueue_one(tx: &mut PgConnection, job: &NewJob) -> Result<Enqueued, Error> {
    let written = write(tx, &[Row::new(job.id(), job)?]).await?.pop().ok_or(sqlx::Error::RowNotFound)?;
    written.map_err(|difference| Error::Conflict(Conflict { id: job.id(), difference }))
}
