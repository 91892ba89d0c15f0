//! Repeats a step while the database is unavailable.

use std::time::{Duration, Instant};

use crate::job::Backoff;
use crate::process::time_left::TimeLeft;

/// Between two tries. Short at first, since a deadlock is over by then.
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

    /// For what comes before the handlers, which must still have most of the invocation.
    pub(crate) fn before_work(time_left: TimeLeft) -> Self {
        Self::lasting(time_left.remaining() / 3)
    }

    /// Waits for the next try; `false` if there is no time for one.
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
