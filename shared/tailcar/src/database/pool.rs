//! Creates connection pools that hold few connections, open them only when needed, and report readable errors.
//!
//! Nothing connects before the first statement, so an unreachable database fails one invocation instead of crashing the Lambda
//! sandbox. The timeouts for statements, locks and idle transactions are enforced by the server, so they also apply while the
//! sandbox is frozen.
//!
//! Code that stops waiting for a statement must close its connection, because the unfinished statement would leave it broken for
//! its next user. A connection that has turned out to be read-only, or has stopped responding, is never used again.

use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use sqlx::postgres::{PgConnectOptions, PgPoolOptions};
use sqlx::{Connection, PgConnection, PgPool, Row};

use super::kept_settings::KeptSettings;
use super::login;
use super::pooled::Pooled;
use super::pooler::IS_DIRECT;
pub use super::url::parse;
use super::watchdog::within;
use crate::Error;
use crate::database::retries::Retries;
use crate::job::error::is_turned_away;

/// How long a statement waits for a connection, including the time to open one.
pub(crate) const ACQUIRE_TIMEOUT: Duration = Duration::from_secs(5);
const IDLE_ACQUIRE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a connection may stay idle in the pool. This is below the 350 s after which network devices, such as an AWS NAT
/// gateway, drop an idle connection without notice.
const IDLE_TIMEOUT: Duration = Duration::from_mins(4);
/// If an idle connection takes longer than this to respond to the query that tests it before its next use, the network is assumed
/// to have dropped it.
const CHECK_TIMEOUT: Duration = Duration::from_secs(1);
/// A connection that was idle for less than this is not tested, as long as another test has passed within [`TRUST_TIME`]. The pool has
/// pinged it on its return, and the statements of one batch follow each other so closely.
const JUST_USED: Duration = Duration::from_millis(2);
const TRUST_TIME: Duration = Duration::from_millis(100);
/// Connections are replaced regularly, so that a new address or password is noticed.
const MAX_LIFETIME: Duration = Duration::from_mins(9);
/// Limits that the server enforces for each session.
const SESSION: [(&str, &str); 4] = [
    ("statement_timeout", "30s"),
    ("lock_timeout", "5s"),
    // Lambda may freeze a process in the middle of a transaction, which must not keep its row locks then.
    ("idle_in_transaction_session_timeout", "30s"),
    // JIT compilation takes ten times as long as running one of the monitor's statements.
    ("jit", "off"),
];
/// The `application_name` of a connection whose URL does not set one.
const APPLICATION_NAME: &str = "tailcar";

/// Creates a pool of at most `max_connections` connections to `url`, without opening any yet.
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

/// Adds the settings of `SESSION` as startup options. They turn JIT off, and have the server enforce timeouts for statements,
/// locks and idle transactions.
///
/// Do not use this behind a pooler in transaction mode, which keeps no settings for a session. In that case they are set on the
/// database user instead ([`crate::database::roles`]).
pub fn with_limits(options: PgConnectOptions) -> PgConnectOptions {
    options.options(SESSION)
}

/// Creates a pool of at most `max_connections` connections with `options`, without opening any yet.
pub fn lazy(options: PgConnectOptions, max_connections: u32) -> PgPool {
    checked(max_connections).connect_lazy_with(named(options))
}

/// Like [`lazy`], but turns JIT compilation off in each session that no pooler shares. It sets no timeout, so it suits the CLI.
pub fn lazy_without_jit(options: PgConnectOptions, max_connections: u32) -> PgPool {
    checked(max_connections)
        .after_connect(|connection, _| {
            let set = format!("select set_config('jit', 'off', false) where {IS_DIRECT}");
            Box::pin(async { sqlx::raw_sql(sqlx::AssertSqlSafe(set)).execute(connection).await.map(drop) })
        })
        .connect_lazy_with(named(options))
}

/// The setting that marks a session as one that no pooler shares. The test for that works only until a handler changes a setting.
#[cfg(feature = "lambda")]
const DIRECT: &str = "tailcar.is_direct";

