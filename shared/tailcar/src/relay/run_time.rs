//! The time that one run of the relay has left. All parts of the run share it, and any of them can end it early for all.

use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::time::timeout;

pub(super) struct RunTime {
    ends_at: Instant,
    is_ended: watch::Sender<bool>,
}

impl RunTime {
    pub fn lasting(duration: Duration) -> Self {
        Self { ends_at: Instant::now() + duration, is_ended: watch::Sender::new(false) }
    }

    /// For a process without a deadline.
    pub fn until_ended() -> Self {
        Self::lasting(Duration::from_hours(100 * 365 * 24))
    }

    /// Returns a time that lasts for `duration` unless this one is ended first, or `None` if that has happened already.
    pub fn part(&self, duration: Duration) -> Option<Self> {
        let part = || Self { ends_at: Instant::now() + duration, is_ended: self.is_ended.clone() };
        (!self.left().is_zero()).then(part)
    }

    pub fn left(&self) -> Duration {
        if *self.is_ended.borrow() {
            Duration::ZERO
        } else {
            self.ends_at.saturating_duration_since(Instant::now())
        }
    }

    pub fn end(&self) {
        self.is_ended.send_replace(true);
    }

    /// Sleeps for `pause`. Returns `false` as soon as it is clear that the run ends before the pause does.
    pub async fn sleep(&self, pause: Duration) -> bool {
        let mut is_ended = self.is_ended.subscribe();
        pause < self.left() && timeout(pause, is_ended.changed()).await.is_err()
    }
}
