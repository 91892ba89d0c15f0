//! A consumer in another language. It follows the same rules, but spends every wait in the outbox.

use tailcar::attempt::answer::Answer;

use super::Reference;
use crate::model::operations::Operation;
use crate::model::outcome::Outcome;

impl Reference {
    pub(super) fn is_of_sql_consumer(&self, operation: &Operation) -> bool {
        let claim = operation.claim().and_then(|number| self.claim_of(number));
        matches!(operation, Operation::ClaimInSql { .. })
            || claim.is_some_and(|name| self.claims[name].is_in_sql)
    }

    pub(super) fn claim_in_sql(&mut self, number: usize, has_time: bool) -> Outcome {
        let Some(message) = self.distinct_messages(&[number]).pop() else { return Outcome::Nothing };
        let answer = match self.answer(message, true) {
            Answer::Won if !has_time => Answer::InOutbox,
            answer => answer,
        };
        self.obey(message, answer);
        if answer == Answer::InOutbox && !self.lane.is_paused(self.now) {
            // The message of an overdue job is due only from now on.
            let outgoing = &mut self.jobs.get_mut(&message.slot).unwrap().message;
            outgoing.due = outgoing.due.max(Some(self.now));
        }
        let action = if answer.is_final() {
            self.acknowledge(message);
            "DELETE"
        } else if answer == Answer::Won {
            "RUN"
        } else {
            "KEEP"
        };
        Outcome::Action(action.to_owned())
    }
}
