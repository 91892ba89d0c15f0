//! Decides when a worker may take over a crashed job, and beside which other jobs that job may run.
//!
//! All jobs of a process die with the one that kills it, so a crash does not show which job was at fault. A job that has
//! crashed twice in a row is a *suspect*, and a worker runs only one suspect at a time. So the innocent ones finish, and only
//! the job at fault crashes again, which makes it a *culprit*. A suspect is also kept from running beside any job's last
//! attempt, because a crash would make that job DEAD.

use std::sync::PoisonError;
use std::time::{Duration, Instant};

use tokio::sync::{Mutex, MutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard, Semaphore};
use tokio::time::{sleep, timeout};

use super::history::{History, Lease};
use crate::job::{Backoff, JobId};
use crate::worker::leases::Leases;

/// After this many crashes in a row a job is a *suspect*: it may be what kills its process, so it is kept apart from other
/// suspects. One crash is not enough, since a single crash is usually due to the machine or a deploy.
const SUSPECT_CRASHES: u32 = 2;
/// A job that has crashed repeatedly (a *suspect*) does not run beside a job that is on its last attempt. Whichever runs first
/// blocks the other for at most this many lease lengths. There has to be a limit, since a job may run for ever.
pub(super) const LAST_ATTEMPTS_LEASES: u32 = 10;
/// Jobs that have crashed repeatedly (*suspects*) run one at a time, but one blocks the next for at most this many lease lengths.
const SUSPECTS_LEASES: u32 = 120;
/// The longest backoff, in lease lengths, before a worker takes over a job that has crashed even while it ran apart from other
/// crashed jobs.
const WAIT_LEASES: u32 = 120;
/// How many jobs that have crashed repeatedly may wait in a worker while another such job runs. Each of them uses up some of its
/// destination's concurrency. Crashed jobs are fetched before all others, so without a limit they could use all of it.
const WAITING_MAX: usize = 3;

/// The locks that isolate *suspects*, which are jobs that have crashed repeatedly. A worker runs one suspect at a time, and never
/// beside a job that is on its last attempt.
pub(crate) struct Exclusion {
    /// A job that has crashed repeatedly holds this lock while it runs, so that only one such job runs at a time.
    suspect: Mutex<()>,
    waiting_suspects: Semaphore,
    /// Jobs on their last attempt hold this lock for reading, and a job that has crashed repeatedly holds it for writing. So
    /// another crash of that job cannot use up anybody's last attempt.
    last_attempts: RwLock<()>,
    waits: std::sync::Mutex<Waits>,
}

/// Records which *suspect* (a job that has crashed repeatedly) is running, and whether other jobs have had to wait for it. The
/// heartbeat stores this, so that the console can say why those jobs wait.
#[derive(Default)]
struct Waits {
    /// The job that most recently took the lock for repeatedly crashed jobs, and when it did.
    suspect: Option<(JobId, Instant)>,
    /// When a repeatedly crashed job last gave up waiting for another such job to end.
    of_suspect: Option<Instant>,
    /// When a job on its last attempt last gave up waiting for a repeatedly crashed job to end.
    of_last_attempt: Option<Instant>,
}

impl Default for Exclusion {
    fn default() -> Self {
        Self {
            suspect: Mutex::default(),
            waiting_suspects: Semaphore::new(WAITING_MAX),
            last_attempts: RwLock::default(),
            waits: std::sync::Mutex::default(),
        }
    }
}

