//! Starts a worker: checks its settings and its database, makes its handlers, and divides its pool.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{LocalBoxFuture, join};
use sqlx::PgPool;
use tokio::sync::oneshot;
use tokio::time::sleep;
use tracing::warn;

use super::connections::Shares;
use super::context::Context;
use super::destination::Destination;
use super::fair_share::check_reserved;
use super::leases::renewer::Renewer;
use super::leases::{Heartbeat, Leases, Server};
use super::options::{Options, artifact_bucket};
use super::receiving::Pollers;
use super::sending;
use super::source::{Outbox, Source};
use super::status::{Phase, Status};
use super::transactions::Permits;
use crate::consumer::{ConsumerSettings, Limits, start_failure};
use crate::database::bounded_pool::BoundedPool;
use crate::database::pool::{Pools, acquire, close_idle};
use crate::database::{migrate, roles, runner};
use crate::fault::FaultPoint;
use crate::handler::Start;
use crate::job::error::{is_denied, is_read_only};
use crate::pipeline::router::Router;
use crate::process::Failed;
use crate::process::telemetry::Chain;
use crate::relay::lease;
use crate::repair::janitor;
use crate::{Error, Pipeline};

/// The value that stands in for the Lambda function's timeout when a handler is built. A worker has no such timeout, but a
/// handler's setup may read the setting.
const NO_TIMEOUT: Duration = Duration::from_hours(365 * 24);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The components of Tailcar whose work a worker does, and whose database permissions it therefore needs. A worker that takes its
/// jobs from the SQS queues of an AWS stack needs only the first.
const COMPONENTS: [&str; 4] = ["consumer", "relay", "reconciler", "janitor"];
const NO_ROLES: &str = "its database user lacks permissions, and the outbox has no roles to grant. Connect as the outbox's \
                        owner, or give that owner `createrole` and have it run `tailcar migrate`";

/// The parts of a started worker. They are built on the thread that owns the pipeline, and then handed to the service's runtime.
pub(super) struct Started {
    pub destinations: Vec<Destination>,
    pub context: Arc<Context>,
    pub renewer: Renewer,
    pub pollers: Pollers,
    /// Completes once the worker is stopping, and has finished sending integration events.
    pub has_sent: oneshot::Receiver<!>,
    /// The connections for background maintenance, such as the reconciler and the janitor. They are some of those for the
    /// worker's own statements. If there are several of those, one is left for claiming and completing jobs.
    pub upkeep_pool: BoundedPool,
}

