//! Connection pools: few connections, opened when needed, with readable errors.
//!
//! Nothing connects before the first statement, so an unreachable database fails the invocation and does not
//! crash the sandbox. The server enforces the limits on statements, locks and idle transactions, also while
//! this sandbox is frozen. Whoever stops waiting for a statement must close its connection, which would be
//! broken for the next user. A connection that is read-only or silent is never used again.

use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use sqlx::pool::PoolConnection;
use sqlx::postgres::{PgConnectOptions, PgPoolOptions};
use sqlx::{Connection, PgConnection, PgPool, Postgres, Row};
use tracing::subscriber::{NoSubscriber, with_default};

use super::login;
use super::watchdog::within;
use crate::Error;
use crate::database::retries::Retries;
use crate::job::error::is_turned_away;

/// How long a statement waits for a connection, including the time to open one.
const ACQUIRE_TIMEOUT: Duration = Duration::from_secs(5);
const IDLE_ACQUIRE_TIMEOUT: Duration = Duration::from_secs(2);
/// Below the 350 s after which network paths silently drop an idle flow.
const IDLE_TIMEOUT: Duration = Duration::from_mins(4);
/// A connection that takes longer to answer its check has been dropped on the way.
const CHECK_TIMEOUT: Duration = Duration::from_secs(1);
/// Connections are replaced regularly, so that a new address or password is noticed.
const MAX_LIFETIME: Duration = Duration::from_mins(9);
/// Limits that the server enforces for each session.
pub(crate) const SESSION: [(&str, &str); 4] = [
    ("statement_timeout", "30s"),
    ("lock_timeout", "5s"),
    // A frozen sandbox must not keep its row locks.
    ("idle_in_transaction_session_timeout", "30s"),
    // JIT compilation takes ten times as long as running one of the monitor's statements.
    ("jit", "off"),
];
/// Default, unless the URL has one.
const APPLICATION_NAME: &str = "tailcar";

/// A pool of at most `max_connections` connections to `url`; none is opened yet.
///
/// An `application_name` in the URL wins over the default.
///
/// # Errors
///
/// [`Error::Database`] when `url` is invalid. Trying again does not help.
#[expect(clippy::unused_async, reason = "every caller is async anyway")]
pub async fn connect(url: &str, max_connections: u32) -> Result<PgPool, Error> {
    Ok(lazy(with_limits(parse(url)?), max_connections))
}

/// Reads a database's URL in silence. sqlx would log the value of each parameter that it does not know, such as `sslpassword`,
/// and bad lines of `.pgpass`.
pub fn parse(url: &str) -> sqlx::Result<PgConnectOptions> {
    with_default(NoSubscriber::new(), || url.parse())
}

/// Adds the limits that the server enforces for each session.
///
/// Not for a transaction pooler, which keeps no settings for a session. There the login user has them
/// ([`crate::database::roles`]).
pub fn with_limits(options: PgConnectOptions) -> PgConnectOptions {
    options.options(SESSION)
}

/// A pool of at most `max_connections` connections with `options`; none is opened yet.
pub fn lazy(options: PgConnectOptions, max_connections: u32) -> PgPool {
    checked(max_connections).connect_lazy_with(named(options))
}

/// Like [`lazy`], but sets each session's limits by statements. A login by IAM sends no startup options, and Supabase's pooler
/// drops them in silence.
#[cfg(feature = "lambda")]
pub(crate) fn lazy_with_limits(options: PgConnectOptions, max_connections: u32) -> PgPool {
    checked(max_connections)
        .after_connect(|connection, _| {
            let set = SESSION.map(|(name, value)| format!("set {name} = '{value}';")).concat();
            Box::pin(async { sqlx::raw_sql(sqlx::AssertSqlSafe(set)).execute(connection).await.map(drop) })
        })
        .connect_lazy_with(named(options))
}

/// Waits for a full pooler as sqlx does for a full server. Meanwhile a connection of the pool may become free.
///
/// An idle connection comes at once, unless its server is silent. Then sqlx would wait its whole time for each.
pub(crate) async fn acquire(db: &PgPool) -> sqlx::Result<PoolConnection<Postgres>> {
    let mut retries = Retries::lasting(db.options().get_acquire_timeout());
    loop {
        let limit = if db.num_idle() > 0 { IDLE_ACQUIRE_TIMEOUT } else { Duration::MAX };
        match within(limit, Box::pin(db.acquire())).await {
            Ok(Err(error)) if is_turned_away(&error) && retries.wait().await => {}
            Ok(acquired) => return acquired.inspect_err(|_| login::report_failure()),
            Err(_) => close_idle(db),
        }
    }
}

/// Without a word to their server, which may be gone.
pub(crate) fn close_idle(db: &PgPool) {
    for idle in (0..db.num_idle()).map_while(|_| db.try_acquire()) {
        drop(idle.detach());
    }
}

