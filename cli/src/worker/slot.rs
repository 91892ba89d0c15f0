//! Keeps one of the worker's `--processes` running: starts a process, starts its successor, and chooses which of them gets jobs.
//!
//! A threaded process that has to be replaced may still run a long job, and waiting for that would leave its other threads unused.
//! So its successor starts beside it. A process with [a stuck job](super::state) goes on taking jobs until a better one exists.
//! Stuck jobs therefore cost only their own threads, however many there are, and need no more than two processes.

use std::sync::Arc;
use std::time::Duration;

use tailcar::Backoff;
use tokio::sync::{Mutex, Notify};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::Options;
use super::fork_server::ForkServer;
use super::pool::{Kind, Pool};
use super::process::Process;
use super::protocol::{Answer, Message, Refusal};
use super::shared_process::{SharedProcess, fault};
use super::state::{Activity, Retirement};
use super::thread::{Address, Thread};

/// How long a new process may take to become ready. This is generous, since all processes import the pipeline
/// at once, perhaps on a share of one core.
const START_MAX: Duration = Duration::from_mins(5);
/// How long a slot may be unable to take jobs before the log and the health check say why.
const WAIT_UNREPORTED: Duration = Duration::from_secs(5);
/// How many threaded processes a slot may have while one of them takes jobs. It is also the most that may be worn out, since those
/// may have been retired for using too much memory.
const USUAL_MAX: usize = 2;
/// How many threaded processes a slot may have if it could otherwise take no jobs.
const PROCESSES_MAX: usize = 4;
/// The backoff before the next start, after a process has failed to start or has ended without running a job.
pub(super) const RESTART: Backoff =
    Backoff { base: Duration::from_millis(200), cap: Duration::from_secs(10) };

pub(super) struct Slot {
    kind: Kind,
    pool: Arc<Pool>,
    options: Arc<Options>,
    fork_server: Option<ForkServer>,
    /// A lock for each thread's number, which the slot's processes share.
    turns: Vec<Arc<Mutex<()>>>,
    /// The processes that have not ended yet.
    processes: Vec<Arc<SharedProcess>>,
    /// A task for each of `processes`, which returns its process when that has ended.
    running: JoinSet<Arc<SharedProcess>>,
    /// Has a task while a process is being started.
    starting: JoinSet<Option<Started>>,
    /// The process of the latest start, unless that start has failed.
    newest: Option<Arc<SharedProcess>>,
    /// How many starts in a row have not led to any job being run.
    fruitless_starts: u32,
    changed: Arc<Notify>,
    takes_jobs: bool,
}

/// A process that is ready, and the digest of the login that Django's settings had before it was started.
type Started = (Process, Option<String>);

impl Slot {
    pub fn new(kind: Kind, pool: Arc<Pool>, options: Arc<Options>, fork_server: Option<ForkServer>) -> Self {
        let threads = if kind == Kind::Solo { 1 } else { options.threads };
        Self {
            kind,
            pool,
            options,
            fork_server,
            turns: (0..threads).map(|_| Arc::default()).collect(),
            processes: Vec::new(),
            running: JoinSet::new(),
            starting: JoinSet::new(),
            newest: None,
            fruitless_starts: 0,
            changed: Arc::default(),
            takes_jobs: false,
        }
    }

    /// Runs until the pool has ended, and all of the slot's processes with it.
    pub async fn keep_filled(mut self) {
        while !self.pool.is_over() {
            self.choose();
            if self.starting.is_empty() && self.needs_process() && self.has_room() {
                self.start_process();
            }
            tokio::select! {
                _ = self.pool.unless_over(self.changed.notified()) => {}
                Some(started) = self.starting.join_next() => self.newest = started.ok().flatten().map(|started| self.run(started)),
                Some(ended) = self.running.join_next() => {
                    self.processes.retain(|each| !ended.as_ref().is_ok_and(|ended| Arc::ptr_eq(each, ended)));
                }
                () = sleep(WAIT_UNREPORTED), if !self.takes_jobs && self.starting.is_empty() => self.report_wait(),
            }
        }
        if let Some(Ok(Some((unused, _)))) = self.starting.join_next().await {
            unused.end().await;
        }
        self.running.join_all().await;
    }

    /// Chooses the process that gets new jobs. Among equals the chosen one stays, so that the others run out of jobs and end.
    fn choose(&mut self) {
        let best = self.processes.iter().max_by_key(|process| {
            let state = process.state();
            (!state.summary.needs_successor(), state.summary.could_take_jobs, state.is_chosen)
        });
        for process in &self.processes {
            process.update(|state| state.is_chosen = best.is_some_and(|best| Arc::ptr_eq(best, process)));
        }
        let takes_jobs = best.is_some_and(|best| best.summary().takes_jobs);
        if std::mem::replace(&mut self.takes_jobs, takes_jobs) != takes_jobs {
            self.pool.count_slot(self.kind, takes_jobs);
        }
    }

