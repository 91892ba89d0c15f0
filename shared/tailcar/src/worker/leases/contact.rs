//! Records for how long this worker's [heartbeats](super::heartbeat) have gone on without a break.
//!
//! Another worker that is silent may be dead, or may have met the same outage or stall. So its silence counts only while
//! this worker could renew and commit.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

#[derive(Debug, Default)]
pub(crate) struct Contact(Mutex<Vec<Beat>>);

/// A heartbeat, with the gap since the one before it. A beat is kept only while its gap is longer than that of every later
/// beat, since no other can be the end of the most recent break.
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

    /// Returns the time from the end of the last break to the last heartbeat. A break is a gap of more than `gap_max`, and
    /// during one the result is zero.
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
