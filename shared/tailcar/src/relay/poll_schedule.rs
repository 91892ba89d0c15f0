//! Decides when to poll a destination's events again: often while it is busy, and seldom while it is idle.
//!
//! Most reads continue after a cursor, and so miss an event whose transaction committed late. A *rescan* reads from the start
//! to find such events. This module also decides how often that happens.

use std::time::{Duration, Instant};

/// The longest time for which a relay keeps reading a destination's events after its cursor. It then reads from the start
/// again, to find events that were committed late.
pub(crate) const PASS_MAX: Duration = Duration::from_secs(3);
/// How long a destination is polled at the shortest interval after an event was found.
const ACTIVE: Duration = Duration::from_secs(1);
/// The pause between polls of a destination that has had an event recently.
const ACTIVE_POLL: Duration = Duration::from_millis(10);
/// The longest pause between two polls of a destination.
pub(crate) const IDLE_POLL: Duration = Duration::from_millis(180);
/// The time from one rescan (a read from the start, without the cursor) to the next, as a multiple of the time that the rescan
/// took. So rescans take at most one twentieth of the time, unless that would put them more than [`PASS_MAX`] apart.
const RESCAN_SPACING: u32 = 20;

pub(crate) struct PollSchedule {
    /// The pause before the next poll, unless an event is found first.
    pub pause: Duration,
    active_until: Instant,
    /// When to read the destination's events from the start again, and not only after the cursor.
    rescan_at: Instant,
}

impl PollSchedule {
    pub(crate) fn new() -> Self {
        let now = Instant::now();
        Self { pause: ACTIVE_POLL, active_until: now, rescan_at: now }
    }

    pub(crate) fn found(&mut self) {
        self.pause = ACTIVE_POLL;
        self.active_until = Instant::now() + ACTIVE;
    }

    /// Returns the pause before the next poll. The pause doubles each time while no event is found.
    pub(crate) fn next_pause(&mut self) -> Duration {
        let pause = self.pause;
        if self.active_until <= Instant::now() {
            self.pause = (self.pause * 2).min(IDLE_POLL);
        }
        pause
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.pause == IDLE_POLL
    }

    pub(crate) fn is_rescan_due(&self) -> bool {
        self.rescan_at <= Instant::now()
    }

    /// Records a rescan, which is a read of the due events from the start, and schedules the next one. A rescan is cheap,
    /// unless an old snapshot keeps vacuum from removing published events from the index. So the longer this one took, the
    /// later the next one comes, up to a limit.
    pub(crate) fn rescanned(&mut self, began: Instant, took: Duration) {
        self.rescan_at = began + (took * RESCAN_SPACING).min(PASS_MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_lane_is_looked_at_less_and_less_often_until_something_is_found() {
        let mut schedule = PollSchedule::new();
        let pauses: Vec<_> = (0..7).map(|_| schedule.next_pause().as_millis()).collect();
        assert_eq!(pauses, [10, 20, 40, 80, 160, 180, 180]);

        schedule.found();

        assert_eq!([schedule.next_pause(), schedule.next_pause()], [ACTIVE_POLL; 2]);
    }

    #[test]
    fn look_from_the_start_is_spaced_by_its_cost_and_never_put_off_for_long() {
        let (mut schedule, began) = (PollSchedule::new(), Instant::now());
        assert!(schedule.is_rescan_due());

        schedule.rescanned(began, Duration::from_millis(50));
        assert_eq!(schedule.rescan_at, began + Duration::from_secs(1));
        schedule.rescanned(began, Duration::from_secs(2));
        assert_eq!(schedule.rescan_at, began + PASS_MAX);
    }
}
