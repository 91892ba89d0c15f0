//! Waits for what a job needs beyond the usual offer, and then claims that one job.

use std::slice;
use std::time::{Duration, Instant};

use sqlx::PgConnection;
use tokio::sync::SemaphorePermit;
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::offer::{Need, Needs};
use super::suspects::{self, ExclusionGuard, LAST_ATTEMPTS_LEASES};
use super::{Claims, Taken, Unclaimed, solo};
use crate::Error;
use crate::attempt::answer::MessageAction;
use crate::attempt::claim::{self, Answered};
use crate::worker::transactions::Permit;

/// The longest text of a payload.
const PAYLOAD_TEXT_MAX: u32 = 2 << 20;

/// What a job has waited for before its claim, and keeps while it runs.
#[derive(Default)]
pub(in crate::worker) struct Reserved<'a> {
    pub permit: Option<Permit>,
    payload_bytes: Option<SemaphorePermit<'a>>,
    _process: Option<SemaphorePermit<'a>>,
}

impl Claims {
    /// Waits for what an unclaimed job needs, and then claims it, or another with the same needs. Its message, if it has one, has
    /// been delivered `receives` times.
    pub async fn claim_alone(
        &self,
        mut unclaimed: Unclaimed,
        receives: u32,
    ) -> Result<(Taken, Reserved<'_>), Error> {
        let reserved = tokio::select! {
            biased;
            () = self.worker.leases.until_closing() => Err(Duration::ZERO),
            reserved = self.reserve(&unclaimed, receives) => reserved,
        };
        let (mut reserved, exclusion) = match reserved {
            Ok(reserved) => reserved,
            Err(wait) => {
                unclaimed.search.iter_mut().for_each(|search| search.give_up_for(wait));
                return Ok((Taken::Answered(MessageAction::keep_for(wait)), Reserved::default()));
            }
        };
        let since = Instant::now();
        let claim = async |db: &mut PgConnection| self.claim_reserved(db, &mut unclaimed).await;
        let job = match self.worker.statements.run(claim).await? {
            Some(Answered { job: Some(job), .. }) => job,
            Some(Answered { answer, wait, .. }) => {
                return Ok((Taken::Answered(answer.action(wait, receives)), Reserved::default()));
            }
            None => return Ok((Taken::Answered(MessageAction::Keep), Reserved::default())),
        };
        if unclaimed.needs.has(Need::Suspect) {
            self.worker.exclusion.name_suspect(job.claim.job_id());
            warn!(
                job.id = %job.claim.job_id(),
                "the job may kill its process; other suspect jobs and final attempts will wait until it finishes"
            );
        }
        // Only now is the payload's size known.
        if let Some(bytes) = &mut reserved.payload_bytes {
            drop(bytes.split(bytes.num_permits().saturating_sub(job.payload.len())));
        }
        Ok((self.hold_with(job, since, exclusion), reserved))
    }

    /// Waits for what the job needs. If that takes too long, it returns when to try again.
    async fn reserve(
        &self,
        unclaimed: &Unclaimed,
        receives: u32,
    ) -> Result<(Reserved<'_>, ExclusionGuard), Duration> {
        let (Unclaimed { job, job_type, needs, .. }, lease) = (unclaimed, self.worker.leases.length);
        let solo = self.solo.as_ref().filter(|_| needs.has(Need::Process));
        // The wait is random, so that jobs which gave up together come back one by one.
        let later = solo.map_or(lease / 3, |_| solo::POSTPONEMENT).mul_f64(0.5 + fastrand::f64());
        let later = later.max(MessageAction::next_turn(receives).wait().unwrap_or_default());

        self.wait_for_takeover(needs).await?;
        let process = match solo {
            Some(solo) => Some(solo.reserve(lease / 3).await.ok_or(later)?),
            None => None,
        };
        // Memory is reserved before the locks below are taken. Otherwise a job that only waits for memory would hold those locks,
        // and block other jobs.
        let bytes = if needs.has(Need::Memory) { PAYLOAD_TEXT_MAX } else { 0 };
        let payload_bytes =
            timeout(lease, self.large_bytes.acquire_many(bytes)).await.map_err(|_| later)?.ok();
        let exclusion = self.worker.exclusion.enter(&job.job_id, needs, lease / 3).await.ok_or(later)?;
        let mut permit = None;
        if needs.has(Need::Connection) || needs.has(Need::Handler) && self.router.is_transaction(job_type) {
            let take = self.worker.transactions.permits.take(self.router.destination);
            permit = Some(timeout(lease * LAST_ATTEMPTS_LEASES, take).await.map_err(|_| later)?);
        }
        // A stall of the database during these waits may have kept the job's own worker from renewing its lease.
        match self.until_takeover(needs) {
            Duration::ZERO => Ok((Reserved { permit, payload_bytes, _process: process }, exclusion)),
            wait => Err(wait),
        }
    }

    /// Waits until this worker may take over the job of a crashed one, if it has started too recently for that. It would otherwise
    /// use all its concurrency for new jobs. If those run for long, or if this worker crashes too, the job would never run.
    async fn wait_for_takeover(&self, needs: &Needs) -> Result<(), Duration> {
        let (leases, mut slot) = (&self.worker.leases, None);
        while let wait = self.until_takeover(needs)
            && !wait.is_zero()
        {
            slot = slot.or_else(|| self.takeover_slots.try_acquire().ok());
            if slot.is_none() || !leases.is_new() || needs.has(Need::Culprit) {
                return Err(wait);
            }
            sleep(wait).await;
        }
        Ok(())
    }

    fn until_takeover(&self, needs: &Needs) -> Duration {
        if needs.has(Need::Takeover) {
            suspects::until_takeover(&self.worker.leases, needs.has(Need::Culprit))
        } else {
            Duration::ZERO
        }
    }

    /// Claims a job for which all its needs are reserved. Returns `None` if a search has found none.
    async fn claim_reserved(
        &self,
        db: &mut PgConnection,
        unclaimed: &mut Unclaimed,
    ) -> Result<Option<Answered>, Error> {
        let Unclaimed { job, needs, search, .. } = unclaimed;
        let (destination, offer) = (self.router.destination, self.offer(needs.clone()));
        if let Some(search) = search.as_mut().filter(|_| !needs.has(Need::Handler)) {
            return search.claim_first(db, &self.worker.leases, destination, &offer).await;
        }
        // Whether this worker has a handler depends on the job, so it cannot take just any.
        let mut answered = None;
        if needs.has(Need::Handler) {
            answered = claim::refuse_without_handler(db, &*self.router, job).await?;
        }
        if answered.is_none() {
            answered = self.claim_offered(db, slice::from_ref(job), &offer, search.is_some()).await?.pop();
        }
        // An offer of nothing claims no such job, and only finds the next ones. If that fails, the search ends.
        if let Some(search) = search {
            drop(
                search.claim_first(db, &self.worker.leases, destination, &self.offer(Needs::default())).await,
            );
        }
        Ok(answered)
    }
}
