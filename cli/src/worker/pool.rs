//! Hands each claimed job to an idle thread of one of the worker's processes.
//!
//! Each idle thread registers itself with an [`Offer`], and the worker passes on only as many jobs as there are idle threads.
//! Without `--threads` all processes are [solo](Kind::Solo), which means that each runs one job at a time, and there is only
//! one queue of idle threads.
//!
//! With `--threads`, the worker claims jobs for the idle threads of threaded processes. Two further kinds of process are started
//! on demand, and have queues of their own: solo processes for jobs with a transaction, and [quarantines](Kind::Quarantine).
//!
//! A claimed job waits in its queue for as long as it takes. It is handed back only when the worker shuts down, or when no process
//! of its kind can run.

use std::collections::{BTreeMap, VecDeque};
use std::io::PipeReader;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tailcar::foreign::{self, Assignment, Capacity, CapacityGuard, Processes, Remote, Report};
use tokio::sync::{Notify, oneshot, watch};
use tokio::time::{Instant, sleep};
use tracing::error;

use super::process::STOP_TIME;
use super::protocol::{Described, Refusal, Timeout};

/// How many [quarantines](Kind::Quarantine) a worker has. More would find a culprit sooner, but a crash often means that memory is
/// short.
pub(super) const QUARANTINES: usize = 2;
/// A quarantine starts its jobs this far apart. Many crashes come right at a job's start, and then show which job is to blame.
const QUARANTINE_SPACING: Duration = Duration::from_millis(100);
const CULPRITS_MAX: usize = 1000;
/// A refusal is forgotten after this time, since other workers may have taken the jobs that would show it to be over.
const REFUSAL_MAX_AGE: Duration = Duration::from_mins(1);
/// How long a process may take to report a job's death, for which it may send a mail.
const REPORT_TIME: Duration = Duration::from_secs(30);

pub(super) type JobResult = Result<Option<foreign::Output>, Remote>;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Kind {
    /// The process runs one job at a time in its main thread, where signals can stop it.
    Solo,
    /// The process runs jobs without a transaction side by side.
    Threaded,
    /// A threaded process for jobs whose previous process has crashed or stalled, so that the culprit among them harms no new
    /// jobs. They are dealt out to the quarantines in turn, so each further crash halves the number of suspects.
    Quarantine(usize),
}

impl Kind {
    /// How long a process that was started on demand is kept without a job.
    pub fn idle_max(self) -> Duration {
        if self == Self::Solo { Duration::from_mins(5) } else { Duration::from_secs(30) }
    }
}

/// A job that is handed to a thread, with the channel for its outcome.
pub(super) struct Dispatch {
    pub job: Arc<Assignment>,
    pub timeout: Timeout,
    /// Takes the job's outcome. The worker closes this channel if the job was cancelled or taken over.
    pub reply: oneshot::Sender<JobResult>,
}

pub(super) struct Pool {
    pub described: Described,
    /// The kind of process that is always running. The worker claims one job for each idle thread of such a process. Processes
    /// of the other kinds are started only when a job needs one.
    pub main_kind: Kind,
    solo: Queue,
    threaded: Queue,
    quarantines: [Queue; QUARANTINES],
    /// How many jobs have been sent to a quarantine.
    quarantined: AtomicUsize,
    /// The ids of the jobs that have probably crashed a process, newest first. They run in solo processes, and not in quarantine.
    culprits: Mutex<VecDeque<String>>,
    capacity: Capacity,
    /// When and why a process has last refused a job, as it does once its lifespan has ended early. A job's success clears this.
    refusal: Mutex<Option<(Instant, String)>>,
    /// Why a process has failed to start, if the cause is permanent, such as an error in the user's code.
    permanent_error: watch::Sender<Option<String>>,
    /// Every process inherits this pipe, whose other end is closed when the worker begins to shut down.
    pub shutdown: PipeReader,
    /// Under `manage.py`, a digest of the database credentials in Django's settings. Processes are replaced when it changes.
    pub settings: Option<watch::Receiver<String>>,
    is_stopping: watch::Sender<bool>,
    is_over: watch::Sender<bool>,
}

