//! Paces the retries of a database operation while the database is unavailable, and ends them at a time limit.

use std::time::{Duration, Instant};

use crate::job::Backoff;
use crate::process::time_left::TimeLeft;

/// The pauses between tries. The first are short, because a deadlock is over by the time it is reported.
const PAUSES: Backoff = Backoff { base: Duration::from_millis(50), cap: Duration::from_secs(1) };

#[derive(Debug)]
pub(crate) struct Retries {
    began: Instant,
    time: Duration,
    tries: u32,
}

impl Retries {
    pub(crate) fn lasting(time: Duration) -> Self {
        Self { began: Instant::now(), time, tries: 0 }
    }

    /// Allows retries for a third of the time that is left. This is for the first steps of a Lambda invocation, such as
    /// connecting and claiming jobs, which have to leave most of its time to the real work.
    pub(crate) fn before_work(time_left: TimeLeft) -> Self {
        Self::lasting(time_left.remaining() / 3)
    }

    /// Waits until the next try is due. Returns `false` at once if that would be after the time limit.
    pub(crate) async fn wait(&mut self) -> bool {
        self.tries += 1;
        let pause = PAUSES.delay(self.tries, fastrand::f64());
        if self.began.elapsed() + pause > self.time {
            return false;
        }
        tokio::time::sleep(pause).await;
        true
    }
}