/// Says which connections of a pool get the settings of `SESSION`.
#[cfg(feature = "lambda")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionLimits {
    /// All get them, since the stack's parameters say that no pooler shares their sessions.
    Always,
    /// As `Always`, and the server also ends a direct connection that has been idle for this long. The pool's own idle timeout
    /// cannot do that while Lambda has frozen the process.
    WithIdleTimeout(Duration),
    /// Only direct connections get them, since a pooler might pass them on to its other clients.
    IfDirect,
    /// As `IfDirect`, but the connection logs in with the startup options of `Always`. This tests whether those are accepted, and
    /// leaves no setting behind in a pooler that ignores them.
    LoginTest,
}

#[cfg(feature = "lambda")]
impl SessionLimits {
    /// Returns the statements that make a session as it was after its login. A pooler's sessions are left alone, since the next
    /// statement may get another anyway.
    pub(crate) fn reset(self) -> String {
        let condition = match self {
            Self::Always | Self::WithIdleTimeout(_) => String::new(),
            Self::IfDirect | Self::LoginTest => format!("where current_setting('{DIRECT}', true) = 'on'"),
        };
        format!("select tailcar_outbox.tailcar_reset_session('{{}}') {condition}; {}", self.statement())
    }

    fn statement(self) -> String {
        let limits =
            SESSION.map(|(name, value)| format!("set_config('{name}', '{value}', false)")).join(", ");
        match self {
            Self::Always => format!("select {limits}"),
            Self::IfDirect | Self::LoginTest => format!("select {limits}, set_config('{DIRECT}', 'on', false) where {IS_DIRECT}"),
            // An idle timeout that somebody has chosen stays. On the user or the database, that includes 0.
            Self::WithIdleTimeout(idle) => format!(
                "select {limits},
                        (select set_config(name, '{}', false) from pg_settings
                          where name = 'idle_session_timeout' and setting = '0' and source in ('default', 'configuration file')
                            and {IS_DIRECT})",
                idle.as_millis()
            ),
        }
    }
}

/// Like [`lazy`], but applies the timeouts and other settings of `SESSION` with a statement on each new connection.
///
/// Startup options would not always work: Tailcar sends none when it logs in with an IAM token, and Supabase's pooler silently
/// drops them.
#[cfg(feature = "lambda")]
pub(crate) fn lazy_with_limits(
    options: PgConnectOptions,
    max_connections: u32,
    limits: SessionLimits,
) -> PgPool {
    checked(max_connections)
        .after_connect(move |connection, _| {
            let set = sqlx::raw_sql(sqlx::AssertSqlSafe(limits.statement()));
            Box::pin(async { set.execute(connection).await.map(drop) })
        })
        .connect_lazy_with(named(options))
}

/// Acquires a connection from `db`. If a pooler refuses a new connection because it is full, this retries, as sqlx does for a
/// full server. One of the pool's own connections may become free in the meantime.
///
/// An idle connection should be available at once. If it is not, its server is assumed to have stopped responding, and all idle
/// connections are closed. Otherwise sqlx would spend its whole acquire timeout on each of them.
pub(crate) async fn acquire(db: &PgPool) -> sqlx::Result<Pooled> {
    let mut retries = Retries::lasting(db.options().get_acquire_timeout());
    loop {
        let limit = if db.num_idle() > 0 { IDLE_ACQUIRE_TIMEOUT } else { Duration::MAX };
        match within(limit, Box::pin(db.acquire())).await {
            Ok(Err(error)) if is_turned_away(&error) && retries.wait().await => {}
            Ok(acquired) => return acquired.map(Pooled::new).inspect_err(|_| login::report_failure()),
            Err(_) => close_idle(db),
        }
    }
}

/// Drops the pool's idle connections without the usual termination message, since their server may be gone.
pub(crate) fn close_idle(db: &PgPool) {
    for idle in (0..db.num_idle()).map_while(|_| db.try_acquire()) {
        drop(idle.detach());
    }
}

