//! The methods that add periodic jobs to a [`Pipeline`].

use std::fmt;
use std::panic::Location;

use chrono::{DateTime, FixedOffset};

use super::Pipeline;
use crate::Payload;
use crate::job::limit::check_group;
use crate::periodic::{OLDER_TICKS, Schedule};

impl Pipeline {
    /// Enqueues a job with `payload` on a cron schedule, such as `0 3 * * *`. Each time at which the schedule is due is called a
    /// *tick*.
    ///
    /// Times are in UTC unless the expression begins with a time zone: `CRON_TZ=Europe/Berlin 0 3 * * MON-FRI`. An optional sixth
    /// field at the front gives the second. If a change to or from daylight saving time skips a time of day, its job is due just
    /// after the change. If the change repeats a time of day, that time gets only one job.
    ///
    /// After an outage, every missed tick of the last hour gets a job, and so do the latest 100 before that. A tick that
    /// is older than its job type's `max_age` gets none. A schedule that you add, change or restore does not catch up, and begins
    /// with its next tick.
    ///
    /// A job does not wait for the job of the previous tick, so the two can overlap. [`every_in_group`](Self::every_in_group) can
    /// prevent that.
    #[track_caller]
    pub fn every(self, schedule: &str, payload: impl Payload + Clone) -> Self {
        self.every_with(schedule, move |_| payload.clone())
    }

    /// Like [`every`](Self::every), but calls `payload` with the time of each tick to build that tick's payload. It may be
    /// called more than once for a tick, and is also called at startup to check the next tick's payload.
    #[track_caller]
    pub fn every_with<P: Payload>(
        mut self,
        schedule: &str,
        payload: impl Fn(DateTime<FixedOffset>) -> P + 'static,
    ) -> Self {
        if let Some(schedule) = self.parsed(schedule, Location::caller()) {
            self.periodic.add(schedule, payload);
        }
        self
    }

    /// Like [`every`](Self::every), but puts the jobs in a [group](crate::JobRequest::group). If their destination has a
    /// [`Limit`](crate::Limit) such as `concurrency(1)`, a job then waits while the job of the previous tick is running.
    #[track_caller]
    pub fn every_in_group<P: Payload + Clone>(mut self, group: &str, schedule: &str, payload: P) -> Self {
        if let Err(refusal) = check_group(group) {
            self.mistakes.push(format!("{}: {refusal}", Location::caller()));
        }
        if let Some(schedule) = self.parsed(schedule, Location::caller()) {
            let group = group.to_owned();
            self.periodic.add_with(P::TYPE, schedule, OLDER_TICKS, move |_, key| {
                payload.clone().key(key).group(&group)
            });
        }
        self
    }

    pub(super) fn parsed(&mut self, schedule: &str, place: impl fmt::Display) -> Option<Schedule> {
        let mistake = |error| format!("{place}: invalid schedule {schedule:?}: {error}");
        schedule.parse().map_err(|error| self.mistakes.push(mistake(error))).ok()
    }
}
