//! Runs the transactions of a worker's jobs, each in its job's task.
//!
//! A job first needs one of the `permits`, which limit how much of the pool the jobs can take. With the service's pool, each
//! transaction takes a connection and gives it back, so that the pool's hooks run between jobs. With the worker's own, `spares` passes
//! connections from job to job. `sharing` runs several jobs in one transaction.

mod permits;
mod sharing;
mod spares;

use std::time::{Duration, Instant};

use tracing::warn;

pub(super) use self::permits::{Permit, Permits};
use self::sharing::Members;
use self::spares::Spares;
use super::leases::Hold;
use crate::Failure;
use crate::attempt::apply::{self, Transact};
use crate::attempt::host::Host;
use crate::attempt::session::Open;
use crate::attempt::transaction::{Aborted, Committed, SHARED_TIME_MAX, Transaction};
use crate::attempt::{Ready, Unfinished};
use crate::database::pool;
use crate::database::retries::Retries;
use crate::job::error::Obstacle;

const TOO_LONG: &str = "apply was stopped: at isolation levels above read committed, it is limited to ten lease periods; shorten \
    it, or raise `Worker::lease`";

pub(super) struct Transactions {
    pub permits: Permits,
    pub spares: Spares,
    members: Members,
}

impl Transactions {
    pub fn new(permits: Permits) -> Self {
        Self { permits, spares: Spares::default(), members: Members::default() }
    }

    /// Applies and completes a job in a transaction of its own.
    ///
    /// If the handler's `prepare` has done external work, a transient error must not waste that work, so the transaction is
    /// repeated. During an outage, or while the outbox's own rows are locked, there is no limit to that. If other locks block the
    /// transaction, it is repeated for the length of one lease.
    ///
    /// `permit` is the job's permit to use a connection, if it took one before its claim. Otherwise this function waits for one.
    pub async fn finish(
        &self,
        ready: &Ready<'_>,
        hold: &Hold,
        mut permit: Option<Permit>,
    ) -> Result<(), Unfinished> {
        let (mut retries, mut blocked_since, mut tries) = (Retries::lasting(Duration::MAX), None, 0);
        loop {
            tries += 1;
            let unfinished = match self.try_once(ready, hold, permit.take()).await {
                Err(unfinished) if unfinished.is_obstacle() && ready.attempt.has_prepared => unfinished,
                done => return done,
            };
            if unfinished.obstacle() == Some(Obstacle::Contention)
                && blocked_since.get_or_insert_with(Instant::now).elapsed() > hold.lease()
            {
                warn!(parent: &ready.attempt.span, tries, "other transactions have blocked apply for a whole lease period");
                return Err(unfinished);
            }
            if hold.pools().main.is_closed() || !retries.wait().await {
                return Err(unfinished);
            }
            hold.count("blocked");
        }
    }

    async fn try_once(
        &self,
        ready: &Ready<'_>,
        hold: &Hold,
        permit: Option<Permit>,
    ) -> Result<(), Unfinished> {
        let mut connection = self.connection(hold);
        let _permit = match permit {
            Some(permit) => permit,
            None => self.permit_for(ready, hold).await?,
        };
        let _timer = hold.in_database();
        apply::alone(&mut connection, hold, ready).await.map_err(|aborted| {
            aborted.reason().unwrap_or_else(|| Unfinished::Failed("apply", Failure::transient(TOO_LONG)))
        })
    }

    fn connection<'a>(&'a self, hold: &'a Hold) -> Connection<'a> {
        Connection { hold, spares: &self.spares, asked_at: Instant::now() }
    }

    async fn permit_for(&self, ready: &Ready<'_>, hold: &Hold) -> Result<Permit, Unfinished> {
        let permit = <dyn Host>::guard(hold, self.permits.take(hold.destination()));
        if ready.attempt.has_prepared { permit.await } else { hold.before_start(permit).await }
    }
}

/// Finds a connection for each transaction.
struct Connection<'a> {
    /// That of the transaction's first job.
    hold: &'a Hold,
    spares: &'a Spares,
    asked_at: Instant,
}

impl Transact for Connection<'_> {
    async fn transact(&mut self, transaction: Transaction<'_, '_>) -> Result<usize, Aborted> {
        let (hold, pools) = (self.hold, self.hold.pools());
        let transaction = transaction.with_settings(hold.settings()).chained(true);
        // A shared transaction is too short to need a longer lease.
        let is_shared = transaction.is_shared();
        let limit =
            if is_shared { SHARED_TIME_MAX } else { hold.before_transaction(transaction.mode()).await? };
        let begin = async {
            if let Some(open) = self.spares.take(&transaction, self.asked_at).await {
                return Ok(open);
            }
            Open::begin(pool::acquire(&pools.main).await?, transaction.beginning(), pools).await
        };
        let open = Box::pin(begin).await.map_err(Unfinished::blocked)?;
        hold.watch((!is_shared).then_some(open.backend));
        let mode = transaction.mode();
        let done = transaction.run(open, limit, hold).await;
        hold.watch(None);
        let Committed { jobs, next } = done?;
        if let Some(next) = next.filter(|_| pools.is_own) {
            self.spares.put(next, mode).await;
        }
        Ok(jobs)
    }
}
