//! The reference's rows in the form in which they are compared.

use super::{Event, Instant, Reference};
use crate::model::rows::{EventRow, FailureRow, JobRow, LaneRow, Rows, failure_jobs};

impl Reference {
    pub fn rows(&self) -> Rows {
        let jobs =
            self.jobs.keys().map(|slot| (format!("job {slot:?}"), format!("{:?}", self.job_row(*slot))));
        let events = self.events.iter().map(|((slot, generation), event)| {
            (format!("event {slot:?} of {generation}"), format!("{:?}", self.event_row(event)))
        });
        let windows = self.windows.iter().map(|(minute, generation)| {
            (format!("window {minute}"), format!("generation {generation}, backfilled {}", *minute != 0))
        });
        let effects =
            self.effects.iter().map(|(slot, count)| (format!("effects {slot:?}"), count.to_string()));
        let jobs = jobs.chain(effects).chain([failure_jobs(self.failure_rows())]);
        jobs.chain(events).chain(windows).chain([("lane".to_owned(), self.lane_row())]).collect()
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
            due: self.hours(job.due),
            lease: job.lease.map(|end| self.hours(end)),
            holder: job.holder,
            requeues: job.requeues,
            blocked: job.blocked,
            deferred: job.deferred,
            finished: job.finished.map(|instant| self.hours(instant)),
            dismissed: job.dismissed.is_some(),
        }
    }

    fn event_row(&self, event: &Event) -> EventRow {
        let status = match event {
            Event { published: Some(_), .. } => "PUBLISHED",
            Event { reason: Some(_), .. } => "DEAD",
            _ => "NEW",
        };
        EventRow {
            status,
            send_round: event.send_round,
            returns: event.returns,
            attempts: event.attempts,
            due: self.hours(event.due),
            published: event.published.map(|instant| self.hours(instant)),
            reason: event.reason.clone(),
        }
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
