//! The error with which a handler says what should happen to a job that it could not do, and the conversions from other errors.

use std::cell::Cell;
use std::error::Error;
use std::fmt;
use std::time::Duration;

use crate::job::{DeadReason, bad_write};
use crate::process::Failed;

/// Why a handler could not do its job. The variant decides whether the job is retried, waits, or is given up.
///
/// A `Failure` is an ordinary error. You can wrap it in an `anyhow::Error`, a `Box` or an error of your own, and it still decides
/// what happens to the job. A handler whose errors should all be retried needs no `Failure`: it can return any error, such as the
/// boxed [`Failed`](crate::Failed).
#[derive(Debug)]
#[non_exhaustive]
pub enum Failure {
    /// The job may succeed later. It is retried after its type's backoff, until it has no attempts left.
    ///
    /// A lock timeout, a deadlock, a serialization failure or a missing connection to the job's database is not the job's fault,
    /// so only every 20th such error in a row counts as an attempt. The exception is a job that is allowed only one attempt. Once
    /// its handler has started, even such an error uses that attempt up, so that its work is not repeated.
    Transient(Box<dyn Error + Send + Sync>),
    /// The job is retried after a wait that the handler has chosen, until it has no attempts left. The attempt counts whatever the
    /// error is.
    RetryAfter {
        /// How long to wait.
        after: Duration,
        /// The cause, which is stored as the job's last error.
        source: Box<dyn Error + Send + Sync>,
    },
    /// The job will never succeed. It becomes DEAD with `reason`, without further attempts.
    Permanent {
        /// A word for operators to filter by.
        reason: DeadReason,
        /// The cause, which is stored as the job's last error.
        source: Box<dyn Error + Send + Sync>,
    },
    /// What the job is about has changed, so the job is no longer needed. It becomes DEAD(`STALE`), which needs no operator's
    /// attention.
    Stale,
    /// The job cannot be done yet, and should run again later (a snooze). Only this job waits, and the attempt does not count.
    Later {
        /// How long to wait. By default the wait starts at 2 s, and doubles each time up to 5 min.
        after: Option<Duration>,
        /// What the job is waiting for.
        source: Box<dyn Error + Send + Sync>,
    },
    /// Something that all jobs of this destination (the job's queue) need is throttled or down. The whole destination pauses, and
    /// the attempt does not count.
    Busy {
        /// The length of the first pause. It is 2 s by default, and is kept between 1 s and a day. Until a job succeeds, each
        /// further pause is twice as long, up to 5 min. If `after` itself is above 5 min, each pause lasts `after`.
        after: Option<Duration>,
        /// The error of the service that was busy.
        source: Box<dyn Error + Send + Sync>,
    },
    /// Something that the jobs of this job's [group](crate::JobRequest::group) need is throttled or down. The job is snoozed, no
    /// other job of its group starts meanwhile, and the attempt does not count.
    GroupBusy {
        /// How long to wait, between 2 s and a day. By default the wait starts at 2 s, and doubles each time up to 5 min.
        after: Option<Duration>,
        /// The error of the service that was busy.
        source: Box<dyn Error + Send + Sync>,
    },
    /// This release cannot read what the job was given, such as a signal. The job keeps its attempt, and waits about an hour for a
    /// release that can. Then it becomes DEAD(`BAD_PAYLOAD`).
    Unrunnable(Box<dyn Error + Send + Sync>),
}

impl Failure {
    /// Retries the job after its backoff. `source` and its causes are stored with the job, so they must contain no secrets.
    pub fn transient(source: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self::Transient(source.into())
    }

    /// Retries the job after `wait` instead of its backoff. Unlike [`later`](Self::later), this uses an attempt, so a job that
    /// keeps failing becomes DEAD.
    pub fn retry_after(wait: Duration, source: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self::RetryAfter { after: wait, source: source.into() }
    }

    /// Snoozes the job: it runs again after `after`, or after a growing delay if that is `None`. This uses no attempt, so only
    /// `max_age` ends a job that snoozes every time.
    pub fn later(after: Option<Duration>, source: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self::Later { after, source: source.into() }
    }

    /// Pauses all jobs of this job's destination (its queue), without using an attempt. Use it when a service responds with a
    /// `429`, a `Retry-After` or a maintenance page.
    pub fn busy(after: Option<Duration>, source: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self::Busy { after, source: source.into() }
    }

    /// Snoozes the job, and starts no other job of its [group](crate::JobRequest::group) while it waits. Use it for a `429` that
    /// concerns only one customer.
    ///
    /// A job without a group is simply snoozed.
    pub fn group_busy(after: Option<Duration>, source: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self::GroupBusy { after, source: source.into() }
    }

    /// Gives the job up at once, with `word` as the reason that operators filter by. `word` must match `[A-Z][A-Z0-9_]*`; any
    /// other text is replaced by `UNNAMED`.
    pub fn permanent(word: &'static str, source: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        let word = if is_word(word) { word } else { "UNNAMED" };
        Self::Permanent { reason: DeadReason::Handler(word), source: source.into() }
    }

    /// Whether the job is retried, as long as it has attempts left.
    pub(crate) fn is_retried(&self) -> bool {
        matches!(self, Self::Transient(_) | Self::RetryAfter { .. })
    }

    fn cause(&self) -> Option<&(dyn Error + Send + Sync + 'static)> {
        match self {
            Self::Transient(source)
            | Self::Unrunnable(source)
            | Self::RetryAfter { source, .. }
            | Self::Permanent { source, .. }
            | Self::Later { source, .. }
            | Self::Busy { source, .. }
            | Self::GroupBusy { source, .. } => Some(&**source),
            Self::Stale => None,
        }
    }

