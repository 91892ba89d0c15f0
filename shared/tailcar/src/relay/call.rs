//! Makes one call to SQS, and decides for each event whether it was sent, is tried again later, or can never be sent. After an
//! error that concerns the whole queue, the relay instead stops sending to that queue, and backs off.
//!
//! The results in a response are matched to the messages by entry id. A message without a result counts as not sent. A call
//! that is too large, although each of its messages fits, is split in two and repeated.

use std::collections::HashMap;

use tracing::error;

use super::batch::Outgoing;
use super::burial::{self, Unsendable};
use super::classify::{self, Blame, REJECTED};
use super::drain::{Pass, SendOutcome};
use super::lane::Stop;
use super::outbox::{self, Postponed};
use super::sender::{BatchEntry, Refused, SendError, SendReply, Sender};

/// How often SQS may refuse an event for an unknown reason before the event is made DEAD. That takes about an hour of backoff.
const ATTEMPTS_MAX: u32 = 25;

impl<S: Sender> Pass<'_, S> {
    /// Sends the events in `call` with one SQS call, or with several smaller ones if SQS refuses it because of one event. No
    /// further call is made once sending has been stopped, as by an error or the deadline.
    pub(super) async fn send(&self, call: Vec<Outgoing>) -> SendOutcome {
        let mut outcome = SendOutcome::default();
        let mut calls = vec![call];
        while let Some(call) = calls.pop() {
            if self.is_stopped() {
                break;
            }
            self.lane.update_report(|report| report.batches += 1);
            match self.attempt(&call).await {
                Ok(answer) => {
                    self.state().answered = true;
                    self.handle_reply(call, answer, &mut outcome);
                }
                Err(error) => calls.extend(self.handle_failure(call, &error, &mut outcome)),
            }
        }
        outcome
    }

    /// Makes one call. If it times out, SQS may or may not have accepted the messages.
    async fn attempt(&self, call: &[Outgoing]) -> Result<SendReply, SendError> {
        let entries: Vec<BatchEntry> = call.iter().map(|event| event.entry.clone()).collect();
        let timeout = self.lane.settings.send_timeout;
        let sent = self.lane.sender.send(self.lane.queue_url, &entries);
        let late = |_| Err(SendError::unanswered(format!("timeout after {timeout:?}")));
        tokio::time::timeout(timeout, sent).await.unwrap_or_else(late)
    }

    /// Handles an SQS call that has failed as a whole. If one of several events is to blame, returns the call's two halves to
    /// be sent again, which narrows that event down. The second half comes first, because the caller pops from the end.
    fn handle_failure(
        &self,
        mut call: Vec<Outgoing>,
        error: &SendError,
        outcome: &mut SendOutcome,
    ) -> Vec<Vec<Outgoing>> {
        let is_single = call.len() == 1;
        let blame = match classify::call(error.code.as_deref()) {
            Blame::Unclear if is_single && self.gives_up(&call[0]) => Blame::Event(REJECTED),
            blame => blame,
        };
        match blame {
            Blame::Event(_) if !is_single => {
                self.lane.update_report(|report| report.splits += 1);
                let rest = call.split_off(call.len() / 2);
                return vec![rest, call];
            }
            Blame::Event(reason) => outcome.unsendable.extend(call.into_iter().map(|event| Unsendable {
                key: event.key,
                reason,
                error: error.to_string(),
            })),
            Blame::Unclear if is_single => {
                // SQS has refused a single event for an unknown reason. The first time, the queue may be at fault, so the relay
                // stops sending to it and backs off. If the same event is refused again, the event is the likelier cause, and
                // the relay goes on with the other events.
                if !call[0].was_postponed() {
                    self.stop(Stop::Unclear(error.to_string()));
                }
                // Postpone the event, so that the relay tests the queue with a different event next time.
                outcome
                    .postponed
                    .extend(call.into_iter().map(|event| self.postpone(event, error.to_string())));
            }
            blame => self.stop_lane(blame, error.to_string()),
        }
        Vec::new()
    }

    /// Whether an event that SQS has refused for an unknown reason has used up its attempts, and is made DEAD.
    ///
    /// While the relay is only testing a queue that has failed (`self.probes`), no event is made DEAD: the queue may be
    /// refusing everything, and an outage must not kill jobs. A FIFO queue is the exception. There the relay cannot wait for
    /// another event to show that the queue works, since all other events may be waiting behind this one.
    fn gives_up(&self, event: &Outgoing) -> bool {
        event.attempt_count >= ATTEMPTS_MAX - 1 && (!self.probes || self.lane.is_fifo())
    }

    /// Handles a call that SQS has answered with a result for each entry.
    fn handle_reply(&self, call: Vec<Outgoing>, answer: SendReply, outcome: &mut SendOutcome) {
        let mut refused: HashMap<String, Refused> =
            answer.refused.into_iter().map(|refused| (refused.id.clone(), refused)).collect();
        for event in call {
            if let Some(refused) = refused.remove(&event.entry.id) {
                let error = format!("{}: {}", refused.code, refused.message);
                match classify::entry(&refused.code, refused.sender_fault) {
                    Blame::Event(reason) => {
                        outcome.unsendable.push(Unsendable { key: event.key, reason, error });
                    }
                    Blame::Temporary => outcome.postponed.push(self.postpone(event, error)),
                    blame => self.stop_lane(blame, error),
                }
            } else if answer.sent.contains(&event.entry.id) {
                // Measure the wait only at an event's first send. An event that is sent again, as for a retry of its job, is as
                // old as the job, and its age says nothing about the relay's delay.
                if event.key.send_round == 0 {
                    self.lane.update_report(|report| report.waits.add(event.age()));
                }
                outcome.sent.push(event.key);
            } else {
                let error = "the entry is missing from the response".to_owned();
                outcome.postponed.push(self.postpone(event, error));
            }
        }
    }

    fn postpone(&self, event: Outgoing, error: String) -> Postponed {
        Postponed { delay: self.lane.delay(event.attempt_count.saturating_add(1)), key: event.key, error }
    }

    fn stop_lane(&self, blame: Blame, error: String) {
        if blame == Blame::Bug {
            error!(
                destination = self.lane.destination,
                "bug in the relay: SQS rejected the request: {error}"
            );
        }
        self.stop(Stop::BackOff(error));
    }

    /// Records in the outbox which events were sent, postponed or found unsendable, and adds their numbers to the report.
    pub(super) async fn record_outcome(&self, outcome: &SendOutcome) -> Result<(), crate::Error> {
        let (lane, db) = (self.lane, self.lane.db);
        if !outcome.sent.is_empty() {
            let marked = db.run(async |db| outbox::mark_published(db, &outcome.sent).await).await?;
            let sent = u64::try_from(outcome.sent.len()).unwrap_or(u64::MAX);
            lane.update_report(|report| {
                report.writes += 1;
                report.published += marked;
                report.repeated += sent.saturating_sub(marked);
            });
        }
        if !outcome.postponed.is_empty() {
            let postponed = db.run(async |db| outbox::postpone(db, &outcome.postponed).await).await?;
            lane.update_report(|report| {
                report.writes += 1;
                report.transient += postponed;
            });
        }
        if !outcome.unsendable.is_empty() {
            let dead = db.run(async |db| burial::bury(db, &outcome.unsendable).await).await?;
            for Unsendable { key, reason, error } in &outcome.unsendable {
                let (destination, id) = (lane.destination, &key.event_id);
                error!(destination, event.id = id, reason, "an event can never be sent: {error}");
            }
            lane.update_report(|report| {
                report.writes += 1;
                report.dead += dead;
            });
        }
        Ok(())
    }
}