fn checked(max_connections: u32) -> PgPoolOptions {
    let check = Arc::new(Check::default());
    PgPoolOptions::new()
        .max_connections(max_connections)
        .min_connections(0)
        .acquire_timeout(ACQUIRE_TIMEOUT)
        .idle_timeout(IDLE_TIMEOUT)
        .max_lifetime(MAX_LIFETIME)
        // The check replaces the ping: it finds a dead connection too, in the same one round trip.
        .test_before_acquire(false)
        .before_acquire(move |connection, meta| {
            let check = Arc::clone(&check);
            Box::pin(async move { check.is_usable(connection, meta.idle_for).await })
        })
}

fn named(options: PgConnectOptions) -> PgConnectOptions {
    match options.get_application_name() {
        Some(_) => options,
        None => options.application_name(APPLICATION_NAME),
    }
}

/// The pools of one process, which share a database and a login.
#[derive(Clone, Debug)]
pub(crate) struct Pools {
    pub main: PgPool,
    others: Arc<Mutex<Vec<PgPool>>>,
}

impl Pools {
    pub fn of(main: PgPool) -> Self {
        Self { main, others: Arc::default() }
    }

    /// One more, with at most `max` connections.
    pub fn another(&self, max: u32) -> PgPool {
        let like_main = self.main.options().clone().min_connections(0).max_connections(max);
        let pool = like_main.connect_lazy_with((*self.main.connect_options()).clone());
        self.add(&pool);
        pool
    }

    pub fn add(&self, pool: &PgPool) {
        self.others.lock().unwrap_or_else(PoisonError::into_inner).push(pool.clone());
    }

    /// Whether one of them has all its connections in use.
    pub fn any_is_exhausted(&self) -> bool {
        self.all()
            .iter()
            .any(|pool| pool.num_idle() == 0 && pool.size() >= pool.options().get_max_connections())
    }

    /// Fails unless each of them can give a connection that works.
    pub async fn ping(&self) -> sqlx::Result<()> {
        for pool in self.all() {
            pool.acquire().await?.ping().await?;
        }
        Ok(())
    }

    /// Opens a connection in each that has none.
    #[cfg(feature = "lambda")]
    pub async fn open(&self) -> sqlx::Result<()> {
        for pool in self.all().into_iter().filter(|pool| pool.size() == 0) {
            pool.acquire().await?;
        }
        Ok(())
    }

    fn all(&self) -> Vec<PgPool> {
        let others = self.others.lock().unwrap_or_else(PoisonError::into_inner);
        others.iter().chain([&self.main]).cloned().collect()
    }

    /// Has the others open new connections as the main pool now does; returns how that is.
    pub fn share_login(&self) -> PgConnectOptions {
        let options = (*self.main.connect_options()).clone();
        for other in self.others.lock().unwrap_or_else(PoisonError::into_inner).iter() {
            replace_login(other, options.clone());
        }
        options
    }

    /// New connections use `options`; open ones stay.
    pub fn connect_with(&self, options: PgConnectOptions) {
        replace_login(&self.main, options);
        self.share_login();
    }
}

/// The pool keeps its `application_name`, by which a local run and a development worker are recognised.
fn replace_login(pool: &PgPool, login: PgConnectOptions) {
    pool.set_connect_options(match pool.connect_options().get_application_name() {
        Some(name) => login.application_name(name),
        None => login,
    });
}

/// The check of an idle connection before its next use.
#[derive(Default)]
struct Check {
    /// When one last got no answer. What was idle then went the same way, and need not cost a second each.
    silent_at: Mutex<Option<Instant>>,
}

impl Check {
    /// A silent connection is an error, since sqlx would close any other politely.
    async fn is_usable(&self, connection: &mut PgConnection, idle_for: Duration) -> sqlx::Result<bool> {
        let silent_at = || self.silent_at.lock().unwrap_or_else(PoisonError::into_inner);
        let dropped =
            || io::Error::new(ErrorKind::TimedOut, "the network may have dropped the connection").into();
        // sqlx applies the idle timeout only in a task, which stands still while the sandbox is frozen.
        if idle_for >= IDLE_TIMEOUT || silent_at().is_some_and(|at| at.elapsed() <= idle_for) {
            return Err(dropped());
        }
        tokio::time::timeout(CHECK_TIMEOUT, is_writable(connection)).await.unwrap_or_else(|_| {
            *silent_at() = Some(Instant::now());
            Err(dropped())
        })
    }
}

/// During a failover the database's name may still lead to the old writer, which is now a reader. Only a new
/// connection looks the name up again. That one is used unchecked, so reads go on while there is no writer.
pub(super) async fn is_writable(connection: &mut PgConnection) -> sqlx::Result<bool> {
    let row = sqlx::raw_sql("show transaction_read_only").fetch_one(connection).await?;
    let writable = row.try_get::<&str, _>(0)? == "off";
    if !writable {
        tracing::warn!("closing a read-only database connection");
    }
    Ok(writable)
}
