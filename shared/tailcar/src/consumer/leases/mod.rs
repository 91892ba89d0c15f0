//! The claims that a worker holds. Lambda claims a job for its whole invocation; a worker claims it briefly, and
//! renews that for as long as the job runs.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use sqlx::types::Uuid;
use sqlx::{PgConnection, PgExecutor, PgPool};
use tokio::sync::{Semaphore, SemaphorePermit, watch};

use super::FinishMode;
use super::attempt::Undone;
use super::claim::{Claim, ClaimedJob};
use super::finish::confirm;
use crate::Error;
use crate::fault::FaultPoint;
use crate::job::values::interval;

/// The time for a transaction above read committed, in leases. A renewal would fail it, so it gets them beforehand.
const ISOLATED_LEASES: u32 = 10;
/// As in a stack.
const IDLE_MIN: Duration = Duration::from_secs(30);

/// Extends each claim to `lease` from now, if it ends within `if_less_than`. Returns the `claimed_by` of those that
/// still hold their job, also if their lease had ended.
pub async fn renew(
    db: impl PgExecutor<'_>,
    claims: &[Claim],
    lease: Duration,
    if_less_than: Duration,
) -> Result<Vec<Uuid>, Error> {
    let job_ids: Vec<_> = claims.iter().map(|claim| claim.job_id().as_str()).collect();
    let holders: Vec<_> = claims.iter().map(Claim::claimed_by).collect();
    let held = sqlx::query_scalar!(
        r#"
        -- leases::renew
        select tailcar_outbox.tailcar_renew($1, $2, $3, $4) as "claimed_by!"
        "#,
        &job_ids as &[&str],
        &holders,
        interval(lease),
        interval(if_less_than),
    )
    .fetch_one(db)
    .fault_point("leases::renew")
    .await?;
    Ok(held)
}

/// What a worker's transactions have to know of their server.
#[derive(Clone, Copy)]
pub(crate) struct Server {
    /// Its default is above read committed.
    pub isolates: bool,
    /// It can notice within a statement that the client has gone.
    pub checks_clients: bool,
}

pub(crate) struct Leases {
    pub length: Duration,
    server: Server,
    /// Keeps the jobs' transactions from taking all of the service's connections.
    transactions: Semaphore,
    held: Mutex<HashMap<Uuid, Held>>,
    /// The job types whose own transactions a renewal has failed. Their handlers declare no isolation level.
    isolating: Mutex<HashSet<String>>,
    is_closing: AtomicBool,
    is_over: watch::Sender<bool>,
}

struct Held {
    claim: Claim,
    since: Instant,
    /// Its handler has completed the job, and may run to its end.
    is_completed: bool,
    /// Dropped when the claim is lost.
    _is_held: watch::Sender<()>,
}

impl Leases {
    pub fn new(length: Duration, server: Server, transactions: usize) -> Self {
        let transactions = Semaphore::new(transactions);
        Self {
            length,
            server,
            transactions,
            held: Mutex::default(),
            isolating: Mutex::default(),
            is_closing: AtomicBool::new(false),
            is_over: watch::Sender::new(false),
        }
    }

    /// How often to [`renew`](Self::renew), and so how soon a cancellation stops its handler.
    pub fn interval(&self) -> Duration {
        (self.length / 6).min(Duration::from_secs(1))
    }

    /// The claims that [`renew`](Self::renew) should look at. Most jobs end before that.
    pub fn lasting(&self) -> Vec<Claim> {
        let held = self.held();
        held.values()
            .filter(|held| !held.is_completed && held.since.elapsed() >= self.interval())
            .map(|held| held.claim.clone())
            .collect()
    }

    /// Renews those of `claims` that have used a third of their lease, and stops the handlers of those that are lost.
    pub async fn renew(&self, db: &mut PgConnection, claims: &[Claim]) -> Result<(), Error> {
        let kept = renew(&mut *db, claims, self.length, self.length * 2 / 3).await?;
        let ended = || claims.iter().filter(|claim| !kept.contains(&claim.claimed_by()));
        let delegated: Vec<_> = ended().filter(|claim| claim.delegation().is_taken()).collect();
        let done = if delegated.is_empty() { Vec::new() } else { confirm(db, &delegated).await? };
        let mut held = self.held();
        for holder in ended().map(Claim::claimed_by) {
            if done.contains(&holder) {
                held.entry(holder).and_modify(|held| held.is_completed = true);
            } else {
                held.remove(&holder);
            }
        }
        Ok(())
    }

