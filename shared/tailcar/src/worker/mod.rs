//! A worker: runs a pipeline in the service's own process, with PostgreSQL as its queue.
//!
//! A worker's work is spread over three places:
//!
//! ```text
//! the service's runtime   has a loop for each destination, and runs each job as a task
//! a thread                has the pipeline, which is not Send: builds its handlers, then runs maintenance and sends events
//! another thread          renews the leases and writes the heartbeat on its own connection, so that no handler can delay it
//! ```
//!
//! # The parts
//!
//! | module | purpose |
//! |---|---|
//! | `options`, `start` | check the settings and the database, and build the other parts |
//! | `connections` | opens the worker's own pool, and says how much of a pool each use may take |
//! | `destination` | a destination's loop. Each round is an *exchange*: it completes finished jobs and takes new ones |
//! | `source` | where that loop gets its jobs: the outbox, or an SQS queue |
//! | `slot`, `runner` | the task of one job, which occupies a *slot* of its destination's concurrency |
//! | `claims` | decides which jobs may be claimed now, and waits for what the others need |
//! | `transactions` | runs the jobs' transactions on a limited share of the pool |
//! | `recorder` | records failures, and any other outcomes that the exchange has not written |
//! | `leases` | renews the claims of running jobs, and writes the heartbeat |
//! | `supervisor`, `upkeep` | own the pipeline, and run the reconciler, the schedules and the janitor |
//! | `receiving` | stores the messages of other services' queues as jobs |
//! | `sending` | runs the relay for the integration events whose queues the worker has been given |
//! | `status`, `routes`, `metrics` | the health check, the console and the metrics |
//! | `context` | what the destinations share |
//!
//! # What limits a destination
//!
//! A destination's loop completes finished jobs and takes new ones with one statement, the *exchange*. Before each exchange,
//! these limits decide one after the other how many jobs the destination takes:
//!
//! | limit | effect | where |
//! |---|---|---|
//! | the worker's phase | none while the worker is on standby or stopping, and for a moment after an error | `status` |
//! | permits for transactions | none while any of its jobs waits to use a connection | `transactions::permits` |
//! | concurrency | as many as fit beside the jobs that it already has | `slot` |
//! | prefetch | if all its handlers are transactions, only as many as will start in a moment | `prefetch` |
//! | processes | if its handlers run in other processes, one for each that it can reserve, or more of quick jobs | `reservation` |
//! | pauses, groups and rates | only the jobs that the database allows to run | `tailcar_admit` |
//!
//! Some jobs need more, such as memory for a large payload, or the end of a job that may kill the process. They stay unclaimed until
//! the worker has that (`claims`). The rule by which destinations share permits and child processes is in `fair_share`.

pub(crate) mod capacity;
mod claims;
mod connections;
mod context;
mod destination;
mod fair_share;
pub mod leases;
mod metrics;
mod options;
mod prefetch;
mod receiving;
mod recorder;
mod reservation;
mod routes;
mod runner;
mod sending;
mod slot;
pub mod source;
mod start;
mod status;
mod supervisor;
mod transactions;
pub(crate) mod upkeep;
mod watched_share;

use std::fmt;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{OptionFuture, join, join_all};
use sqlx::PgPool;
use sqlx::postgres::PgConnectOptions;
use tokio::time::{sleep, timeout};
use tracing::{error, info, warn};

use self::capacity::Capacity;
use self::destination::Destination;
use self::options::Options;
use self::start::Started;
use self::status::{Phase, Status};
use self::supervisor::Supervisor;
use crate::Pipeline;
use crate::database::bounded_pool::BoundedPool;
use crate::database::login::Keeper;
use crate::database::pool::Pools;
use crate::process::telemetry::Chain;

/// How long a stopping worker may take to release the jobs that were still running when its grace time ended. A job that is not
/// released by then stays claimed until its lease ends, and loses an attempt.
const GIVE_BACK_TIME: Duration = Duration::from_secs(5);

