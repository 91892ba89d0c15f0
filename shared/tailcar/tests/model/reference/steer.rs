//! Scheduling and cancelling, and an operator's ways to hold and to hasten jobs.

use tailcar::job::JobStatus;
use tailcar::{Cancellation, Enqueued, JobState, Rescheduling};
use testkit::transition::Transition;

use super::{Outgoing, Reference};
use crate::model::outcome::Outcome;
use crate::model::subject::{DESTINATION, Slot};

impl Reference {
    pub(super) fn schedule(&mut self, slot: Slot, hours: i64) -> Outcome {
        let delay = hours.max(0);
        if self.jobs.contains_key(&slot) {
            return self.repeat(slot, delay);
        }
        let (outcome, due) = (self.enqueue(slot), self.now.plus(delay));
        let job = self.jobs.get_mut(&slot).unwrap();
        (job.due, job.enqueued, job.requested) = (due, due, (due.hour, delay));
        job.message = Outgoing::new(due);
        outcome
    }

    /// Asks for an existing job again, in `delay` hours. Every cancellation here is the service's.
    pub(super) fn repeat(&self, slot: Slot, delay: i64) -> Outcome {
        let job = &self.jobs[&slot];
        let (first_hour, first_delay) = job.requested;
        let is_on_time =
            [job.enqueued.hour, first_hour].iter().any(|hour| (hour - self.now.hour).max(0) == delay)
                || first_delay > 0 && first_delay == delay;
        let is_known = is_on_time && self.state(slot) != Some(JobState::Cancelled);
        Outcome::Enqueued(if is_known { Enqueued::Known } else { Enqueued::Conflict })
    }

    pub(super) fn cancel(&mut self, slot: Slot) -> Outcome {
        let Some(was) = self.state(slot) else { return Outcome::Cancellation(Cancellation::Unknown) };
        if matches!(was, JobState::Succeeded | JobState::Cancelled)
            || self.jobs[&slot].reason.as_deref() == Some("STALE")
        {
            return Outcome::Cancellation(Cancellation::Finished(was));
        }
        if was != JobState::Dead {
            self.make(slot, Transition::Bury);
        }
        let now = Some(self.now);
        let job = self.make(slot, Transition::Dismiss);
        (job.reason, job.finished, job.dismissed) = (Some("CANCELLED".to_owned()), now, now);
        Outcome::Cancellation(Cancellation::Cancelled { was })
    }

    pub(super) fn reschedule(&mut self, slot: Slot, hours: i64) -> Outcome {
        let was = match self.state(slot) {
            None => return Outcome::Rescheduling(Rescheduling::Unknown),
            Some(state @ (JobState::Running | JobState::Succeeded | JobState::Dead)) => {
                return Outcome::Rescheduling(Rescheduling::TooLate(state));
            }
            Some(was) if (slot.max_attempts(), self.jobs[&slot].attempts) == (1, 1) => {
                return Outcome::Rescheduling(Rescheduling::TooLate(was));
            }
            Some(was) => was,
        };
        let (due, job) = (self.now.plus(hours.max(0)), self.jobs.get_mut(&slot).unwrap());
        if job.status == JobStatus::Pending && due >= job.enqueued {
            (job.due, job.enqueued, job.message.due) = (due, due, job.message.due.map(|_| due));
        } else {
            self.cancel(slot);
            self.bring_back(slot, due);
        }
        Outcome::Rescheduling(Rescheduling::Rescheduled { was })
    }

    fn state(&self, slot: Slot) -> Option<JobState> {
        self.jobs.get(&slot).map(|job| match job.status {
            JobStatus::Pending if job.enqueued > self.now => JobState::Scheduled,
            JobStatus::Pending => JobState::Queued,
            JobStatus::Claimed => JobState::Running,
            JobStatus::Retry => JobState::Retrying,
            JobStatus::Succeeded => JobState::Succeeded,
            JobStatus::Dead if job.reason.as_deref() == Some("CANCELLED") => JobState::Cancelled,
            JobStatus::Dead => JobState::Dead,
            unknown => unreachable!("the model has no status {unknown:?}"),
        })
    }

    pub(super) fn run_now(&mut self, slot: Slot) -> Outcome {
        let now = self.now;
        let waiting = self.jobs.get_mut(&slot).filter(|job| !job.status.is_terminal() && !job.is_held(now));
        let Some(job) = waiting else { return Outcome::Woken(false) };
        (job.due, job.enqueued, job.requeued) = (job.due.min(now), job.enqueued.min(now), Some(now));
        job.message.again(now);
        Outcome::Woken(true)
    }

    pub(super) fn pause_lane(&mut self, hours: i64) -> Outcome {
        (self.lane.pauses, self.lane.paused, self.lane.busy_since) = (1, Some(self.now.plus(hours)), None);
        Outcome::Nothing
    }

    pub(super) fn resume(&mut self) -> Outcome {
        if !self.lane.is_paused(self.now) {
            return Outcome::Resumed(false);
        }
        (self.lane.pauses, self.lane.paused) = (0, None);
        for slot in self.unfinished().into_iter().filter(|slot| slot.destination() == DESTINATION) {
            let job = self.jobs.get_mut(&slot).unwrap();
            let due = job.due.max(self.now);
            let is_late = job.message.sent.is_some() || job.message.due.max(job.message.hidden) > Some(due);
            if is_late && job.enqueued <= self.now && !job.is_held(self.now) {
                job.message.again(due);
            }
        }
        Outcome::Resumed(true)
    }
}
