//! Limits how many jobs a destination claims if each has to wait for something scarce: a connection for its transaction, or a child
//! process.
//!
//! A job should not wait while it is claimed: it would lose an attempt in a crash, it already counts against a rate limit, and no
//! other worker can run it. So the destination claims more jobs than it can start only if they are short: as many as have recently
//! ended within 200 ms.

use std::time::{Duration, Instant};

const MOMENT: Duration = Duration::from_millis(200);

pub(super) struct Prefetch {
    /// How many jobs are allowed however long they take.
    least: usize,
    /// Two counts of jobs that have ended: in the period of [`MOMENT`] before `since`, and in the period that began at `since`.
    ended: [usize; 2],
    since: Instant,
}

impl Prefetch {
    pub fn new(least: usize) -> Self {
        Self { least, ended: [0; 2], since: Instant::now() }
    }

    pub fn jobs(&self) -> usize {
        self.recent().into_iter().fold(self.least, usize::max)
    }

    pub fn record_end(&mut self) {
        if self.since.elapsed() >= MOMENT {
            (self.ended, self.since) = ([self.recent()[1], 0], Instant::now());
        }
        self.ended[1] += 1;
    }

    fn recent(&self) -> [usize; 2] {
        if self.since.elapsed() < 2 * MOMENT { self.ended } else { [0; 2] }
    }
}