/// Runs the jobs of a [`Pipeline`] in your own process.
///
/// ```no_run
/// # use tailcar::{Job, JobType, Payload, Pipeline, Worker};
/// # #[derive(serde::Serialize, serde::Deserialize)]
/// # struct Welcome { user_id: i64 }
/// # impl Payload for Welcome { const TYPE: JobType = JobType::new("welcome"); }
/// # #[derive(Clone)]
/// # struct Mailer;
/// # impl Mailer { async fn send(&self, _: i64, _: &str) -> std::io::Result<()> { Ok(()) } }
/// # async fn run(mailer: Mailer, shutdown: std::future::Ready<()>) -> Result<(), tailcar::Failed> {
/// let welcome = async move |job: Job<Welcome>| mailer.send(job.payload.user_id, &job.idempotency_key()).await;
/// let jobs = move || Pipeline::new().external(welcome);
/// let worker = tokio::spawn(Worker::connect(10, jobs).await?.run_until(shutdown));
/// // Serve requests until the same signal. Then:
/// worker.await??;
/// # Ok(()) }
/// ```
///
/// Any number of workers can share an outbox, even if they have different versions. They also recover lost jobs, enqueue periodic
/// jobs and remove old ones, so they need nothing but PostgreSQL. While the relay of a deployed AWS stack runs on the same
/// outbox, workers take no jobs.
#[must_use = "a worker does nothing until it is run"]
pub struct Worker {
    pools: Pools,
    keeper: Option<Arc<Keeper>>,
    /// The share of the pool that the HTTP routes of the console and the metrics may use.
    readers: BoundedPool,
    pipeline: Box<dyn FnOnce() -> Pipeline + Send>,
    options: Options,
    status: Arc<Status>,
}

/// A function that builds a [`Pipeline`]. A [`Worker`] takes one, and calls it on a thread of its own.
#[diagnostic::on_unimplemented(
    message = "a worker takes a function that builds the pipeline",
    label = "write `move || Pipeline::new().…`, or pass a function that returns one",
    note = "a `Pipeline` is not `Send`, so the worker builds it on its own thread",
    note = "call `Pipeline::new()` inside the function; captured values must be `Send`"
)]
pub trait MakePipeline: Send + 'static {
    fn make(self) -> Pipeline;
}

#[diagnostic::do_not_recommend]
impl<F: FnOnce() -> Pipeline + Send + 'static> MakePipeline for F {
    fn make(self) -> Pipeline {
        self()
    }
}

impl Worker {
    /// A worker for the pipeline that the function `pipeline` returns, which opens up to `connections` connections of its own.
    ///
    /// `pipeline` is any `FnOnce() -> Pipeline + Send + 'static`: a closure such as `move || Pipeline::new().…`, or the name
    /// of a function. It cannot be the [`Pipeline`] itself, which is not `Send`. The worker calls it once, on a thread of
    /// its own, when it starts to run.
    ///
    /// The login is `DATABASE_URL`. With the feature `lambda` it may also be a secret or an IAM user, as for `tailcar::connect`.
    ///
    /// It needs at least three connections. Of ten, six serve the jobs' transactions, and of twenty, fifteen. It opens one more to
    /// renew its leases. Each job gets a session as it was after its login.
    ///
    /// # Errors
    ///
    /// The variables are wrong, or the secret cannot be read. A database that is down is no error: the worker waits for it.
    pub async fn connect(connections: u32, pipeline: impl MakePipeline) -> Result<Self, StartError> {
        let opened = Box::pin(connections::from_environment(connections)).await;
        let (pools, keeper) = opened.map_err(|error| StartError(Chain(&*error).to_string()))?;
        Ok(Self { keeper, ..Self::on(pools, pipeline) })
    }

    /// Like [`connect`](Self::connect), with these `options` in place of the environment's.
    pub fn connect_with(options: PgConnectOptions, connections: u32, pipeline: impl MakePipeline) -> Self {
        Self::on(connections::open(options, connections), pipeline)
    }

    /// Like [`connect`](Self::connect), but on your service's pool, whose hooks and settings then apply to each job. A job's
    /// transaction takes four more round trips.
    ///
    /// The jobs' transactions take at most half of `pool`. The worker's own statements take up to three more connections, but
    /// always leave one to your service. So the pool needs at least three connections. The worker also opens one connection
    /// outside the pool, to renew its leases.
    pub fn new(pool: PgPool, pipeline: impl MakePipeline) -> Self {
        Self::on(Pools::of(pool), pipeline)
    }

