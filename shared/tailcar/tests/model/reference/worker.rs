//! A worker's exchange, as the steps of a consumer and a relay that it stands for.

use tailcar::attempt::answer::Answer;
use tailcar::attempt::finish::Completion;
use tailcar::job::JobStatus;

use super::{EventKey, Message, Reference};
use crate::model::outcome::Outcome;
use crate::model::real::{CLAIM_LEASE, POSTPONED};

impl Reference {
    pub(super) fn exchange(&mut self, worker: usize, hides: bool) -> Outcome {
        let newest = self.claims.last().copied().filter(|held| !held.is_in_sql);
        let completion = newest.map(|held| {
            if self.holding(0).is_ok() {
                self.succeed(held.slot);
            }
            let is_done = self.jobs.get(&held.slot).is_some_and(|job| job.finisher == self.claim_of(0));
            if is_done { Completion::Done } else { Completion::Lost }
        });
        for key in std::mem::take(&mut self.relays[worker].sent).into_iter().filter(|_| hides) {
            self.hide(key);
        }
        let taken: Vec<_> = self.due().into_iter().map(|key| self.take_job(key)).collect();
        self.relays[worker].sent = taken.iter().map(|(key, _)| *key).collect();
        Outcome::Exchanged(completion, taken)
    }

    /// A job that waits to be taken over keeps its place.
    fn hide(&mut self, key: EventKey) {
        let until = Some(self.now.plus(POSTPONED + 1));
        let Some(job) = self.unsent(key) else { return };
        job.message.hidden = until;
        if job.status != JobStatus::Claimed {
            job.message.due = until;
        }
    }

    /// Returns the key that the worker gets, and whether the job was claimed too.
    fn take_job(&mut self, key: EventKey) -> (EventKey, bool) {
        let (message, end) =
            (Message { slot: key.slot, generation: key.generation }, self.now.plus(CLAIM_LEASE));
        self.queue.push(message);
        let job = self.job(key.slot);
        (job.message.round, job.message.is_taken, job.message.hidden) = (key.send_round + 1, true, Some(end));
        let is_new = key.generation == 0 && job.status == JobStatus::Pending;
        let is_claimed = is_new && self.answer(message, false) == Answer::Won;
        if is_claimed {
            self.obey(message, Answer::Won);
        }
        (EventKey { send_round: key.send_round + 1, ..key }, is_claimed)
    }
}
