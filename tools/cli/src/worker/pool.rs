//! Hands each claimed job to an idle thread of one of the worker's processes.
//!
//! Each idle thread registers itself with an [`Offer`], and the worker claims only as many jobs as there are idle threads.
//! Without `--threads` all processes are [solo](Kind::Solo), which means that each runs one job at a time, and there is only
//! one queue of idle threads.
//!
//! With `--threads`, the worker claims jobs only for the idle threads of threaded processes, since it learns a job's type only
//! by claiming it. A job that turns out to need a process to itself waits in a second queue, for which solo processes are
//! started on demand. So neither kind of job ever waits for a process that the other kind is using.

use std::collections::BTreeMap;
use std::io::PipeReader;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tailcar::Failure;
use tailcar::foreign::{Assignment, Capacity, CapacityGuard, ProcessError, Processes};
use tokio::sync::{Notify, Semaphore, oneshot, watch};
use tokio::time::timeout;

use super::process::STOP_TIME;
use super::protocol::{Described, Refusal};

/// How long a claimed job waits for a process. It is then released without using an attempt, so that another
/// worker can take it.
const WAIT_MAX: Duration = Duration::from_secs(5);

pub(super) type JobResult = Result<(), Failure>;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Kind {
    /// The process runs one job at a time in its main thread, where signals can stop it.
    Solo,
    /// The process runs jobs without a transaction side by side.
    Threaded,
}

/// A job that is handed to a thread, with the channel for its outcome.
pub(super) struct Dispatch {
    pub job: Assignment,
    pub timeout: Option<Duration>,
    /// Takes the job's outcome. The worker closes this channel if the job was cancelled or taken over.
    pub reply: oneshot::Sender<JobResult>,
}

pub(super) struct Pool {
    pub described: Described,
    /// The kind of process that is always running. The worker claims one job for each idle thread of such a process. Processes
    /// of the other kind are started only when a job needs one.
    pub main_kind: Kind,
    solo: Queue,
    threaded: Queue,
    capacity: Capacity,
    /// With `--threads`, a job is claimed for an idle thread, but may turn out to need a process to itself. The thread then
    /// stays idle, so the worker may claim another job for it. This semaphore limits the number of such extra claims.
    substitutes: Semaphore,
    /// Why a process has failed to start, if the cause is permanent, such as an error in the user's code.
    permanent_error: watch::Sender<Option<String>>,
    /// Every process inherits this pipe, whose other end is closed when the worker begins to shut down.
    pub shutdown: PipeReader,
    /// Under `manage.py`, a digest of the database credentials in Django's settings. Processes are replaced when it changes.
    pub settings: Option<watch::Receiver<String>>,
    is_over: watch::Sender<bool>,
}

impl Pool {
    pub fn new(described: Described, processes: usize, threads: usize, shutdown: PipeReader) -> Self {
        let threads = if described.has_only_transactions() { 1 } else { threads };
        Self {
            described,
            main_kind: if threads > 1 { Kind::Threaded } else { Kind::Solo },
            solo: Queue::default(),
            threaded: Queue::default(),
            capacity: Capacity::of(processes * threads),
            substitutes: Semaphore::new(processes * threads),
            permanent_error: watch::Sender::default(),
            shutdown,
            settings: None,
            is_over: watch::Sender::default(),
        }
    }

    /// Waits until the first process is ready. It keeps waiting while the database is unavailable, but fails
    /// if a process cannot start for any other reason.
    pub async fn until_started(&self) -> Result<(), String> {
        let mut permanent_error = self.permanent_error.subscribe();
        tokio::select! {
            () = self.capacity.until_any() => Ok(()),
            Ok(permanent_error) = permanent_error.wait_for(Option::is_some) => permanent_error.clone().map_or(Ok(()), Err),
        }
    }