    /// From now on no job is to be claimed.
    pub fn close(&self) {
        self.is_closing.store(true, Ordering::Relaxed);
    }

    pub fn is_closing(&self) -> bool {
        self.is_closing.load(Ordering::Relaxed)
    }

    /// Stops every handler, and has its job given back.
    pub fn end(&self) {
        self.is_over.send_replace(true);
    }

    pub(super) fn hold(&self, job: &ClaimedJob) -> Hold<'_> {
        let (is_held, loss) = watch::channel(());
        let (claim, since) = (job.claim.clone(), Instant::now());
        let held = Held { claim: claim.clone(), since, is_completed: false, _is_held: is_held };
        self.held().insert(claim.claimed_by(), held);
        Hold { leases: self, claim, job_type: job.job_type.clone(), since, loss }
    }

    fn isolating(&self) -> MutexGuard<'_, HashSet<String>> {
        self.isolating.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn held(&self) -> MutexGuard<'_, HashMap<Uuid, Held>> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A claim that is renewed until this is dropped.
pub(super) struct Hold<'a> {
    leases: &'a Leases,
    claim: Claim,
    job_type: String,
    since: Instant,
    loss: watch::Receiver<()>,
}

impl Hold<'_> {
    /// Runs `work`, unless there is a `hold` and its claim is lost or its worker ends first.
    pub async fn guard<T>(hold: Option<&Self>, work: impl Future<Output = T>) -> Result<T, Undone> {
        let Some(hold) = hold else { return Ok(work.await) };
        let (mut loss, mut is_over) = (hold.loss.clone(), hold.leases.is_over.subscribe());
        tokio::select! {
            biased;
            value = work => Ok(value),
            _ = loss.changed() => Err(Undone::Lost),
            _ = is_over.wait_for(|is_over| *is_over) => Err(Undone::Stopped),
        }
    }

    pub async fn turn_for_transaction(&self) -> Result<SemaphorePermit<'_>, Undone> {
        Self::guard(Some(self), self.leases.transactions.acquire()).await?.map_err(Undone::blocked)
    }

    /// Returns how long the transaction may take.
    pub async fn before_transaction(
        &self,
        db: &mut PgConnection,
        mode: FinishMode,
    ) -> Result<Duration, Undone> {
        if !mode.isolates().unwrap_or(self.leases.server.isolates) {
            return Ok(Duration::MAX);
        }
        self.extend(db).await
    }

    /// Does the same for a handler that is known to need it for a transaction of its own.
    pub async fn before_handler(&self, db: &PgPool) -> Result<(), Undone> {
        if self.leases.isolating().contains(&self.job_type) {
            self.extend(db).await?;
        }
        Ok(())
    }

    /// For a handler whose own transaction has met a concurrent update. If that can have been a renewal, the jobs of its type
    /// get their leases beforehand from now on. Returns `false` if it took too long even for those.
    pub fn spare_next_attempt(&self) -> bool {
        let (lasted, length) = (self.since.elapsed(), self.leases.length);
        // The first renewal comes after a third, but the lease began before this hold.
        if lasted >= length / 4 {
            self.leases.isolating().insert(self.job_type.clone());
        }
        lasted < length * ISOLATED_LEASES
    }

    /// Returns for how long no renewal is needed.
    async fn extend(&self, db: impl PgExecutor<'_>) -> Result<Duration, Undone> {
        let limit = self.leases.length * ISOLATED_LEASES;
        let lease = limit + self.leases.length;
        let kept =
            renew(db, std::slice::from_ref(&self.claim), lease, lease).await.map_err(Undone::blocked)?;
        if kept.is_empty() { Err(Undone::Lost) } else { Ok(limit) }
    }

    /// Has the server end the transaction, and so free its locks, if this worker freezes, dies or stops the handler.
    pub fn preamble(&self) -> String {
        let idle_max = self.leases.length.max(IDLE_MIN).as_millis();
        let check = if self.leases.server.checks_clients {
            "set local client_connection_check_interval = '1s';"
        } else {
            ""
        };
        format!("set local idle_in_transaction_session_timeout = {idle_max}; {check}")
    }
}

impl Drop for Hold<'_> {
    fn drop(&mut self) {
        self.leases.held().remove(&self.claim.claimed_by());
    }
}
