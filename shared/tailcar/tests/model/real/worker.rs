//! A worker's exchange.

use tailcar::worker::source::exchange::{Content, Exchange};

use super::relay::slotted;
use super::{CLAIM_LEASE, Held, POSTPONED, Real};
use crate::model::outcome::Outcome;
use crate::model::subject::{DESTINATION, hours};

impl Real {
    pub(super) async fn exchange(&mut self, worker: usize, hides: bool) -> Outcome {
        let others = std::mem::take(&mut self.relays[worker].sent);
        let mut exchange =
            Exchange { most: 1_000, may_claim: true, ..Exchange::new(DESTINATION, hours(CLAIM_LEASE)) };
        if let Some(Held::Rust(claim)) = self.claims.last() {
            exchange.done.push(claim);
            // It stands for the call, so that a success has one effect here too.
            let effect = sqlx::query("insert into effect select job_id from outbox where claimed_by = $1");
            effect.bind(claim.claimed_by()).execute(&self.db).await.unwrap();
        }
        exchange.hidden =
            others.into_iter().filter(|_| hides).map(|key| (key, hours(POSTPONED + 1))).collect();
        // A lease that has run out under a lock is moved. That has its own tests, so here the traces of past locks are removed.
        sqlx::query("update outbox set lease_until = lease_until").execute(&self.db).await.unwrap();

        let mut exchanged = exchange.run(&self.db).await.unwrap();

        let completion = exchanged.completions.pop();
        exchanged.events.sort_by_key(|(key, _)| slotted(key, 0));
        let mut received = Vec::new();
        for (key, content) in exchanged.events {
            let generation = match &content {
                Content::Claimed(job) => job.claim.redrive_generation(),
                Content::Taken { asked, .. } => asked.redrive_generation,
            };
            received.push((slotted(&key, generation), matches!(content, Content::Claimed(_))));
            self.relays[worker].sent.push(key);
            if let Content::Claimed(job) = content {
                self.claims.push(Held::Rust(job.claim));
            }
        }
        Outcome::Exchanged(completion, received)
    }
}