    /// Returns a failure that does the same to the job as this one, but has `source` as its cause.
    fn because(&self, source: Failed) -> Self {
        match self {
            Self::Transient(_) => Self::Transient(source),
            Self::RetryAfter { after, .. } => Self::RetryAfter { after: *after, source },
            Self::Permanent { reason, .. } => Self::Permanent { reason: reason.clone(), source },
            Self::Stale => Self::Stale,
            Self::Unrunnable(_) => Self::Unrunnable(source),
            Self::Later { after, .. } => Self::Later { after: *after, source },
            Self::Busy { after, .. } => Self::Busy { after: *after, source },
            Self::GroupBusy { after, .. } => Self::GroupBusy { after: *after, source },
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.cause() {
            Some(cause) => fmt::Display::fmt(cause, f),
            None => f.write_str("the job's subject has changed"),
        }
    }
}

thread_local! {
    /// A copy, without its cause, of the last [`Failure`] whose `source` was called on this thread. `Failure::from` reads it to
    /// find a `Failure` inside a wrapper such as `anyhow::Error`, which forwards `source` but defeats a downcast.
    static LAST_ASKED: Cell<Option<Failure>> = const { Cell::new(None) };
}

impl Error for Failure {
    /// Returns the cause. It also records this `Failure` in a thread-local, so that `Failure::from` can find it inside another
    /// error.
    ///
    /// `anyhow`, `eyre` and `#[error(transparent)]` hide a `Failure` from a downcast, but forward this call. `Error::provide` is
    /// meant for this purpose, but is not stable.
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        // `try_with` fails only while the thread is exiting.
        let _ = LAST_ASKED.try_with(|last| last.set(Some(self.because("".into()))));
        Some(self.cause()?)
    }
}

impl From<Failed> for Failure {
    /// Converts any error, by default to a transient failure.
    ///
    /// If the error or one of its causes is a `Failure`, the result is of the same kind as that one. An error which says that the
    /// handler has tried to write an invalid or conflicting job or event becomes a permanent failure. If the chain of causes has
    /// several such errors, the outermost decides.
    fn from(error: Failed) -> Self {
        let error = match error.downcast::<Self>() {
            Ok(failure) => return *failure,
            Err(error) => error,
        };
        LAST_ASKED.take();
        let mut causes = std::iter::successors(Some(&*error as &dyn Error), |cause| (*cause).source());
        let of_bad_write = |cause| Some(Self::permanent(bad_write::dead_reason(cause)?, ""));
        match causes.find_map(|cause| LAST_ASKED.take().or_else(|| of_bad_write(cause))) {
            Some(carried) => carried.because(error),
            None => Self::Transient(error),
        }
    }
}

fn is_word(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_uppercase())
        && text.bytes().all(|byte| byte.is_ascii_uppercase() || byte.is_ascii_digit() || byte == b'_')
}

impl From<crate::Error> for Failure {
    /// Converts Tailcar's error to a transient failure, unless the handler has tried to write something invalid.
    ///
    /// The handler's job becomes DEAD(`JOB_CONFLICT`) if a follow-up job exists with other content, DEAD(`BAD_PAYLOAD`) if a
    /// follow-up job's payload is invalid, and DEAD(`BAD_EVENT`) if an integration event is invalid.
    fn from(error: crate::Error) -> Self {
        Failed::from(error).into()
    }
}

impl From<sqlx::Error> for Failure {
    fn from(error: sqlx::Error) -> Self {
        Failed::from(error).into()
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::process::telemetry::Chain;

    #[derive(Debug, thiserror::Error)]
    enum Own {
        #[error(transparent)]
        Transparent(Failure),
        #[error("mailing failed")]
        Caused(#[source] Failure),
    }

    fn every_kind() -> [Failure; 7] {
        let after = Some(Duration::from_secs(7));
        let [transient, later, busy] =
            [Failure::transient("no"), Failure::later(after, "no"), Failure::busy(after, "no")];
        let retry = Failure::retry_after(Duration::from_secs(7), "no");
        [
            transient,
            retry,
            Failure::permanent("BOUNCED", "no"),
            Failure::Stale,
            later,
            busy,
            Failure::group_busy(after, "no"),
        ]
    }

    #[test]
    fn failure_decides_whatever_it_travels_in() {
        let wrappers: [fn(Failure) -> Failed; 6] = [
            Into::into,
            |failure| anyhow::Error::from(failure).into(),
            |failure| anyhow::Error::from(failure).context("mailing failed").into(),
            |failure| Own::Transparent(failure).into(),
            |failure| anyhow::Error::from(Own::Caused(failure)).into(),
            |failure| std::io::Error::other(failure).into(),
        ];
        let outcome = |failure: &Failure| format!("{:?}", failure.because("".into()));
        for wrap in wrappers {
            for failure in every_kind() {
                assert_eq!(outcome(&failure), outcome(&Failure::from(wrap(failure))));
            }
        }
    }

    #[test]
    fn other_error_is_transient_whatever_failure_was_printed_before() {
        Chain(&Failure::Stale).to_string();
        assert_matches!(Failure::from(Failed::from("down")), Failure::Transient(_));
    }

    #[test]
    fn outermost_failure_decides_and_each_text_is_kept_once() {
        let inner = Failure::permanent("BOUNCED", "no such address");
        let failure = Failure::from(Failed::from(Own::Caused(Failure::later(None, inner))));

        assert_matches!(failure, Failure::Later { .. });
        assert_eq!(Chain(&failure).to_string(), "mailing failed: no such address");
    }
}
