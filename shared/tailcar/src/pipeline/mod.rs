//! [`Pipeline`], the entry point of a user's program. It collects a service's handlers, schedules and limits in one value.
//! Their methods are in `handlers`, `schedules` and `limits`, and `declarations` sums them up for the database.
//!
//! `run` decides whether the pipeline runs in Lambda (`function`) or as a local run for development (`local`). A worker takes the
//! same value. In all three cases, a `router` finds the handler of each job, and `moved` that of a job whose type has left
//! its destination. `foreign` builds a pipeline whose handlers are written in another language, and `check` finds declarations that
//! contradict each other.

mod check;
mod declarations;
mod failure_jobs;
#[cfg(feature = "pipeline")]
pub mod foreign;
#[cfg(feature = "pipeline")]
mod function;
mod handlers;
mod limits;
#[cfg(feature = "pipeline")]
mod local;
mod moved;
pub(crate) mod router;
#[cfg(feature = "pipeline")]
mod run;
mod schedules;

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::panic::Location;
use std::sync::Arc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use sqlx::migrate::Migrator;

use self::failure_jobs::FailureJobs;
use self::moved::SharedHandler;
use crate::handler::Start;
use crate::handler::dispatch::AnyHandler;
use crate::handler::hook::MakeHook;
use crate::job::limit::Limits;
use crate::periodic::PeriodicJobs;
use crate::process::Failed;
use crate::receive::Subscription;
use crate::{JobType, Payload};

/// A service's job types with their handlers, together with its schedules and limits.
///
/// ```no_run
/// # use tailcar::{Job, JobType, Payload, Pipeline};
/// # #[derive(serde::Serialize, serde::Deserialize)]
/// # struct Welcome;
/// # impl Payload for Welcome { const TYPE: JobType = JobType::new("welcome"); }
/// # async fn welcome(_: Job<Welcome>) -> std::io::Result<()> { Ok(()) }
/// #[tokio::main]
/// async fn main() -> Result<(), tailcar::Failed> {
///     Pipeline::new().external(welcome).run().await
/// }
/// ```
///
/// [`run`](Self::run) serves any of the Lambda functions of a *stack*, which is the pipeline as deployed to AWS, or runs the
/// whole pipeline locally for development. A [`Worker`](crate::Worker) runs the pipeline in a long-running process of your own.
///
/// Each job type has a *destination*, the name of its queue. Types with the same destination also share the consumer that runs
/// their jobs, and are paused together. During a deploy, a job may arrive whose type, payload or destination the running pipeline
/// does not know yet. Such a job waits for a release that knows it, and becomes DEAD after about an hour. If there are only workers
/// and no stack, a job of an unknown destination keeps waiting instead.
#[derive(Default)]
#[must_use = "a pipeline does nothing until it is run"]
pub struct Pipeline {
    handlers: Vec<(JobType, MakeHandler)>,
    /// Handlers that count as declared in every destination, whatever its limits. Django needs this, because it lets the caller
    /// choose a task's queue when enqueuing.
    movable: Vec<Arc<dyn AnyHandler>>,
    shared: OnceCell<Arc<[SharedHandler]>>,
    pub(crate) event_queues: Vec<String>,
    /// The queues of other services that the pipeline receives.
    pub(crate) subscriptions: Vec<Subscription>,
    migrations: Option<&'static Migrator>,
    pub(crate) artifacts: bool,
    pub(crate) for_workers: BTreeSet<String>,
    pub(crate) periodic: PeriodicJobs,
    /// The limits of each destination, and the location in the source code at which its first limit was declared.
    limits: BTreeMap<String, (Limits, String)>,
    /// The timeouts that override those of the job types.
    timeouts: BTreeMap<String, Duration>,
    /// The most jobs that one Lambda invocation runs at once, for each destination that declares it.
    batch_concurrency: BTreeMap<String, u32>,
    /// For how many jobs of a destination a worker keeps capacity free.
    reserved: BTreeMap<String, usize>,
    failure_jobs: FailureJobs,
    hook: Option<Arc<MakeHook>>,
    /// The errors that the builder methods have found, which `check` reports together. A builder method begins its message with
    /// the location of the faulty call in the source code.
    mistakes: Vec<String>,
    /// The consumers of a pipeline in another language. If set, and the pipeline runs locally for development, its jobs go to
    /// them instead of to `handlers`.
    #[cfg(feature = "pipeline")]
    foreign: Option<std::rc::Rc<dyn foreign::Consumers>>,
}

