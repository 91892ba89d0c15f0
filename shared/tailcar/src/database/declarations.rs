//! Everything that a pipeline declares about itself: its job types, and the limits of its destinations.

use std::collections::BTreeSet;
use std::time::Duration;

use sqlx::PgPool;

use super::holds::Holds;
use super::{job_types, limits};
use crate::Error;
use crate::job::limit::Limits;

#[derive(Clone, Debug, Default)]
pub struct Declarations {
    pub job_types: Vec<job_types::Declaration>,
    pub limits: Vec<limits::Declaration>,
}

impl Declarations {
    /// Declares `job_types`, and no limits for their destinations.
    pub fn of_job_types(job_types: Vec<job_types::Declaration>) -> Self {
        let destinations: BTreeSet<_> = job_types.iter().map(|each| each.destination).collect();
        let unlimited = |name| limits::Declaration::new(name, Limits::default());
        Self { limits: destinations.into_iter().map(unlimited).collect(), job_types }
    }

    /// Declares `limits`, and no job types.
    pub fn of_limits(limits: impl Into<Vec<limits::Declaration>>) -> Self {
        Self { limits: limits.into(), job_types: Vec::new() }
    }

    /// Puts these declarations into force, as a host does that starts and stops again. This is for tests, which have no host.
    pub async fn apply_once(self, db: &PgPool) -> Result<(), Error> {
        let holds = Holds::of_whole_pipeline(self, Duration::from_micros(1));
        holds.renew(db).await?;
        holds.end(db).await
    }

    /// Adds the queues that a worker sends to, as destinations without job types or limits. Its holds then register them, so that
    /// a stack which lacks those queues does not bury their events.
    #[must_use]
    pub fn with_event_queues(mut self, queues: &[String]) -> Self {
        self.limits.extend(queues.iter().map(|name| limits::Declaration::new(name, Limits::default())));
        self
    }

    /// Adds the job types and limits that the database lacks. It changes no existing job type, and no destination that already
    /// has limits.
    ///
    /// This is for a release that is being deployed. The deploy may still fail, and leave the old release running.
    pub async fn add_missing(&self, db: &PgPool) -> Result<(), Error> {
        job_types::add_missing(db, &self.job_types).await?;
        limits::add_missing(db, &self.limits).await
    }
}
