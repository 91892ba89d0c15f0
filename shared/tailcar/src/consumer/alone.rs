//! Runs the jobs that must run alone, one after another, after the rest of their batch. These are mainly jobs whose last
//! attempt ended without a result, and so may have killed its process. If such a job kills the process again, no other job
//! loses an attempt. Nor can another job's crash use up its last attempt. Jobs with large payloads run alone too, so that the
//! function holds only one of those payloads at a time.
//!
//! Each job is claimed just before it runs, and only if there is enough time for it. Otherwise it waits until SQS delivers its
//! message again.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use tracing::warn;

use super::batch::{Batch, Decided};
use super::delivery::{Delivery, Next};
use crate::attempt::answer::MessageAction;
use crate::attempt::claim;
use crate::attempt::host::Host;
use crate::process::telemetry::Chain;

impl<'d> Batch<'d> {
    /// Runs the jobs of `deliveries` one by one. `needed` is the time that the rest of the batch has taken, which serves as an
    /// estimate of how long each will take.
    pub(super) async fn run_each_alone(
        &self,
        deliveries: Vec<&'d Delivery>,
        mut needed: Duration,
    ) -> Vec<Decided<'d>> {
        if !deliveries.is_empty() && !self.has_room_for(needed) {
            self.engine.solo_jobs_go_first.store(true, Ordering::Relaxed);
        }
        let mut decided = Vec::new();
        for delivery in deliveries {
            let began = Instant::now();
            let action = if self.has_room_for(needed) {
                self.run_alone(delivery).await
            } else {
                MessageAction::next_turn(delivery.receives)
            };
            decided.push((delivery, action));
            needed = needed.max(began.elapsed());
        }
        decided
    }

    fn has_room_for(&self, needed: Duration) -> bool {
        self.time_left.allows(self.engine.limits.start_time_min) && self.deadline.has_room_for(needed)
    }

    async fn run_alone(&self, delivery: &'d Delivery) -> MessageAction {
        let Ok(asked) = &delivery.asked else { return MessageAction::Keep };
        let claim = claim::claim_suspect(&self.engine.db, self.destination(), asked, self.lease());
        match self.tally.timed(claim).await.map(|answered| self.next(delivery, answered)) {
            Ok(Next::Run(job)) => self
                .work(vec![(delivery, *job)])
                .await
                .pop()
                .map_or(MessageAction::Keep, |(_, action)| action),
            Ok(Next::Respond(action)) => action,
            Ok(Next::RunAlone) => MessageAction::Keep,
            Err(error) => {
                warn!(job.id = %asked.job_id, error = %Chain(&error), "the job was not claimed");
                self.tally.count("claim");
                self.tally.count("unknown");
                MessageAction::after_outage(delivery.receives)
            }
        }
    }
}
