//! A worker's exchange.

use tailcar::relay::outbox::EventKey;
use tailcar::worker::source::exchange::{Content, Exchange};

use super::relay::slotted;
use super::{CLAIM_LEASE, Held, POSTPONED, Real};
use crate::model::outcome::Outcome;
use crate::model::subject::{DESTINATION, Slot, hours};

impl Real {
    pub(super) async fn exchange(&mut self, worker: usize, hides: bool) -> Outcome {
        let mut others = std::mem::take(&mut self.relays[worker].sent);
        let mut exchange =
            Exchange { most: 1_000, may_claim: true, ..Exchange::new(DESTINATION, hours(CLAIM_LEASE)) };
        if let Some(Held::Rust(claim)) = self.claims.last() {
            let slot = Slot::of(claim.job_id().as_str());
            let own = others.extract_if(.., |key| slotted(key).slot == slot).max_by_key(slotted);
            exchange.done.push((claim, own.unwrap_or(EventKey { event_id: String::new(), send_round: 0 })));
            // It stands for the call, so that a success has one effect here too.
            let effect = sqlx::query("insert into effect select job_id from job where claimed_by = $1");
            effect.bind(claim.claimed_by()).execute(&self.db).await.unwrap();
        }
        exchange.settled = others.into_iter().map(|key| (key, hides.then(|| hours(POSTPONED + 1)))).collect();

        let mut exchanged = exchange.run(&self.db).await.unwrap();

        let completion = exchanged.completions.pop();
        exchanged.events.sort_by_key(|(key, _)| slotted(key));
        let mut received = Vec::new();
        for (key, content) in exchanged.events {
            received.push((slotted(&key), matches!(content, Content::Claimed(_))));
            self.relays[worker].sent.push(key);
            if let Content::Claimed(job) = content {
                self.claims.push(Held::Rust(job.claim));
            }
        }
        Outcome::Exchanged(completion, received)
    }
}
