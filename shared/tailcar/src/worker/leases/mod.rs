//! The claims that a worker holds, and their renewal.
//!
//! In Lambda a job is claimed for the whole invocation. A worker claims it for a short lease, and renews that for as long as
//! the job runs. So a job may take any time, and is still taken over soon after a crash.
//!
//! `Leases` lists the claims. Each job's task has a `Hold`, which keeps its claim in that list, and interrupts the attempt if
//! the claim is lost. The `renewer` is a thread that renews the listed claims and writes the `heartbeat`. `contact` records for
//! how long that has worked without a break.

mod contact;
mod heartbeat;
mod hold;
pub(super) mod renewer;

use std::collections::{HashMap, HashSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use chrono::{DateTime, Utc};
use sqlx::types::Uuid;
use sqlx::{PgConnection, PgExecutor};
use tokio::sync::watch;

use self::contact::Contact;
pub(super) use self::heartbeat::Heartbeat;
pub(super) use self::hold::Hold;
use crate::Error;
use crate::attempt::claim::Claim;
use crate::attempt::finish::confirm;
use crate::database::backend::Backend;
use crate::fault::FaultPoint;
use crate::job::values::interval;

/// The lower bound of `idle_in_transaction_session_timeout` for a job's transaction. The timeout is normally the length of the
/// lease. With this bound, a short lease does not break a handler that works in Lambda, where the timeout is 30 s.
const IDLE_MIN: Duration = Duration::from_secs(30);
/// After the database has restarted or failed over, a handler that runs its own transaction may hang on a dead connection. It
/// gets this many lease lengths to end by itself, and is then stopped.
const AFTER_RESTART_LEASES: u32 = 3;

/// Extends the lease of each claim to `lease` from now, if less than `if_less_than` is left of it. Returns the `claimed_by`
/// tokens of the claims that still hold their job. A claim whose lease has ended still holds its job until somebody takes the job
/// over.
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

/// Extends one claim's lease to `lease` from now, and returns whether the claim still holds its job. Returns `None` if the job is
/// locked, in which case [`renew`] would leave the lease as it is without saying so.
async fn renew_unless_locked(
    db: &mut PgConnection,
    claim: &Claim,
    lease: Duration,
) -> Result<Option<bool>, Error> {
    let held = sqlx::query_scalar!(
        r#"
        -- leases::renew
        select tailcar_outbox.tailcar_renew(array[$1], array[$2::uuid], $3, $3) as "claimed_by!"
          from (select from tailcar_outbox.outbox where job_id = $1 for no key update skip locked) as locked
        "#,
        claim.job_id().as_str(),
        claim.claimed_by(),
        interval(lease),
    )
    .fetch_optional(db)
    .fault_point("leases::renew")
    .await?;
    Ok(held.map(|held| !held.is_empty()))
}

/// The facts about the PostgreSQL server that a worker reads at its start, and on which its transactions depend.
#[derive(Clone, Copy)]
pub(crate) struct Server {
    pub started_at: DateTime<Utc>,
    /// Whether the default isolation level is above read committed.
    pub isolates: bool,
    /// Whether the server can notice during a statement that the client has gone.
    pub checks_clients: bool,
}

impl Server {
    /// Returns the `SET LOCAL` statements for a job's transaction. They make the server end the transaction, and so free its
    /// locks, if this worker freezes, dies or stops the handler.
    fn settings(self, lease: Duration) -> String {
        let idle_max = lease.max(IDLE_MIN).as_millis();
        let check =
            if self.checks_clients { "set local client_connection_check_interval = '1s';" } else { "" };
        format!("set local idle_in_transaction_session_timeout = {idle_max}; {check}")
    }
}

pub(crate) struct Leases {
    pub length: Duration,
    /// Tells for how long this worker's heartbeats have succeeded without a break. Other workers could renew their leases during
    /// that time too, so one that has not done so is probably dead.
    contact: Contact,
    created_at: Instant,
    pub server: Server,
    /// The statements with which each job's transaction begins.
    settings: String,
    held: Mutex<HashMap<Uuid, Held>>,
    /// The job types whose handlers run their own transaction, and have had a serialization failure that a lease renewal may have
    /// caused. The worker cannot see those handlers' isolation level, so it learns from the failure. Later jobs of these types
    /// get a long lease before they start, which needs no renewal while they run.
    isolating: Mutex<HashSet<String>>,
    /// Set when the worker begins to stop.
    is_closing: watch::Sender<bool>,
    /// Set when the grace time of a shutdown is over, so that the handlers which still run have to be stopped.
    is_over: watch::Sender<bool>,
}

/// What the thread that renews leases knows about one claim.
struct Held {
    claim: Claim,
    since: Instant,
    /// Until this time, at least a third of the lease is known to be left, so work may start without extending the lease first.
    certain_until: Instant,
    /// When the database last confirmed the claim, by granting or renewing it.
    confirmed_at: Instant,
    /// Whether the handler has completed the job itself. It may then run to its end, although the claim is gone.
    is_completed: bool,
    /// The PostgreSQL server process that runs the job's transaction, while there is one.
    backend: Option<Backend>,
    /// The time at which to stop the handler. It is set if the database has restarted or failed over while the handler may have
    /// been in a transaction of its own, since the handler may then hang on a dead connection.
    stop_at: Option<Instant>,
    /// Sending `true` tells the job's task that the server no longer has the connection of its transaction. Dropping this sender
    /// tells the task that its claim is lost.
    is_backend_gone: watch::Sender<bool>,
}

impl Held {
    /// Sets the signal that asks the handler to stop early, because the worker is shutting down. A job that is allowed only one
    /// attempt is not asked, since stopping would make it DEAD. It may run until the shutdown's grace time is over.
    fn ask_to_stop(&self) {
        if !self.claim.is_only_attempt() {
            self.claim.stop().set();
        }
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.claim.stop().set();
    }
}

impl Leases {
    pub fn new(length: Duration, server: Server) -> Self {
        Self {
            length,
            server,
            settings: server.settings(length),
            contact: Contact::default(),
            created_at: Instant::now(),
            held: Mutex::default(),
            isolating: Mutex::default(),
            is_closing: watch::Sender::new(false),
            is_over: watch::Sender::new(false),
        }
    }

    /// How often to [`renew`](Self::renew), and so how soon a cancellation stops its handler.
    pub fn interval(&self) -> Duration {
        (self.length / 6).min(Duration::from_secs(1))
    }

    /// Returns for how long this worker's heartbeats have succeeded without a break, which shows that workers could renew their
    /// leases. A gap of under half a lease does not count as a break: leases are renewed after a third of their time, so such a
    /// gap lets none expire.
    pub fn renewable_for(&self) -> Duration {
        self.contact.uninterrupted_for(self.length / 2)
    }

    /// Whether a claim has gone without a renewal for a whole lease, so that other workers may take its job over.
    pub fn is_overdue(&self) -> bool {
        self.held().values().any(|held| !held.is_completed && held.confirmed_at.elapsed() > self.length)
    }

    /// Whether the worker has started less than a lease ago.
    pub fn is_new(&self) -> bool {
        self.created_at.elapsed() < self.length
    }

    /// Returns how long to wait before a running job's message is hidden from other workers for another lease. The wait is about
    /// a third of a lease. It ends at the same instants for all jobs, so that one statement hides all their messages.
    pub fn until_hiding(&self) -> Duration {
        let (period, least) = (self.length / 3, self.length / 6);
        least + period.mul_f64(1.0 - (self.created_at.elapsed() + least).div_duration_f64(period).fract())
    }

    /// Returns the claims that have been held for at least one renewal interval, oldest first. Only these need to be passed to
    /// [`renew`](Self::renew). Most jobs end sooner, and so cost no renewal.
    pub fn long_running(&self) -> Vec<Claim> {
        let held = self.held();
        let mut long_running: Vec<_> = held
            .values()
            .filter(|held| !held.is_completed && held.since.elapsed() >= self.interval())
            .collect();
        long_running.sort_by_key(|held| held.since);
        long_running.into_iter().map(|held| held.claim.clone()).collect()
    }

    /// Renews those of `claims` that have used a third of their lease, and stops the handlers of those that are lost.
    pub async fn renew(&self, db: &mut PgConnection, claims: &[Claim]) -> Result<(), Error> {
        let certain_until = Instant::now() + self.length / 3;
        let kept = HashSet::from_iter(renew(&mut *db, claims, self.length, self.length * 2 / 3).await?);
        for holder in &kept {
            if let Some(held) = self.held().get_mut(holder) {
                (held.certain_until, held.confirmed_at) = (certain_until, Instant::now());
            }
        }

        // A claim that was not renewed is usually lost, and removing it from `held` stops its handler. But a claim also ends when
        // its handler completes the job in a transaction of its own, and that handler may run on. So the database is asked which
        // of the ended claims have completed their job.
        let ended = || claims.iter().filter(|claim| !kept.contains(&claim.claimed_by()));
        let delegated: Vec<_> = ended().filter(|claim| claim.delegation().is_taken()).collect();
        let done = if delegated.is_empty() { Vec::new() } else { confirm(&mut *db, &delegated).await? };
        for holder in ended().map(Claim::claimed_by) {
            let mut held = self.held();
            if done.contains(&holder) {
                held.entry(holder).and_modify(|held| held.is_completed = true);
            } else {
                held.remove(&holder);
            }
        }
        self.stop_overdue_handlers();
        self.check_backends(db, &kept).await
    }

    /// Sets a deadline for each handler that may have been in a transaction of its own when the database restarted or failed
    /// over. Those are the handlers that had asked for the SQL statement which completes their job.
    ///
    /// Such a handler may hang on a dead connection. The worker cannot inspect the handler's connection, so it can only limit the
    /// time. A job that is allowed only one attempt gets no deadline, since stopping it would make it DEAD.
    fn set_deadlines_after_restart(&self, server_changed_at: Instant) {
        for held in self.held().values_mut().filter(|held| !held.claim.is_only_attempt()) {
            if held.claim.delegation().taken_at().is_some_and(|at| at < server_changed_at) {
                held.stop_at.get_or_insert(Instant::now() + self.length * AFTER_RESTART_LEASES);
            }
        }
    }

    fn stop_overdue_handlers(&self) {
        for held in self.held().values().filter(|held| !held.is_completed) {
            if held.stop_at.is_some_and(|at| at <= Instant::now()) {
                held.is_backend_gone.send_replace(true);
            }
        }
    }

    /// Interrupts each attempt whose transaction ran in a PostgreSQL server process that no longer exists. The attempt's own task
    /// cannot detect that, because to the client a lost connection looks the same as a slow statement.
    async fn check_backends(&self, db: &mut PgConnection, holders: &HashSet<Uuid>) -> Result<(), Error> {
        let backends: Vec<_> = holders.iter().filter_map(|holder| self.held().get(holder)?.backend).collect();
        if backends.is_empty() {
            return Ok(());
        }
        let gone = Backend::gone(db, backends).await?;
        for held in
            self.held().values().filter(|held| held.backend.is_some_and(|backend| gone.contains(&backend)))
        {
            held.is_backend_gone.send_replace(true);
        }
        Ok(())
    }

    /// Begins the shutdown: no further job is to be claimed, and the handlers are asked to stop.
    pub fn close(&self) {
        self.is_closing.send_replace(true);
        self.held().values().for_each(Held::ask_to_stop);
    }

    pub fn is_closing(&self) -> bool {
        *self.is_closing.borrow()
    }

    pub async fn until_closing(&self) {
        drop(self.is_closing.subscribe().wait_for(|is_closing| *is_closing).await);
    }

    /// Ends the grace time of a shutdown: every handler that still runs is stopped, and its job is released for another worker.
    pub fn end(&self) {
        self.is_over.send_replace(true);
    }

    fn isolating(&self) -> MutexGuard<'_, HashSet<String>> {
        self.isolating.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn held(&self) -> MutexGuard<'_, HashMap<Uuid, Held>> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
