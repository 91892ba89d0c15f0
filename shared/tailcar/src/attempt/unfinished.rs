//! The reasons why an attempt can end without completing its job. `ending` reports them to the database.

use std::time::Duration;

use super::report::Remote;
use crate::Failure;
use crate::job::error::Obstacle;
use crate::process::telemetry::Chain;

pub(super) const NO_TIME: &str = "not started: its invocation had too little time left";
pub(super) const BACKEND_GONE: &str = "its transaction lost the database connection";

#[derive(Debug)]
pub(crate) enum Unfinished {
    /// Something outside the job, such as a lock or a lost connection, has kept the attempt from finishing. The job is not at
    /// fault.
    Blocked(String),
    /// The handler has run in a child process, and has not succeeded there.
    Remote(Box<Remote>),
    /// This release cannot run the job, and its handler has not started.
    Unrunnable(Unrunnable),
    /// The handler was stopped at its type's timeout. The first text names the stage.
    TimedOut(&'static str, String),
    /// The handler was stopped because its Lambda invocation was about to time out. The other jobs of the batch may have used up
    /// the time. The first text names the stage.
    CutOff(&'static str, String),
    /// Like `CutOff`, but the job had the invocation to itself, so the attempt has failed. `after_crash` is how long the job
    /// would wait from now if its consumer had crashed instead.
    OutOfTime { stage: &'static str, why: String, after_crash: Duration },
    /// The handler was not started, because it could not be expected to finish within its Lambda invocation.
    NoTime,
    /// The worker has stopped the handler because it is shutting down. The text becomes the job's last error.
    Stopped(String),
    /// The database server no longer has the connection of the job's transaction, for example after a failover, and has sent no
    /// error.
    BackendGone,
    /// The handler was not started, for this reason.
    Skipped(&'static str),
    /// Like `Skipped`, but the job is due again at once and keeps its message. A consumer may thus sleep through the pause that
    /// has stopped the job, and a worker leaves a prefetched job to others.
    PutBack(&'static str),
    /// The job's work is done, but its completion could not be written in time.
    Unrecorded(String),
    /// The attempt has failed. The text names the stage in which it did: `prepare`, `apply` or `complete`.
    Failed(&'static str, Failure),
    /// The handler has failed because it could not get or keep a database connection of its own. That is not the connection of
    /// the job's transaction, and may be one to another database.
    Unconnected { stage: &'static str, obstacle: Obstacle, why: String },
    /// The job was cancelled or taken over. Nothing was written for it.
    Lost,
    /// The handler's `apply` has committed or rolled back the transaction itself. Rows of this job may be committed.
    TransactionEnded,
}

pub(super) fn transaction_ended() -> Failure {
    let why = "its apply committed or rolled back the transaction: fix the handler, check which rows exist, then redrive or \
               dismiss the job";
    Failure::permanent("TRANSACTION_ENDED", why)
}

/// Why a handler's `prepare` has not succeeded.
pub enum Unprepared {
    Failed(Failure),
    Unrunnable(Unrunnable),
    /// The handler has run in a child process, and has not succeeded there.
    Remote(Box<Remote>),
}

impl From<Failure> for Unprepared {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

/// Why this process cannot run a job that another release might. The job's handler has not started, so the job waits, by the rule
/// of the SQL function `tailcar_end_attempt`.
#[derive(Debug, thiserror::Error)]
pub enum Unrunnable {
    /// The process has no handler that may run the job.
    #[error("{0}")]
    NoHandler(String),
    /// The handler cannot read the job's payload or its checkpoint.
    #[error("{0}")]
    BadPayload(String),
}

impl Unrunnable {
    /// The reason with which the job dies if no release runs it.
    pub(super) fn dead_reason(&self) -> &'static str {
        match self {
            Self::NoHandler(_) => "UNKNOWN_JOB_TYPE",
            Self::BadPayload(_) => "BAD_PAYLOAD",
        }
    }
}

impl Unfinished {
    pub(crate) fn blocked(error: impl std::error::Error + 'static) -> Self {
        Self::Blocked(Chain(&error).to_string())
    }

    /// The invocation's time has run out in `stage`, after the handler had run for `worked` in all.
    pub(crate) fn cut_off(stage: &'static str, worked: Duration) -> Self {
        Self::CutOff(
            stage,
            format!("{stage} was stopped: the function's time ran out after {worked:.1?} for this job"),
        )
    }

    /// Whether the handler was stopped at the end of its invocation, or at its type's timeout.
    pub(crate) fn is_timeout(&self) -> bool {
        matches!(self, Self::CutOff(..) | Self::TimedOut(..))
    }

    /// Turns a handler's connection error into [`Self::Unconnected`], which says that a connection other than that of the job's
    /// transaction has failed. Call it only if the job's transaction still had a working connection, or if the job had no
    /// transaction.
    pub(crate) fn of_other_connection(self) -> Self {
        let Self::Failed(stage, Failure::Transient(source)) = &self else { return self };
        match Obstacle::of(&**source) {
            None | Some(Obstacle::Contention | Obstacle::Refusal) => self,
            Some(obstacle) => Self::Unconnected { stage, obstacle, why: Chain(&**source).to_string() },
        }
    }

    /// The stage under which logs and metrics count a failed attempt.
    pub(super) fn stage(&self) -> &'static str {
        match self {
            Self::CutOff(stage, _)
            | Self::TimedOut(stage, _)
            | Self::OutOfTime { stage, .. }
            | Self::Failed(stage, _)
            | Self::Unconnected { stage, .. } => stage,
            Self::TransactionEnded => "apply",
            _ => "prepare",
        }
    }

    /// Converts this reason to a [`Failure`], and passes it to `show`. The user's hook around attempts accepts only that type.
    pub(super) fn as_failure(&self, show: impl FnOnce(&Failure)) {
        let why = match self {
            Self::Failed(_, failure) => return show(failure),
            Self::TransactionEnded => return show(&transaction_ended()),
            Self::Unrunnable(why) => return show(&Failure::later(None, why.to_string())),
            Self::Remote(remote) => &remote.report.error,
            Self::Blocked(why)
            | Self::CutOff(_, why)
            | Self::TimedOut(_, why)
            | Self::OutOfTime { why, .. }
            | Self::Stopped(why)
            | Self::Unrecorded(why)
            | Self::Unconnected { why, .. } => why.as_str(),
            Self::Skipped(why) | Self::PutBack(why) => why,
            Self::NoTime => NO_TIME,
            Self::BackendGone => BACKEND_GONE,
            Self::Lost => "its claim was lost",
        };
        show(&Failure::transient(why));
    }

    /// Whether the cause is a passing problem with the database, such as a lock or a lost connection, so that the same
    /// transaction may succeed in a moment.
    pub(crate) fn is_obstacle(&self) -> bool {
        match self {
            Self::Blocked(_) | Self::BackendGone => true,
            _ => self.obstacle().is_some(),
        }
    }

    pub(crate) fn obstacle(&self) -> Option<Obstacle> {
        let Self::Failed(_, Failure::Transient(source)) = self else { return None };
        Obstacle::of(&**source)
    }
}

/// Converts the error of a statement that Tailcar itself runs in the job's transaction, such as the commit. The error counts as a
/// failure of the job, since the rows that the handler wrote may be the cause, as with a deferred constraint.
impl<E: std::error::Error + Send + Sync + 'static> From<E> for Unfinished {
    fn from(error: E) -> Self {
        Self::Failed("complete", Failure::Transient(error.into()))
    }
}
