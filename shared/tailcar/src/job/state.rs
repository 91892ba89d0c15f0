//! The states of a job and the moves between them. Only the job's row says which state it is in.

use std::fmt;

use super::words::words;

words! {
    /// The state of a job, as stored in the `status` column.
    ///
    /// The test kit returns it. In a service, use [`JobState`](crate::JobState), which also tells scheduled and cancelled jobs
    /// apart.
    JobStatus {
        /// The job has not been claimed since it was enqueued, rescheduled, or redriven (revived by an operator).
        Pending = "PENDING",
        /// A consumer or a worker holds the job until its lease ends. That holder completes it, has it retried, gives it back
        /// without using an attempt, or makes it DEAD. After the lease has ended, anybody may claim the job again.
        Claimed = "CLAIMED",
        /// The job is waiting for its next attempt, which is due at `next_attempt_at`.
        Retry = "RETRY",
        /// The job is done, and its effects are committed. This state is final, and the periodic cleanup (the janitor) removes
        /// the job when it is old.
        Succeeded = "SUCCEEDED",
        /// The job was given up or cancelled, and has a reason. It runs again only if an operator redrives it, or if it was
        /// cancelled and is then rescheduled.
        Dead = "DEAD",
    }
}

words! {
    /// What can happen to a job.
    Transition {
        /// A consumer takes the job, or takes it over after the previous lease has ended.
        Claim = "be claimed",
        /// The holder of the claim commits the job's effects.
        Complete = "be completed",
        /// The job's attempt has failed, and another attempt may succeed.
        Retry = "be retried",
        /// The holder of the claim gives the job back to be run later, for example after a lock timeout, or because its handler
        /// has asked to wait. The attempt does not count.
        Release = "be released",
        /// The job is given up for a [`DeadReason`].
        Bury = "be buried",
        /// The job's message is sent again, because nothing has happened to the job for too long, or its message has reached the
        /// dead-letter queue. The job's state does not change.
        Requeue = "be requeued",
        /// An operator has the dead job run again.
        Redrive = "be redriven",
        /// An operator acknowledges a dead job without running it again. It stays DEAD, but no longer needs attention.
        Dismiss = "be dismissed",
    }
}

/// A transition that [`JobStatus::after`] does not allow.
///
/// Published versions export this type and a few other internals from the crate's root. They are hidden from the documentation,
/// but users may import them, so this test checks that their paths keep working:
///
/// ```
/// use tailcar::{ExternalFn, FaultPoint, Guarded, TransactionFn, external_fn, sha256_hex, transaction_fn};
/// use tailcar::{IllegalMove, JobStatus, Transition};
///
/// let (from, transition) = (JobStatus::Dead, Transition::Claim);
/// assert_eq!(from.after(transition), Err(IllegalMove { from, transition }));
/// ```
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("a job that is {from} cannot {}", .transition.as_str())]
pub struct IllegalMove {
    /// The status that the job has.
    pub from: JobStatus,
    /// The transition that is not allowed in that status.
    pub transition: Transition,
}

impl JobStatus {
    /// Returns the state that follows `self` after `transition`. The table in this function is the specification that the SQL
    /// implements.
    ///
    /// The SQL also checks what this table cannot show: whether a lease has ended, whether a retry is due, and who may make a job
    /// DEAD while it is claimed.
    #[doc(hidden)]
    pub fn after(self, transition: Transition) -> Result<Self, IllegalMove> {
        use Transition::{Bury, Claim, Complete, Dismiss, Redrive, Release, Requeue, Retry};
        match (self, transition) {
            (Self::Pending | Self::Claimed | Self::Retry, Claim) => Ok(Self::Claimed),
            (Self::Claimed, Complete) => Ok(Self::Succeeded),
            (Self::Claimed, Retry | Release) => Ok(Self::Retry),
            (Self::Pending | Self::Claimed | Self::Retry, Bury) | (Self::Dead, Dismiss) => Ok(Self::Dead),
            (Self::Pending | Self::Claimed | Self::Retry, Requeue) => Ok(self),
            (Self::Dead, Redrive) => Ok(Self::Pending),
            (from, transition) => Err(IllegalMove { from, transition }),
        }
    }

    /// Whether the job has finished, so that Tailcar will not run it again by itself.
    pub fn is_terminal(self) -> bool {
        matches!(self, Self::Succeeded | Self::Dead)
    }
}

impl fmt::Display for JobStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Why a job was given up. Each reason is a word in capitals, which is stored in `dead_reason` and shown to operators.
///
/// A handler names its own reasons in [`Failure::permanent`](crate::Failure::permanent). The reasons for which an outbox event
/// dies are in `relay::classify`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum DeadReason {
    /// The job is no longer needed. For example, its handler has returned `Failure::Stale`, or the minute of input data that it
    /// was made for (its window) has been corrected since.
    Stale,
    /// The job has waited longer than its type's `max_age`.
    Expired,
    /// The job has used all its attempts. In each of them the handler failed, or the process died.
    AttemptsExhausted,
    /// The job's message can never be sent to its queue, so nothing would start the job.
    Unsendable,
    /// The S3 object that holds the job's input (its artifact) is permanently missing.
    ArtifactMissing,
    /// A handler's own reason, one word (`[A-Z][A-Z0-9_]*`).
    Handler(&'static str),
}

impl DeadReason {
    /// The reason as stored in the `dead_reason` column.
    pub fn as_str(&self) -> &str {
        match self {
            Self::Stale => "STALE",
            Self::Expired => "EXPIRED",
            Self::AttemptsExhausted => "ATTEMPTS_EXHAUSTED",
            Self::Unsendable => "UNSENDABLE",
            Self::ArtifactMissing => "ARTIFACT_MISSING",
            Self::Handler(word) => word,
        }
    }
}

impl fmt::Display for DeadReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_is_read_back_as_it_is_written() {
        for status in JobStatus::ALL {
            assert_eq!(JobStatus::parse(status.as_str()), Some(status));
        }
        assert_eq!(JobStatus::parse("DONE"), None);
    }

    #[test]
    fn only_an_operator_moves_a_terminal_job_and_only_a_dead_one() {
        for from in JobStatus::ALL.into_iter().filter(|status| status.is_terminal()) {
            for transition in Transition::ALL {
                let by_operator = matches!(transition, Transition::Redrive | Transition::Dismiss);
                let legal = from == JobStatus::Dead && by_operator;
                assert_eq!(from.after(transition).is_ok(), legal, "{from} {transition:?}");
            }
        }
    }

    #[test]
    fn only_a_claimed_job_is_completed_retried_or_released() {
        for from in JobStatus::ALL.into_iter().filter(|status| *status != JobStatus::Claimed) {
            for transition in [Transition::Complete, Transition::Retry, Transition::Release] {
                assert!(from.after(transition).is_err(), "{from} {transition:?}");
            }
        }
    }
}
