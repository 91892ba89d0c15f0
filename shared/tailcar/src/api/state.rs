//! Counts the jobs in each state, for the tabs of the list of jobs.

use std::collections::{BTreeMap, BTreeSet};

use sqlx::PgPool;

use crate::Error;
use crate::job::JobState;
use crate::job::values::unsigned;
use crate::monitor::gauges::{self, COUNT_MAX, Dead, NotDue};

/// All states, with those that most need attention first.
pub const BY_URGENCY: [JobState; 8] = [
    JobState::Dead,
    JobState::Retrying,
    JobState::Running,
    JobState::Queued,
    JobState::Waiting,
    JobState::Scheduled,
    JobState::Succeeded,
    JobState::Cancelled,
];

fn is_due(state: JobState) -> bool {
    matches!(state, JobState::Retrying | JobState::Running | JobState::Queued)
}

pub fn is_history(state: JobState) -> bool {
    matches!(state, JobState::Succeeded | JobState::Cancelled)
}

/// The numbers of jobs by destination and state. Succeeded and cancelled jobs are not counted.
#[derive(Default)]
pub struct Counts(Vec<(String, JobState, u64)>);

impl Counts {
    pub async fn read(db: &PgPool) -> Result<Self, Error> {
        let mut tx = gauges::begin(db).await?;
        let (due, NotDue { scheduled, waiting }) =
            (gauges::unfinished(&mut *tx).await?, gauges::not_due(&mut tx).await?);
        gauges::end(tx).await?;
        let due = due.into_iter().map(|jobs| {
            let state = match jobs.status.as_str() {
                "CLAIMED" => JobState::Running,
                "RETRY" => JobState::Retrying,
                _ => JobState::Queued,
            };
            (jobs.destination, state, jobs.count)
        });
        let mut counts: Vec<_> = due.collect();
        let dead = gauges::dead(db).await?.into_iter().filter(Dead::needs_somebody);
        counts.extend(dead.map(|jobs| (jobs.destination, JobState::Dead, jobs.count)));
        counts.extend(scheduled.into_iter().map(|(name, count)| (name, JobState::Scheduled, count)));
        counts.extend(waiting.into_iter().map(|(name, count)| (name, JobState::Waiting, count)));
        Ok(Self(counts))
    }

    pub fn destinations(&self) -> BTreeSet<&str> {
        self.0.iter().map(|(name, ..)| name.as_str()).collect()
    }

    /// Returns the number of jobs in `state`, and whether there may be more because counting has stopped at the cap.
    pub fn of(&self, state: JobState, destination: Option<&str>) -> (u64, bool) {
        let (mut jobs, mut seen) = (0, BTreeMap::new());
        for (name, other, count) in
            self.0.iter().filter(|(name, ..)| destination.is_none_or(|only| only == name))
        {
            if *other == state {
                jobs += count;
            }
            // Queued, running and retrying jobs are counted together, so they share one cap.
            if *other == state || is_due(*other) && is_due(state) {
                *seen.entry(name).or_insert(0) += count;
            }
        }
        (jobs, seen.into_values().any(is_capped))
    }
}

/// Whether a destination's count means "this many or more".
pub fn is_capped(count: u64) -> bool {
    count >= unsigned(COUNT_MAX)
}
