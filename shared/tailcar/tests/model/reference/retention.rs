//! What the janitor may remove, as described in `docs/reference/database.md`.

use tailcar::job::JobStatus;
use tailcar::repair::janitor::Removed;

use super::{Instant, Job, Reference};
use crate::model::outcome::Outcome;
use crate::model::real::RETENTION;
use crate::model::subject::Slot;

fn settled(job: &Job) -> Option<Instant> {
    job.dismissed.or(job.finished)
}

impl Reference {
    /// Removes retirable jobs with their events. Their effects stay.
    pub(super) fn purge(&mut self) -> Outcome {
        let is_sent = |slot: &Slot| self.events.iter().all(|((of, _), event)| of != slot || !event.is_new());
        let served = self.jobs.iter().filter(|(slot, job)| self.is_retirable(job) && is_sent(slot));
        let served: Vec<_> = served.map(|(slot, _)| *slot).collect();
        let events = self.events.len();
        for slot in &served {
            self.delete_job(*slot);
        }
        let events = (events - self.events.len()) as u64;
        Outcome::Removed(Removed { jobs: served.len() as u64, events })
    }

    pub(super) fn delete_job(&mut self, slot: Slot) -> Outcome {
        if let Some(job) = self.jobs.remove(&slot) {
            *self.earlier.entry(slot).or_default() += i64::from(job.status == JobStatus::Succeeded);
        }
        self.delete_events(slot)
    }

    pub(super) fn delete_events(&mut self, slot: Slot) -> Outcome {
        self.events.retain(|(of, _), _| *of != slot);
        Outcome::Nothing
    }

    /// Nobody needs the job any more: it is done or accepted as dead, and that long enough ago.
    fn is_retirable(&self, job: &Job) -> bool {
        let is_settled = match job.status {
            JobStatus::Succeeded => true,
            JobStatus::Dead => job.dismissed.is_some() || job.reason.as_deref() == Some("STALE"),
            _ => false,
        };
        is_settled && settled(job).is_some_and(|instant| instant < self.now.plus(-RETENTION))
    }

    /// The states of jobs that were removed and enqueued again.
    pub fn second_lives(&self) -> impl Iterator<Item = JobStatus> {
        self.earlier.keys().filter_map(|slot| self.jobs.get(slot)).map(|job| job.status)
    }
}