impl Pool {
    pub fn new(described: Described, processes: usize, threads: usize, shutdown: PipeReader) -> Self {
        let threads = if described.has_only_transactions() { 1 } else { threads };
        let mut capacity = Capacity::of(processes * threads);
        if threads > 1 {
            capacity = capacity.with_solo_processes(processes, described.transactional_types());
        }
        Self {
            described,
            main_kind: if threads > 1 { Kind::Threaded } else { Kind::Solo },
            solo: Queue::default(),
            threaded: Queue::default(),
            quarantines: std::array::from_fn(|_| Queue {
                spacing: Some(QUARANTINE_SPACING),
                ..Queue::default()
            }),
            culprits: Mutex::default(),
            quarantined: AtomicUsize::default(),
            capacity,
            refusal: Mutex::default(),
            permanent_error: watch::Sender::default(),
            shutdown,
            settings: None,
            is_stopping: watch::Sender::default(),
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

    /// Completes when a job is waiting for a process of this kind, or when jobs are being turned away for lack of one.
    pub async fn until_wanted(&self, kind: Kind) {
        let queue = self.queue(kind);
        while !queue.has_waiting_jobs() && queue.trouble().is_none() {
            queue.wanted.notified().await;
        }
    }

    /// Takes the `error` of a job whose process has died or stalled, and appends where the job runs next. Without `--threads` every
    /// job has a process to itself anyway, so nothing is appended.
    pub fn with_consequence(&self, error: &str) -> String {
        match self.main_kind {
            Kind::Solo => error.to_owned(),
            _ => format!("{error}; further attempts will run separately from new jobs"),
        }
    }

    pub fn current_settings(&self) -> Option<String> {
        self.settings.as_ref().map(|settings| settings.borrow().clone())
    }

    /// Completes when the database credentials in Django's settings differ from `known`. A Python process reads the settings only
    /// at its start, so it then has to be replaced.
    pub async fn until_outdated(&self, known: Option<String>) {
        match self.settings.clone().zip(known) {
            Some((mut settings, known)) => drop(settings.wait_for(|now| *now != known).await),
            None => std::future::pending().await,
        }
    }

    /// Records that a slot has begun or ceased to take jobs.
    pub fn count_slot(&self, kind: Kind, takes_jobs: bool) {
        self.update_supply(kind, |supply| {
            supply.slots = if takes_jobs { supply.slots + 1 } else { supply.slots - 1 }
        });
    }

    /// Records why a slot takes no jobs. That is ignored while another slot of its kind does, so the slot should repeat it.
    pub fn record_trouble(&self, kind: Kind, why: String) {
        self.update_supply(kind, |supply| supply.trouble = Some(why));
    }

    fn update_supply(&self, kind: Kind, change: impl FnOnce(&mut Supply)) {
        self.queue(kind).supply.send_modify(|supply| {
            change(supply);
            supply.trouble.take_if(|_| supply.slots > 0);
            if kind == self.main_kind {
                self.capacity.set_trouble(supply.trouble.clone());
            }
        });
    }

    /// Records that a process could not start, for the health check and for `until_started`.
    pub fn record_start_failure(&self, kind: Kind, refusal: &Refusal) {
        refusal.report();
        let why = format!("failed to start a worker process: {}", refusal.error);
        if !refusal.is_transient {
            self.permanent_error.send_replace(Some(why.clone()));
        }
        self.record_trouble(kind, why);
    }

    /// Records that a process has refused a job, or with `None` that a job has succeeded. A process whose lifespan fails just after
    /// it was entered has started well, so only its refusals show that it is of no use.
    pub fn record_refusal(&self, refusal: Option<&Refusal>) {
        if self.described.has_lifespan {
            let why = refusal
                .map(|refusal| format!("failed to start a job in a worker process: {}", refusal.error));
            *self.refusal.lock().unwrap_or_else(PoisonError::into_inner) =
                why.map(|why| (Instant::now(), why));
        }
    }

    pub fn recent_refusal(&self) -> Option<String> {
        let refusal = self.refusal.lock().unwrap_or_else(PoisonError::into_inner);
        refusal.as_ref().filter(|(at, _)| at.elapsed() < REFUSAL_MAX_AGE).map(|(_, why)| why.clone())
    }

    /// Returns why some kind of process is missing, unless the worker's heartbeat says that already. The heartbeat covers only
    /// the main kind, and begins only once such a process has started.
    pub fn unreported_trouble(&self, has_started: bool) -> Option<String> {
        let kinds = [Kind::Threaded, Kind::Solo].into_iter().chain((0..QUARANTINES).map(Kind::Quarantine));
        kinds
            .filter(|kind| !has_started || *kind != self.main_kind)
            .find_map(|kind| self.queue(kind).trouble())
            .or_else(|| self.recent_refusal())
    }

    /// Hands back the jobs that wait for a process, since the worker has begun to shut down.
    pub fn stop(&self) {
        self.is_stopping.send_replace(true);
    }

    /// Tells every process to stop its jobs and exit.
    pub fn end(&self) {
        self.stop();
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
            Kind::Quarantine(number) => &self.quarantines[number],
        }
    }

    /// Remembers that `job` has probably crashed its process.
    pub fn blame(&self, job: &Assignment) {
        let mut culprits = self.culprits();
        culprits.push_front(job.job_id.clone());
        culprits.truncate(CULPRITS_MAX);
    }

    fn culprits(&self) -> MutexGuard<'_, VecDeque<String>> {
        self.culprits.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn kind_for(&self, job: &Assignment) -> Kind {
        if self.main_kind == Kind::Solo
            || job.needs_own_process
            || job.is_suspect && self.culprits().contains(&job.job_id)
            || self.described.has_transaction(&job.job_type)
        {
            Kind::Solo
        } else if job.is_suspect {
            Kind::Quarantine(self.quarantined.fetch_add(1, Ordering::Relaxed) % QUARANTINES)
        } else {
            Kind::Threaded
        }
    }

    /// Has any process log and report the death of `job`, which its own process cannot do any more.
    pub async fn report_death(&self, job: &Assignment, reason: String, error: String) {
        let mut dead = job.clone();
        (dead.dead_reason, dead.last_error) = (Some(reason.clone()), Some(error.clone()));
        if self.dispatch(dead, self.main_kind, Timeout::Stated(REPORT_TIME)).await.is_err() {
            error!(error, job.id = job.job_id, job.type = job.job_type, job.dead_reason = reason, "the job is DEAD");
        }
    }

    async fn dispatch(&self, job: Assignment, kind: Kind, timeout: Timeout) -> JobResult {
        let (job, mut is_stopping) = (Arc::new(job), self.is_stopping.subscribe());
        loop {
            let (thread, counted) = tokio::select! {
                biased;
                thread = self.queue(kind).take() => thread,
                _ = is_stopping.wait_for(|is_stopping| *is_stopping) => Err("not started: its worker shut down"),
            }
            .map_err(|why| Report::new(foreign::Kind::NotStarted, why))?;
            // A solo process works in addition to the threads, so the worker may claim another job for the thread that stays idle.
            let _counted = counted.or_else(|| (kind == Kind::Solo).then(|| self.capacity.add()));
            let (reply, outcome) = oneshot::channel();
            drop(thread.send(Dispatch { job: Arc::clone(&job), timeout, reply }));
            if let Ok(outcome) = outcome.await {
                return outcome;
            }
        }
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
        let (kind, timeout) = (self.kind_for(&job), self.described.timeout_of(&job.job_type));
        Box::pin(self.dispatch(job, kind, timeout))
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
    /// The least time between the starts of two jobs.
    spacing: Option<Duration>,
    offered: Notify,
    wanted: Notify,
    /// Each waiting job subscribes to this, and nothing else does.
    supply: watch::Sender<Supply>,
}

/// Whether there are processes of one kind.
#[derive(Default)]
struct Supply {
    /// How many slots have a process that takes jobs, even if all its threads are busy.
    slots: usize,
    /// Why no slot has such a process, unless one is about to start.
    trouble: Option<String>,
}

impl Queue {
    /// Waits for an idle thread, or returns why none will come.
    async fn take(&self) -> Result<IdleThread, &'static str> {
        let mut supply = self.supply.subscribe();
        if self.idle().is_empty() {
            self.wanted.notify_one();
        }
        tokio::select! {
            biased;
            thread = self.next_idle() => Ok(thread),
            _ = supply.wait_for(|supply| supply.trouble.is_some()) => Err("not started: no process can run it; see the worker's \
                log for details"),
        }
    }

    fn has_waiting_jobs(&self) -> bool {
        self.supply.receiver_count() > 0
    }

    fn trouble(&self) -> Option<String> {
        self.supply.borrow().trouble.clone()
    }

    async fn next_idle(&self) -> IdleThread {
        let _turn = self.turn.lock().await;
        if let Some(spacing) = self.spacing {
            sleep(spacing).await;
        }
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
/// job has already arrived and is dropped with it, that job goes back into its queue.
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
