//! Limits how many jobs a destination claims, if none of them can start without a permit for its transaction.
//!
//! A claim costs an attempt in a crash, counts against a rate, and keeps its job from other workers. So the destination claims
//! one job for each permit that it can hold. It claims more only if its jobs are short: as many as have recently ended within
//! 200 ms.

use std::time::{Duration, Instant};

const MOMENT: Duration = Duration::from_millis(200);

pub(in crate::worker) struct Prefetch {
    permits: usize,
    /// How many jobs have ended in the [`MOMENT`] before `since`, and in the one after.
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