fn checked(max_connections: u32) -> PgPoolOptions {
    let options = PgPoolOptions::new()
        .max_connections(max_connections)
        .min_connections(0)
        .acquire_timeout(ACQUIRE_TIMEOUT)
        .idle_timeout(IDLE_TIMEOUT)
        .max_lifetime(MAX_LIFETIME);
    Check::default().apply_to(options)
}

pub(crate) fn named(options: PgConnectOptions) -> PgConnectOptions {
    match options.get_application_name() {
        Some(_) => options,
        None => options.application_name(APPLICATION_NAME),
    }
}

/// The pools of one process, which share a database and a login.
#[derive(Clone, Debug)]
pub struct Pools {
    pub main: PgPool,
    /// Whether only Tailcar uses `main`. It then resets a session after each job, and may keep it for the next. A service's pool
    /// gets its connection back after each job instead, so that its own hooks run, and its settings stay.
    pub is_own: bool,
    pub(crate) kept_settings: Arc<KeptSettings>,
    /// The statements that reset a session of [`Self::for_handler`] before each use, if Tailcar knows how it was set up.
    reset: Option<String>,
    others: Arc<Mutex<Vec<PgPool>>>,
}

impl Pools {
    pub fn of(main: PgPool) -> Self {
        Self { main, is_own: false, kept_settings: Arc::default(), reset: None, others: Arc::default() }
    }

    /// Like `of`, for a pool that Tailcar has created.
    pub fn own(main: PgPool) -> Self {
        Self { is_own: true, ..Self::of(main) }
    }

    /// Says that [`lazy_with_limits`] has made the pool, with these `limits`.
    #[cfg(feature = "lambda")]
    pub(crate) fn made_with(self, limits: Option<SessionLimits>) -> Self {
        Self { reset: limits.map(SessionLimits::reset), ..self }
    }

    /// Creates and adds another pool with the main pool's settings and login, and with at most `max` connections.
    pub fn another(&self, max: u32) -> PgPool {
        self.another_with(self.main.options().clone(), max)
    }

    /// Like `another`, for a pool on which a handler runs its own statements.
    pub fn for_handler(&self, max: u32) -> PgPool {
        let Some(reset) = self.reset.clone() else { return self.another(max) };
        self.another_with(Check { reset, ..Check::default() }.apply_to(self.main.options().clone()), max)
    }

    fn another_with(&self, options: PgPoolOptions, max: u32) -> PgPool {
        let options = options.min_connections(0).max_connections(max);
        let pool = options.connect_lazy_with((*self.main.connect_options()).clone());
        self.add(&pool);
        pool
    }

    pub fn add(&self, pool: &PgPool) {
        self.others.lock().unwrap_or_else(PoisonError::into_inner).push(pool.clone());
    }

    /// Whether any of the pools has all its connections in use.
    pub fn any_is_exhausted(&self) -> bool {
        self.all()
            .iter()
            .any(|pool| pool.num_idle() == 0 && pool.size() >= pool.options().get_max_connections())
    }

    /// Fails unless each pool can provide a connection that works.
    pub async fn ping(&self) -> sqlx::Result<()> {
        for pool in self.all() {
            Pooled::new(pool.acquire().await?).ping().await?;
        }
        Ok(())
    }

    /// Opens a connection in each pool that has none.
    #[cfg(feature = "lambda")]
    pub async fn open(&self) -> sqlx::Result<()> {
        for pool in self.all().into_iter().filter(|pool| pool.size() == 0) {
            Pooled::new(pool.acquire().await?);
        }
        Ok(())
    }

    #[cfg(feature = "lambda")]
    pub fn close_idle(&self) {
        self.all().iter().for_each(close_idle);
    }

    fn all(&self) -> Vec<PgPool> {
        let others = self.others.lock().unwrap_or_else(PoisonError::into_inner);
        others.iter().chain([&self.main]).cloned().collect()
    }

    /// Copies the main pool's connection options, with the address and credentials, to the other pools for their new connections.
    /// Returns those options.
    pub fn share_login(&self) -> PgConnectOptions {
        let options = (*self.main.connect_options()).clone();
        for other in self.others.lock().unwrap_or_else(PoisonError::into_inner).iter() {
            replace_login(other, options.clone());
        }
        options
    }