/// Returns the started worker, and a future for the pipeline's thread, which sends integration events and
/// [builds handlers on demand](Pipeline::build_on_demand).
pub(super) async fn start(
    pipeline: &mut Pipeline,
    pools: &Pools,
    options: &Options,
    status: &Arc<Status>,
) -> Result<(Started, LocalBoxFuture<'static, !>), Failed> {
    let (db, names) = (&pools.main, options.destinations(pipeline));
    let connections = db.options().get_max_connections();
    pipeline.check()?;
    options.check(pipeline, connections)?;
    if cfg!(panic = "abort") {
        warn!("with panic = \"abort\", a handler that panics aborts the whole process");
    }
    require_database(db, options, status).await?;
    check_keeps(pipeline, db, options, status).await?;
    let server = with_retries(db, status, async || ask_server(db).await).await?;

    let settings = ConsumerSettings {
        artifact_bucket: artifact_bucket(),
        queue_url: String::new(),
        function_timeout: NO_TIMEOUT,
        limits: Limits::default(),
    };
    let mut start = Start::outside_lambda(settings, pools.clone()).await;
    // The job types are read first, since each router takes its handlers out of the pipeline.
    #[cfg(feature = "lambda")]
    let job_types = pipeline.job_types();
    let mut routed = Vec::new();
    for &name in &names {
        start.settings.queue_url = options.queues.get(name).cloned().unwrap_or_default();
        let router = pipeline.router(name, &start).await;
        // If the handlers could not be built, the error is stored, so that the console can list it as a problem. A failure to
        // store it is ignored, so that the caller gets the original error.
        let error = router.as_ref().err().map(|error| Chain(&**error).to_string());
        let _ = start_failure::store(db, name, error.as_deref()).await;
        routed.push(router?);
    }
    let writers = routed.iter().filter(|router| router.has_transactions());
    let writers: Vec<_> = writers.map(|router| (router.destination, router.reserved)).collect();
    let shares = Shares::of(pools, !writers.is_empty());
    check_reservations(&routed, shares.transactions, status)?;
    let permits = Permits::new(shares.transactions, &names, &writers);
    let statements = BoundedPool::whole(db).part(shares.statements);
    let upkeep_pool = statements.part((shares.statements - 1).max(1));
    let leases = Leases::new(options.lease, server);
    let context = Arc::new(Context::new(
        pools.clone(),
        statements,
        leases,
        permits,
        Arc::clone(status),
        options.default_timeout,
    ));
    let heartbeat = Heartbeat::new(&context, options, &names);
    let mut destinations = Vec::new();
    for router in routed {
        let name = router.destination;
        let source = source(&context, name, &start, options)?;
        destinations.push(Destination::new(&context, router, source, options.concurrency_of(name)));
    }
    let event_queues = sending::queues(pipeline, options);
    #[cfg(feature = "lambda")]
    let sending = sending::start(&event_queues, options, &start.aws, pools, status)?;
    #[cfg(not(feature = "lambda"))]
    let sending: sending::Sending = Box::pin(async {});
    if !options.is_beside_stack() {
        let lanes: Vec<_> = names.iter().copied().map(str::to_owned).chain(event_queues.clone()).collect();
        with_retries(db, status, async || runner::mark_deployed(&mut *acquire(db).await?).await).await?;
        with_retries(db, status, async || lease::declare(&mut *acquire(db).await?, &lanes).await).await?;
    }
    let (is_sending, has_sent) = oneshot::channel();
    let started = Started {
        destinations,
        #[cfg(feature = "lambda")]
        pollers: Pollers::new(pipeline, &job_types, options, &names, &start.aws, &upkeep_pool, status)?,
        #[cfg(not(feature = "lambda"))]
        pollers: Pollers::default(),
        has_sent,
        renewer: Renewer::start(pools, &context.leases, heartbeat)?,
        context,
        upkeep_pool,
    };
    let background = join(pipeline.build_on_demand(start), sending.map(|()| drop(is_sending)));
    Ok((started, Box::pin(background.map(|(never, ())| never))))
}

/// Checks that what the pipeline has reserved leaves each destination a connection for its transactions, and a process.
fn check_reservations(routed: &[Router], permits: usize, status: &Status) -> Result<(), String> {
    let check = |total, units, is_user: &dyn Fn(&Router) -> bool| {
        let reserved: Vec<_> =
            routed.iter().filter(|router| is_user(router)).map(|router| router.reserved).collect();
        check_reserved(total, units, &reserved)
    };
    check(permits, "connections for transactions", &Router::has_transactions)?;
    let Some(capacity) = &status.capacity else { return Ok(()) };
    check(capacity.size(), "processes or threads", &|_| true)?;
    capacity.solo_processes().map_or(Ok(()), |solo| {
        check(solo.count, "processes for transactions", &|router| {
            solo.job_types.iter().any(|name| router.declares(name))
        })
    })
}

#[cfg_attr(
    not(feature = "lambda"),
    expect(clippy::unnecessary_wraps, unused_variables, reason = "it has no queue")
)]
fn source(
    context: &Arc<Context>,
    destination: &'static str,
    start: &Start,
    options: &Options,
) -> Result<Box<dyn Source>, Failed> {
    #[cfg(feature = "lambda")]
    if let Some(url) = options.queues.get(destination) {
        let queue = crate::lambda::sqs::receiver::Receiver::new(&start.aws, url)?;
        return Ok(Box::new(super::source::Sqs::new(context, destination, queue)));
    }
    Ok(Box::new(Outbox::new(context, destination, options.concurrency_of(destination))))
}

