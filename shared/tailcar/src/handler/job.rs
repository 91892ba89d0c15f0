//! A job as its handler sees it.

use chrono::{DateTime, Utc};
use serde::de::DeserializeOwned;

use super::failure::Failure;
use super::mode::FinishMode;
use super::stop::StopSignal;
use crate::attempt::claim::ClaimedJob;
use crate::attempt::delegation::Delegation;
use crate::job::{Death, JobId, JobType, Part, Statement, WindowRef, payload, tick};

/// A claimed job with its payload.
///
/// The claim stays with the engine, which completes the job unless the handler [asks to](Self::finish_statement).
#[derive(Clone, Debug, PartialEq)]
pub struct Job<P> {
    /// The arguments that it was enqueued with.
    pub payload: P,
    claimed: ClaimedJob,
    has_apply: bool,
}

impl<P: DeserializeOwned> Job<P> {
    /// Reads `claimed` as a job of `job_type`.
    ///
    /// If that fails the job is DEAD: only another release or a redrive could help.
    pub fn read(job_type: &JobType, claimed: ClaimedJob) -> Result<Self, Failure> {
        let JobType { destination, name, .. } = job_type;
        if claimed.job_type != *name {
            let why =
                format!("the consumer of {destination} does {name} jobs, not {} jobs", claimed.job_type);
            return Err(Failure::permanent("UNKNOWN_JOB_TYPE", why));
        }
        let payload = payload::read(&claimed.payload).map_err(|error| {
            Failure::permanent(
                "BAD_PAYLOAD",
                format!("the payload does not fit the job type {name}: {error}"),
            )
        })?;
        Ok(Self { payload, claimed, has_apply: false })
    }

    pub(crate) fn finished_in(self, mode: FinishMode) -> Self {
        Self { has_apply: mode != FinishMode::NO_WRITES, ..self }
    }

    /// A copy, although a payload need not be `Clone`.
    pub(crate) fn read_again(&self) -> Result<Self, Failure> {
        let payload = payload::read(&self.claimed.payload).map_err(Failure::transient)?;
        Ok(Self { payload, claimed: self.claimed.clone(), has_apply: self.has_apply })
    }
}

impl Job<serde_json::Value> {
    /// For a hook, which must not take the finish statement.
    pub(super) fn untyped(claimed: ClaimedJob) -> Self {
        Self { payload: payload::read(&claimed.payload).unwrap_or_default(), claimed, has_apply: true }
    }
}

impl<P> Job<P> {
    /// The same in every delivery, attempt and redrive of this job. Use it as the idempotency key of outside
    /// effects.
    pub fn id(&self) -> &JobId {
        self.claimed.claim.job_id()
    }

    /// The name of its [`JobType`].
    pub fn job_type(&self) -> &str {
        &self.claimed.job_type
    }

    /// Attempts of this redrive generation that count, including this one; at least 1.
    pub fn attempt(&self) -> i32 {
        self.claimed.claim.attempt_count()
    }

    /// Whether a failure now makes the job DEAD(`ATTEMPTS_EXHAUSTED`).
    pub fn is_last_attempt(&self) -> bool {
        self.attempt() >= self.claimed.max_attempts
    }

    /// How often its handler returned [`Failure::Later`] or [`Failure::Busy`] in this redrive generation.
    pub fn deferrals(&self) -> u32 {
        self.claimed.claim.deferred_count()
    }

    /// The [key](crate::Payload::key) that it was enqueued with. Only its first 256 characters are stored.
    pub fn key(&self) -> Option<&str> {
        self.claimed.claim.key()
    }

    /// The time that a periodic job stands for, however late it runs, and also after a redrive.
    pub fn tick(&self) -> Option<DateTime<Utc>> {
        tick::of_key(self.key()?)
    }

    /// The [group](crate::JobRequest::group) that it was enqueued in.
    pub fn group(&self) -> Option<&str> {
        self.claimed.claim.group()
    }

    /// For a [failure job](crate::Pipeline::on_failure): which job has died, and why. It is `None` for any other job.
    pub fn death(&self) -> Option<&Death> {
        self.claimed.claim.death()
    }

    /// How often it was redriven, or rescheduled with a new message.
    pub fn redrive_generation(&self) -> i32 {
        self.claimed.claim.redrive_generation()
    }

    pub(crate) fn claimed(&self) -> &ClaimedJob {
        &self.claimed
    }

    /// The last redrive generation in which it may have started a workflow.
    pub(crate) fn workflow_generation(&self) -> i32 {
        self.claimed.claim.workflow_generation()
    }

    /// The part of an object that the work reads.
    pub fn artifact(&self) -> Option<&Part> {
        self.claimed.artifact.as_ref()
    }

    /// The window it belongs to. A follow-up job belongs to none, unless its `NewJob` names it.
    pub fn window(&self) -> Option<&WindowRef> {
        self.claimed.window.as_ref()
    }

    /// The trace that caused it, such as an `AWSTraceHeader` or a `traceparent`. To continue it in a follow-up job,
    /// pass it to [`JobRequest::trace_header`](crate::JobRequest::trace_header).
    pub fn trace_header(&self) -> Option<&str> {
        self.claimed.trace_header.as_deref()
    }

    /// A signal that is set when this attempt should end: its worker shuts down, its time is over, its worker has found
    /// the job cancelled or taken over, or the attempt has ended.
    ///
    /// ```
    /// # fn render(_frame: u32) {}
    /// async fn video(job: tailcar::Job<u32>) -> Result<(), tailcar::Failed> {
    ///     let stop = job.stop_signal();
    ///     let frames = move || {
    ///         for frame in 0..job.payload {
    ///             if stop.is_set() {
    ///                 return Err("stopped".into());
    ///             }
    ///             render(frame);
    ///         }
    ///         Ok(())
    ///     };
    ///     tokio::task::spawn_blocking(frames).await?
    /// }
    /// ```
    ///
    /// Return an error then, since `Ok` completes the job. While the worker shuts down, that costs no attempt.
    pub fn stop_signal(&self) -> StopSignal {
        self.claimed.claim.stop().signal()
    }

    /// The statement with which an external handler completes this job in a transaction of its own, with any driver. The
    /// rows of that transaction are then written **exactly once**.
    ///
    /// ```
    /// async fn bonus(db: &sqlx::PgPool, job: tailcar::Job<i64>) -> Result<(), tailcar::Failed> {
    ///     let finish = job.finish_statement()?;
    ///     let mut tx = db.begin().await?;
    ///     sqlx::query("insert into bonus (user_id) values ($1)").bind(job.payload).execute(&mut *tx).await?;
    ///     sqlx::query(finish.sql).bind(finish.parameter).execute(&mut *tx).await?;
    ///     Ok(tx.commit().await?)
    /// }
    /// ```
    ///
    /// It fails with the SQLSTATE `TC001` if the job was cancelled or taken over. Once a handler has called this, only the
    /// commit counts: without it the job is retried even after `Ok`, and with it the job is done even after an error.
    ///
    /// # Errors
    ///
    /// The handler is not external. Its job is completed in the transaction that it is given.
    pub fn finish_statement(&self) -> Result<Statement, Failure> {
        if self.has_apply {
            return Err(Failure::transient(
                "only an external handler can take the finish statement: this one's job is completed in the transaction that it is given",
            ));
        }
        Ok(Delegation::take(&self.claimed.claim))
    }
}
