//! A transactional outbox for PostgreSQL. Its jobs run in your own process, or on SQS and Lambda.
//!
//! A service commits a job in the same transaction as its own rows, and Tailcar then runs the job's handler. No matter which
//! process dies, or when, a committed job is not lost, and the rows of its handler's transaction are written exactly once.
//! Anything else that a handler does, such as the greeting below, happens at least once.
//!
//! ```
//! use tailcar::{Failed, Job, JobType, Payload, Pipeline, Worker};
//!
//! #[derive(serde::Serialize, serde::Deserialize)]
//! struct Welcome {
//!     user_id: i64,
//! }
//!
//! impl Payload for Welcome {
//!     const TYPE: JobType = JobType::new("welcome");
//! }
//!
//! async fn greet(job: Job<Welcome>) -> Result<(), Failed> {
//!     println!("Welcome, user {}!", job.payload.user_id);
//!     Ok(())
//! }
//!
//! # async fn example(db: sqlx::PgPool, shutdown: impl Future) -> Result<(), Failed> {
//! tailcar::migrate(&db).await?;
//!
//! let mut tx = db.begin().await?;
//! Welcome { user_id: 17 }.enqueue(&mut tx).await?;
//! tx.commit().await?;
//!
//! Worker::new(db, || Pipeline::new().external(greet)).run_until(shutdown).await?;
//! # Ok(()) }
//! ```
//!
//! # Start here
//!
//! 1. **Enqueue:** implement [`Payload`] for the job's arguments, and call [`Payload::enqueue`] in your transaction.
//! 2. **Handle:** give an async function to [`Pipeline::external`], or to [`Pipeline::transaction`] if it writes rows.
//! 3. **Run:** call [`Pipeline::run`] for Lambda and for development, or start a [`Worker`] in your own process.
//!
//! # When you need more
//!
//! | to | use |
//! |---|---|
//! | install the outbox | [`migrate`], or [`migration_sql`] for another tool |
//! | log in by IAM, or with a secret that is rotated | [`connect`] |
//! | make one job of a repeated request | [`Payload::key`] |
//! | enqueue many jobs at once | [`enqueue_all`] |
//! | enqueue with another database driver | [`JobRequest::statement`], and [`wake()`] with `Profile=on-demand` |
//! | run a job later, or periodically | [`JobRequest::run_at`], [`Pipeline::every`] |
//! | limit, order or debounce the jobs of each customer | [`JobRequest::group`], [`Limit`] |
//! | let each customer set a schedule | [`JobRequest::schedule`] |
//! | cancel or reschedule a job, or look up its state | [`Payload::cancel`], [`Payload::reschedule`], [`Payload::state`] |
//! | return a result, and read it or wait for it | [`Returns`], [`Payload::status`], [`Payload::wait_for`] |
//! | run a long job in steps | [`Steps`], [`Step`] |
//! | sleep, or wait for an answer | [`Step::wait`], [`Signal`], [`Payload::signal`] |
//! | take back the work of a job that fails | [`Undoable`] |
//! | run a job after many others | [`JobRequest::parts`] |
//! | say whether and when to try again | [`JobType::retry_for`], [`Failure`] |
//! | call another service and write rows in one job | [`prepare_and_apply`] |
//! | publish an integration event | [`NewEvent`], [`publish()`] |
//! | turn another service's messages into jobs | [`Pipeline::receive`], [`ReceivedMessage`] |
//! | assemble jobs and functions yourself | [`NewJob`], [`enqueue()`], [`serve`] |
//! | start workflows | [`workflow`], with the feature `step-functions` or `temporal` |
//! | serve the console and the HTTP API | [`api`] |
//! | store what is too large for a row | [`artifact`] |
//! | tie jobs to a time window that may be corrected | [`window`] |
//!
//! # Features
//!
//! An item that needs a feature names it. Without any feature, the crate only enqueues, cancels, looks up, awaits, publishes and stores schedules.
//!
//! | feature | on by default | adds |
//! |---|---|---|
//! | `worker` | yes | migrations, handlers and workers, without any AWS crate |
//! | `lambda` | yes | all that needs the AWS SDK |
//! | `pipeline` | yes | both of these, and [`Pipeline::run`] |
//! | `step-functions`, `temporal` | no | a client of that workflow service |

