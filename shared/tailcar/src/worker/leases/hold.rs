//! A worker's handle on one claim, which is also the [`Host`] of the job's attempt.
//!
//! It makes sure that no work starts on a lease that may have ended. It interrupts the attempt if the claim is lost, if the
//! transaction's backend has gone, or if the grace time of a shutdown is over.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use tokio::sync::{Notify, watch};

use super::{Held, renew};
use crate::attempt::Unfinished;
use crate::attempt::claim::{self, Claim, ClaimedJob};
use crate::attempt::end::{End, Outcome};
use crate::attempt::host::Host;
use crate::database::backend::Backend;
use crate::database::bounded_pool::BoundedPool;
use crate::database::pool::Pools;
use crate::process::telemetry::Chain;
use crate::worker::context::Context;
use crate::{Error, Failure, FinishMode};

/// The time limit of a transaction above read committed, in leases. A renewal during such a transaction would make its
/// completion fail with a serialization error. So the lease is extended for this long before the transaction begins.
const ISOLATED_LEASES: u32 = 10;

const TOO_LONG: &str =
    "above read committed it may take ten leases; run the finish statement first, or raise `Worker::lease`";
const SHUT_DOWN: &str = "it was stopped, because its worker shut down";

/// A claim that is renewed until this is dropped.
pub(in crate::worker) struct Hold {
    worker: Arc<Context>,
    claim: Claim,
    destination: &'static str,
    job_type: String,
    since: Instant,
    /// When the claim's response came. The check before the handler counts the claim's age from here. Otherwise each slow claim
    /// would cause one more statement.
    won_at: Instant,
    /// Becomes true if the transaction's backend has gone. The channel closes when the claim is lost.
    is_backend_gone: watch::Receiver<bool>,
    /// Notified when the attempt is over, but a lock keeps its outcome from being recorded.
    pub found_locked: Arc<Notify>,
}

impl Hold {
    /// Registers the claim for renewal. `since` must be from before the claim statement was sent, and so no later than the
    /// start of the lease.
    pub fn new(worker: &Arc<Context>, destination: &'static str, job: &ClaimedJob, since: Instant) -> Self {
        let (claim, (sender, is_backend_gone)) = (job.claim.clone(), watch::channel(false));
        let held = Held {
            claim: claim.clone(),
            since,
            certain_until: since + worker.leases.length / 2,
            is_completed: false,
            backend: None,
            stop_at: None,
            is_backend_gone: sender,
        };
        let mut all = worker.leases.held();
        if worker.leases.is_closing() {
            held.ask_to_stop();
        }
        all.insert(claim.claimed_by(), held);
        Self {
            worker: Arc::clone(worker),
            claim,
            destination,
            job_type: job.job_type.clone(),
            since,
            won_at: Instant::now(),
            found_locked: Arc::default(),
            is_backend_gone,
        }
    }

    pub fn lease(&self) -> Duration {
        self.worker.leases.length
    }

    /// Treats a transient failure during a shutdown as an interruption, if the handler has asked for its stop signal. The
    /// handler has then probably failed because it was told to stop, which should not cost the job an attempt.
    pub fn attribute_to_shutdown(&self, unfinished: Unfinished) -> Unfinished {
        match unfinished {
            Unfinished::Failed(_, Failure::Transient(source))
                if self.worker.leases.is_closing() && self.claim.stop().is_watched() =>
            {
                Unfinished::Stopped(format!("{SHUT_DOWN}: {}", Chain(&*source)))
            }
            unfinished => unfinished,
        }
    }

    /// Whether the lease is known to last a while longer.
    pub fn is_certain(&self) -> bool {
        self.worker
            .leases
            .held()
            .get(&self.claim.claimed_by())
            .is_some_and(|held| Instant::now() < held.certain_until)
    }

    pub fn settings(&self) -> &str {
        &self.worker.leases.settings
    }