impl Exclusion {
    /// Waits until the job may run, and returns the locks that it must keep meanwhile. Only jobs that have crashed repeatedly,
    /// and jobs on their last attempt, ever wait. Returns `None` if the job gives up, usually after `patience`, so that the
    /// worker can run another job in its place.
    pub(super) async fn enter(
        &self,
        job_id: &JobId,
        history: &History,
        patience: Duration,
    ) -> Option<ExclusionGuard<'_>> {
        match history.attempts_left {
            1.. if is_suspect(history) => {
                let guard = self.enter_as_suspect(job_id, patience).await;
                guard.or_else(|| self.record_giving_up(|waits| &mut waits.of_suspect))
            }
            1 => {
                let guard =
                    timeout(patience, self.last_attempts.read()).await.map(ExclusionGuard::LastAttempt);
                guard.ok().or_else(|| self.record_giving_up(|waits| &mut waits.of_last_attempt))
            }
            _ => Some(ExclusionGuard::Other),
        }
    }

    /// If other jobs are waiting for a running job that has crashed repeatedly (a *suspect*), returns that job's id, and how much
    /// longer it can block them.
    pub(in crate::worker) fn awaited_suspect(&self, lease: Duration) -> Option<(JobId, Duration)> {
        let waits = self.waits();
        let (job_id, since) = waits.suspect.clone().filter(|_| self.suspect.try_lock().is_err())?;
        // A job that gives up waiting is postponed, and tries again later. So a job that gave up less than a lease before this
        // suspect started still counts as waiting, since it may not have tried again yet.
        let left = |gave_up_at: Option<Instant>, leases: u32| {
            gave_up_at.filter(|at| *at + lease > since).and((lease * leases).checked_sub(since.elapsed()))
        };
        let left =
            left(waits.of_suspect, SUSPECTS_LEASES).or(left(waits.of_last_attempt, LAST_ATTEMPTS_LEASES))?;
        Some((job_id, left))
    }

    async fn enter_as_suspect(&self, job_id: &JobId, patience: Duration) -> Option<ExclusionGuard<'_>> {
        let _waiting = self.waiting_suspects.try_acquire().ok()?;
        let suspect = timeout(patience, self.suspect.lock()).await.ok()?;
        self.waits().suspect = Some((job_id.clone(), Instant::now()));
        let last_attempts = self.last_attempts.write().await;
        // The wait for the lock above may have been long. The time is set again, because it is used to report when the locks will
        // be released, and `ExclusionGuard::expire` starts its timer only after that wait.
        self.waits().suspect = Some((job_id.clone(), Instant::now()));
        Some(ExclusionGuard::Suspect(suspect, last_attempts))
    }

    fn record_giving_up(&self, kind: fn(&mut Waits) -> &mut Option<Instant>) -> Option<ExclusionGuard<'_>> {
        *kind(&mut self.waits()) = Some(Instant::now());
        None
    }

    fn waits(&self) -> std::sync::MutexGuard<'_, Waits> {
        self.waits.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Default)]
pub(in crate::worker) enum ExclusionGuard<'a> {
    Suspect(MutexGuard<'a, ()>, RwLockWriteGuard<'a, ()>),
    LastAttempt(RwLockReadGuard<'a, ()>),
    #[default]
    Other,
}

impl ExclusionGuard<'_> {
    /// Releases each of the job's locks once its time limit has passed, so that a job that runs for very long does not block
    /// other jobs for ever. It never returns, and is dropped when the job ends.
    pub async fn expire(self, lease: Duration) -> ! {
        sleep(lease * LAST_ATTEMPTS_LEASES).await;
        match self {
            Self::Suspect(_suspect, last_attempts) => {
                drop(last_attempts);
                sleep(lease * (SUSPECTS_LEASES - LAST_ATTEMPTS_LEASES)).await;
            }
            Self::LastAttempt(shared) => drop(shared),
            Self::Other => {}
        }
        std::future::pending().await
    }
}

pub(super) fn is_suspect(history: &History) -> bool {
    history.crashes >= SUSPECT_CRASHES
}

pub(super) fn is_culprit(history: &History) -> bool {
    history.lease.is_some() && history.crashes > SUSPECT_CRASHES
}

/// Returns how long to wait for the job of a crashed worker, if this worker has started too recently to take it over. The caller
/// keeps part of the destination's concurrency free for the job during that wait.
///
/// The worker would otherwise use all its concurrency for new jobs. If those run for long, or if this worker crashes too, the
/// crashed job would never run.
pub(super) fn wait_in_slot(history: &History, leases: &Leases) -> Option<Duration> {
    let has_crashed = matches!(history.lease, Some(Lease::Ended(_))) && !is_culprit(history);
    Some(wait(history, leases)).filter(|wait| has_crashed && leases.is_new() && !wait.is_zero())
}

/// Returns the time until the job may be taken over or made DEAD; zero if that may happen now.
///
/// A lease that has ended does not prove that the job's worker is dead. Two more conditions give a live worker time to renew it:
///
/// - The lease has been over for three renewal intervals.
/// - This worker has itself been able to renew leases for half a lease. Otherwise an outage or a stall may have kept both
///   workers from writing.
pub(super) fn wait(history: &History, leases: &Leases) -> Duration {
    let ended = match history.lease {
        None => return Duration::ZERO,
        Some(Lease::Lasts(left)) => return left,
        Some(Lease::Ended(since)) => since,
        Some(Lease::Locked) => Duration::ZERO,
    };
    let (ended_min, renewable_min) = if is_culprit(history) && history.attempts_left > 0 {
        // A *culprit* has crashed even while it ran apart from other crashed jobs, so it will probably kill this worker too. It
        // waits longer, so that jobs with fewer crashes can finish first.
        let backoff = Backoff { base: leases.length, cap: leases.length * WAIT_LEASES };
        (backoff.delay(history.crashes - SUSPECT_CRASHES, 1.0), leases.length)
    } else {
        (3 * leases.interval(), leases.length / 2)
    };
    let until_proven = match renewable_min.saturating_sub(leases.renewable_for()) {
        Duration::ZERO => Duration::ZERO,
        // `renewable_for` grows only with each heartbeat, so checking again sooner would be pointless.
        missing => missing.max(leases.interval()),
    };
    until_proven.max(ended_min.saturating_sub(ended))
}
