//! The signal that tells a handler to stop. Tailcar can drop a handler's future, but that does not stop a thread or a task that
//! the handler has started.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::Notify;
use tokio::time::timeout;

/// A signal that is set when an attempt should end. [`Job::stop_signal`](crate::Job::stop_signal) returns it.
///
/// Once a handler has found it set, the attempt cannot complete its job, whatever the handler returns. It can still
/// commit a step.
#[derive(Clone, Debug)]
pub struct StopSignal(Stop);

impl StopSignal {
    /// Whether the handler should stop now. This can be called from any thread.
    pub fn is_set(&self) -> bool {
        let is_set = self.0.left().is_zero();
        if is_set {
            self.0.0.was_seen.store(true, Ordering::SeqCst);
        }
        is_set
    }

    /// Waits until the signal is set.
    pub async fn wait(&self) {
        loop {
            let changed = self.0.0.changed.notified();
            if self.is_set() {
                return;
            }
            let _ = timeout(self.0.left(), changed).await;
        }
    }
}

/// The handle with which Tailcar sets a handler's `StopSignal`. It is stored in the job's claim, and all its clones set the same
/// signal.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stop(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    /// The time from which the signal counts as set. A flag would need a timer to set it, and a handler that blocks its thread
    /// would block that timer too.
    at: Mutex<Option<Instant>>,
    changed: Notify,
    is_watched: AtomicBool,
    was_seen: AtomicBool,
}

impl Stop {
    pub(crate) fn signal(&self) -> StopSignal {
        self.0.is_watched.store(true, Ordering::Relaxed);
        StopSignal(self.clone())
    }

    /// Whether the handler has called `Job::stop_signal`. Only then can an error that it returns mean that it stopped because it
    /// was told to, and not that its work failed.
    pub(crate) fn is_watched(&self) -> bool {
        self.0.is_watched.load(Ordering::Relaxed)
    }

    /// Whether the handler has found the signal set.
    pub(crate) fn was_seen(&self) -> bool {
        self.0.was_seen.load(Ordering::SeqCst)
    }

    pub(crate) fn set(&self) {
        self.set_after(Duration::ZERO);
    }

    /// Schedules the signal to be set after `time`, in place of any earlier schedule. A signal that is set already stays set.
    pub(crate) fn set_after(&self, time: Duration) {
        let (mut at, now) = (self.at(), Instant::now());
        *at = at.filter(|at| *at <= now).or(now.checked_add(time));
        self.0.changed.notify_waiters();
    }

    fn left(&self) -> Duration {
        self.at().map_or(Duration::MAX, |at| at.saturating_duration_since(Instant::now()))
    }

    fn at(&self) -> MutexGuard<'_, Option<Instant>> {
        self.0.at.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// All signals compare as equal, so that a job's claim, which holds a `Stop`, can derive `PartialEq` and be compared by its other
/// fields.
impl PartialEq for Stop {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Stop {}
