//! Keeps the database *login*, which is the server's address with the credentials, current in a process that runs for days. In
//! that time, tokens expire, passwords change, and a failover may move the server.
//!
//! sqlx has no hook that runs before it connects. So a [`Keeper`] gives the pools a new login when the old login's lifetime
//! is over, and when a connection has failed. The keeper leaves open connections alone, and opens none of its own while all
//! is well.
//!
//! A process has one login, which comes from its environment. Failures and their cause are therefore recorded in statics, for
//! the whole process. So code that has only a `PgPool`, and no keeper, can still report a failure or show why the login
//! fails.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use sqlx::postgres::PgConnectOptions;
use sqlx::{ConnectOptions, Connection, PgConnection, PgPool};
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::pool::{self, Pools};
use crate::job::Backoff;
use crate::process::Failed;
use crate::process::telemetry::Chain;

const TICK: Duration = Duration::from_secs(1);
/// How long a test of the database login waits for the server. A server that has vanished never answers.
const CHECK_TIME: Duration = Duration::from_secs(5);
/// The pauses between attempts to log in during an outage. They grow, since fetching the credentials anew may take seconds of
/// CPU, as when Django has to be imported to read them from its settings.
const PAUSES: Backoff = Backoff { base: Duration::from_secs(1), cap: Duration::from_secs(10) };
/// The pause after a test of the database login that found nothing wrong. Each failure to get a connection asks for such a test,
/// so a pool that is merely busy would otherwise cause one every second.
const QUIET_TIME: Duration = Duration::from_secs(4);

static FAILURES: AtomicU64 = AtomicU64::new(0);
static TROUBLE: Mutex<Option<String>> = Mutex::new(None);

/// Reports that a connection could not be opened, or has reached a read-only server. The process's `Keeper` then tests the
/// database's address and credentials, and fetches new ones if they do not work.
pub fn report_failure() {
    FAILURES.fetch_add(1, Ordering::Relaxed);
}

/// Returns why this process cannot log in, or `None` if the last check found no fault with the login. A mere outage of the
/// database is no such fault.
pub(crate) fn trouble() -> Option<String> {
    TROUBLE.lock().unwrap_or_else(PoisonError::into_inner).clone()
}

/// Whether the server has refused the user or the password.
pub fn is_refused(error: &sqlx::Error) -> bool {
    let code = error.as_database_error().and_then(sqlx::error::DatabaseError::code);
    code.is_some_and(|code| code == "28P01" || code == "28000")
}

/// Where a *login* comes from, which is the database's address with the credentials. An example is a secret in AWS Secrets
/// Manager.
pub trait Source: Send + Sync {
    /// Returns the parts of the login that are known before the first call of `current_login`.
    fn initial(&self) -> PgConnectOptions;

    /// How long a login that works is used before it is fetched again.
    fn lifetime(&self) -> Duration;

    /// Returns the current login, or `None` if it has not changed. `failure` is the error with which the previous login
    /// failed, if it did.
    fn current_login<'a>(
        &'a self,
        failure: Option<&'a sqlx::Error>,
    ) -> BoxFuture<'a, Result<Option<PgConnectOptions>, Failed>>;
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The place that the credentials come from, such as Secrets Manager, could not provide any that work. The error says why.
    #[error(transparent)]
    Source(Failed),
    #[error(transparent)]
    Connect(#[from] sqlx::Error),
}

/// Keeps connection pools able to connect when the database's address or credentials change, by giving them the current ones from
/// a [`Source`].
pub struct Keeper {
    pools: Pools,
    source: Arc<dyn Source>,
    /// Whether each new connection sends [Tailcar's timeouts](pool::with_limits) for statements, locks and idle transactions as
    /// startup options.
    asks_for_limits: bool,
    has_fetched: OnceLock<()>,
}

impl Keeper {
    pub fn new(pool: PgPool, source: Arc<dyn Source>) -> Self {
        Self::of(Pools::of(pool), source)
    }

    pub(crate) fn of(pools: Pools, source: Arc<dyn Source>) -> Self {
        Self { pools, source, asks_for_limits: false, has_fetched: OnceLock::new() }
    }

    /// Creates a keeper for pools that were made with other connection options, and replaces those at once with the initial
    /// options of `source`.
    pub(crate) fn taking_over(pools: Pools, source: Arc<dyn Source>, asks_for_limits: bool) -> Self {
        let keeper = Self { asks_for_limits, ..Self::of(pools, source) };
        keeper.adopt(keeper.source.initial());
        keeper
    }

