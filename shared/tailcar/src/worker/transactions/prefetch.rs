//! Limits how many jobs a destination claims if all its handlers run in transactions. Each of its jobs then has to wait for a
//! *permit*, which is the right to use one of a limited number of connections.
//!
//! A job should not wait while it is claimed: it would lose an attempt in a crash, it already counts against a rate limit, and no
//! other worker can run it. So the destination claims one job for each permit that it can hold. It claims more only if its jobs
//! are short: as many as have recently ended within 200 ms.

use std::time::{Duration, Instant};

const MOMENT: Duration = Duration::from_millis(200);

pub(in crate::worker) struct Prefetch {
    permits: usize,
    /// Two counts of jobs that have ended: in the period of [`MOMENT`] before `since`, and in the period that began at `since`.
    ended: [usize; 2],
    since: Instant,
}

impl Prefetch {
    pub fn new(permits: usize) -> Self {
        Self { permits, ended: [0; 2], since: Instant::now() }
    }

    pub fn jobs(&self) -> usize {
        self.recent().into_iter().fold(self.permits, usize::max)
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
