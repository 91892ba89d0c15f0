//! Lets a worker run handlers that are written in another language. For each job type the worker gets a proxy handler, which only
//! passes the job on to another process.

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
    /// Returns the shared count of free capacity. The worker claims only as many jobs as there are processes ready to run them.
    fn capacity(&self) -> Capacity;

    /// Returns how long the processes need to stop their jobs once the grace time of a shutdown is over. The worker waits that
    /// much longer, so that it does not release a job that is still running.
    fn stop_time(&self) -> Duration;

    /// Runs the job in an idle process. The future is dropped if the job's claim is lost.
    ///
    /// If the job's handler has a transaction, `Ok` means that this transaction has committed the job's completion.
    fn run(&self, job: Assignment) -> BoxFuture<'_, Result<(), Failure>>;
}

/// A claimed job as it is sent to a process. It holds what the SQL function `tailcar_claim` would return for the job.
#[derive(Serialize)]
pub struct Assignment {
    /// The name of the job's type.
    pub job_type: String,
    /// Whether the job may have harmed the process of its previous attempt, and so must not share a process with other jobs.
    #[serde(skip)]
    pub needs_own_process: bool,
    job_id: String,
    token: String,
    /// The payload stays JSON text, so that no number in it is rounded on the way.
    payload: String,
    key: Option<String>,
    group: Option<String>,
    attempt: i32,
    max_attempts: i32,
    deferrals: u32,
    /// The time at which the job was enqueued, in seconds since the Unix epoch.
    enqueued_at: f64,
    trace_header: Option<String>,
    /// Whether the worker expects the handler to have a transaction. The process checks this, because it may have been started
    /// after the worker, and may have imported different code.
    #[serde(skip_serializing_if = "Option::is_none")]
    has_transaction: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    death: Option<Death>,
}

#[derive(Clone)]
pub(super) struct Proxy {
    pub job_type: JobType,
    pub has_transaction: bool,
    /// Whether the library accepts the field `has_transaction` in an assignment. Version 0.1.2 fails on any field that it does
    /// not know.
    pub checks_kind: bool,
    /// Whether the library accepts the field `death` in an assignment. Versions before 0.1.4 do not.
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
        // Record that the handler completes the job in its own transaction. Its process may die right after the commit, and then
        // only the database knows whether the job is done.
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