    fn needs_process(&self) -> bool {
        self.processes.iter().all(|process| process.summary().needs_successor())
    }

    fn has_room(&self) -> bool {
        let worn_out =
            self.processes.iter().filter(|each| each.state().retirement == Some(Retirement::WornOut));
        let max = match self.kind {
            Kind::Solo => 1,
            _ if self.takes_jobs || worn_out.count() >= USUAL_MAX => USUAL_MAX,
            _ => PROCESSES_MAX,
        };
        self.processes.len() < max
    }

    fn start_process(&mut self) {
        if self.newest.as_ref().is_some_and(|process| process.jobs() > 0)
            && self.pool.recent_refusal().is_none()
        {
            self.fruitless_starts = 0;
        }
        let delay = if self.fruitless_starts == 0 {
            Duration::ZERO
        } else {
            RESTART.delay(self.fruitless_starts, 1.0)
        };
        self.fruitless_starts += 1;
        let (pool, options) = (Arc::clone(&self.pool), Arc::clone(&self.options));
        let (kind, fork_server) = (self.kind, self.fork_server.clone());
        let waits_for_job = kind != pool.main_kind && !self.takes_jobs;
        self.starting.spawn(async move {
            pool.unless_over(sleep(delay)).await?;
            if waits_for_job {
                pool.unless_over(pool.until_wanted(kind)).await?;
            }
            let settings = pool.current_settings();
            Some((start(kind, &pool, &options, fork_server.as_ref()).await?, settings))
        });
    }

    /// Spawns the tasks that drive a new process.
    fn run(&mut self, (process, settings): Started) -> Arc<SharedProcess> {
        let (process, inboxes, relay) =
            SharedProcess::new(process, self.turns.len(), Arc::clone(&self.changed));
        let mut tasks = JoinSet::new();
        tasks.spawn(relay);
        tasks.spawn(retire_when_due(Arc::clone(&process), self.kind, Arc::clone(&self.pool), settings));
        for (number, (inbox, turn)) in inboxes.into_iter().zip(&self.turns).enumerate() {
            let address = Address { process: Arc::clone(&process), kind: self.kind, number };
            let thread = Thread::new(address, inbox, Arc::clone(&self.pool), Arc::clone(&self.options));
            tasks.spawn(thread.serve(Arc::clone(turn)));
        }
        let ended = Arc::clone(&process);
        self.running.spawn(async move {
            tasks.join_all().await;
            ended
        });
        self.processes.push(Arc::clone(&process));
        process
    }

    /// Says why the slot takes no jobs, unless it is merely a solo process that runs its last job.
    fn report_wait(&self) {
        let why = match self.processes.iter().find(|process| process.state().has(Activity::LoggingIn)) {
            Some(process) => process.state().login_error.clone(),
            None if self.kind == Kind::Solo => return,
            None => format!(
                "cannot replace a worker process yet: {} draining processes are still finishing their jobs",
                self.processes.len()
            ),
        };
        warn!("{why}");
        self.pool.record_trouble(self.kind, why);
    }
}

/// Retires a process when the pool ends, when its login is out of date, or when it was started on demand and is no longer used.
async fn retire_when_due(process: Arc<SharedProcess>, kind: Kind, pool: Arc<Pool>, settings: Option<String>) {
    tokio::select! {
        _ = pool.unless_over(process.until(|now| now.is_retired)) => {}
        () = process.until_idle_for(kind.idle_max()), if kind != pool.main_kind => {}
        () = pool.until_outdated(settings) => {
            info!("a process is replaced after its running jobs, since Django's settings have another login");
        }
    }
    process.retire(Retirement::Other);
}

/// Starts a process, and returns it once it is ready. If that fails, it records the reason in the pool and
/// returns `None`.
pub(super) async fn start(
    kind: Kind,
    pool: &Pool,
    options: &Options,
    from: Option<&ForkServer>,
) -> Option<Process> {
    let started = tokio::select! {
        started = try_start(pool, options, from) => started,
        never = report_slow_start(kind, pool, options.lease()) => never,
    };
    if let Err(refusal) = &started
        && !pool.is_over()
    {
        warn!(error = refusal.error, "failed to start a worker process");
        pool.record_start_failure(kind, refusal);
    }
    started.ok()
}

async fn report_slow_start(kind: Kind, pool: &Pool, patience: Duration) -> ! {
    loop {
        sleep(patience).await;
        let why = format!(
            "a worker process did not start within {patience:?}: its imports or the pipeline's lifespan may be hanging"
        );
        warn!("{why}");
        pool.record_trouble(kind, why);
    }
}

async fn try_start(pool: &Pool, options: &Options, from: Option<&ForkServer>) -> Result<Process, Refusal> {
    let permanent = |error| Refusal { error, is_transient: false, is_waiting: false };
    let started = match from {
        Some(server) => server.fork().await.ok_or_else(|| "its fork server failed".to_owned()),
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
