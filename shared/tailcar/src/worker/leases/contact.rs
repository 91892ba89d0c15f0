//! Records for how long this worker's [heartbeats](super::heartbeat) have gone on without a break.
//!
//! A worker that has not renewed its leases may be dead, or may only be cut off by an outage of the database. So this worker
//! counts another as dead only if its own heartbeats have been succeeding for a while.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

#[derive(Debug, Default)]
pub(crate) struct Contact(Mutex<Vec<Beat>>);

/// A successful heartbeat, with the gap since the one before it. The list of beats serves to find the most recent gap above a
/// given length. So a beat is dropped once a later one has a gap that is at least as long, which keeps the list short.
#[derive(Clone, Copy, Debug)]
struct Beat {
    at: Instant,
    gap: Duration,
}

impl Contact {
    pub(super) fn record(&self, at: Instant) {
        let mut beats = self.beats();
        let gap = beats.last().map_or(Duration::MAX, |last| at - last.at);
        beats.retain(|earlier| earlier.gap > gap);
        beats.push(Beat { at, gap });
    }

    pub(super) fn since_last(&self) -> Duration {
        self.beats().last().map_or(Duration::MAX, |last| last.at.elapsed())
    }

    /// Returns for how long heartbeats have succeeded without a break, up to the last one. A break is a gap of more than
    /// `gap_max` between heartbeats. The result is zero if the last heartbeat is itself older than `gap_max`.
    pub fn uninterrupted_for(&self, gap_max: Duration) -> Duration {
        let beats = self.beats();
        let last = beats.last().filter(|last| last.at.elapsed() <= gap_max);
        let first = beats.iter().rfind(|beat| beat.gap > gap_max);
        last.zip(first).map_or(Duration::ZERO, |(last, first)| last.at - first.at)
    }

    fn beats(&self) -> MutexGuard<'_, Vec<Beat>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contact_begins_after_the_last_gap_that_the_caller_counts_as_a_break() {
        let (contact, start, seconds) = (Contact::default(), Instant::now(), Duration::from_secs);
        assert_eq!(contact.uninterrupted_for(seconds(9)), Duration::ZERO);

        for second in [0, 5, 50, 55, 65, 70, 75] {
            contact.record(start + seconds(second));
        }

        assert_eq!(
            [4, 9, 15, 60].map(|gap| contact.uninterrupted_for(seconds(gap)).as_secs()),
            [0, 10, 25, 75]
        );
    }
}