type MakeHandler = Box<dyn FnOnce(&Start) -> LocalBoxFuture<'_, Result<Box<dyn AnyHandler>, Failed>>>;

impl Pipeline {
    /// Creates a pipeline without handlers.
    pub fn new() -> Self {
        Self::default()
    }

    /// Has a *failure job* of the type `failure_type` enqueued whenever a job of the type `job_type` dies.
    ///
    /// ```
    /// # use tailcar::{Failed, Job, JobType, Payload, Pipeline};
    /// # #[derive(serde::Serialize, serde::Deserialize)]
    /// # struct Upload { id: i64 }
    /// # impl Payload for Upload { const TYPE: JobType = JobType::new("upload"); }
    /// # async fn upload(_: Job<Upload>) -> Result<(), Failed> { Ok(()) }
    /// # async fn mark_failed(_: &mut sqlx::PgConnection, _: Job<UploadFailed>) -> Result<(), Failed> { Ok(()) }
    /// #[derive(serde::Serialize, serde::Deserialize)]
    /// struct UploadFailed(Upload);
    ///
    /// impl Payload for UploadFailed {
    ///     const TYPE: JobType = JobType::new("upload-failed").destination("upload");
    /// }
    ///
    /// let pipeline = Pipeline::new().external(upload).transaction(mark_failed).on_failure("upload", "upload-failed");
    /// ```
    ///
    /// The failure job is enqueued in the transaction that makes the job DEAD. So each death gets exactly one failure job, even
    /// if the cause was a crash or the job's `max_age`. The failure job has the dead job's payload, and [`Job::death`](crate::Job::death) says why
    /// that job has died. A job gets no failure job if it was cancelled, or is stale, which means that newer data has made it
    /// obsolete.
    ///
    /// If an operator redrives the dead job, which runs it again, before its failure job starts, the failure job is skipped. Both
    /// job types need a handler in this pipeline. To take back a job's work, use [an undo job](crate::Undoable) instead.
    #[track_caller]
    pub fn on_failure(mut self, job_type: &str, failure_type: &str) -> Self {
        self.add_failure_job(job_type, failure_type, false, Location::caller());
        self
    }

    /// Declares a queue to which the service [publishes](crate::publish()) integration events, which are messages for another
    /// service and have no job. The name of a FIFO queue ends with `.fifo`.
    ///
    /// The pipeline's CloudFormation stack gets a parameter for the queue's ARN. When the pipeline runs locally for development,
    /// it logs the events instead of sending them.
    pub fn event_queue(mut self, name: impl Into<String>) -> Self {
        self.event_queues.push(name.into());
        self
    }

    /// Turns each message of another service's SQS queue into a job of the type `P`, which wraps a
    /// [`ReceivedMessage`](crate::ReceivedMessage). A repeated message makes no second job.
    ///
    /// ```
    /// # use tailcar::{Failed, Job, JobType, Payload, Pipeline, ReceivedMessage};
    /// #[derive(serde::Serialize, serde::Deserialize)]
    /// struct Paid(ReceivedMessage);
    ///
    /// impl Payload for Paid {
    ///     const TYPE: JobType = JobType::new("paid");
    /// }
    ///
    /// # async fn book(_: &mut sqlx::PgConnection, _: Job<Paid>) -> Result<(), Failed> { Ok(()) }
    /// let pipeline = Pipeline::new().transaction(book).receive::<Paid>("payments");
    /// ```
    ///
    /// `queue` is your name for the queue. A stack gets a parameter for its ARN, a worker takes its URL in `Worker::receive_from`,
    /// and a local run receives nothing. The name of a FIFO queue ends with `.fifo`. Its message groups become the jobs' groups,
    /// and their destination needs [`Limit::in_order`](crate::Limit::in_order).
    #[track_caller]
    pub fn receive<P: Payload>(mut self, queue: &str) -> Self {
        if !check::holds_message::<P>() {
            let (place, name) = (Location::caller(), P::TYPE.name);
            self.mistakes.push(format!(
                "{place}: the payload of {name} jobs must be a newtype such as `struct Paid(ReceivedMessage)`"
            ));
        }
        self.subscriptions.push(Subscription { queue: queue.to_owned(), job_type: P::TYPE });
        self
    }

