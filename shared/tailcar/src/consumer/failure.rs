//! What a handler returns when it did not do its job. It decides what happens to the job.

use std::error::Error;
use std::time::Duration;

use crate::job::DeadReason;

/// Why a handler did not do its job.
#[derive(Debug)]
pub enum Failure {
    /// It may succeed later: RETRY after the back-off, until no attempts are left.
    ///
    /// A lock, a deadlock, a serialization failure or a missing connection says nothing about the job. Only
    /// every 20th of those counts as an attempt.
    Transient(Box<dyn Error + Send + Sync>),
    /// It will never succeed: DEAD with `reason`.
    Permanent {
        /// A word for operators to filter by.
        reason: DeadReason,
        source: Box<dyn Error + Send + Sync>,
    },
    /// The job's subject has changed: DEAD(`STALE`). Nobody has to look at it.
    Stale,
    /// It is too early for this job. Only this job waits, and the attempt does not count.
    Later {
        /// How long to wait. By default 2 s, doubled each time, at most 5 min.
        after: Option<Duration>,
        source: Box<dyn Error + Send + Sync>,
    },
    /// Something that all jobs of this destination need is throttled or down. The whole destination pauses,
    /// and the attempt does not count.
    Busy {
        /// The length of the first pause: by default 2 s, at most a day. Until a job succeeds, a short pause
        /// doubles each time, up to 5 min.
        after: Option<Duration>,
        /// What was busy, with its error.
        source: Box<dyn Error + Send + Sync>,
    },
}

impl Failure {
    /// It may succeed later. `source` and its causes are stored with the job: include no secrets.
    pub fn transient(source: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self::Transient(source.into())
    }

    /// Too early: try this job again after `after`, or after a growing delay. Only `max_age` ends this.
    pub fn later(after: Option<Duration>, source: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self::Later { after, source: source.into() }
    }

    /// For a `429`, a `Retry-After` or a maintenance page: all jobs of the destination pause.
    pub fn busy(after: Option<Duration>, source: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self::Busy { after, source: source.into() }
    }

    /// It will never succeed. Operators filter by `word` (`[A-Z][A-Z0-9_]*`); any other text becomes `UNNAMED`.
    pub fn permanent(word: &'static str, source: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        let word = if is_word(word) { word } else { "UNNAMED" };
        Self::Permanent { reason: DeadReason::Handler(word), source: source.into() }
    }
}

fn is_word(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_uppercase())
        && text.bytes().all(|byte| byte.is_ascii_uppercase() || byte.is_ascii_digit() || byte == b'_')
}

impl From<crate::Error> for Failure {
    /// Transient, except for a bad follow-up job: DEAD(`JOB_CONFLICT`) when it exists with other content,
    /// DEAD(`BAD_PAYLOAD`) when its payload is invalid. A bad event for others makes it DEAD(`BAD_EVENT`).
    fn from(error: crate::Error) -> Self {
        match error {
            crate::Error::Conflict(_) => Self::permanent("JOB_CONFLICT", error),
            crate::Error::Payload(_) => Self::permanent("BAD_PAYLOAD", error),
            crate::Error::Event(_) => Self::permanent("BAD_EVENT", error),
            _ => Self::Transient(Box::new(error)),
        }
    }
}

impl From<sqlx::Error> for Failure {
    fn from(error: sqlx::Error) -> Self {
        Self::Transient(Box::new(error))
    }
}
