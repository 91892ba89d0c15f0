//! Decides when the transactions of a round run side by side.
//!
//! Quick transactions follow each other on one connection, which costs the fewest round trips. A slow one is *overtaken*: the next
//! starts without waiting for it, as long as the pool has a connection to spare. Once two have got in each other's way, the rest
//! of the round takes turns again.
//!
//! At first one connection is kept for Tailcar's own statements, since the transactions may hang. It is lent to them too once a slow
//! one has ended sooner than such a statement would give up waiting for a connection.

use std::future::pending;
use std::mem;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard, Semaphore, SemaphorePermit};
use tokio::time::{sleep, timeout};

use crate::attempt::deadline::Deadline;
use crate::database::pool::{ACQUIRE_TIMEOUT, Pools};

/// A transaction that takes longer than this is slow.
const QUICK: Duration = Duration::from_millis(100);

pub(super) struct Overlap {
    deadline: Deadline,
    /// One permit for each transaction that may run besides the newest. It is `None` if none may.
    spare: Option<Semaphore>,
    /// Each transaction holds this lock for reading, or for writing if it must have no neighbour.
    neighbours: RwLock<()>,
    state: Mutex<State>,
}

struct State {
    /// Whether transactions have proved slow, so that the next is overtaken at once.
    are_slow: bool,
    has_collided: bool,
    /// Whether one more transaction could run, but for the connection that is kept for Tailcar's own statements.
    has_reserve: bool,
    running: u32,
    /// For how long several transactions had run at once by the time `changed_at`.
    crowded: Duration,
    changed_at: Instant,
}

impl Overlap {
    /// At most `jobs` transactions overlap. The service's pool is not Tailcar's to fill.
    pub(super) fn new(pools: &Pools, jobs: u32, deadline: Deadline) -> Self {
        let connections = pools.main.options().get_max_connections();
        let spare = connections.saturating_sub(1).min(jobs).saturating_sub(1);
        let state = State {
            are_slow: false,
            has_collided: false,
            has_reserve: connections <= jobs,
            running: 0,
            crowded: Duration::ZERO,
            changed_at: Instant::now(),
        };
        Self {
            deadline,
            spare: (pools.is_own && spare > 0).then(|| Semaphore::new(spare as usize)),
            neighbours: RwLock::new(()),
            state: Mutex::new(state),
        }
    }

    /// Resolves when the transaction that starts now may be overtaken. It has to keep the permit until it ends.
    ///
    /// Once it has taken half of the time left, it is overtaken even if it `keeps_its_place` or there is no permit. Otherwise the
    /// jobs behind it would run out of time, and the work of their `prepare` would be lost.
    pub(super) async fn until_overtaken(&self, keeps_its_place: bool) -> Option<SemaphorePermit<'_>> {
        let permit = async {
            if let Some(spare) = self.spare.as_ref().filter(|_| !keeps_its_place) {
                if !self.state().are_slow {
                    sleep(QUICK).await;
                    self.state().are_slow = true;
                }
                if let Ok(permit) = spare.acquire().await
                    && !self.state().has_collided
                {
                    return permit;
                }
            }
            pending().await
        };
        self.patiently(permit).await
    }

    /// Waits for a permit for a transaction that runs out of turn, if there are permits at all.
    pub(super) async fn permit(&self) -> Option<SemaphorePermit<'_>> {
        self.patiently(self.spare.as_ref()?.acquire()).await?.ok()
    }

    /// Waits until no transaction needs to be alone.
    pub(super) async fn beside_others(&self) -> Option<RwLockReadGuard<'_, ()>> {
        self.patiently(self.neighbours.read()).await
    }

    /// Waits for the running transactions to end. No other starts until the guard is dropped.
    pub(super) async fn without_others(&self) -> Option<RwLockWriteGuard<'_, ()>> {
        self.patiently(self.neighbours.write()).await
    }

    /// Whether a transaction is alone, or waits to be.
    pub(super) fn is_closed(&self) -> bool {
        self.neighbours.try_read().is_err()
    }

    /// Runs `transaction`, and also returns for what share of its time others ran beside it.
    pub(super) async fn measure<T>(&self, transaction: impl Future<Output = T>) -> (T, f64) {
        let (began, before) = (Instant::now(), self.state().count(1));
        let outcome = transaction.await;
        let mut state = self.state();
        let (crowded, took) = (state.count(-1).saturating_sub(before), began.elapsed());
        state.are_slow &= took >= QUICK;
        if let Some(spare) = &self.spare
            && (QUICK..ACQUIRE_TIMEOUT).contains(&took)
            && mem::take(&mut state.has_reserve)
        {
            spare.add_permits(1);
        }
        (outcome, crowded.div_duration_f64(took))
    }

    /// Records that a transaction has failed, perhaps because of its neighbours.
    pub(super) fn collide(&self) {
        self.state().has_collided = true;
    }

    /// No wait for a neighbour takes more than half of the time left, since that neighbour may hang.
    async fn patiently<T>(&self, wait: impl Future<Output = T>) -> Option<T> {
        timeout(self.deadline.remaining() / 2, wait).await.ok()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Changes the number of running transactions, and returns `crowded` as of now.
    fn count(&mut self, change: i32) -> Duration {
        let before = mem::replace(&mut self.changed_at, Instant::now());
        if self.running > 1 {
            self.crowded += self.changed_at - before;
        }
        self.running = self.running.saturating_add_signed(change);
        self.crowded
    }
}
