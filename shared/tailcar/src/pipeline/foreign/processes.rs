//! The handlers of a worker that only pass each job on to another process.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use serde::Serialize;
use serde::de::IgnoredAny;

use crate::attempt::delegation::Delegation;
use crate::worker::capacity::Capacity;
use crate::{Death, ExternalHandler, Failure, Job, JobType};

/// The processes that run the jobs of a worker.
pub trait Processes: Send + Sync {
    /// The worker takes only as many jobs as the capacity has ready processes.
    fn capacity(&self) -> Capacity;

    /// How long the processes need to stop their jobs after the grace time. The worker waits, so as to release none that runs.
    fn stop_time(&self) -> Duration;

    /// Runs the job in one that is idle. `Ok` for a type with a transaction means that this has committed the job's
    /// completion. The future is dropped if the claim is lost.
    fn run(&self, job: Assignment) -> BoxFuture<'_, Result<(), Failure>>;
}

/// What `tailcar_claim` would say of a job.
#[derive(Serialize)]
pub struct Assignment {
    /// The name of its type.
    pub job_type: String,
    /// Whether the job may have harmed the process of its previous attempt, and so must not share a process with other jobs.
    #[serde(skip)]
    pub needs_own_process: bool,
    job_id: String,
    token: String,
    /// As text, so that no number is rounded on its way.
    payload: String,
    key: Option<String>,
    group: Option<String>,
    attempt: i32,
    max_attempts: i32,
    deferrals: u32,
    /// In seconds since 1970.
    enqueued_at: f64,
    trace_header: Option<String>,
    /// The kind of handler that the worker expects. A process that was started later may have imported other code.
    #[serde(skip_serializing_if = "Option::is_none")]
    has_transaction: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    death: Option<Death>,
}

#[derive(Clone)]
pub(super) struct Proxy {
    pub job_type: JobType,
    pub has_transaction: bool,
    /// Whether the library takes `has_transaction` in an assignment. Version 0.1.2 fails on a field that it does not know.
    pub checks_kind: bool,
    /// Whether the library takes `death`, which those before 0.1.4 do not.
    pub reads_death: bool,
    pub processes: Arc<dyn Processes>,
}

impl ExternalHandler for Proxy {
    type Payload = IgnoredAny;

    fn job_type(&self) -> JobType {
        self.job_type
    }

    async fn run(&self, job: &Job<IgnoredAny>) -> Result<(), Failure> {
        let has_transaction = self.checks_kind.then_some(self.has_transaction);
        let death = job.death().filter(|_| self.reads_death).cloned();
        let assignment = Assignment { has_transaction, death, ..job.into() };
        if !self.has_transaction {
            return self.processes.run(assignment).await;
        }
        let claim = &job.claimed().claim;
        // Its process may die after the commit, and then only the database knows.
        drop(Delegation::take(claim));
        self.processes.run(assignment).await.map(|()| claim.delegation().mark_committed())
    }
}

impl From<&Job<IgnoredAny>> for Assignment {
    fn from(job: &Job<IgnoredAny>) -> Self {
        let claimed = job.claimed();
        Self {
            job_type: claimed.job_type.clone(),
            needs_own_process: claimed.claim.needs_own_process(),
            job_id: job.id().to_string(),
            token: claimed.claim.claimed_by().to_string(),
            payload: claimed.payload.clone(),
            key: job.key().map(str::to_owned),
            group: job.group().map(str::to_owned),
            attempt: job.attempt(),
            max_attempts: claimed.max_attempts,
            deferrals: job.deferrals(),
            enqueued_at: (claimed.enqueued_at - chrono::DateTime::UNIX_EPOCH).as_seconds_f64(),
            trace_header: claimed.trace_header.clone(),
            has_transaction: None,
            death: None,
        }
    }
}