    /// Registers an idle thread, so that it can be given the next job. `thread` is the thread's number within its process.
    pub fn offer(&self, kind: Kind, thread: usize) -> Offer<'_> {
        let (queue, (sender, dispatch)) = (self.queue(kind), oneshot::channel());
        let key = (thread, queue.offers.fetch_add(1, Ordering::Relaxed));
        queue.idle().insert(key, (sender, (kind == self.main_kind).then(|| self.capacity.add())));
        queue.offered.notify_one();
        Offer { queue, key, dispatch }
    }

    /// Completes when a job is waiting for a process of this kind.
    pub async fn until_wanted(&self, kind: Kind) {
        let queue = self.queue(kind);
        if queue.turn.try_lock().is_ok() {
            queue.wanted.notified().await;
        }
    }

    /// Takes the `error` of a job whose process has died or stalled, and appends that the job's next attempts will run in a
    /// process of their own. Without `--threads` every job has a process to itself anyway, so nothing is appended.
    pub fn with_consequence(&self, error: &str) -> String {
        match self.main_kind {
            Kind::Threaded => format!("{error}; any further attempt gets a process to itself"),
            Kind::Solo => error.to_owned(),
        }
    }

    /// Returns a future that completes when the database credentials in Django's settings differ from the present ones. A
    /// Python process reads the settings only at its start, so it then has to be replaced.
    pub fn until_outdated(&self) -> impl Future<Output = ()> + use<> {
        let settings = self.settings.as_ref().map(|settings| (settings.borrow().clone(), settings.clone()));
        async move {
            match settings {
                Some((known, mut settings)) => drop(settings.wait_for(|now| *now != known).await),
                None => std::future::pending().await,
            }
        }
    }

    /// Records that a process could not start, for the health check and for `until_started`.
    pub fn record_start_failure(&self, refusal: &Refusal) {
        refusal.report();
        let why = format!("a process cannot start: {}", refusal.error);
        if !refusal.is_transient {
            self.permanent_error.send_replace(Some(why.clone()));
        }
        self.capacity.set_trouble(why);
    }

    /// Tells every process to stop its jobs and exit.
    pub fn end(&self) {
        self.is_over.send_replace(true);
    }

    pub fn is_over(&self) -> bool {
        *self.is_over.borrow()
    }

    /// Runs `work`, and returns its result. Returns `None` if [`Self::end`] is called first, as it is when the worker shuts
    /// down.
    pub async fn unless_over<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let mut is_over = self.is_over.subscribe();
        tokio::select! {
            biased;
            value = work => Some(value),
            _ = is_over.wait_for(|is_over| *is_over) => None,
        }
    }

    fn queue(&self, kind: Kind) -> &Queue {
        match kind {
            Kind::Solo => &self.solo,
            Kind::Threaded => &self.threaded,
        }
    }

    async fn dispatch(&self, job: Assignment) -> JobResult {
        let is_solo = job.needs_own_process || self.described.has_transaction(&job.job_type);
        let kind = if is_solo { Kind::Solo } else { self.main_kind };
        // If the kinds differ, this job needs a process to itself, and the thread that it was claimed for stays idle. Let the
        // worker claim another job for that thread.
        let substitute = if kind == self.main_kind { None } else { self.substitutes.try_acquire().ok() };
        let _substitute = substitute.map(|permit| (permit, self.capacity.add()));

        let taken = self.unless_over(timeout(WAIT_MAX, self.queue(kind).take())).await;
        let (thread, _counted) = taken
            .and_then(Result::ok)
            .ok_or(ProcessError::NotStarted("not started: no process was free for it"))?;
        let (reply, outcome) = oneshot::channel();
        drop(thread.send(Dispatch { timeout: self.described.timeout_of(&job.job_type), job, reply }));
        outcome.await.map_err(|_| {
            ProcessError::NotStarted("not started: its process had ended, or had no connection")
        })?
    }
}

impl Processes for Pool {
    fn capacity(&self) -> Capacity {
        self.capacity.clone()
    }

    fn stop_time(&self) -> Duration {
        STOP_TIME + Duration::from_secs(1)
    }

    fn run(&self, job: Assignment) -> Pin<Box<dyn Future<Output = JobResult> + Send + '_>> {
        Box::pin(self.dispatch(job))
    }
}

/// Orders the idle threads: first by a thread's number within its process, and then by how long it has been idle. Taking the
/// lowest key first spreads jobs evenly over the processes. It also saves threads, since a process starts a thread only for
/// that thread's first job.
type Key = (usize, u64);
type IdleThread = (oneshot::Sender<Dispatch>, Option<CapacityGuard>);

/// The idle threads of one kind of process, and the jobs that wait for one.
#[derive(Default)]
struct Queue {
    idle: Mutex<BTreeMap<Key, IdleThread>>,
    offers: AtomicU64,
    /// Jobs that wait for a thread queue for this lock, so that they get one in the order of their arrival.
    turn: tokio::sync::Mutex<()>,
    offered: Notify,
    wanted: Notify,
}

impl Queue {
    async fn take(&self) -> IdleThread {
        if self.idle().is_empty() {
            self.wanted.notify_one();
        }
        let _turn = self.turn.lock().await;
        loop {
            if let Some((_, thread)) = self.idle().pop_first() {
                return thread;
            }
            self.offered.notified().await;
        }
    }

    fn idle(&self) -> MutexGuard<'_, BTreeMap<Key, IdleThread>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A thread's entry in the queue of idle threads, through which it receives its next job. Dropping this removes the entry. If a
/// job has already arrived and is dropped with it, that job counts as not started.
pub(super) struct Offer<'a> {
    queue: &'a Queue,
    key: Key,
    pub dispatch: oneshot::Receiver<Dispatch>,
}

impl Drop for Offer<'_> {
    fn drop(&mut self) {
        self.queue.idle().remove(&self.key);
    }
}
