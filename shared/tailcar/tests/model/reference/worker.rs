//! A worker's exchange, as the steps of a consumer and a relay that it stands for.

use tailcar::attempt::answer::Answer;
use tailcar::attempt::finish::Completion;
use tailcar::job::JobStatus;

use super::{Held, Message, Reference};
use crate::model::operations::Step;
use crate::model::outcome::Outcome;

impl Reference {
    pub(super) fn exchange(&mut self, worker: usize, hides: bool) -> Outcome {
        let newest = self.claims.last().copied().filter(|held| !held.is_in_sql);
        let completion = newest.map(|held| self.complete_with_event(worker, held));
        if hides {
            self.hide(worker);
        } else {
            self.step(worker, Step::Mark);
        }
        self.receive(worker);
        let received = self.relays[worker].sent.clone().into_iter().map(|key| {
            let message = Message { slot: key.slot, generation: key.generation };
            let is_claimed = self.answer(&[message], 0, false) == Answer::Won
                && key.generation == 0
                && self.jobs[&key.slot].status == JobStatus::Pending;
            if is_claimed {
                self.obey(message, Answer::Won);
            }
            (key, is_claimed)
        });
        Outcome::Exchanged(completion, received.collect())
    }

    fn complete_with_event(&mut self, worker: usize, held: Held) -> Completion {
        let own = self.relays[worker].sent.extract_if(.., |key| key.slot == held.slot).max();
        if self.holding(0).is_ok() {
            self.succeed(held.slot);
        }
        let job = self.jobs.get(&held.slot).map(|job| (job.status, job.attempts, job.generation));
        if job != Some((JobStatus::Succeeded, held.attempt, held.generation)) {
            return Completion::Lost;
        }
        let now = self.now;
        if let Some(event) = own.and_then(|key| self.new_event(key)) {
            event.published = Some(now);
        }
        Completion::Done
    }
}
