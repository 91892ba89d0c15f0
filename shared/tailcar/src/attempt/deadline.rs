//! Decides when the handlers of a batch in Lambda are stopped, and whether a stopped job loses an attempt.
//!
//! If Lambda ended the invocation, every job that is still claimed would lose an attempt and wait for its
//! message's visibility timeout. So handlers are stopped a moment earlier, and their jobs are given back.

use std::time::Duration;

use super::Unfinished;
use crate::handler::Failure;
use crate::process::time_left::TimeLeft;

/// The time at the end of a Lambda invocation that is reserved for releasing the jobs that have not finished.
const RESERVE: Duration = Duration::from_secs(1);
/// A job that is stopped at the deadline loses an attempt only if it has run for at least this share of the batch's time, and so
/// is too slow by itself. With a smaller share, the other jobs of the batch may be why it did not finish.
const OWN_SHARE: f64 = 0.9;
/// A safety factor for starting another job: the remaining time must be at least this many times what the slowest job of the
/// batch has taken.
const MARGIN: f64 = 1.5;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Deadline {
    /// The end of the invocation; `None` in a worker.
    end: Option<TimeLeft>,
    /// The time that the handlers had when the batch began.
    length: Duration,
}

impl Deadline {
    pub(crate) const NONE: Self = Self { end: None, length: Duration::MAX };

    pub(crate) fn before(end: TimeLeft) -> Self {
        Self { end: Some(end), length: end.remaining().saturating_sub(RESERVE) }
    }

    pub(crate) fn remaining(&self) -> Duration {
        self.until_end().saturating_sub(RESERVE)
    }

    /// The time until the Lambda invocation ends. Unlike [`Self::remaining`], it includes the time that is reserved for releasing
    /// jobs.
    pub(crate) fn until_end(&self) -> Duration {
        self.end.map_or(Duration::MAX, |end| end.remaining())
    }

    /// Whether the invocation has time to start a job that must not run beside others, given that the slowest job so far took
    /// `needed`. This may be the job's last attempt, so at least half of the batch's time must be left as well.
    pub(crate) fn has_room_for(&self, needed: Duration) -> bool {
        self.remaining() >= needed.mul_f64(MARGIN).max(self.length / 2)
    }

    /// Classifies a job that was stopped in `stage` because the invocation's time ran out, after its handler had run for `worked`
    /// in all. If the job had nearly all of the batch's time, it has failed. Otherwise it was only cut off, which normally costs
    /// no attempt.
    pub(crate) fn missed(&self, stage: &'static str, worked: Duration) -> Unfinished {
        let why = format!("{stage} was stopped: the function's time ran out after {worked:.1?} for this job");
        if worked >= self.length.mul_f64(OWN_SHARE) {
            Unfinished::Failed(stage, Failure::transient(why))
        } else {
            Unfinished::CutOff(why)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn running_out_of_time_is_a_failure_only_of_a_job_that_had_nearly_all_of_it() {
        let deadline = Deadline::before(TimeLeft::lasting(Duration::from_secs(101)));
        assert!(matches!(deadline.missed("apply", Duration::from_secs(91)), Unfinished::Failed(..)));
        assert!(matches!(deadline.missed("apply", Duration::from_secs(80)), Unfinished::CutOff(_)));
    }

    #[test]
    fn lone_job_needs_half_of_the_time_and_more_than_its_neighbours_took() {
        let seconds = Duration::from_secs;
        let has_room = |left, needed| {
            Deadline { end: Some(TimeLeft::lasting(seconds(left) + RESERVE)), length: seconds(1_000) }
                .has_room_for(seconds(needed))
        };
        assert_eq!([has_room(600, 300), has_room(600, 401), has_room(499, 0)], [true, false, false]);
    }
}
