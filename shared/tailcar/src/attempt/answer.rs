//! The outcome of claiming a message's job, and what then happens to the message: it is deleted, or kept and delivered again.

use std::time::{Duration, Instant};

use crate::job::Backoff;
use crate::job::words::words;

/// How soon a message that matches no job is delivered again. The wait is short, so that the message exceeds the queue's
/// `maxReceiveCount` and reaches the dead-letter queue within minutes.
const UNMATCHED_WAIT: Duration = Duration::from_secs(10);
/// How long a message stays hidden the first time that its job cannot be claimed. It is also the wait after another consumer has
/// taken the job over.
const SOON: Duration = Duration::from_secs(1);
/// The longest that a message stays hidden if its job's row was locked, or if the Lambda invocation had no time left to start the
/// job.
const TURN_MAX: Duration = Duration::from_mins(5);
/// The longest wait of a message while the database is unavailable. It is far below a visibility timeout, so that work resumes
/// soon after an outage.
const OUTAGE_MAX: Duration = Duration::from_mins(1);

words! {
    /// The result of trying to claim the job of one message. If several variants apply, the claim statement returns the first.
    Answer {
        /// The message is unreadable, or names an unknown job or a job of another destination, or has a higher redrive generation
        /// than its job.
        Unmatched = "unmatched",
        /// The message was sent before an operator redrove the job, so a newer message replaces it.
        Superseded = "superseded",
        /// The job has succeeded or is DEAD.
        Finished = "finished",
        /// Another consumer has claimed the job and its lease has not ended, or the job's row is locked at this instant.
        Held = "held",
        /// The job is not due yet, because it is scheduled for later or waits for a retry, or because its whole destination is
        /// paused.
        Early = "early",
        /// Like `Early`, but the wait is spent in the outbox, for example because it is long or the destination is paused. The
        /// job's event is NEW again, and brings another message when it is due.
        InOutbox = "in_outbox",
        /// The job is obsolete, and is DEAD now. Either the data that it works on has been corrected since it was enqueued, or it
        /// was enqueued to handle the death of another job, which has since been redriven.
        Stale = "stale",
        /// The job has waited longer than its `max_age`, and is DEAD now.
        Expired = "expired",
        /// The job's attempts are used up, and it is DEAD now.
        Exhausted = "exhausted",
        /// The job was not claimed, because it must not run beside other jobs. Either it may have killed the process that last
        /// ran it, or it has a single attempt left, which another job must not use up by killing the process. A job with a large
        /// payload gets this answer too, even if it is stale, expired or exhausted, so that no batch holds many such payloads in
        /// memory.
        Suspect = "suspect",
        /// The job was not claimed, because it needs something that a worker has not offered.
        Needs = "needs",
        /// The caller has claimed the job, and holds it until the lease ends.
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
    /// For `Held`, a missing `wait` means that the job's row was locked. A lock is usually brief, but one from a frozen Lambda
    /// process lasts until the server ends that session. So the message waits longer with each delivery.
    pub(crate) fn action(self, wait: Option<Duration>, receives: u32) -> MessageAction {
        match self {
            Self::Unmatched => MessageAction::keep_for(UNMATCHED_WAIT),
            Self::Held | Self::Early | Self::Needs => {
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
    /// Postpones the message of a job that was not claimed, for example because its row was locked or the Lambda invocation had
    /// no time left.
    ///
    /// The wait doubles with each delivery, up to [`TURN_MAX`]. With a short fixed wait, the message would soon exceed the
    /// queue's `maxReceiveCount` and be dead-lettered, although nothing is wrong with its job.
    pub(crate) fn next_turn(receives: u32) -> Self {
        Self::keep_for(Backoff { base: SOON, cap: TURN_MAX }.delay(receives, 1.0))
    }

    /// Postpones the message of a job whose claim or outcome could not be written, because the database was unavailable.
    pub(crate) fn after_outage(receives: u32) -> Self {
        Self::keep_for(Backoff { base: SOON, cap: OUTAGE_MAX }.delay(receives, 1.0))
    }

    /// Briefly postpones the message of a job that was cancelled or taken over while it ran here.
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
