//! The front door: a service's handlers in one value, and its hosts: Lambda, a worker, and a local run.

mod failure_jobs;
#[cfg(feature = "pipeline")]
pub mod foreign;
#[cfg(feature = "pipeline")]
mod function;
#[cfg(feature = "pipeline")]
mod local;
pub(crate) mod router;
#[cfg(feature = "pipeline")]
mod run;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::panic::Location;
use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, FixedOffset};
use futures::future::LocalBoxFuture;
use sqlx::migrate::Migrator;

use self::failure_jobs::FailureJobs;
use self::router::Router;
use crate::database::{Declarations, job_types, limits};
use crate::handler::dispatch::AnyHandler;
use crate::handler::hook::MakeHook;
use crate::handler::{ExternalClosure, Start, TransactionClosure};
use crate::job::job_type::destinations;
use crate::job::limit::{Limits, check_group};
use crate::periodic::{PeriodicJobs, Schedule};
use crate::process::Failed;
use crate::process::telemetry::Chain;
use crate::{Handler, Hook, Job, JobType, Limit, Payload};

/// The job types of a service, each with its handler.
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
/// [`run`](Self::run) makes it any function of a stack. A [`Worker`](crate::Worker) runs it in your own process.
///
/// Types with the same destination share its queue, its consumer and its pauses. A job of a type or destination
/// that the pipeline does not know, as during a deploy, waits until it is an hour old before it is DEAD.
#[derive(Default)]
#[must_use = "a pipeline does nothing until it is run"]
pub struct Pipeline {
    handlers: Vec<(JobType, MakeHandler)>,
    /// They also take the jobs of their types that were enqueued for another destination, as Django's tasks can be.
    movable: Vec<Arc<dyn AnyHandler>>,
    pub(crate) event_queues: Vec<String>,
    migrations: Option<&'static Migrator>,
    pub(crate) artifacts: bool,
    pub(crate) for_workers: BTreeSet<String>,
    pub(crate) periodic: PeriodicJobs,
    /// By destination, with the place of its first.
    limits: BTreeMap<String, (Limits, String)>,
    /// By job type.
    timeouts: BTreeMap<String, Duration>,
    failure_jobs: FailureJobs,
    hook: Option<Arc<MakeHook>>,
    /// Each begins with its place in the source.
    mistakes: Vec<String>,
    /// They run the jobs of a local run, in place of `handlers`.
    #[cfg(feature = "pipeline")]
    foreign: Option<std::rc::Rc<dyn foreign::Consumers>>,
}

type MakeHandler = Box<dyn FnOnce(&Start) -> LocalBoxFuture<'_, Result<Box<dyn AnyHandler>, Failed>>>;

