//! Keeps one of the worker's `--processes` running: starts a process, and starts a new one whenever that takes no more jobs.

use std::sync::Arc;
use std::time::Duration;

use tailcar::Backoff;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::Options;
use super::fork_server::ForkServer;
use super::pool::{Kind, Pool};
use super::process::Process;
use super::protocol::{Answer, Message, Refusal};
use super::shared_process::{Phase, SharedProcess, fault};
use super::thread::{Address, Thread};

/// How long a new process may take to become ready. This is generous, since all processes import the pipeline
/// at once, perhaps on a share of one core.
const START_MAX: Duration = Duration::from_mins(5);
/// How long the start of a new process may wait for the old ones to end before the log says so.
const WAIT_UNREPORTED: Duration = Duration::from_secs(10);
/// The backoff before the next start, after a process has failed to start or has ended without running a job.
pub(super) const RESTART: Backoff =
    Backoff { base: Duration::from_millis(200), cap: Duration::from_secs(10) };

pub(super) async fn keep_filled(
    kind: Kind,
    pool: Arc<Pool>,
    options: Arc<Options>,
    fork_server: Option<ForkServer>,
) {
    // A process is *retired* when it takes no more jobs. With threads, it may then still run one long job, and waiting for that
    // would leave all its other threads unused. So its successor starts at once, beside it. At most one retired process is kept
    // like that, since it may have been retired for using too much memory.
    let (threads, retired_max) = if kind == Kind::Threaded { (options.threads, 1) } else { (1, 0) };
    let turns: Vec<Arc<Mutex<()>>> = (0..threads).map(|_| Arc::default()).collect();
    let (mut processes, mut failures) = (JoinSet::new(), 0);
    while !pool.is_over() {
        if kind != pool.main_kind && pool.unless_over(pool.until_wanted(kind)).await.is_none() {
            break;
        }
        failures += 1;
        let outdated = pool.until_outdated();
        if let Some(process) = start(&pool, &options, fork_server.as_ref()).await {
            let (process, inboxes, relay) = SharedProcess::new(process, turns.len());
            let mut tasks = JoinSet::new();
            tasks.spawn(relay);
            for (number, (inbox, turn)) in inboxes.into_iter().zip(&turns).enumerate() {
                let address = Address { process: Arc::clone(&process), kind, number };
                let thread = Thread::new(address, inbox, Arc::clone(&pool), Arc::clone(&options));
                tasks.spawn(thread.serve(Arc::clone(turn)));
            }
            processes.spawn(tasks.join_all());
            tokio::select! {
                () = process.until(Phase::Retired) => {}
                () = outdated => {
                    process.advance(Phase::Retired);
                    info!("a process is replaced after its running jobs, since Django's settings have another login");
                }
            }
            let is_slow = timeout(WAIT_UNREPORTED, until_at_most(retired_max, &mut processes)).await.is_err();
            if is_slow && kind == Kind::Threaded && !pool.is_over() {
                warn!(
                    "a process cannot be replaced yet, since both it and the one before it are still finishing their jobs"
                );
            }
            until_at_most(retired_max, &mut processes).await;
            if process.jobs() > 0 {
                failures = 0;
            }
        }
        if failures > 0 {
            pool.unless_over(sleep(RESTART.delay(failures, 1.0))).await;
        }
    }
    processes.join_all().await;
}

async fn until_at_most<T: 'static>(count: usize, processes: &mut JoinSet<T>) {
    while processes.len() > count {
        processes.join_next().await;
    }
}

/// Starts a process, and returns it once it is ready. If that fails, it records the reason in the pool and
/// returns `None`.
pub(super) async fn start(pool: &Pool, options: &Options, from: Option<&ForkServer>) -> Option<Process> {
    let started = try_start(pool, options, from).await;
    if let Err(refusal) = &started
        && !pool.is_over()
    {
        warn!(error = refusal.error, "a process cannot start");
        pool.record_start_failure(refusal);
    }
    started.ok()
}

async fn try_start(pool: &Pool, options: &Options, from: Option<&ForkServer>) -> Result<Process, Refusal> {
    let permanent = |error| Refusal { error, is_transient: false };
    let started = match from {
        Some(server) => server.fork().await.ok_or_else(|| "its fork server has failed".to_owned()),
        None => Process::start(options, &pool.shutdown).await.map_err(|error| error.to_string()),
    };
    let mut process = started.map_err(permanent)?;
    let message = pool.unless_over(timeout(START_MAX, process.receive())).await.and_then(Result::ok);
    let refusal = match message.unwrap_or_else(|| Err(format!("was not ready within {START_MAX:?}"))) {
        Ok(Message { answer: Answer::Ready { .. }, .. }) => return Ok(process),
        Ok(Message { answer: Answer::Refused(refusal), .. }) => refusal,
        other => permanent(format!("it {}", fault(other))),
    };
    process.end().await;
    Err(refusal)
}
