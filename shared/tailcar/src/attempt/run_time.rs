//! How long the handler of a claim has run.
//!
//! The database knows only the time since the claim. That time also includes the wait for a connection and, in Lambda, the wait
//! for the other jobs of the batch. So the run time is measured here, and passed to the statement that completes the job.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use crate::job::values::milliseconds;

const UNKNOWN: i64 = -1;

/// A handler's run time in milliseconds. All copies of a claim share it.
#[derive(Clone, Debug)]
pub(crate) struct RunTime(Arc<AtomicI64>);

impl RunTime {
    pub fn set(&self, time: Duration) {
        self.0.store(time.as_millis().try_into().unwrap_or(UNKNOWN), Ordering::Relaxed);
    }

    pub fn clear(&self) {
        self.0.store(UNKNOWN, Ordering::Relaxed);
    }

    /// Returns `None` until the handler has returned.
    pub fn get(&self) -> Option<Duration> {
        Some(self.0.load(Ordering::Relaxed)).filter(|ms| *ms != UNKNOWN).map(milliseconds)
    }

    pub fn as_millis(&self) -> Option<i64> {
        self.get()?.as_millis().try_into().ok()
    }
}

impl Default for RunTime {
    fn default() -> Self {
        Self(Arc::new(UNKNOWN.into()))
    }
}

impl PartialEq for RunTime {
    fn eq(&self, other: &Self) -> bool {
        self.get() == other.get()
    }
}

impl Eq for RunTime {}