    fn on(pools: Pools, pipeline: impl MakePipeline) -> Self {
        Self {
            readers: BoundedPool::whole(&pools.main).part(connections::readers(&pools.main)),
            pools,
            keeper: None,
            pipeline: Box::new(|| pipeline.make()),
            options: Options::default(),
            status: Arc::default(),
        }
    }

    /// Configures a worker whose handlers run in child processes. The worker then runs as many jobs at once as those processes
    /// have `capacity` for, and the default concurrency of a destination does not apply. At a shutdown, the processes get
    /// `stop_time` to stop after the grace time.
    pub(crate) fn within(mut self, capacity: Capacity, stop_time: Duration) -> Self {
        self.options.stop_time = stop_time;
        self.options.default_concurrency = options::CONCURRENCY_MAX;
        Self { status: Arc::new(Status::with(capacity)), ..self }
    }

    /// Runs only the jobs of these destinations, and makes only the handlers that those jobs need. By default it runs all.
    ///
    /// Give every worker the whole pipeline all the same, so that a destination's schedules go on while its own workers are
    /// scaled to zero.
    pub fn destinations(mut self, destinations: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.options.chosen = Some(destinations.into_iter().map(Into::into).collect());
        self
    }

    /// How many jobs of `destination` this worker runs at the same time. By default 10.
    pub fn concurrency(mut self, destination: &str, jobs: usize) -> Self {
        self.options.concurrency.insert(destination.to_owned(), jobs);
        self
    }

    /// How long a handler may run if its type states no [timeout](crate::JobType::timeout()). By default 15 minutes. A job that
    /// reaches it is dead with the reason `TIMEOUT`.
    pub fn default_timeout(mut self, timeout: Duration) -> Self {
        self.options.default_timeout = timeout;
        self
    }

    /// How long running jobs may go on after the signal to stop. By default 20 s.
    pub fn grace(mut self, grace: Duration) -> Self {
        self.options.grace = grace;
        self
    }

    /// How long a claim lasts without renewal, after which another worker may take the job over.
    /// By default 30 s; from a second to an hour.
    ///
    /// The lease does not limit how long a job may run, because the worker keeps renewing it.
    pub fn lease(mut self, lease: Duration) -> Self {
        self.options.lease = lease;
        self
    }

    /// How long finished jobs are kept. While a job is kept, enqueuing another with the same type and key does nothing. At
    /// least one day.
    ///
    /// The outbox stores the retention, at first 35 days, and a worker that states none leaves it as it is. If running workers
    /// state different ones, the longest applies. A shorter one applies only after an hour.
    pub fn retention(mut self, retention: Duration) -> Self {
        self.options.retention = Some(retention);
        self
    }

    /// *(feature `lambda`)*
    /// Makes the worker run beside a deployed AWS stack: the worker takes the jobs of `destination` from the stack's SQS queue at
    /// `url`. The pipeline must [leave that destination to workers](Pipeline::leave_to_workers).
    ///
    /// A worker that has been given a queue runs only the destinations that it has a queue for. It leaves all maintenance, such
    /// as recovering lost jobs, to the stack.
    #[cfg(feature = "lambda")]
    pub fn queue(mut self, destination: &str, url: impl Into<String>) -> Self {
        self.options.queues.insert(destination.to_owned(), url.into());
        self
    }

    /// *(feature `lambda`)*
    /// Gives the URL of a queue that the pipeline [receives](Pipeline::receive). A worker that runs the queue's jobs needs it, unless
    /// it works beside a stack.
    #[cfg(feature = "lambda")]
    pub fn receive_from(mut self, queue: &str, url: impl Into<String>) -> Self {
        self.options.received.insert(queue.to_owned(), url.into());
        self
    }

    /// *(feature `lambda`)*
    /// Sends the integration events for one of the pipeline's [event queues](Pipeline::event_queue) to the SQS queue at `url`.
    ///
    /// Any number of workers, and a stack, may send to the same queue: only one of them does at a time. For this the worker opens
    /// up to one connection for each queue, and one more, outside your pool.
    #[cfg(feature = "lambda")]
    pub fn send_to(mut self, queue: &str, url: impl Into<String>) -> Self {
        self.options.sent.insert(queue.to_owned(), url.into());
        self
    }

