//! The relays, each with its own memory.

use serde_json::Value;
use tailcar::relay::burial::{self, Unsendable};
use tailcar::relay::lease::{self, LaneWrite, Taken};
use tailcar::relay::outbox::{self, Bounds, Cursor, EventKey, Postponed};

use super::{BACK_OFF, LANE_LEASE, POSTPONED, Real, Relay, STRAY_GRACE};
use crate::model::operations::Step;
use crate::model::outcome::{Outcome, Took};
use crate::model::reference;
use crate::model::subject::{DESTINATION, FAILURES, Slot, hours};

/// More than a case can have.
const BOUNDS: Bounds = Bounds { events: 1_000, bytes: 1 << 20, body_bytes: 1 << 20 };

impl Real {
    pub(super) async fn step(&mut self, relay: usize, step: Step) -> Outcome {
        match step {
            Step::Take => self.take(relay).await,
            Step::Read => self.read(relay).await,
            Step::Send => {
                let relay = &mut self.relays[relay];
                relay.sent.append(&mut relay.read);
                Outcome::Nothing
            }
            Step::Mark => {
                let sent = std::mem::take(&mut self.relays[relay].sent);
                Outcome::Rows(outbox::mark_published(&self.db, &sent).await.unwrap())
            }
            Step::Exchange { hides } => self.exchange(relay, hides).await,
            Step::Refuse => self.refuse(relay).await,
            Step::Postpone => self.postpone(relay).await,
            Step::Die => {
                self.relays[relay] = Relay::default();
                Outcome::Nothing
            }
            Step::Renew | Step::Recover | Step::Release | Step::BackOff => self.write_lane(relay, step).await,
        }
    }

    async fn take(&mut self, relay: usize) -> Outcome {
        Outcome::Took(
            match lease::take(
                &mut self.db.acquire().await.unwrap(),
                DESTINATION,
                hours(LANE_LEASE),
                lease::Holder::Relay,
            )
            .await
            .unwrap()
            {
                Taken::Ours(lease) => {
                    let failures = lease.failures();
                    self.relays[relay].lease = Some(lease);
                    Took::Ours { failures }
                }
                Taken::Held => Took::Held,
                Taken::BackingOff { .. } => Took::BackingOff,
            },
        )
    }

    async fn write_lane(&mut self, relay: usize, step: Step) -> Outcome {
        let Some(mut lease) = self.relays[relay].lease.take() else { return Outcome::Nothing };
        let kept = match step {
            Step::Release => lease::release(&self.db, lease).await,
            Step::BackOff => lease::back_off(&self.db, lease, hours(BACK_OFF), "why").await,
            _ => {
                let kept = match step {
                    Step::Renew => lease::renew(&self.db, &lease, hours(LANE_LEASE)).await,
                    _ => lease::recover(&self.db, &mut lease).await,
                };
                self.relays[relay].lease = Some(lease);
                kept
            }
        };
        let kept: LaneWrite = kept.unwrap();
        Outcome::LaneWrite(kept)
    }

    async fn read(&mut self, relay: usize) -> Outcome {
        if self.relays[relay].lease.is_none() {
            return Outcome::Nothing;
        }
        let batch = outbox::read_due(&self.db, DESTINATION, Cursor::START, BOUNDS).await.unwrap();
        let keys = batch.events.into_iter().map(|event| {
            let mut body: Value = serde_json::from_str(&event.body.unwrap()).unwrap();
            let generation = serde_json::from_value(body["redrive_generation"].take()).unwrap();
            (slotted(&event.key, generation), event.key)
        });
        let mut keys: Vec<_> = keys.collect();
        keys.sort();
        let (slots, keys) = keys.into_iter().unzip();
        self.relays[relay].read = keys;
        Outcome::Read(slots)
    }

    async fn refuse(&mut self, relay: usize) -> Outcome {
        if self.relays[relay].read.is_empty() {
            return Outcome::Nothing;
        }
        let key = self.relays[relay].read.remove(0);
        Outcome::Buried(burial::bury(&self.db, &[unsendable(key)]).await.unwrap())
    }

    async fn postpone(&mut self, relay: usize) -> Outcome {
        if self.relays[relay].read.is_empty() {
            return Outcome::Nothing;
        }
        let key = self.relays[relay].read.remove(0);
        let failed = Postponed { key, delay: hours(POSTPONED), error: "why".to_owned() };
        Outcome::Rows(outbox::postpone(&self.db, &[failed]).await.unwrap())
    }

    pub(super) async fn bury_strays(&self) -> Outcome {
        let configured = [DESTINATION, FAILURES].map(str::to_owned);
        let strays = burial::find_unroutable(&self.db, &configured, hours(STRAY_GRACE), 100).await.unwrap();
        let strays: Vec<_> = strays.into_iter().map(|stray| unsendable(stray.key)).collect();
        Outcome::Buried(burial::bury(&self.db, &strays).await.unwrap())
    }
}

fn unsendable(key: EventKey) -> Unsendable {
    Unsendable { key, reason: "REFUSED", error: "why".to_owned() }
}

/// The key as the reference names it.
pub(super) fn slotted(key: &EventKey, generation: i32) -> reference::EventKey {
    reference::EventKey { slot: Slot::of(&key.event_id), generation, send_round: key.send_round }
}