async fn require_database(db: &PgPool, options: &Options, status: &Status) -> Result<(), Failed> {
    let schema = with_retries(db, status, async || migrate::require(db).await).await;
    // If the user may not read the schema's version, the check goes on, so that the error can name the missing grant.
    if schema.as_ref().is_err_and(|error| !matches!(error, Error::Database(error) if is_denied(error))) {
        return Ok(schema?);
    }
    let components = if options.is_beside_stack() { &COMPONENTS[..1] } else { &COMPONENTS };
    let lacking = with_retries(db, status, async || roles::lacking(db, components).await).await?;
    if lacking.is_empty() {
        return Ok(schema?);
    }
    let user = with_retries(db, status, async || roles::grantee(db).await).await?.ok_or(NO_ROLES)?;
    let grant = format!("grant {} to {user};", lacking.join(", "));
    Err(format!("its database user lacks permissions; have the owner of the outbox run: {grant}").into())
}

/// Beside a stack, its janitor checks this.
async fn check_keeps(
    pipeline: &Pipeline,
    db: &PgPool,
    options: &Options,
    status: &Status,
) -> Result<(), Error> {
    let keeps = pipeline.job_types().into_iter().filter_map(|each| Some((each.keep?, each.name)));
    let Some((keep, name)) = keeps.max().filter(|_| !options.is_beside_stack()) else { return Ok(()) };
    let stored = async || janitor::stored_retention(&mut *acquire(db).await?).await;
    let retention = match options.retention {
        Some(stated) => stated,
        None => with_retries(db, status, stored).await?,
    };
    if keep > retention { Err(Error::KeepTooLong { job_type: name.to_owned(), retention }) } else { Ok(()) }
}

async fn ask_server(db: &PgPool) -> Result<Server, Error> {
    const INVALID_VALUE: &str = "22023";
    let db = &mut *acquire(db).await?;
    let server = sqlx::query!(
        r#"
        -- start::ask_server
        select current_setting('default_transaction_isolation') not like 'read %' as "isolates!",
               pg_postmaster_start_time() as "started_at!"
        "#
    );
    let server = server.fetch_one(&mut *db).fault_point("start::ask_server").await?;
    let check = sqlx::query_scalar!(
        r#"
        -- start::checks_clients
        select set_config('client_connection_check_interval', '1s', true)
        "#
    );
    let checks_clients = match check.fetch_one(db).fault_point("start::checks_clients").await {
        // PostgreSQL refuses this setting where it cannot detect a closed connection during a statement: on Windows, and on macOS
        // before PostgreSQL 15.
        Err(sqlx::Error::Database(error)) if error.code().as_deref() == Some(INVALID_VALUE) => false,
        checked => checked.map(|_| true)?,
    };
    Ok(Server { started_at: server.started_at, isolates: server.isolates, checks_clients })
}

/// Repeats `step` for as long as the database is unavailable, or its connection goes silent.
async fn with_retries<T>(
    db: &PgPool,
    status: &Status,
    step: impl AsyncFn() -> Result<T, Error>,
) -> Result<T, Error> {
    let watchdog = BoundedPool::whole(db).watchdog;
    loop {
        match watchdog.watch(Box::pin(step())).await.unwrap_or_else(|silence| Err(silence.into())) {
            Err(error) if error.is_transient() && !db.is_closed() => {
                let why = Chain(&error).to_string();
                warn!(error = why, "the worker is waiting for the database");
                status.set(Phase::Starting(why));
                sleep(RETRY_PAUSE).await;
                // A session stays read-only after a failover, or after that setting has been removed from the database.
                if matches!(&error, Error::Database(error) if is_read_only(error)) {
                    close_idle(db);
                }
            }
            ended => return ended,
        }
    }
}
