//! Lets a worker run handlers that are written in another language. For each job type the worker gets a proxy handler, which only
//! passes the job on to another process.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use serde::Serialize;
use serde_json::value::RawValue;
use sqlx::PgConnection;

use crate::attempt::claim::ClaimedJob;
use crate::attempt::delegation::Delegation;
use crate::attempt::output::Output;
use crate::attempt::report::Remote;
use crate::attempt::unfinished::Unprepared;
use crate::handler::dispatch::{AnyHandler, Effects};
use crate::handler::output::Outputs;
use crate::worker::capacity::Capacity;
use crate::{Death, Failure, FinishMode, JobType, PartCounts};

/// After a crash, a job runs beside other jobs of crashed processes. When that has gone wrong so many times in a row, few such jobs
/// are left, and each gets a process to itself.
const SHARED_TRIES_MAX: u32 = 5;

/// The child processes to which a worker passes its jobs if their handlers are written in another language.
pub trait Processes: Send + Sync {
    /// Returns the shared count of the processes that are ready for a job or are running one. The worker passes on only as many
    /// jobs as there are processes to run them.
    fn capacity(&self) -> Capacity;

    /// Returns how long the processes need to stop a running job.
    ///
    /// At a shutdown, jobs first get a grace time in which to finish, and are then stopped. The worker waits this much longer
    /// than the grace time, so that it does not release a job to other workers while that job is still running.
    fn stop_time(&self) -> Duration;

    /// Runs the job in an idle process. The future is dropped if the worker loses its claim on the job, as when the job is
    /// cancelled or taken over.
    ///
    /// If the job's handler has a transaction, `Ok` means that this transaction has committed the job's completion, or a step. Otherwise
    /// the worker has yet to store the output.
    fn run(&self, job: Assignment) -> BoxFuture<'_, Result<Option<Output>, Remote>>;
}

/// A claimed job as a worker sends it to the child process that runs its handler. It holds what the SQL function `tailcar_claim`
/// would return for the job.
#[derive(Clone, Serialize)]
pub struct Assignment {
    /// The name of the job's type.
    pub job_type: String,
    /// Whether the process that ran the job's previous attempt has died or stopped responding. The job may be the cause, so it
    /// must not share a process with new jobs.
    #[serde(skip)]
    pub is_suspect: bool,
    /// Whether the job is a suspect that must not share a process even with other suspects.
    #[serde(skip)]
    pub needs_own_process: bool,
    /// The job's id.
    pub job_id: String,
    token: String,
    /// The payload stays JSON text, so that no number in it is rounded on the way.
    payload: String,
    /// The fields that were not set in the payload's models, as JSON text that only the child's library understands.
    unset_fields: Option<String>,
    key: Option<String>,
    group: Option<String>,
    attempt: i32,
    max_attempts: i32,
    deferrals: u32,
    /// The time at which the job was enqueued, in seconds since the Unix epoch.
    enqueued_at: f64,
    trace_header: Option<String>,
    /// Whether the worker expects a handler that writes in the transaction which completes its job. The child process compares
    /// this with its actual handler, because it may have been started after the worker, and may have imported different code.
    has_transaction: bool,
    death: Option<Death>,
    #[serde(skip_serializing_if = "Option::is_none")]
    parent_id: Option<String>,
    /// How many steps the job has committed, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    step: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    checkpoint: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    parts: Option<PartCounts>,
    #[serde(skip_serializing_if = "Option::is_none")]
    signals: Option<Box<RawValue>>,
    /// If this is set, the job is dead. The child then does not run it, but only logs and reports its death.
    pub dead_reason: Option<String>,
    /// The error that has killed the job, if it is dead.
    pub last_error: Option<String>,
}

#[derive(Clone)]
pub(super) struct Proxy {
    pub job_type: JobType,
    pub has_transaction: bool,
    pub processes: Arc<dyn Processes>,
}

impl AnyHandler for Proxy {
    fn job_type(&self) -> JobType {
        self.job_type
    }

    fn prepares(&self) -> bool {
        true
    }

    /// A handler's transaction is the child process's own.
    fn has_transaction(&self) -> bool {
        false
    }

    fn outputs(&self) -> Outputs {
        Outputs::ANY
    }

    fn prepare<'h>(
        self: Arc<Self>,
        job: ClaimedJob,
    ) -> BoxFuture<'h, Result<Box<dyn Effects + 'h>, Unprepared>>
    where
        Self: 'h,
    {
        Box::pin(async move {
            let claim = job.claim.clone();
            // Taking the delegation records that the handler completes the job in its own transaction, so that the worker never
            // does. The handler's process may die right after the commit, and then only the database knows whether the job is done.
            if self.has_transaction {
                drop(Delegation::take(&claim));
            }
            let output = self.processes.run(Assignment::new(job, self.has_transaction)).await;
            claim.output().set(output.map_err(|remote| Unprepared::Remote(Box::new(remote)))?);
            if self.has_transaction {
                claim.delegation().mark_committed();
            }
            Ok(Box::new(NoRows) as Box<dyn Effects>)
        })
    }
}

struct NoRows;

impl Effects for NoRows {
    fn finish_mode(&self) -> FinishMode {
        FinishMode::NO_WRITES
    }

    fn apply<'a>(&'a self, _: &'a mut PgConnection) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async { Ok(()) })
    }
}

impl Assignment {
    fn new(job: ClaimedJob, has_transaction: bool) -> Self {
        let (claim, is_suspect) = (&job.claim, job.claim.needs_own_process());
        Self {
            job_type: job.job_type,
            is_suspect,
            needs_own_process: is_suspect
                && (claim.blocked_count() >= SHARED_TRIES_MAX || claim.is_only_attempt()),
            job_id: claim.job_id().to_string(),
            token: claim.claimed_by().to_string(),
            payload: job.payload,
            unset_fields: job.unset_fields,
            key: claim.key().map(str::to_owned),
            group: claim.group().map(str::to_owned),
            attempt: claim.attempt_count(),
            max_attempts: job.max_attempts,
            deferrals: claim.deferred_count(),
            enqueued_at: (job.enqueued_at - chrono::DateTime::UNIX_EPOCH).as_seconds_f64(),
            trace_header: job.trace_header,
            has_transaction,
            death: claim.death().cloned(),
            parent_id: job.parent_id.map(|id| id.to_string()),
            step: Some(job.step).filter(|step| *step > 0),
            checkpoint: job.checkpoint.and_then(|text| RawValue::from_string(text).ok()),
            parts: job.parts,
            signals: job.signals.and_then(|text| RawValue::from_string(text).ok()),
            dead_reason: None,
            last_error: None,
        }
    }
}
