//! The two types that describe the end of a claim. An [`End`] is what a worker or a Lambda consumer tells the database, and an
//! [`Outcome`] is what the database has made of it. For example, a failure makes the job DEAD if that was its last attempt, and
//! any report comes too late if the job has been cancelled.

use std::time::Duration;

use sqlx::postgres::types::PgInterval;

use super::answer::MessageAction;
use super::finish::Finish;
use super::report::{Kind, Report};
use crate::JobType;
use crate::job::values::{error_text, interval, milliseconds};

pub(crate) enum End {
    /// Completes the job, or checks whether its handler has completed it in a transaction of its own.
    Finish(Finish),
    Fail(Arguments),
}

/// The arguments of the SQL function `tailcar_end_attempt` that follow the claim.
pub(crate) struct Arguments {
    pub kind: Kind,
    pub error: String,
    pub wait: Option<PgInterval>,
    pub reason: Option<String>,
    pub has_started: bool,
    pub declared_attempts: Option<i32>,
    pub declared_base: Option<PgInterval>,
    pub declared_cap: Option<PgInterval>,
}

/// How a claim has ended, according to the database.
#[derive(Clone, Copy)]
pub(crate) enum Outcome {
    Done,
    Dead,
    /// The job will run again.
    GivenBack {
        /// The label under which the metrics count this outcome: `retried`, `released` or `deferred`.
        label: &'static str,
        due_in: Duration,
        /// Whether the outbox sends a new message when the job is due. Otherwise its message has to stay hidden until then.
        is_in_outbox: bool,
    },
    /// The job had been cancelled or taken over, so nothing was changed.
    Lost,
    /// The database did not respond, so the request may or may not have been recorded.
    Unknown,
}

impl Arguments {
    /// `declared` is the type of the job's handler, if this process has one.
    pub(crate) fn new(report: Report, has_started: bool, declared: Option<JobType>) -> Self {
        Self {
            kind: report.kind,
            error: error_text(&report.error),
            wait: report.wait.map(interval),
            reason: report.reason,
            has_started,
            declared_attempts: declared.map(|declared| declared.max_attempts),
            declared_base: declared.map(|declared| interval(declared.backoff.base)),
            declared_cap: declared.map(|declared| interval(declared.backoff.cap)),
        }
    }
}

impl Outcome {
    pub(crate) const LABELS: [&str; 7] =
        ["done", "retried", "dead", "released", "deferred", "lost", "unknown"];

    /// Reads the row that `tailcar_end_attempt` or `tailcar_end_claims` has returned. `kind` is that of the report, if any.
    pub(crate) fn read(outcome: &str, wait_ms: Option<i64>, kind: Option<Kind>) -> Self {
        let label = match kind {
            Some(Kind::Blocked | Kind::NotStarted) => "released",
            Some(Kind::Later | Kind::Busy | Kind::GroupBusy | Kind::Unrunnable) => "deferred",
            _ => "retried",
        };
        let due_in = milliseconds(wait_ms.unwrap_or(0));
        match outcome {
            "done" => Self::Done,
            "dead" => Self::Dead,
            "waiting" | "in_outbox" => {
                Self::GivenBack { label, due_in, is_in_outbox: outcome == "in_outbox" }
            }
            _ => Self::Lost,
        }
    }

    /// Returns the word under which logs and metrics count this outcome.
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::Dead => "dead",
            Self::GivenBack { label, .. } => label,
            Self::Lost => "lost",
            Self::Unknown => "unknown",
        }
    }

    /// Returns what has to happen to the job's message, which has been delivered `receives` times.
    pub(crate) fn action(self, receives: u32) -> MessageAction {
        match self {
            Self::Done | Self::Dead | Self::GivenBack { is_in_outbox: true, .. } => MessageAction::Delete,
            Self::GivenBack { due_in, .. } => MessageAction::keep_for(due_in),
            Self::Lost => MessageAction::soon(),
            Self::Unknown => MessageAction::after_outage(receives),
        }
    }
}
