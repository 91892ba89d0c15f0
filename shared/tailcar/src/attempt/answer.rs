//! The outcome of claiming a message's job, and what then happens to the message: it is deleted, or kept and delivered again.

use std::time::{Duration, Instant};

use crate::job::Backoff;
use crate::job::words::words;

/// How soon a message that matches no job comes back. With the queue's `maxReceiveCount` it then reaches the
/// dead-letter queue within minutes.
const UNMATCHED_WAIT: Duration = Duration::from_secs(10);
/// The first wait of a message whose job could not be claimed now, and the wait after another consumer has taken the job over.
const SOON: Duration = Duration::from_secs(1);
/// The longest wait of a message whose job was locked, or for which there was no time.
const TURN_MAX: Duration = Duration::from_mins(5);
/// The longest wait of a message while the database is unavailable. It is far below a visibility timeout, so that work resumes
/// soon after an outage.
const OUTAGE_MAX: Duration = Duration::from_mins(1);

words! {
    /// The database's answer to one message. The claim statement tests the variants in order.
    Answer {
        /// The message is unreadable, or names an unknown job, a job of another destination, or a redrive that has not
        /// happened.
        Unmatched = "unmatched",
        /// The message's generation is older than the job's.
        Superseded = "superseded",
        /// The job has succeeded or is DEAD.
        Finished = "finished",
        /// Somebody holds the job: a live lease, or a lock on its row at this instant.
        Held = "held",
        /// The job waits for its time or its next attempt, or its whole destination is paused.
        Early = "early",
        /// Like `Early`, but the wait is spent in the outbox, for example because it is long or the destination is paused. The
        /// job's event is NEW again, and brings another message when it is due.
        InOutbox = "in_outbox",
        /// The job's window was corrected, or this is the failure job of a job that has been redriven. The job is DEAD now.
        Stale = "stale",
        /// The job has waited longer than its `max_age`, and is DEAD now.
        Expired = "expired",
        /// The job's attempts are used up, and it is DEAD now.
        Exhausted = "exhausted",
        /// The job may run, but only alone. Either it may have killed its last holder, or it has a single attempt left, which
        /// another job must not use up by killing the process. A job with a large payload gets this answer too, even if it is
        /// stale, expired or exhausted, so that no batch holds many such payloads in memory.
        Suspect = "suspect",
        /// The job is ours until the lease ends.
        Won = "won",
    }
}

impl Answer {
    /// Whether the message may be deleted: its job has ended, or a newer message replaces it.
    pub fn is_final(self) -> bool {
        matches!(
            self,
            Self::Superseded
                | Self::Finished
                | Self::InOutbox
                | Self::Stale
                | Self::Expired
                | Self::Exhausted
        )
    }

    /// Decides what happens to a message that has got this answer, and has been delivered `receives` times.
    ///
    /// Without a `wait` the job's row was locked. That is usually brief, but the lock of a frozen sandbox lasts
    /// until the server ends it.
    pub(crate) fn action(self, wait: Option<Duration>, receives: u32) -> MessageAction {
        match self {
            Self::Unmatched => MessageAction::keep_for(UNMATCHED_WAIT),
            Self::Held | Self::Early => {
                wait.map_or_else(|| MessageAction::next_turn(receives), MessageAction::keep_for)
            }
            _ if self.is_final() => MessageAction::Delete,
            _ => MessageAction::Keep,
        }
    }
}

/// What happens to a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MessageAction {
    Delete,
    KeepUntil(Instant),
    /// Keep the message until the queue's own visibility timeout ends.
    Keep,
}

impl MessageAction {
    /// Keeps the message of a job that was not claimed, because there was no time or its row was locked.
    ///
    /// Each wait is twice as long as the last, up to [`TURN_MAX`]. Otherwise a message that only waits would
    /// reach the queue's `maxReceiveCount`.
    pub(crate) fn next_turn(receives: u32) -> Self {
        Self::keep_for(Backoff { base: SOON, cap: TURN_MAX }.delay(receives, 1.0))
    }

    /// Keeps the message of a job whose claim or outcome could not be written, because the database was unavailable.
    pub(crate) fn after_outage(receives: u32) -> Self {
        Self::keep_for(Backoff { base: SOON, cap: OUTAGE_MAX }.delay(receives, 1.0))
    }

    /// Keeps the message of a job that somebody else has claimed.
    pub(crate) fn soon() -> Self {
        Self::keep_for(SOON)
    }

    pub(crate) fn keep_for(wait: Duration) -> Self {
        Instant::now().checked_add(wait).map_or(Self::Keep, Self::KeepUntil)
    }

    /// How long the message stays invisible from now.
    pub(crate) fn wait(self) -> Option<Duration> {
        match self {
            Self::KeepUntil(due) => Some(due.saturating_duration_since(Instant::now())),
            Self::Delete | Self::Keep => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answer_is_read_back_as_it_is_written() {
        for answer in Answer::ALL {
            assert_eq!(Answer::parse(answer.as_str()), Some(answer));
        }
    }

    #[test]
    fn message_that_nothing_replaces_is_never_deleted() {
        for answer in [Answer::Unmatched, Answer::Held, Answer::Early, Answer::Suspect, Answer::Won] {
            assert!(!answer.is_final(), "{answer:?}");
        }
    }

    #[test]
    fn only_a_final_answer_deletes_the_message() {
        for answer in Answer::ALL {
            assert_eq!(answer.action(None, 1) == MessageAction::Delete, answer.is_final(), "{answer:?}");
        }
    }

    #[test]
    fn message_that_waits_for_its_turn_comes_back_later_each_time() {
        let wait = |receives| MessageAction::next_turn(receives).wait().unwrap().as_millis().div_ceil(1_000);
        assert_eq!([1, 2, 5, 9, 10, u32::MAX].map(wait), [1, 2, 16, 256, 300, 300]);
    }
}
