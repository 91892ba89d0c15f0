//! [`Pipeline`], the entry point of a user's program. It collects a service's handlers, schedules and limits in one value.
//!
//! `run` decides whether the pipeline runs in Lambda (`function`) or as a local run for development (`local`). A worker takes the
//! same value. In all three cases, a `router` finds the handler of each job, and `moved` that of a job whose type has left
//! its destination. `foreign` builds a pipeline whose handlers are written in another language, and `check` finds declarations that
//! contradict each other.

mod check;
mod failure_jobs;
#[cfg(feature = "pipeline")]
pub mod foreign;
#[cfg(feature = "pipeline")]
mod function;
#[cfg(feature = "pipeline")]
mod local;
mod moved;
pub(crate) mod router;
#[cfg(feature = "pipeline")]
mod run;

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::panic::Location;
use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, FixedOffset};
use futures::future::LocalBoxFuture;
use sqlx::migrate::Migrator;

use self::failure_jobs::FailureJobs;
use self::moved::SharedHandler;
use crate::database::{Declarations, job_types, limits};
use crate::handler::closure::{TakesConnectionAndJob, TakesJob};
use crate::handler::dispatch::AnyHandler;
use crate::handler::hook::MakeHook;
use crate::handler::output::Yields;
use crate::handler::{ExternalClosure, Start, TransactionClosure};
use crate::job::job_type::destinations;
use crate::job::limit::{Limits, check_group};
use crate::periodic::{OLDER_TICKS, PeriodicJobs, Schedule};
use crate::process::Failed;
use crate::receive::Subscription;
use crate::{Handler, Hook, Job, JobType, Limit, Payload};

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

    /// Adds a handler whose only effects are outside the database. It runs at least once for each job.
    ///
    /// `run` is an `async fn` or an async closure that takes a `Job<P>` or a `&Job<P>`, and returns `Result<(), E>` with an
    /// error that converts to [`Failed`], as `anyhow`'s and any `std::error::Error + Send + Sync` do. Its future must be `Send`,
    /// and what it captures must be `Clone + Send + Sync`. The traits in the signature only express these rules, so you never
    /// implement or name them. [`external`](crate::external()) has an example.
    ///
    /// Instead of `()` it may return its type's [result](crate::Returns), or a [`Step`](crate::Step).
    #[expect(clippy::implied_bounds_in_impls, reason = "the repeated bound improves the compiler's errors")]
    pub fn external<P: Payload + Yields<T, Kind>, Form: 'static, T: 'static, Kind: 'static>(
        self,
        run: impl TakesJob<P, Form> + ExternalClosure<P, Form, T> + 'static,
    ) -> Self {
        self.handler(crate::external(run))
    }

    /// Adds a handler that writes rows in the transaction that completes its job. The handler may run more than once for a job,
    /// but the rows of that transaction are committed only once.
    ///
    /// `apply` is an `async fn` or an async closure that takes a `&mut PgConnection` and then the job. Otherwise it follows the
    /// same rules as for [`external`](Self::external).
    /// [`transaction`](crate::transaction()) has an example.
    #[expect(clippy::implied_bounds_in_impls, reason = "the repeated bound improves the compiler's errors")]
    pub fn transaction<P: Payload + Yields<T, Kind>, Form: 'static, T: 'static, Kind: 'static>(
        self,
        apply: impl TakesConnectionAndJob<P, Form> + TransactionClosure<P, Form, T> + 'static,
    ) -> Self {
        self.handler(crate::transaction(apply))
    }

    /// Adds a [`Handler`], such as the one that [`prepare_and_apply`](crate::prepare_and_apply) makes for a job that both calls
    /// another service and writes rows.
    pub fn handler(self, handler: impl Handler + 'static) -> Self {
        self.handler_with(Handler::job_type(&handler), async |_| Ok(handler))
    }

    /// Adds a handler that needs connections, clients or settings, and that `make` builds at startup.
    ///
    /// `make` is called only in a process that runs the jobs of the handler's destination, or that meets a job of this type in a
    /// destination which the type has left. So on AWS, the pipeline's other Lambda functions do not need those settings.
    ///
    /// ```
    /// # use tailcar::{Job, JobType, Payload, Pipeline};
    /// # #[derive(serde::Serialize, serde::Deserialize)]
    /// # struct Welcome;
    /// # impl Payload for Welcome { const TYPE: JobType = JobType::new("welcome"); }
    /// # async fn send_mail(_: &str, _: Welcome) -> std::io::Result<()> { Ok(()) }
    /// let pipeline = Pipeline::new().handler_from(async |_| {
    ///     let token = std::env::var("MAIL_TOKEN")?;
    ///     Ok(tailcar::external(async move |job: Job<Welcome>| send_mail(&token, job.payload).await))
    /// });
    /// ```
    pub fn handler_from<H: Handler<Payload: Payload> + 'static>(
        self,
        make: impl AsyncFnOnce(&Start) -> Result<H, Failed> + 'static,
    ) -> Self {
        self.handler_with(H::Payload::TYPE, make)
    }

    /// Like [`handler_from`](Self::handler_from), for a handler whose payload type does not implement [`Payload`]. You pass the
    /// job type instead.
    pub fn handler_with<H: Handler + 'static>(
        mut self,
        job_type: JobType,
        make: impl AsyncFnOnce(&Start) -> Result<H, Failed> + 'static,
    ) -> Self {
        let make: MakeHandler = Box::new(|start| Box::pin(async { Ok(Box::new(make(start).await?) as _) }));
        self.handlers.push((job_type, make));
        self
    }

    /// Enqueues a job with `payload` on a cron schedule, such as `0 3 * * *`. Each time at which the schedule is due is called a
    /// *tick*.
    ///
    /// Times are in UTC unless the expression begins with a time zone: `CRON_TZ=Europe/Berlin 0 3 * * MON-FRI`. An optional sixth
    /// field at the front gives the second. If a change to or from daylight saving time skips a time of day, its job is due just
    /// after the change. If the change repeats a time of day, that time gets only one job.
    ///
    /// After an outage, every missed tick of the last hour gets a job, and so do the latest 100 before that. A tick that
    /// is older than its job type's `max_age` gets none. A schedule that you add, change or restore does not catch up, and begins
    /// with its next tick.
    ///
    /// A job does not wait for the job of the previous tick, so the two can overlap. [`every_in_group`](Self::every_in_group) can
    /// prevent that.
    #[track_caller]
    pub fn every(self, schedule: &str, payload: impl Payload + Clone) -> Self {
        self.every_with(schedule, move |_| payload.clone())
    }

    /// Like [`every`](Self::every), but calls `payload` with the time of each tick to build that tick's payload. It may be
    /// called more than once for a tick, and is also called at startup to check the next tick's payload.
    #[track_caller]
    pub fn every_with<P: Payload>(
        mut self,
        schedule: &str,
        payload: impl Fn(DateTime<FixedOffset>) -> P + 'static,
    ) -> Self {
        if let Some(schedule) = self.parsed(schedule, Location::caller()) {
            self.periodic.add(schedule, payload);
        }
        self
    }

    /// Like [`every`](Self::every), but puts the jobs in a [group](crate::JobRequest::group). If their destination has a
    /// [`Limit`] such as `concurrency(1)`, a job then waits while the job of the previous tick is running.
    #[track_caller]
    pub fn every_in_group<P: Payload + Clone>(mut self, group: &str, schedule: &str, payload: P) -> Self {
        if let Err(refusal) = check_group(group) {
            self.mistakes.push(format!("{}: {refusal}", Location::caller()));
        }
        if let Some(schedule) = self.parsed(schedule, Location::caller()) {
            let group = group.to_owned();
            self.periodic.add_with(P::TYPE, schedule, OLDER_TICKS, move |_, key| {
                payload.clone().key(key).group(&group)
            });
        }
        self
    }

    /// Limits how many jobs of `destination` run at the same time, in which order, or how often. A destination can have one of
    /// `concurrency`, `in_order` and `latest`, and in addition a `group_rate` and a `destination_rate`.
    ///
    /// A limit holds for all consumers and workers together. If you change or remove a limit, that also affects the jobs that are
    /// already waiting.
    #[track_caller]
    pub fn limit(mut self, destination: &str, limit: Limit) -> Self {
        self.add_limit(destination, limit, Location::caller());
        self
    }

    /// Limits how long the handler of `job_type` may run in one attempt. A handler that reaches `timeout` is stopped, and its
    /// attempt counts as failed. This overrides the type's own [`timeout`](JobType::timeout()).
    ///
    /// The timeout covers the handler's two steps together: `prepare`, which runs outside any transaction, and `apply`, which
    /// runs in the job's transaction. Time that the job spends waiting before either of them, as for a database connection, does
    /// not count.
    ///
    /// Without a timeout, a worker stops a handler after 15 minutes, and its job is dead. In Lambda, the function's own timeout always
    /// applies as well.
    #[track_caller]
    pub fn timeout(mut self, job_type: &str, timeout: Duration) -> Self {
        if timeout.is_zero() {
            self.mistakes.push(format!(
                "{}: the timeout for {job_type:?} must be greater than zero",
                Location::caller()
            ));
        }
        self.timeouts.insert(job_type.to_owned(), timeout);
        self
    }

    /// Sets the most jobs of `destination` that one Lambda invocation runs at once. The default is ten.
    ///
    /// The consumer runs fewer by itself once jobs have run out of time or memory together, but each new sandbox has to find that
    /// out again. A worker ignores this setting. To limit the jobs of all invocations together, use [`limit`](Self::limit).
    #[track_caller]
    pub fn batch_concurrency(mut self, destination: &str, jobs: u32) -> Self {
        if !(1..=1_000).contains(&jobs) {
            let place = Location::caller();
            self.mistakes.push(format!(
                "{place}: the batch concurrency for {destination:?} must be between 1 and 1000"
            ));
        }
        self.batch_concurrency.insert(destination.to_owned(), jobs);
        self
    }

    /// Makes a worker keep capacity free for `jobs` jobs of an urgent `destination`, however slow the other destinations are.
    ///
    /// A worker's destinations share the connections for handlers' transactions. It refuses to start if the reservations would leave
    /// the others none. On Lambda each destination has a function of its own, and needs no reservation.
    #[track_caller]
    pub fn reserve(mut self, destination: &str, jobs: usize) -> Self {
        if !(1..=1_000).contains(&jobs) {
            let place = Location::caller();
            self.mistakes.push(format!("{place}: the jobs reserved for {destination:?} must be between 1 and 1000"));
        }
        self.reserved.insert(destination.to_owned(), jobs);
        self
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
    /// if the cause was a crash or the job's `max_age`. The failure job has the dead job's payload, and [`Job::death`] says why
    /// that job has died. A job gets no failure job if it was cancelled, or is stale, which means that newer data has made it
    /// obsolete.
    ///
    /// If an operator redrives the dead job, which runs it again, before its failure job starts, the failure job is skipped. Both
    /// job types need a handler in this pipeline.
    #[track_caller]
    pub fn on_failure(mut self, job_type: &str, failure_type: &str) -> Self {
        self.add_failure_job(job_type, failure_type, Location::caller());
        self
    }

    /// Calls `begin` before each attempt to create a [`Hook`], which wraps the handler and is told how the attempt has ended.
    ///
    /// Use this for error reporting and tracing. A hook cannot change the outcome of the job. A pipeline can have only one hook.
    #[track_caller]
    pub fn around<H: Hook>(
        mut self,
        begin: impl Fn(&Job<serde_json::Value>) -> H + Send + Sync + 'static,
    ) -> Self {
        if self.hook.replace(Arc::new(move |job| Box::new(begin(job)))).is_some() {
            self.mistakes.push(format!("{}: the pipeline already has a hook", Location::caller()));
        }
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
    /// and their destination needs [`Limit::in_order`].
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

    fn parsed(&mut self, schedule: &str, place: impl fmt::Display) -> Option<Schedule> {
        let mistake = |error| format!("{place}: invalid schedule {schedule:?}: {error}");
        schedule.parse().map_err(|error| self.mistakes.push(mistake(error))).ok()
    }

    fn add_limit(&mut self, destination: &str, limit: Limit, place: impl fmt::Display) {
        let first = || (Limits::default(), place.to_string());
        if let Err(error) = self.limits.entry(destination.to_owned()).or_insert_with(first).0.add(limit) {
            self.mistakes.push(format!("{place}: invalid limit for {destination:?}: {error}"));
        }
    }

    fn add_failure_job(&mut self, job_type: &str, failure_type: &str, place: impl fmt::Display) {
        self.mistakes.extend(self.failure_jobs.add(job_type, failure_type, place).err());
    }

    /// For `tailcar-testkit`: checks the pipeline, and writes its job types to the database. Each type's row also names the type
    /// of job to enqueue when one of its jobs dies.
    #[doc(hidden)]
    pub async fn declare_job_types(&self, db: &sqlx::PgPool) -> Result<(), Failed> {
        self.check()?;
        Ok(Declarations::of_job_types(self.declarations().job_types).apply_once(db).await?)
    }

    pub(crate) fn declarations(&self) -> Declarations {
        let of_type = |job_type: &JobType| {
            let subscriptions = self.subscriptions.iter().filter(|each| each.job_type.name == job_type.name);
            job_types::Declaration::new(job_type, self.periodic.schedules_of(job_type.name))
                .receiving(subscriptions.map(|each| each.queue.clone()).collect())
                .on_failure(self.failure_jobs.of(job_type.name).map(str::to_owned))
        };
        let of_destination = |name: &str| {
            limits::Declaration::with_job_types(
                name,
                self.limits.get(name).map(|(limits, _)| *limits).unwrap_or_default(),
                &self.ordinary_types(name),
            )
        };
        let job_types = self.job_types();
        Declarations {
            job_types: job_types.iter().map(of_type).collect(),
            limits: destinations(&job_types).into_iter().map(of_destination).collect(),
        }
    }
}

impl fmt::Debug for Pipeline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pipeline").field("job_types", &self.job_types()).finish_non_exhaustive()
    }
}
