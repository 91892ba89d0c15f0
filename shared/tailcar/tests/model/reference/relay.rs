//! The relays: lanes, and the events they send.

use tailcar::relay::burial::Burial;
use tailcar::relay::lease::LaneWrite;

use super::{Event, EventKey, Lane, Message, Reference};
use crate::model::operations::Step;
use crate::model::outcome::{Outcome, Took};
use crate::model::real::{BACK_OFF, CLAIM_LEASE, LANE_LEASE, POSTPONED, STRAY_GRACE};
use crate::model::subject::DESTINATION;

impl Reference {
    pub(super) fn step(&mut self, relay: usize, step: Step) -> Outcome {
        match step {
            Step::Take => self.take(relay),
            Step::Read => self.read(relay),
            Step::Send => self.send(relay),
            Step::Mark => self.mark(relay),
            Step::Exchange { hides } => self.exchange(relay, hides),
            Step::Refuse => self.refuse(relay),
            Step::Postpone => self.postpone(relay),
            Step::Renew => {
                let end = self.now.plus(LANE_LEASE);
                self.write_lane(relay, |lane| lane.lease = Some(end))
            }
            Step::Recover => self.write_lane(relay, |lane| (lane.failures, lane.retry) = (0, None)),
            Step::Release => {
                let outcome = self.write_lane(relay, |lane| (lane.holder, lane.lease) = (None, None));
                self.relays[relay].lease = None;
                outcome
            }
            Step::BackOff => self.back_off(relay),
            Step::Die => {
                self.relays[relay] = super::Relay::default();
                Outcome::Nothing
            }
        }
    }

    fn take(&mut self, relay: usize) -> Outcome {
        let now = self.now;
        let is_free = self.lane.lease.is_none_or(|end| end <= now);
        let is_quiet = self.lane.retry.is_some_and(|until| until > now);
        if is_quiet || !is_free {
            return Outcome::Took(if is_quiet { Took::BackingOff } else { Took::Held });
        }
        (self.lane.holder, self.lane.lease) = (Some(self.lanes_taken), Some(now.plus(LANE_LEASE)));
        self.relays[relay].lease = Some(self.lanes_taken);
        self.lanes_taken += 1;
        Outcome::Took(Took::Ours { failures: self.lane.failures })
    }

    /// A write to the lane by a relay that took it at some time. Only the last one to take it may write.
    fn write_lane(&mut self, relay: usize, write: impl FnOnce(&mut Lane)) -> Outcome {
        let Some(token) = self.relays[relay].lease else { return Outcome::Nothing };
        if self.lane.holder != Some(token) {
            return Outcome::LaneWrite(LaneWrite::LeaseLost);
        }
        write(&mut self.lane);
        Outcome::LaneWrite(LaneWrite::Done)
    }

    fn back_off(&mut self, relay: usize) -> Outcome {
        let until = self.now.plus(BACK_OFF);
        let outcome = self.write_lane(relay, |lane| {
            (lane.holder, lane.lease) = (None, None);
            (lane.failures, lane.retry) = (lane.failures + 1, Some(until));
        });
        self.relays[relay].lease = None;
        outcome
    }

    fn read(&mut self, relay: usize) -> Outcome {
        if self.relays[relay].lease.is_none() {
            return Outcome::Nothing;
        }
        self.relays[relay].read = self.due();
        Outcome::Read(self.due())
    }

    pub(super) fn hide(&mut self, relay: usize) {
        let due = self.now.plus(POSTPONED + 1);
        for key in self.relays[relay].sent.clone() {
            if let Some(event) = self.new_event(key) {
                event.due = due;
            }
        }
    }

    pub(super) fn receive(&mut self, relay: usize) {
        let (mut received, due) = (self.due(), self.now.plus(CLAIM_LEASE));
        for key in &mut received {
            let event = self.new_event(*key).unwrap();
            key.send_round += 1;
            (event.send_round, event.due) = (key.send_round, due);
            self.queue.push(Message { slot: key.slot, generation: key.generation });
        }
        self.relays[relay].sent = received;
    }

    fn due(&self) -> Vec<EventKey> {
        let due = self.events.iter().filter(|((slot, _), event)| {
            slot.destination() == DESTINATION
                && event.is_new()
                && event.due <= self.now
                && !self.lane.is_paused(self.now)
        });
        due.map(|((slot, generation), event)| EventKey {
            slot: *slot,
            generation: *generation,
            send_round: event.send_round,
        })
        .collect()
    }

    fn send(&mut self, relay: usize) -> Outcome {
        let sent = std::mem::take(&mut self.relays[relay].read);
        let messages = sent.iter().map(|key| Message { slot: key.slot, generation: key.generation });
        self.queue.extend(messages);
        self.relays[relay].sent.extend(sent);
        Outcome::Nothing
    }

    fn mark(&mut self, relay: usize) -> Outcome {
        let mut marked = 0;
        for key in std::mem::take(&mut self.relays[relay].sent) {
            let now = self.now;
            if let Some(event) = self.new_event(key) {
                event.published = Some(now);
                marked += 1;
            }
        }
        Outcome::Rows(marked)
    }

    /// The event, if it is NEW and did not become NEW again since the relay read it. A relay that was frozen may remember
    /// an event that has been removed.
    pub(super) fn new_event(&mut self, key: EventKey) -> Option<&mut Event> {
        let event = self.events.get_mut(&(key.slot, key.generation))?;
        (event.is_new() && event.send_round == key.send_round).then_some(event)
    }

    fn postpone(&mut self, relay: usize) -> Outcome {
        if self.relays[relay].read.is_empty() {
            return Outcome::Nothing;
        }
        let key = self.relays[relay].read.remove(0);
        let due = self.now.plus(POSTPONED);
        let Some(event) = self.new_event(key) else { return Outcome::Rows(0) };
        (event.attempts, event.due) = (event.attempts + 1, due);
        Outcome::Rows(1)
    }

    fn refuse(&mut self, relay: usize) -> Outcome {
        if self.relays[relay].read.is_empty() {
            return Outcome::Nothing;
        }
        let key = self.relays[relay].read.remove(0);
        Outcome::Burial(self.bury_events(&[key]))
    }

    pub(super) fn bury_strays(&mut self) -> Outcome {
        let since = self.now.plus(-STRAY_GRACE);
        let strays = self.events.iter().filter(|((slot, _), event)| {
            slot.destination() != DESTINATION && event.is_new() && event.due <= since
        });
        let keys: Vec<_> = strays
            .map(|((slot, generation), event)| EventKey {
                slot: *slot,
                generation: *generation,
                send_round: event.send_round,
            })
            .collect();
        Outcome::Burial(self.bury_events(&keys))
    }

    /// Makes events DEAD, each with its job of the same generation. If the job is held, neither is changed.
    fn bury_events(&mut self, keys: &[EventKey]) -> Burial {
        let mut burial = Burial::default();
        for key in keys {
            if self.new_event(*key).is_none() {
                continue;
            }
            let event = self.events.get_mut(&(key.slot, key.generation)).unwrap();
            let job = &self.jobs[&key.slot];
            let is_its_job = job.generation == key.generation;
            if is_its_job && job.is_held(self.now) {
                event.due = job.lease.unwrap();
                burial.deferred += 1;
                continue;
            }
            event.reason = Some("REFUSED".to_owned());
            burial.dead += 1;
            if is_its_job && !job.status.is_terminal() {
                self.kill(key.slot, "UNSENDABLE");
                burial.jobs += 1;
            }
        }
        burial
    }
}
