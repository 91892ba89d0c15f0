//! Decides when a worker may take over a crashed job, and beside which other jobs that job may run.
//!
//! All jobs of a process die with the one that kills it, so a crash does not show which job was at fault. A job that has
//! crashed twice in a row is a *suspect*, and a worker runs only one suspect at a time. So the innocent ones finish, and only
//! the job at fault crashes again, which makes it a *culprit*. A suspect is also kept from running beside any job's last
//! attempt, because a crash would make that job DEAD.

use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::{Mutex, OwnedMutexGuard, OwnedRwLockReadGuard, OwnedRwLockWriteGuard, RwLock, Semaphore};
use tokio::time::{sleep, timeout};

use super::offer::{Need, Needs};
use crate::job::JobId;
use crate::worker::leases::Leases;

/// A job that has crashed repeatedly (a *suspect*) does not run beside a job that is on its last attempt. Whichever runs first
/// blocks the other for at most this many lease lengths. There has to be a limit, since a job may run for ever.
pub(super) const LAST_ATTEMPTS_LEASES: u32 = 10;
/// Jobs that have crashed repeatedly (*suspects*) run one at a time, but one blocks the next for at most this many lease lengths.
const SUSPECTS_LEASES: u32 = 120;
/// How many jobs that have crashed repeatedly may wait in a worker while another such job runs. Each of them uses up some of its
/// destination's concurrency. Crashed jobs are fetched before all others, so without a limit they could use all of it.
const WAITING_MAX: usize = 3;

/// Keeps suspects from starting. All the last attempts that one statement claims share it.
pub(in crate::worker) type LastAttempts = Arc<OwnedRwLockReadGuard<()>>;

/// The locks that isolate *suspects*, which are jobs that have crashed repeatedly. A worker runs one suspect at a time, and never
/// beside a job that is on its last attempt.
pub(crate) struct Exclusion {
    /// A job that has crashed repeatedly holds this lock while it runs, so that only one such job runs at a time.
    suspect: Arc<Mutex<()>>,
    waiting_suspects: Semaphore,
    /// Jobs on their last attempt hold this lock for reading, and a job that has crashed repeatedly holds it for writing. So
    /// another crash of that job cannot use up anybody's last attempt.
    last_attempts: Arc<RwLock<()>>,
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
            suspect: Arc::default(),
            waiting_suspects: Semaphore::new(WAITING_MAX),
            last_attempts: Arc::default(),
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
        needs: &Needs,
        patience: Duration,
    ) -> Option<ExclusionGuard> {
        if needs.has(Need::Suspect) {
            let guard = self.enter_as_suspect(job_id, patience).await;
            guard.or_else(|| self.record_giving_up(|waits| &mut waits.of_suspect))
        } else if needs.has(Need::LastAttempt) {
            let guard = timeout(patience, Arc::clone(&self.last_attempts).read_owned()).await;
            let guard = guard.map(|guard| ExclusionGuard::LastAttempt(Arc::new(guard)));
            guard.ok().or_else(|| self.record_giving_up(|waits| &mut waits.of_last_attempt))
        } else {
            Some(ExclusionGuard::Other)
        }
    }

    /// Returns the lock under which last attempts may start, unless a suspect runs or is about to.
    pub(super) fn try_last_attempts(&self) -> Option<LastAttempts> {
        Arc::clone(&self.last_attempts).try_read_owned().ok().map(Arc::new)
    }

    /// Records which suspect holds the locks, and since when.
    pub(super) fn name_suspect(&self, job_id: &JobId) {
        self.waits().suspect = Some((job_id.clone(), Instant::now()));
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

    async fn enter_as_suspect(&self, job_id: &JobId, patience: Duration) -> Option<ExclusionGuard> {
        let _waiting = self.waiting_suspects.try_acquire().ok()?;
        let suspect = timeout(patience, Arc::clone(&self.suspect).lock_owned()).await.ok()?;
        self.name_suspect(job_id);
        let last_attempts = Arc::clone(&self.last_attempts).write_owned().await;
        Some(ExclusionGuard::Suspect(suspect, last_attempts))
    }

    fn record_giving_up(&self, kind: fn(&mut Waits) -> &mut Option<Instant>) -> Option<ExclusionGuard> {
        *kind(&mut self.waits()) = Some(Instant::now());
        None
    }

    fn waits(&self) -> std::sync::MutexGuard<'_, Waits> {
        self.waits.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Default)]
pub(in crate::worker) enum ExclusionGuard {
    Suspect(OwnedMutexGuard<()>, OwnedRwLockWriteGuard<()>),
    LastAttempt(LastAttempts),
    #[default]
    Other,
}

impl ExclusionGuard {
    /// Releases each of the job's locks once its time limit has passed, so that a job that runs for very long does not block
    /// other jobs for ever. It never returns, and is dropped when the job ends.
    pub async fn expire(self, lease: Duration) -> ! {
        match self {
            Self::Suspect(_suspect, last_attempts) => {
                sleep(lease * LAST_ATTEMPTS_LEASES).await;
                drop(last_attempts);
                sleep(lease * (SUSPECTS_LEASES - LAST_ATTEMPTS_LEASES)).await;
            }
            Self::LastAttempt(_shared) => sleep(lease * LAST_ATTEMPTS_LEASES).await,
            Self::Other => {}
        }
        std::future::pending().await
    }
}

/// Returns the time until this worker may take jobs over; zero if it may now.
///
/// A lease that has ended does not prove that the job's worker is dead. This worker must itself have been able to renew leases for
/// half a lease, or an outage or a stall may have kept both from writing. A culprit will probably kill this worker too, so it waits
/// for a whole lease, in which jobs with fewer crashes can finish.
pub(super) fn until_takeover(leases: &Leases, is_culprit: bool) -> Duration {
    let needed = if is_culprit { leases.length } else { leases.length / 2 };
    match needed.saturating_sub(leases.renewable_for()) {
        Duration::ZERO => Duration::ZERO,
        // `renewable_for` grows only with each heartbeat, so checking again sooner would be pointless.
        missing => missing.max(leases.interval()),
    }
}
