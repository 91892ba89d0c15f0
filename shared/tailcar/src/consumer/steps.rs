//! Decides whether a job that has committed a step takes its next one in the same invocation.
//!
//! Each step asks for a new message, so following it here only saves the way through the relay and the queue. The old message
//! stays in the batch meanwhile, since a claim that wins stops the new one from being sent.

use std::time::{Duration, Instant};

use super::batch::{Batch, Decided};
use super::delivery::Delivery;
use super::rule::Needs;
use crate::attempt::answer::{Answer, MessageAction};
use crate::attempt::claim::Answered;

/// For how long steps may keep other jobs of their batch waiting, and how long a job waits for its round to end before its new
/// message is left to run it.
const WAIT_MAX: Duration = Duration::from_secs(3);

impl<'d> Batch<'d> {
    /// Takes the jobs that have committed a step in the last round. Those that go on here join the end of `waiting`. The messages
    /// of the others are returned, to be deleted.
    pub(super) fn follow_steps(&self, waiting: &mut Vec<(&'d Delivery, Needs)>) -> Vec<Decided<'d>> {
        let stepped = std::mem::take(&mut self.progress().stepped);
        if stepped.is_empty() {
            return Vec::new();
        }
        // Jobs that have found no time are handed back only at the end of the invocation, so they wait too.
        let others_wait = !waiting.is_empty() || !self.progress().unstarted.is_empty();
        let may_follow = self.follows_steps
            && !(others_wait && self.began.elapsed() > WAIT_MAX)
            && self.has_time_for(Needs::Nothing);
        let mut ended = Vec::new();
        for (delivery, stepped_at) in stepped {
            if may_follow && Instant::now() < stepped_at + WAIT_MAX {
                self.progress().followed.insert(&delivery.message_id);
                waiting.push((delivery, Needs::Nothing));
            } else {
                ended.push((delivery, MessageAction::Delete));
            }
        }
        ended
    }

    /// Whether the claim for a job's next step has found that the job's new message will run it, or has done so.
    ///
    /// `Held` without a wait proves nothing: it also stands for a claim whose response was lost, and which may have won.
    pub(super) fn is_left_to_new_message(&self, delivery: &Delivery, answered: &Answered) -> bool {
        matches!(answered.answer, Answer::Held | Answer::Early)
            && answered.wait.is_some()
            && self.progress().followed.contains(delivery.message_id.as_str())
    }
}
