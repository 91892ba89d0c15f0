//! `tailcar worker`: runs a `tailcar::Worker` whose handlers are in Python, in a pool of child processes.
//!
//! This process claims jobs, renews their leases, records their outcomes and runs the maintenance. A child only runs handlers,
//! and marks a job as done itself only if the handler has a transaction. So whatever a handler does to its process, the leases
//! are still renewed, and the jobs of other processes go on.
//!
//! | module | what it does |
//! |---|---|
//! | [`pool`] | passes each claimed job to an idle thread of the right kind of process |
//! | [`slot`] | starts a process, and replaces it |
//! | [`thread`] | runs and stops the jobs of one thread. Without `--threads`, each process has one |
//! | [`shared_process`] | shares a process among its threads, and ends it |
//! | [`state`] | decides whether a process takes jobs, and when it ends |
//! | [`process`], [`exit`], [`fork_server`] | deal with the operating system |
//! | [`protocol`] | has the messages |

mod exit;
mod fork_server;
mod options;
mod pool;
mod process;
mod protocol;
mod shared_process;
mod slot;
mod state;
mod thread;

use std::io::{self, PipeWriter};
use std::os::unix::net::UnixStream;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use signal_hook::consts::{SIGINT, SIGTERM};
use tailcar::sqlx::PgPool;
use tailcar::{Worker, foreign};
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tracing::info;
use tracing::level_filters::LevelFilter;

use self::fork_server::ForkServer;
use self::options::LogFormat;
pub use self::options::Options;
use self::pool::{Kind, Pool, QUARANTINES};
use self::protocol::Described;
use self::slot::Slot;
use crate::Error;
use crate::account::Account;
use crate::database::Database;
use crate::open::Console;
use crate::python::Django;
use crate::target::Target;

/// The size of this process's connection pool, which serves claims, completions, maintenance, health checks
/// and metrics. No handler uses it.
const CONNECTIONS: u32 = 4;
/// How often a failure to start is stored again. The console reports it only for jobs that were enqueued before it was stored.
const STORE_INTERVAL: Duration = Duration::from_secs(2);

pub async fn run(mut options: Options) -> Result<(), Error> {
    // Handle signals before anything else, since the first process of a container ignores a signal for which
    // it has no handler.
    let signal = stop_signal()?;
    start_logging(options.log_format);
    if options.preload && !cfg!(target_os = "linux") {
        return Err("--preload needs Linux".into());
    }
    let console = options.console.map(|address| Console::new(address, "--console", options.read_only));
    let (console, database) = (console.transpose()?, Database::from_environment(&Account::default()).await?);
    let db = database.unchecked_pool(CONNECTIONS);
    let description = options.pipeline.describe()?;
    let described = Described::read(&description)?;
    add_reserve(&mut options, &described);
    let (shutdown, running) = io::pipe()?;
    let mut pool = Pool::new(described, options.processes.into(), options.threads.into(), shutdown);
    pool.settings = database.django().map(Django::settings);
    let pool = Arc::new(pool);
    let mut worker = foreign::worker(db.clone(), description, Arc::clone(&pool) as _);
    if pool.main_kind == Kind::Threaded {
        // A job with a transaction needs a process to itself, even with `--threads`. So fetch no more such jobs of a
        // destination than `--processes`. Further jobs would only wait here, while another worker may have a process free.
        for destination in pool.described.transactional_destinations().filter(|name| options.runs(name)) {
            worker = worker.concurrency(destination, options.processes.into());
        }
    }
    let worker = options.apply(worker);
    if let Some(address) = options.listen {
        let listener = TcpListener::bind(address).await;
        let listener = listener.map_err(|error| format!("cannot listen on {address}: {error}"))?;
        info!("health and metrics are under http://{}/pipeline/", listener.local_addr()?);
        tokio::spawn(axum::serve(listener, worker.monitoring()).into_future());
    }
    if let Some(console) = console {
        // The console has its own connection pool, so that people's searches in it do not delay the claiming of jobs.
        tokio::spawn(console.listen(Target::Database(database.unchecked_pages())).await?);
    }

    let options = Arc::new(options);
    let slots = start_processes(&pool, &options);
    if pool.described.has_lifespan {
        tokio::spawn(store_start_failures(db, Arc::clone(&pool), Arc::clone(&options)));
    }
    let ended = work(worker, &database, &pool, &options, signal, running).await;
    pool.end();
    slots.join_all().await;
    ended
}