    /// Has Tailcar apply the service's own sqlx migrations, and record them in sqlx's usual table.
    ///
    /// On AWS, the migrator function does that at each deploy. A local run for development does it when it starts, and then also
    /// installs Tailcar's tables if the database lacks them.
    ///
    /// Leave this out if the service applies its migrations itself. A worker never applies them.
    pub fn migrations(self, migrations: &'static Migrator) -> Self {
        Self { migrations: Some(migrations), ..self }
    }

    /// Adds an S3 bucket for [artifacts](crate::artifact), the objects that jobs refer to, to the pipeline's CloudFormation
    /// stack. Also adds the sweeper, a Lambda function that deletes the objects which no committed transaction has referred to.
    pub fn artifacts(self) -> Self {
        Self { artifacts: true, ..self }
    }

    /// Leaves the jobs of `destination` to [workers](crate::Worker), where they may run for hours, instead of to a Lambda
    /// function.
    ///
    /// The pipeline's CloudFormation stack still provides the destination's queue and alarms, and still repairs its lost
    /// messages. The stack's outputs include the queue's URL and a policy that allows reading from the queue.
    pub fn leave_to_workers(mut self, destination: &str) -> Self {
        self.for_workers.insert(destination.to_owned());
        self
    }

    /// Returns the pipeline's job types, in the order in which their handlers were added.
    pub fn job_types(&self) -> Vec<JobType> {
        self.handlers.iter().map(|(job_type, _)| *job_type).collect()
    }

    /// *(feature `pipeline`)*
    /// Runs the pipeline. This is usually the last line of `main`.
    ///
    /// **In Lambda** it serves the function that the environment variable `TAILCAR_FUNCTION` names.
    ///
    /// **Anywhere else**, including under `cargo lambda watch`, it starts a *local run* for development. That sends and runs the
    /// jobs in the database at `DATABASE_URL`, with queues in memory instead of SQS, and serves the web console on the loopback
    /// address. On Ctrl-C it finishes the running jobs and returns. A local run refuses a database that belongs to a deployment
    /// on AWS or to workers, so that it does not take production's jobs.
    ///
    /// The future is not `Send`. To run jobs in the same process as a server, use a [`Worker`](crate::Worker).
    ///
    /// # Errors
    ///
    /// Fails if the pipeline or its settings are invalid, or if its database cannot be used. The message says why, and what to
    /// do.
    #[cfg(feature = "pipeline")]
    pub fn run(self) -> impl Future<Output = Result<(), Failed>> {
        run::anywhere(self)
    }

    /// *(feature `pipeline`)*
    /// For tests: runs the pipeline locally on the database of `db`, without the web console or signal handlers. When `stop` is
    /// ready, it finishes the running jobs and returns the output of `stop`.
    ///
    /// In production, use [`Worker::run_until`](crate::Worker::run_until).
    #[cfg(feature = "pipeline")]
    pub async fn run_until<T>(self, db: &sqlx::PgPool, stop: impl Future<Output = T>) -> Result<T, Failed> {
        run::locally_until(self, db, stop).await
    }

    fn add_failure_job(
        &mut self,
        job_type: &str,
        failure_type: &str,
        is_undo: bool,
        place: impl fmt::Display,
    ) {
        self.mistakes.extend(self.failure_jobs.add(job_type, failure_type, is_undo, place).err());
    }
}

impl fmt::Debug for Pipeline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pipeline").field("job_types", &self.job_types()).finish_non_exhaustive()
    }
}