impl Pipeline {
    /// A pipeline without handlers.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a handler whose only effects are outside the database. It runs at least once for each job.
    ///
    /// `run` is an `async fn` or an async closure that takes a `Job<P>` or a `&Job<P>`, and returns `Result<(), E>` with any
    /// error. Its future must be `Send`, and what it captures must be `Clone + Send + Sync`. You never implement
    /// `ExternalClosure` or name `Form`: they stand for these rules. [`external`](crate::external()) has an example.
    pub fn external<P: Payload, Form: 'static>(self, run: impl ExternalClosure<P, Form> + 'static) -> Self {
        self.handler(crate::external(run))
    }

    /// Adds a handler whose rows commit with the job's completion. It may run again, but its rows are written once.
    ///
    /// `apply` is an `async fn` or an async closure that takes a `&mut PgConnection` and then the job. Otherwise the rules
    /// of [`external`](Self::external) hold, and `TransactionClosure` stands for them.
    /// [`transaction`](crate::transaction()) has an example.
    pub fn transaction<P: Payload, Form: 'static>(
        self,
        apply: impl TransactionClosure<P, Form> + 'static,
    ) -> Self {
        self.handler(crate::transaction(apply))
    }

    /// Adds a value that implements [`Handler`], for a job that both calls a service and writes rows. For only one of the
    /// two, use [`external`](Self::external) or [`transaction`](Self::transaction).
    pub fn handler(self, handler: impl Handler + 'static) -> Self {
        self.handler_with(Handler::job_type(&handler), async |_| Ok(handler))
    }

    /// Adds a handler that needs connections, clients or settings. `make` runs only where the jobs of its destination do,
    /// so the other functions of a stack need none of them.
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

    /// Like [`handler_from`](Self::handler_from), for a payload that is no [`Payload`].
    pub fn handler_with<H: Handler + 'static>(
        mut self,
        job_type: JobType,
        make: impl AsyncFnOnce(&Start) -> Result<H, Failed> + 'static,
    ) -> Self {
        let make: MakeHandler = Box::new(|start| Box::pin(async { Ok(Box::new(make(start).await?) as _) }));
        self.handlers.push((job_type, make));
        self
    }

    /// Enqueues a job with `payload` at each tick of a cron expression, such as `0 3 * * *`.
    ///
    /// Times are in UTC unless the expression begins with a zone: `CRON_TZ=Europe/Berlin 0 3 * * MON-FRI`. A sixth
    /// field in front is the second. When the clocks change, a time of day that is skipped runs just after the change,
    /// and one that is repeated runs once.
    ///
    /// After an outage, each missed tick of the last hour gets its job, and of the earlier ones only the last; but
    /// none that is older than its type's `max_age`. A schedule that is new, changed or back waits for its next tick. A
    /// job does not wait for that of the tick before.
    #[track_caller]
    pub fn every(self, schedule: &str, payload: impl Payload + Clone) -> Self {
        self.every_with(schedule, move |_| payload.clone())
    }

    /// Like [`every`](Self::every), with a payload that is made from the time of its tick.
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

    /// Like [`every`](Self::every), with the jobs in a [group](crate::JobRequest::group). With a [`Limit`], a job then waits
    /// for that of the tick before.
    #[track_caller]
    pub fn every_in_group<P: Payload + Clone>(mut self, group: &str, schedule: &str, payload: P) -> Self {
        if let Err(refusal) = check_group(group) {
            self.mistakes.push(format!("{}: {refusal}", Location::caller()));
        }
        if let Some(schedule) = self.parsed(schedule, Location::caller()) {
            let group = group.to_owned();
            self.periodic.add_with(P::TYPE, schedule, move |_, key| payload.clone().key(key).group(&group));
        }
        self
    }

    /// Adds a limit to `destination`. It can have one of `concurrency`, `in_order` and `latest`, and each of the two rates.
    ///
    /// A limit holds for all consumers and workers together. One that is changed or removed applies to the jobs that
    /// already wait.
    #[track_caller]
    pub fn limit(mut self, destination: &str, limit: Limit) -> Self {
        self.add_limit(destination, limit, Location::caller());
        self
    }

    /// Stops the handler of a job of the type `job_type` that has run for `timeout`, which costs the job an attempt.
    ///
    /// It counts `prepare` and `apply` together, and no wait before them. By default a worker has no limit, and in Lambda
    /// the function's own timeout always holds too.
    #[track_caller]
    pub fn timeout(mut self, job_type: &str, timeout: Duration) -> Self {
        if timeout.is_zero() {
            self.mistakes.push(format!("{}: the timeout of {job_type:?} is zero", Location::caller()));
        }
        self.timeouts.insert(job_type.to_owned(), timeout);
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
    /// The transaction that records the death enqueues it, so there is exactly one for each death, also after a crash or an
    /// expiry. It has the dead job's payload, and [`Job::death`] says why that job has died. A cancelled or stale job gets none.
    ///
    /// It is skipped if the dead job is redriven before it starts. Both types need a handler in this pipeline.
    #[track_caller]
    pub fn on_failure(mut self, job_type: &str, failure_type: &str) -> Self {
        self.add_failure_job(job_type, failure_type, Location::caller());
        self
    }

    /// Calls `begin` before each attempt, for a [`Hook`] that surrounds its handler and learns how it has ended.
    ///
    /// That is for reporting errors and for traces, and cannot change what becomes of the job. A pipeline has only one.
    #[track_caller]
    pub fn around<H: Hook>(
        mut self,
        begin: impl Fn(&Job<serde_json::Value>) -> H + Send + Sync + 'static,
    ) -> Self {
        if self.hook.replace(Arc::new(move |job| Box::new(begin(job)))).is_some() {
            self.mistakes.push(format!("{}: the pipeline has a hook already", Location::caller()));
        }
        self
    }

    /// Names a queue that the service [publishes](crate::publish()) to. A local run logs its events in place of
    /// sending them; a stack has a parameter for its ARN. The name of a FIFO queue ends with `.fifo`.
    pub fn event_queue(mut self, name: impl Into<String>) -> Self {
        self.event_queues.push(name.into());
        self
    }

    /// Has the migrator function and a local run apply the service's sqlx migrations, with their usual record.
    /// A local run then also installs a missing outbox. Leave this out if the service migrates by itself; a worker
    /// applies none.
    pub fn migrations(self, migrations: &'static Migrator) -> Self {
        Self { migrations: Some(migrations), ..self }
    }

    /// Gives its stack a bucket for [artifacts](crate::artifact), with the sweeper.
    pub fn artifacts(self) -> Self {
        Self { artifacts: true, ..self }
    }

    /// Has its stack leave the jobs of `destination` to [workers](crate::Worker), where they may run for hours. The stack
    /// keeps their queue, their alarms and their repair, and outputs the queue's URL and a policy to read it.
    pub fn leave_to_workers(mut self, destination: &str) -> Self {
        self.for_workers.insert(destination.to_owned());
        self
    }

    /// Its job types, in the order in which they were added.
    pub fn job_types(&self) -> Vec<JobType> {
        self.handlers.iter().map(|(job_type, _)| *job_type).collect()
    }

    /// Runs the pipeline: the last line of a `main`.
    ///
    /// **In Lambda** it is the function that `TAILCAR_FUNCTION` names.
    ///
    /// **Anywhere else**, also under `cargo lambda watch`,
    /// it runs relay, consumers and repair on the database of `DATABASE_URL`, with queues in
    /// memory, and serves the console on loopback. At Ctrl-C it finishes the running jobs and returns. This is for
    /// development, and refuses the outbox of a deployed stack or of workers.
    ///
    /// The future is not `Send`. Beside a server, run a [`Worker`](crate::Worker).
    ///
    /// # Errors
    ///
    /// The pipeline, its settings or its database cannot be used. The text says why and what to do.
    #[cfg(feature = "pipeline")]
    pub fn run(self) -> impl Future<Output = Result<(), Failed>> {
        run::anywhere(self)
    }

    /// For tests: runs locally on the database of `db` until `stop` is ready, without console or signals. Then it
    /// finishes the running jobs, and returns what `stop` returned.
    ///
    /// In production, use [`Worker::run_until`](crate::Worker::run_until).
    #[cfg(feature = "pipeline")]
    pub async fn run_until<T>(self, db: &sqlx::PgPool, stop: impl Future<Output = T>) -> Result<T, Failed> {
        run::locally_until(self, db, stop).await
    }

    fn parsed(&mut self, schedule: &str, place: impl fmt::Display) -> Option<Schedule> {
        let mistake = |error| format!("{place}: the schedule {schedule:?} is wrong: {error}");
        schedule.parse().map_err(|error| self.mistakes.push(mistake(error))).ok()
    }

    fn add_limit(&mut self, destination: &str, limit: Limit, place: impl fmt::Display) {
        let first = || (Limits::default(), place.to_string());
        if let Err(error) = self.limits.entry(destination.to_owned()).or_insert_with(first).0.add(limit) {
            self.mistakes.push(format!("{place}: this limit of {destination:?} is wrong: {error}"));
        }
    }

    fn add_failure_job(&mut self, job_type: &str, failure_type: &str, place: impl fmt::Display) {
        self.mistakes.extend(self.failure_jobs.add(job_type, failure_type, place).err());
    }

    /// For the test kit: checks the pipeline, and gives the database its job types and their failure jobs.
    #[doc(hidden)]
    pub async fn declare_job_types(&self, db: &sqlx::PgPool) -> Result<(), Failed> {
        self.check()?;
        Ok(job_types::keep(db, &self.declarations().job_types, Duration::ZERO).await?)
    }

    pub(crate) fn declarations(&self) -> Declarations {
        let of_type = |job_type: &JobType| {
            job_types::Declaration::new(job_type, self.periodic.schedules_of(job_type.name))
                .on_failure(self.failure_jobs.of(job_type.name).map(str::to_owned))
        };
        let of_destination = |name: &str| {
            limits::Declaration::new(
                name,
                self.limits.get(name).map(|(limits, _)| *limits).unwrap_or_default(),
            )
        };
        let job_types = self.job_types();
        Declarations {
            job_types: job_types.iter().map(of_type).collect(),
            limits: destinations(&job_types).into_iter().map(of_destination).collect(),
        }
    }

    pub(crate) fn check(&self) -> Result<(), Failed> {
        let job_types = self.job_types();
        if !self.mistakes.is_empty() {
            return Err(self.mistakes.join("; ").into());
        }
        if job_types.is_empty() && self.event_queues.is_empty() {
            return Err("the pipeline is empty: add a handler".into());
        }
        self.failure_jobs.check(&job_types)?;
        let known = destinations(&job_types);
        if let Some((name, (_, place))) = self.limits.iter().find(|(name, _)| !known.contains(&name.as_str()))
        {
            return Err(format!(
                "{place}: {name:?} has a limit, but the job types have only the destinations {known:?}"
            )
            .into());
        }
        if let Some(name) =
            self.periodic.job_types().find(|name| job_types.iter().all(|known| known.name != *name))
        {
            return Err(format!("the job type {name} has a schedule but no handler").into());
        }
        if let Some(name) =
            self.for_workers.iter().find(|name| job_types.iter().all(|known| known.destination != *name))
        {
            return Err(format!("{name:?} is left to workers, but is the destination of no job type").into());
        }
        if let Some(name) =
            self.timeouts.keys().find(|name| job_types.iter().all(|known| known.name != *name))
        {
            return Err(format!("the job type {name:?} has a timeout but no handler").into());
        }
        for (position, JobType { name, destination, .. }) in job_types.iter().enumerate() {
            if job_types[..position].iter().any(|earlier| earlier.name == *name) {
                return Err(format!("the job type {name} has two handlers").into());
            }
            if self.event_queues.iter().any(|queue| queue == destination) {
                return Err(format!(
                    "{destination} is both an event queue and the destination of {name} jobs"
                )
                .into());
            }
            if !destination.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte)) {
                return Err(format!(
                    "the destination {destination:?} of {name} jobs cannot name an SQS queue: \
                     give the type a .destination(…) of letters, digits, - and _"
                )
                .into());
            }
        }
        Ok(())
    }

    /// Creates the handlers of `destination`, and takes them out of the pipeline.
    pub(crate) async fn router(
        &mut self,
        destination: &'static str,
        start: &Start,
    ) -> Result<Router, Failed> {
        let mut handlers = Vec::new();
        for (declared, make) in
            self.handlers.extract_if(.., |(job_type, _)| job_type.destination == destination)
        {
            let name = declared.name;
            let handler = make(start).await;
            let handler = handler
                .map_err(|error| format!("the handler of {name} jobs cannot start: {}", Chain(&*error)))?;
            let actual = handler.job_type();
            if (actual.name, actual.destination) != (name, destination) {
                return Err(format!(
                    "the handler that was added for {name} jobs in {destination} runs {} jobs in {}",
                    actual.name, actual.destination
                )
                .into());
            }
            handlers.push(handler.into());
        }
        handlers.extend(self.movable.iter().cloned());
        Ok(Router { destination, handlers, timeouts: self.timeouts.clone(), hook: self.hook.clone() })
    }
}

impl fmt::Debug for Pipeline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pipeline").field("job_types", &self.job_types()).finish_non_exhaustive()
    }
}