/// A worker with several destinations keeps its last free process or thread for one that has none. This adds that reserve, or two
/// processes would leave each destination only one, and a single hung job would stop it.
fn add_reserve(options: &mut Options, described: &Described) {
    if described.destinations().into_iter().filter(|name| options.runs(name)).count() < 2 {
        return;
    }
    match (options.processes, if described.has_only_transactions() { 1 } else { options.threads }) {
        // Whoever asks for one job at a time gets no second one beside it.
        (1, 1) => {}
        (_, 1) => options.processes += 1,
        (1, 2) => options.threads += 1,
        _ => {}
    }
}

fn start_processes(pool: &Arc<Pool>, options: &Arc<Options>) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    let fork_server = options.preload.then(|| {
        let (server, running) = ForkServer::new(Arc::clone(pool), Arc::clone(options));
        tasks.spawn(running);
        server
    });
    let mut kinds = vec![Kind::Solo; options.processes.into()];
    if pool.main_kind == Kind::Threaded {
        kinds.extend(vec![Kind::Threaded; options.processes.into()]);
        kinds.extend((0..QUARANTINES).map(Kind::Quarantine));
    }
    for kind in kinds {
        tasks
            .spawn(Slot::new(kind, Arc::clone(pool), Arc::clone(options), fork_server.clone()).keep_filled());
    }
    tasks
}

/// Keeps the database informed of a lifespan that fails or hangs. No job is claimed meanwhile, so none would record the error.
async fn store_start_failures(db: PgPool, pool: Arc<Pool>, options: Arc<Options>) {
    let (mut has_started, mut is_stored) = (false, false);
    loop {
        tokio::select! {
            _ = pool.until_started(), if !has_started => has_started = true,
            () = sleep(STORE_INTERVAL) => {}
        }
        let trouble = pool.unreported_trouble(has_started);
        if std::mem::replace(&mut is_stored, trouble.is_some()) || is_stored {
            for destination in pool.described.destinations().into_iter().filter(|name| options.runs(name)) {
                is_stored |=
                    foreign::store_start_failure(&db, destination, trouble.as_deref()).await.is_err();
            }
        }
    }
}

async fn work(
    worker: Worker,
    database: &Database,
    pool: &Arc<Pool>,
    options: &Options,
    signal: impl Future<Output = ()>,
    running: PipeWriter,
) -> Result<(), Error> {
    let mut signal = pin!(signal);
    let logged_in = async {
        database.wait_for_login().await?;
        database.keep_login();
        Ok::<(), Error>(())
    };
    let starting = async { tokio::try_join!(logged_in, async { Ok(pool.until_started().await?) }) };
    tokio::select! {
        biased;
        () = &mut signal => return Ok(()),
        started = Box::pin(starting) => drop(started?),
    }
    let shutdown = async {
        signal.await;
        // Closing this pipe tells every child that the shutdown has begun.
        drop(running);
        pool.stop();
        let (pool, grace) = (Arc::clone(pool), options.grace());
        tokio::spawn(async move {
            sleep(grace).await;
            pool.end();
        });
    };
    Ok(Box::pin(worker.run_until(shutdown)).await?)
}

/// Returns a future that completes at the first SIGINT or SIGTERM.
///
/// A second signal does not force an exit, because one Ctrl-C can arrive twice: directly, and passed on by a
/// wrapper such as `uv run`.
fn stop_signal() -> io::Result<impl Future<Output = ()>> {
    let (seen, seeing) = UnixStream::pair()?;
    for signal in [SIGINT, SIGTERM] {
        signal_hook::low_level::pipe::register(signal, seeing.try_clone()?)?;
    }
    seen.set_nonblocking(true)?;
    let mut seen = tokio::net::UnixStream::from_std(seen)?;
    Ok(async move { drop(seen.read_u8().await) })
}

fn start_logging(format: LogFormat) {
    let level = std::env::var("RUST_LOG").ok().and_then(|level| level.parse().ok());
    let lines = tracing_subscriber::fmt().with_writer(io::stderr).with_ansi(false).with_target(false);
    let lines = lines.with_max_level(level.unwrap_or(LevelFilter::INFO));
    match format {
        LogFormat::Text => lines.init(),
        LogFormat::Json => lines.json().flatten_event(true).with_span_list(false).init(),
    }
}
