//! The relays: lanes, and the events they send.

use tailcar::relay::lease::LaneWrite;

use super::{EventKey, Instant, Job, Lane, Message, Reference};
use crate::model::operations::Step;
use crate::model::outcome::{Outcome, Took};
use crate::model::real::{BACK_OFF, LANE_LEASE, POSTPONED, STRAY_GRACE};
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

    pub(super) fn due(&self) -> Vec<EventKey> {
        let mut due = self.unsent_since(self.now);
        due.retain(|key| key.slot.destination() == DESTINATION && !self.lane.is_paused(self.now));
        due
    }

    fn unsent_since(&self, since: Instant) -> Vec<EventKey> {
        let unsent = self.jobs.iter().filter(|(_, job)| {
            !job.status.is_terminal()
                && !job.is_hidden(self.now)
                && job.message.due.is_some_and(|due| due <= since)
        });
        unsent
            .map(|(&slot, job)| EventKey { slot, generation: job.generation, send_round: job.message.round })
            .collect()
    }

    fn send(&mut self, relay: usize) -> Outcome {
        let sent = std::mem::take(&mut self.relays[relay].read);
        let messages = sent.iter().map(|key| Message { slot: key.slot, generation: key.generation });
        self.queue.extend(messages);
        self.relays[relay].sent.extend(sent);
        Outcome::Nothing
    }

    /// A job that has ended or is in somebody's hands counts although it is not marked, since it needs no further message.
    fn mark(&mut self, relay: usize) -> Outcome {
        let (now, mut settled) = (self.now, 0);
        let sent = std::mem::take(&mut self.relays[relay].sent);
        for key in &sent {
            if let Some(Job { message, .. }) = self.unsent(*key) {
                (message.due, message.sent, message.hidden, message.is_taken) =
                    (None, Some(now), None, false);
                settled += 1;
            }
        }
        for key in sent {
            let job = self.jobs.get(&key.slot);
            settled += u64::from(job.is_none_or(|job| job.status.is_terminal() || job.is_hidden(now)));
        }
        Outcome::Rows(settled)
    }

    /// The job, if it is waiting for the round of its message that the relay has read. A relay that was frozen may remember a job
    /// that has been removed.
    pub(super) fn unsent(&mut self, key: EventKey) -> Option<&mut Job> {
        let job =
            self.jobs.get_mut(&key.slot).filter(|job| !job.status.is_terminal() && !job.is_held(self.now))?;
        (job.message.sent.is_none() && job.message.round == key.send_round).then_some(job)
    }

    fn postpone(&mut self, relay: usize) -> Outcome {
        if self.relays[relay].read.is_empty() {
            return Outcome::Nothing;
        }
        let key = self.relays[relay].read.remove(0);
        let due = self.now.plus(POSTPONED);
        let Some(Job { message, .. }) = self.unsent(key) else { return Outcome::Rows(0) };
        (message.failures, message.due) = (message.failures + 1, Some(due));
        Outcome::Rows(1)
    }

    fn refuse(&mut self, relay: usize) -> Outcome {
        if self.relays[relay].read.is_empty() {
            return Outcome::Nothing;
        }
        let key = self.relays[relay].read.remove(0);
        self.bury_unsendable(&[key])
    }

    pub(super) fn bury_strays(&mut self) -> Outcome {
        let mut strays = self.unsent_since(self.now.plus(-STRAY_GRACE));
        strays.retain(|key| key.slot.destination() != DESTINATION);
        self.bury_unsendable(&strays)
    }

    fn bury_unsendable(&mut self, keys: &[EventKey]) -> Outcome {
        let mut dead = 0;
        for key in keys {
            if self.unsent(*key).is_some() {
                self.kill(key.slot, "UNSENDABLE");
                dead += 1;
            }
        }
        Outcome::Buried(dead)
    }
}
