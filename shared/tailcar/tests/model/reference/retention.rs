//! What the janitor may remove, as described in `docs/reference/database.md`.

use tailcar::job::JobStatus;

use super::{Instant, Job, Reference};
use crate::model::outcome::Outcome;
use crate::model::real::RETENTION;
use crate::model::subject::Slot;

fn settled(job: &Job) -> Option<Instant> {
    job.dismissed.or(job.finished)
}

impl Reference {
    /// Removes retirable jobs. Their effects stay.
    pub(super) fn purge(&mut self) -> Outcome {
        let served = self.jobs.iter().filter(|(_, job)| self.is_retirable(job));
        let served: Vec<_> = served.map(|(slot, _)| *slot).collect();
        for slot in &served {
            self.delete_job(*slot);
        }
        Outcome::Removed(served.len() as u64)
    }

    pub(super) fn delete_job(&mut self, slot: Slot) -> Outcome {
        if let Some(job) = self.jobs.remove(&slot) {
            *self.earlier.entry(slot).or_default() += i64::from(job.status == JobStatus::Succeeded);
        }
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