    /// Returns a router with the web console at `/pipeline`, its JSON API, and the routes of [`monitoring`](Self::monitoring).
    /// Merge or nest it into your router, or serve it by itself.
    ///
    /// The console shows payloads and can cancel jobs, so it requires a login. It admits a request to whose extensions your
    /// middleware has added an [`api::Caller`](crate::api::Caller), or that has the key in `TAILCAR_CONSOLE_KEY` as its password for
    /// HTTP Basic authentication. The health check and the metrics need no login.
    pub fn router<S: Clone + Send + Sync + 'static>(&self) -> axum::Router<S> {
        routes::console(&self.readers).merge(self.monitoring()).with_state(())
    }

    /// Like [`router`](Self::router), but it refuses every request other than `GET` and `HEAD` with 403, and its pages offer
    /// no actions.
    pub fn read_only_router<S: Clone + Send + Sync + 'static>(&self) -> axum::Router<S> {
        routes::read_only_console(&self.readers).merge(self.monitoring()).with_state(())
    }

    /// Returns a router with only two routes. `/pipeline/health` responds with 503 while this worker should be taking jobs and is
    /// not. `/pipeline/metrics` is for Prometheus.
    pub fn monitoring<S: Clone + Send + Sync + 'static>(&self) -> axum::Router<S> {
        routes::monitoring(&self.readers, &self.status).with_state(())
    }

    /// Runs until the future `shutdown` completes, whatever its output. The worker then takes no more jobs, lets the running ones
    /// go on for the [grace time](Self::grace), and releases those that have not finished. Await this call before your process
    /// ends.
    ///
    /// While the database is unavailable, the worker waits for it, even at startup.
    ///
    /// # Errors
    ///
    /// Fails only if the worker refuses to start. The error, which is also logged, says what to do.
    pub async fn run_until(self, shutdown: impl Future) -> Result<(), StartError> {
        let keeper = self.keeper.clone();
        tokio::select! {
            ended = Box::pin(self.run(shutdown)) => ended,
            Some(never) = Box::pin(OptionFuture::from(keeper.as_deref().map(Keeper::run))) => never,
        }
    }

    async fn run(self, shutdown: impl Future) -> Result<(), StartError> {
        let Self { pools, pipeline, options, status, .. } = self;
        let Options { grace, stop_time, .. } = options;
        let mut shutdown = pin!(async { drop(shutdown.await) });
        let _end = status.end_on_drop();
        let (supervisor, started) = Supervisor::start(pools, pipeline, options, Arc::clone(&status));
        let started = tokio::select! {
            started = started => started,
            () = &mut shutdown => {
                supervisor.stop().await;
                return Ok(());
            }
        };
        let Started { destinations, context, renewer, pollers, has_sent, upkeep_pool } =
            started.map_err(|error| {
                let why = Chain(&*error).to_string();
                error!("the worker cannot start: {why}");
                status.set(Phase::Refused(why.clone()));
                StartError(why)
            })?;

        let mut work = Box::pin(async {
            tokio::select! {
                _ = join(join_all(destinations.into_iter().map(Destination::run)), has_sent) => {}
                never = context.poller.run(&context.statements, &upkeep_pool, &status) => never,
                never = context.transactions.spares.expire() => never,
                never = pollers.run(&status) => never,
                never = context.recorder.run(&context.statements, &context.leases, &status) => never,
            }
        });
        let give_up = async {
            shutdown.await;
            info!(grace_s = grace.as_secs_f64(), "the worker stops after its running jobs");
            context.leases.close();
            status.set(Phase::Stopping);
            sleep(grace + stop_time).await;

            context.leases.end();
        };
        tokio::select! {
            () = &mut work => {}
            () = give_up => {
                if timeout(GIVE_BACK_TIME, work).await.is_err() {
                    warn!("failed to release some jobs; they will lose an attempt when their leases expire");
                }
            }
        }
        tokio::join!(renewer.stop(), supervisor.stop(), context.transactions.spares.release(Duration::ZERO));
        info!("the worker has stopped");
        Ok(())
    }
}

impl fmt::Debug for Worker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Worker").field("options", &self.options).finish_non_exhaustive()
    }
}

/// Why a [`Worker`] refuses to start, and what to do.
#[derive(thiserror::Error)]
#[error("the worker cannot start: {0}")]
pub struct StartError(String);

/// Prints the message itself, because a `main` that returns an error prints it with `Debug`.
impl fmt::Debug for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