    pub fn pool(&self) -> &PgPool {
        &self.pools.main
    }

    /// Adds `pool` to the pools whose login this keeper renews.
    pub fn add(&self, pool: &PgPool) {
        self.pools.add(pool);
    }

    /// Opens a connection. If that fails, it fetches the address and credentials anew, and tries again if they have changed.
    ///
    /// It bypasses the pool, which would report only a timeout and hide why connecting has failed.
    pub async fn connect(&self, limit: Duration) -> Result<PgConnection, Error> {
        if self.has_fetched.get().is_none() {
            self.renew(None).await.map_err(Error::Source)?;
        }
        let failure = match self.open(limit).await {
            Ok(connection) => return Ok(connection),
            Err(failure) => failure,
        };
        match self.renew(Some(&failure)).await {
            Ok(true) => Ok(self.open(limit).await?),
            Err(cause) if is_refused(&failure) => Err(Error::Source(cause)),
            // The server has not refused the credentials, or there are no new ones. If fetching them has failed too, that may be
            // just another effect of an outage, so return the connection's error.
            Ok(false) | Err(_) => Err(failure.into()),
        }
    }

    /// Tries to connect, and fetches the database's address and credentials anew if they do not lead to a writable server.
    /// Records any fault in them for the process's health check.
    pub async fn check(&self) -> Result<(), Error> {
        let checked = self.reach_writer().await;
        let trouble = match &checked {
            Err(Error::Connect(error)) if !is_refused(error) => None,
            checked => checked.as_ref().err().map(|error| format!("cannot log in: {}", Chain(error))),
        };
        *TROUBLE.lock().unwrap_or_else(PoisonError::into_inner) = trouble;
        checked
    }

    /// Keeps the pools' database address and credentials current for as long as this future is polled.
    pub async fn run(&self) -> ! {
        tokio::select! {
            never = self.renew_when_due() => never,
            never = self.check_after_failures() => never,
        }
    }

    async fn renew_when_due(&self) -> ! {
        loop {
            sleep(self.source.lifetime()).await;
            if let Err(error) = self.renew(None).await {
                warn!(error = %Chain(&*error), "failed to refresh the database credentials; still using the old ones");
                sleep(PAUSES.cap).await;
            }
        }
    }

    async fn check_after_failures(&self) -> ! {
        let mut seen = FAILURES.load(Ordering::Relaxed);
        loop {
            sleep(TICK).await;
            if seen == FAILURES.load(Ordering::Relaxed) {
                continue;
            }
            let (began, mut tries) = (Instant::now(), 0);
            while let Err(error) = self.check().await {
                tries += 1;
                warn!(error = %Chain(&error), "failed to open a database connection");
                sleep(PAUSES.delay(tries, 1.0)).await;
            }
            seen = FAILURES.load(Ordering::Relaxed);
            if tries > 0 {
                info!(after_s = began.elapsed().as_secs(), "connections to the database can be opened again");
            } else {
                sleep(QUIET_TIME).await;
            }
        }
    }

    async fn reach_writer(&self) -> Result<(), Error> {
        let mut connection = self.connect(CHECK_TIME).await?;
        let ask = async {
            let is_writable = pool::is_writable(&mut connection).await?;
            connection.close().await.map(|()| is_writable)
        };
        if !timeout(CHECK_TIME, ask).await.map_err(timed_out)?? {
            let reader = sqlx::Error::from(std::io::Error::other("the server is read-only"));
            // Fetch the connection options anew, since they may name the new writable server. Ignore an error in that, since
            // fetching them may fail too while no server is writable.
            drop(self.renew(Some(&reader)).await);
            return Err(reader.into());
        }
        Ok(())
    }

    /// Fetches the database's current address and credentials, and gives them to the pools. Returns false if `source` reports no
    /// change.
    async fn renew(&self, failure: Option<&sqlx::Error>) -> Result<bool, Failed> {
        let fetched = self.source.current_login(failure).await?;
        self.has_fetched.get_or_init(|| ());
        Ok(fetched.map(|login| self.adopt(login)).is_some())
    }

    fn adopt(&self, login: PgConnectOptions) {
        self.pools.connect_with(if self.asks_for_limits { pool::with_limits(login) } else { login });
    }

    async fn open(&self, limit: Duration) -> sqlx::Result<PgConnection> {
        timeout(limit, self.pool().connect_options().connect()).await.map_err(timed_out)?
    }
}

fn timed_out(elapsed: tokio::time::error::Elapsed) -> sqlx::Error {
    std::io::Error::from(elapsed).into()
}
