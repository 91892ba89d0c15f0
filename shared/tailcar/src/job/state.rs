//! The states of a job, and the reasons for giving one up. Only the job's row says which state it is in.

use std::fmt;

use super::words::words;

words! {
    /// The state of a job, as stored in the `status` column.
    ///
    /// The test kit returns it. In a service, use [`JobState`](crate::JobState), which also tells scheduled and cancelled jobs
    /// apart.
    #[non_exhaustive]
    JobStatus {
        /// The job is a parent that waits for its parts. It becomes PENDING when they have all ended.
        Waiting = "WAITING",
        /// The job has not been claimed since it was enqueued, rescheduled, or redriven (revived by an operator), or since its
        /// last step.
        Pending = "PENDING",
        /// The job has not been claimed since a step that sleeps or waits for a signal.
        Sleeping = "SLEEPING",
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

impl JobStatus {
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
#[non_exhaustive]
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
}