    /// Makes all pools open their new connections with `options`. Connections that are already open are kept.
    pub fn connect_with(&self, options: PgConnectOptions) {
        replace_login(&self.main, options);
        self.share_login();
    }
}

/// Gives `pool` new connection options, but keeps its `application_name`. Tailcar's SQL recognises a developer's process by that
/// name, and would otherwise treat it as production.
fn replace_login(pool: &PgPool, login: PgConnectOptions) {
    pool.set_connect_options(match pool.connect_options().get_application_name() {
        Some(name) => login.application_name(name),
        None => login,
    });
}

/// Tests an idle connection before the pool hands it out again: its server has to respond in time, and to accept writes.
#[derive(Default)]
struct Check {
    /// When a check last timed out. Connections that were already idle then have probably been dropped too, so they are discarded
    /// without waiting a second for each.
    silent_at: Mutex<Option<Instant>>,
    /// When the last check passed, unless one has failed since.
    passed_at: Mutex<Option<Instant>>,
    /// Statements that reset the session in the same round trip.
    reset: String,
}

impl Check {
    fn apply_to(self, options: PgPoolOptions) -> PgPoolOptions {
        let check = Arc::new(self);
        // `Check` replaces sqlx's ping. It detects a dead connection just as well, and also needs only one round trip.
        options.test_before_acquire(false).before_acquire(move |connection, meta| {
            let check = Arc::clone(&check);
            Box::pin(async move { check.is_usable(connection, meta.idle_for).await })
        })
    }

    /// Whether an idle connection still works and is writable.
    ///
    /// A connection that does not respond is reported as an error instead of `false`. On `false`, sqlx would try to close it
    /// gracefully, which could hang on a server that is gone.
    async fn is_usable(&self, connection: &mut PgConnection, idle_for: Duration) -> sqlx::Result<bool> {
        let silent_at = || self.silent_at.lock().unwrap_or_else(PoisonError::into_inner);
        let dropped =
            || io::Error::new(ErrorKind::TimedOut, "the network may have dropped the connection").into();
        // sqlx enforces the idle timeout only in a background task, which does not run while the Lambda sandbox is frozen.
        if idle_for >= IDLE_TIMEOUT || silent_at().is_some_and(|at| at.elapsed() <= idle_for) {
            return Err(dropped());
        }
        let passed_at = || self.passed_at.lock().unwrap_or_else(PoisonError::into_inner);
        if idle_for < JUST_USED
            && self.reset.is_empty()
            && passed_at().is_some_and(|at| at.elapsed() < TRUST_TIME)
        {
            return Ok(true);
        }
        let checked = tokio::time::timeout(CHECK_TIMEOUT, is_writable_after(&self.reset, connection)).await;
        *passed_at() = matches!(checked, Ok(Ok(true))).then(Instant::now);
        checked.unwrap_or_else(|_| {
            *silent_at() = Some(Instant::now());
            Err(dropped())
        })
    }
}

/// Whether the connection's server accepts writes.
///
/// During a failover, the database's host name may still lead to the old writer, which is now read-only. Only a new connection
/// resolves the name again, so the pool closes a read-only one. It does not check a new connection before its first use, so reads
/// keep working while there is no writer.
pub(super) async fn is_writable(connection: &mut PgConnection) -> sqlx::Result<bool> {
    is_writable_after("", connection).await
}

async fn is_writable_after(statements: &str, connection: &mut PgConnection) -> sqlx::Result<bool> {
    let message = format!("show transaction_read_only; {statements}");
    let rows = sqlx::raw_sql(sqlx::AssertSqlSafe(message)).fetch_all(connection).await?;
    let writable = rows.first().ok_or(sqlx::Error::RowNotFound)?.try_get::<&str, _>(0)? == "off";
    if !writable {
        tracing::warn!("closing a read-only database connection");
    }
    Ok(writable)
}
