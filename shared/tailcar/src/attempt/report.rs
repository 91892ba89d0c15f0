//! What a host tells the database about an attempt that has not succeeded. It holds only facts. The SQL function
//! `tailcar_end_attempt` decides what they mean for the job, in the same way for every host and language.

use std::time::Duration;

use serde::Deserialize;
use tokio::sync::oneshot;

use crate::Failure;
use crate::job::DeadReason;
use crate::job::error::Obstacle;
use crate::process::telemetry::Chain;

/// The reason of a transient failure whose transaction PostgreSQL has ended for being idle. The third in a row kills the job.
pub(super) const IDLE_TRANSACTION: &str = "IDLE_TRANSACTION";

/// How an attempt has ended without success. The fields are arguments of the SQL function `tailcar_fail`.
#[derive(Clone, Debug)]
pub struct Report {
    /// What has happened.
    pub kind: Kind,
    /// The text that becomes the job's last error.
    pub error: String,
    /// How long the handler has asked its job to wait.
    pub wait: Option<Duration>,
    /// Why the job is dead, or what has interrupted it.
    pub reason: Option<String>,
}

/// The kinds of failure, which `docs/protocol.md` describes.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// The handler has failed, and may succeed later.
    Transient,
    /// The job has used up a whole Lambda invocation. `wait` is how long it would wait if its consumer had crashed instead.
    OutOfTime,
    /// The job will never succeed.
    Permanent,
    /// The handler has snoozed its job.
    Later,
    /// A service that the whole destination needs is busy.
    Busy,
    /// A service that the job's group needs is busy.
    GroupBusy,
    /// Something other than the job has interrupted the attempt.
    Blocked,
    /// This release has no handler for the job, or cannot read its payload.
    Unrunnable,
    /// The job was claimed, but its handler was not allowed to start.
    NotStarted,
}

/// What has interrupted an attempt. It is stored with the job, so that the console can tell an operator what to fix.
#[derive(Clone, Copy, Debug)]
pub enum Cause {
    /// A lock timeout, a deadlock or a serialization failure.
    Lock,
    /// The connection to the job's database was lost, or could not be opened.
    Connection,
    /// The worker is shutting down.
    Shutdown,
    /// The Lambda invocation was about to time out.
    Deadline,
    /// The child process that ran the handler has died or stopped responding, so the job's next attempt runs apart from new jobs.
    Process,
}

/// The failure of a handler that has run in one of a worker's child processes.
#[derive(Debug)]
pub struct Remote {
    /// What has happened.
    pub report: Report,
    /// Whether the child has logged the failure, with its traceback.
    pub is_logged: bool,
    /// Gets the job's dead reason if the job dies, and is dropped otherwise. Whoever receives it logs the death.
    pub on_death: Option<oneshot::Sender<String>>,
}

impl From<Report> for Remote {
    fn from(report: Report) -> Self {
        Self { report, is_logged: false, on_death: None }
    }
}

impl Kind {
    /// The word that the SQL functions take.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Transient => "transient",
            Self::OutOfTime => "out_of_time",
            Self::Permanent => "permanent",
            Self::Later => "later",
            Self::Busy => "busy",
            Self::GroupBusy => "group_busy",
            Self::Blocked => "blocked",
            Self::Unrunnable => "unrunnable",
            Self::NotStarted => "not_started",
        }
    }
}

impl Report {
    /// Returns a report without a wait or a reason.
    pub fn new(kind: Kind, error: impl Into<String>) -> Self {
        Self { kind, error: error.into(), wait: None, reason: None }
    }

    /// Adds what has interrupted the attempt.
    #[must_use]
    pub fn cause(self, cause: Cause) -> Self {
        self.reason(match cause {
            Cause::Lock => "LOCK",
            Cause::Connection => "CONNECTION",
            Cause::Shutdown => "SHUTDOWN",
            Cause::Deadline => "DEADLINE",
            Cause::Process => "PROCESS",
        })
    }

    pub(crate) fn reason(self, reason: &str) -> Self {
        Self { reason: Some(reason.to_owned()), ..self }
    }

    pub(crate) fn wait(self, wait: impl Into<Option<Duration>>) -> Self {
        Self { wait: wait.into(), ..self }
    }

    /// The reason with which the job is dead, if this report has killed it.
    pub(crate) fn dead_reason(&self) -> &str {
        match (self.kind, &self.reason) {
            (Kind::Permanent | Kind::Unrunnable, Some(reason)) => reason,
            (Kind::Transient, Some(reason)) if reason == IDLE_TRANSACTION => reason,
            _ => DeadReason::AttemptsExhausted.as_str(),
        }
    }
}

impl From<&Failure> for Report {
    fn from(failure: &Failure) -> Self {
        let report = |kind| Self::new(kind, Chain(failure).to_string());
        match failure {
            Failure::Transient(source) => match Obstacle::of(&**source) {
                Some(Obstacle::Contention) => report(Kind::Blocked).cause(Cause::Lock),
                Some(_) => report(Kind::Blocked).cause(Cause::Connection),
                None => report(Kind::Transient),
            },
            Failure::RetryAfter { after, .. } => report(Kind::Transient).wait(*after),
            Failure::Permanent { reason, .. } => report(Kind::Permanent).reason(reason.as_str()),
            Failure::Stale => {
                Self::new(Kind::Permanent, "its subject has changed").reason(DeadReason::Stale.as_str())
            }
            Failure::Unrunnable(_) => report(Kind::Unrunnable).reason("BAD_PAYLOAD"),
            Failure::Later { after, .. } => report(Kind::Later).wait(*after),
            Failure::Busy { after, .. } => report(Kind::Busy).wait(*after),
            Failure::GroupBusy { after, .. } => report(Kind::GroupBusy).wait(*after),
        }
    }
}