#![warn(missing_docs)]
#![cfg_attr(
    not(feature = "pipeline"),
    allow(dead_code, reason = "a build with all features finds what nobody uses")
)]

#[cfg(feature = "_pages")]
pub mod api;
#[cfg(feature = "lambda")]
pub mod artifact;
#[cfg(feature = "_engine")]
mod handler;
#[cfg(feature = "lambda")]
pub mod lambda;
#[cfg(feature = "worker")]
mod pipeline;
#[cfg(feature = "lambda")]
pub mod serve;
#[cfg(feature = "lambda")]
pub mod workflow;

/// *(feature `worker`)*
/// The version of axum that [`Worker::router`] uses, for a service that has another version or another framework.
#[cfg(feature = "worker")]
pub use axum;
/// *(feature `worker`)*
#[cfg(feature = "_engine")]
pub use database::migrate::{Migrated, install as migrate, migration_sql};
/// *(feature `worker`)*
#[cfg(feature = "_engine")]
pub use handler::{
    ExternalHandler, Failure, FinishMode, Handler, Hook, Isolation, Job, Step, StopSignal, Wait, external,
    prepare_and_apply, transaction, with_output,
};
pub use job::identity::NotAJobId;
pub use job::window;
pub use job::{
    Backoff, Cancellation, Conflict, DeadReason, Death, Difference, Enqueued, EnqueuedJob, Error, EventId,
    Identity, InvalidJob, InvalidSchedule, JobId, JobRequest, JobState, JobStatus, JobType, Limit,
    ListedPart, NewEvent, NewJob, OUTPUT_BYTES_MAX, PAYLOAD_BYTES_MAX, Part, PartCounts, Payload, Progress,
    Rescheduling, Returns, ScheduleChange, Signal, Signalled, Statement, Status, Steps, StoredSchedule, Undo,
    Undoable, WindowRef, add_parts, cancel, cancel_parts, enqueue, enqueue_all, enqueue_one, job_state,
    job_status, list_parts, publish, publish_traced, reschedule, signal, wait_for_job, wake,
};
/// *(feature `lambda`)*
#[cfg(feature = "lambda")]
pub use lambda::postgres::connect;
/// *(feature `worker`)*
#[cfg(feature = "_engine")]
pub use process::Failed;
/// The version of sqlx that Tailcar uses, for a service that has another version or another driver.
pub use sqlx;
/// *(feature `worker`)*
#[cfg(feature = "worker")]
pub use {
    handler::Start,
    pipeline::Pipeline,
    receive::ReceivedMessage,
    worker::{StartError, Worker},
};

// These items are public only for Tailcar's own functions, tools and tests. They may change in any release.
#[cfg(feature = "_engine")]
#[doc(hidden)]
pub mod attempt;
#[cfg(feature = "_engine")]
#[doc(hidden)]
pub mod consumer;
#[cfg(feature = "_engine")]
#[doc(hidden)]
pub mod database;
#[cfg(feature = "lambda")]
#[doc(hidden)]
pub use lambda::deploy;
#[doc(hidden)]
pub mod fault;
#[cfg(any(test, fuzzing))]
#[doc(hidden)]
pub mod fuzzing;
#[doc(hidden)]
pub mod job;
#[cfg(feature = "_engine")]
#[doc(hidden)]
pub mod monitor;
#[cfg(feature = "_engine")]
#[doc(hidden)]
pub mod periodic;
#[cfg(feature = "pipeline")]
#[doc(hidden)]
pub use pipeline::foreign;
#[cfg(feature = "_engine")]
#[doc(hidden)]
pub mod process;
#[cfg(feature = "worker")]
#[doc(hidden)]
pub mod receive;
#[cfg(feature = "_engine")]
#[doc(hidden)]
pub mod relay;
#[cfg(feature = "_engine")]
#[doc(hidden)]
pub mod repair;
#[cfg(feature = "worker")]
#[doc(hidden)]
pub mod worker;
#[cfg(feature = "_engine")]
#[doc(hidden)]
pub mod zone;