    pub fn isolates(&self, mode: FinishMode) -> bool {
        mode.isolates().unwrap_or(self.worker.leases.server.isolates)
    }

    /// Extends the lease if the transaction needs that. Returns how long the transaction may take.
    pub async fn before_transaction(&self, mode: FinishMode) -> Result<Duration, Unfinished> {
        self.ensure_lease(self.isolates(mode)).await
    }

    pub async fn before_handler(&self) -> Result<(), Unfinished> {
        let isolates = self.worker.leases.isolating().contains(&self.job_type);
        self.ensure_lease(isolates).await?;
        claim::may_start(self, &self.claim, self.won_at.elapsed()).await
    }

    /// Waits for something that the handler needs. Fails if the job was cancelled or paused meanwhile, or the worker stops.
    pub async fn before_start<T>(
        &self,
        needed: impl Future<Output = Result<T, Unfinished>>,
    ) -> Result<T, Unfinished> {
        let began = Instant::now();
        let needed = tokio::select! {
            biased;
            needed = needed => needed?,
            () = self.worker.leases.until_closing() => return Err(Unfinished::Skipped("not started: its worker shut down")),
        };
        claim::may_start(self, &self.claim, began.elapsed()).await.map(|()| needed)
    }

    /// Has the renewer interrupt the attempt if `backend` ends. `None` ends that watch.
    pub fn watch(&self, backend: Option<Backend>) {
        if let Some(held) = self.worker.leases.held().get_mut(&self.claim.claimed_by()) {
            held.backend = backend;
            held.is_backend_gone.send_replace(false);
        }
    }

    /// Makes sure that nothing starts on a lease that has ended. Returns how long the work may take.
    async fn ensure_lease(&self, isolates: bool) -> Result<Duration, Unfinished> {
        if isolates {
            let limit = self.lease() * ISOLATED_LEASES;
            return self.extend(limit + self.lease()).await.map(|()| limit);
        }
        if !self.is_certain() {
            self.extend(self.lease()).await?;
        }
        Ok(Duration::MAX)
    }

    async fn extend(&self, lease: Duration) -> Result<(), Unfinished> {
        let claims = std::slice::from_ref(&self.claim);
        let kept = self.worker.statements.run(async |db| renew(db, claims, lease, lease).await).await;
        if kept.map_err(Unfinished::blocked)?.is_empty() { Err(Unfinished::Lost) } else { Ok(()) }
    }
}

impl Host for Hold {
    fn pools(&self) -> &Pools {
        &self.worker.pools
    }

    fn destination(&self) -> &'static str {
        self.destination
    }

    fn interruption(&self) -> BoxFuture<'_, Unfinished> {
        let (mut is_gone, mut is_over) =
            (self.is_backend_gone.clone(), self.worker.leases.is_over.subscribe());
        Box::pin(async move {
            tokio::select! {
                biased;
                gone = is_gone.wait_for(|is_gone| *is_gone) => gone.map_or(Unfinished::Lost, |_| Unfinished::BackendGone),
                _ = is_over.wait_for(|is_over| *is_over) => Unfinished::Stopped(SHUT_DOWN.to_owned()),
            }
        })
    }

    fn statements(&self) -> BoundedPool {
        self.worker.statements.clone()
    }

    fn end<'a>(&'a self, claim: &'a Claim, end: End, why: &'a str) -> BoxFuture<'a, Result<Outcome, Error>> {
        Box::pin(self.worker.recorder.record(claim, end, why, &self.found_locked))
    }

    /// If a renewal can have caused the conflict, jobs of this type get a long lease beforehand from now on.
    fn avoid_conflict(&self) -> Result<(), &'static str> {
        let lasted = self.since.elapsed();
        if lasted >= self.lease() / 3 {
            self.worker.leases.isolating().insert(self.job_type.clone());
        }
        if lasted < self.lease() * ISOLATED_LEASES { Ok(()) } else { Err(TOO_LONG) }
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        self.worker.leases.held().remove(&self.claim.claimed_by());
    }
}
