//! The reference's rows in the form in which they are compared.

use tailcar::JobStatus;

use super::{Instant, Outgoing, Reference};
use crate::model::rows::{FailureRow, JobRow, LaneRow, MessageRow, Rows, failure_jobs};

impl Reference {
    pub fn rows(&self) -> Rows {
        let jobs =
            self.jobs.keys().map(|slot| (format!("job {slot:?}"), format!("{:?}", self.job_row(*slot))));
        let messages = self.unfinished().into_iter().map(|slot| {
            (format!("message {slot:?}"), format!("{:?}", self.message_row(&self.jobs[&slot].message)))
        });
        let windows = self.windows.iter().map(|(minute, generation)| {
            (format!("window {minute}"), format!("generation {generation}, backfilled {}", *minute != 0))
        });
        let effects =
            self.effects.iter().map(|(slot, count)| (format!("effects {slot:?}"), count.to_string()));
        let jobs = jobs.chain(effects).chain([failure_jobs(self.failure_rows())]);
        jobs.chain(messages).chain(windows).chain([("lane".to_owned(), self.lane_row())]).collect()
    }

    pub fn failure_rows(&self) -> Vec<FailureRow> {
        let row = |(of, generation, reason)| FailureRow {
            of,
            generation,
            reason,
            is_skipped: self.generation(of) > generation,
        };
        self.deaths.iter().cloned().map(row).collect()
    }

    fn hours(&self, instant: Instant) -> i64 {
        instant.hour - self.now.hour
    }

    fn job_row(&self, slot: crate::model::subject::Slot) -> JobRow {
        let job = &self.jobs[&slot];
        JobRow {
            status: job.status,
            attempts: job.attempts,
            generation: job.generation,
            workflow: job.workflow,
            reason: job.reason.clone(),
            due: (!job.status.is_terminal()).then(|| self.hours(job.due)),
            lease: job.lease.map(|end| self.hours(end)),
            holder: job.holder,
            requeues: if job.status == JobStatus::Dead { 0 } else { job.requeues },
            blocked: if job.status == JobStatus::Succeeded { 0 } else { job.blocked },
            deferred: job.deferred,
            finished: job.finished.map(|instant| self.hours(instant)),
            dismissed: job.dismissed.is_some(),
        }
    }

    fn message_row(&self, message: &Outgoing) -> MessageRow {
        let Outgoing { round, returns, failures, is_taken, .. } = *message;
        let [due, sent, hidden] =
            [message.due, message.sent, message.hidden].map(|time| time.map(|time| self.hours(time)));
        MessageRow { round, returns, failures, due, sent, hidden, is_taken }
    }

    fn lane_row(&self) -> String {
        let row = LaneRow {
            lease: self.lane.lease.map(|end| self.hours(end)),
            failures: self.lane.failures,
            retry: self.lane.retry.map(|until| self.hours(until)),
            pauses: self.lane.pauses,
            paused: self.lane.paused.map(|until| self.hours(until)),
        };
        format!("{row:?}")
    }
}
