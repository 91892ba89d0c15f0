//! The child processes that one destination has reserved, and the jobs that it has *prefetched* for them.
//!
//! A destination normally takes one job for each process that it can reserve. For jobs of a millisecond, those statements would cost
//! more than the jobs. So while its jobs are quick it takes more, which wait in one line for whichever of its processes is free
//! next. They wait in the worker, so a process that crashes costs only the job that it has started.
//!
//! A destination takes no further jobs until its line is empty and one of its processes is idle. It then has to compete for that
//! process again, so the destinations still [take turns](super::fair_share).

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::capacity::{Capacity, NextStep};
use super::prefetch::Prefetch;

/// A job that succeeds within this time is quick.
const QUICK: Duration = Duration::from_millis(25);
/// The most jobs that are prefetched for each process. None are until so many quick jobs have just ended.
const PER_PROCESS: usize = 16;
/// How long a prefetched job waits for a process. After that it is behind slow jobs, and is handed back for any worker to run.
const PATIENCE: Duration = Duration::from_millis(500);
/// For how long nothing is prefetched after that, since a job that is handed back loses its place in the backlog.
const REST: Duration = Duration::from_mins(1);

/// The right to run a job in one of the destination's processes. Dropping it passes it to the next job in line.
pub(super) type Process = OwnedSemaphorePermit;

/// The side of the destination's loop, which reserves and frees processes.
pub(super) struct Reservation {
    capacity: Capacity,
    destination: &'static str,
    processes: usize,
    pub line: Arc<Line>,
}

/// The side of the jobs' tasks, which wait for those processes.
pub(super) struct Line {
    /// Has a permit for each reserved process.
    idle: Arc<Semaphore>,
    recent: Mutex<Recent>,
}

struct Recent {
    quick_jobs: Prefetch,
    failed_at: Option<Instant>,
    gave_up_at: Option<Instant>,
}

impl Reservation {
    /// `reserved` processes are kept for this destination even while it has no job.
    pub fn new(capacity: &Capacity, destination: &'static str, reserved: usize) -> Self {
        capacity.register(destination, reserved);
        let recent = Recent { quick_jobs: Prefetch::new(0), failed_at: None, gave_up_at: None };
        let line = Line { idle: Arc::new(Semaphore::new(0)), recent: Mutex::new(recent) };
        Self { capacity: capacity.clone(), destination, processes: 0, line: Arc::new(line) }
    }

    pub fn processes(&self) -> usize {
        self.processes
    }

    /// Returns what a destination that has `jobs`, and room for `wanted` more, should do next.
    pub fn next_step(&mut self, jobs: usize, wanted: usize) -> NextStep {
        self.fit_to(jobs);
        self.capacity.next_step(self.destination, self.processes, wanted)
    }

    /// Reserves processes for up to `wanted` jobs beyond the destination's `jobs`, and returns how many it may take.
    pub fn make_room(&mut self, jobs: usize, wanted: usize, may_prefetch: bool) -> usize {
        self.fit_to(jobs);
        if jobs > self.processes {
            return 0;
        }
        match self.grow(wanted) {
            granted @ 1.. if may_prefetch => wanted.min(granted + self.line.length_for(self.processes)),
            granted => granted,
        }
    }

    /// Frees the processes that have no job, or tries to get more for the jobs in line.
    fn fit_to(&mut self, jobs: usize) {
        match self.processes.checked_sub(jobs) {
            Some(unused) => self.processes -= self.line.idle.forget_permits(unused),
            None => drop(self.grow(jobs - self.processes)),
        }
    }

    fn grow(&mut self, wanted: usize) -> usize {
        let granted = self.capacity.reserve(self.destination, self.processes, wanted);
        self.processes += granted;
        self.line.idle.add_permits(granted);
        granted
    }
}

impl Line {
    pub fn try_take(&self) -> Option<Process> {
        Arc::clone(&self.idle).try_acquire_owned().ok()
    }

    /// Waits in line. Returns `None` if the job should be handed back instead.
    pub async fn take(&self) -> Option<Process> {
        let Ok(process) = timeout(PATIENCE, Arc::clone(&self.idle).acquire_owned()).await else {
            self.recent().gave_up_at = Some(Instant::now());
            return None;
        };
        process.ok()
    }

    pub fn record_success(&self, run_time: Duration) {
        if run_time < QUICK {
            self.recent().quick_jobs.record_end();
        }
    }

    pub fn record_failure(&self) {
        self.recent().failed_at = Some(Instant::now());
    }

    /// Whether one of the destination's jobs has failed since `then`, and so may have paused the destination or its group.
    pub fn has_failure_since(&self, then: Instant) -> bool {
        self.recent().failed_at.is_some_and(|failed_at| failed_at >= then)
    }

    fn length_for(&self, processes: usize) -> usize {
        let recent = self.recent();
        let (quick_jobs, rests) =
            (recent.quick_jobs.jobs(), recent.gave_up_at.is_some_and(|at| at.elapsed() < REST));
        if rests || quick_jobs < PER_PROCESS { 0 } else { quick_jobs.min(PER_PROCESS * processes) }
    }

    fn recent(&self) -> MutexGuard<'_, Recent> {
        self.recent.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
