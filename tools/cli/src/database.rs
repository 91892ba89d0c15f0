//! The database in `DATABASE_URL`.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use axum::Router;
use sqlx::{ConnectOptions, PgConnection, PgPool, Row};
use tailcar::database::{Layout, migrate, pool};
use tailcar::lambda::telemetry::Chain;

use crate::{Error, output};

/// Enough for a database that has to wake up.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(20);
/// sqlx sends this parameter when it connects, and a pgbouncer with default settings refuses it. No value that we read
/// depends on it.
const FLOAT_DIGITS: &str = "extra_float_digits";
/// Enough to catch a pooler that picks among its sessions at random.
const POOLER_PROBES: usize = 8;

pub struct Database(PgPool);

impl Database {
    /// Whether `DATABASE_URL` has a value, valid or not.
    pub fn is_named() -> bool {
        std::env::var_os("DATABASE_URL").is_some_and(|url| !url.is_empty())
    }

    /// Does not connect yet. Sets nothing for the session, which a pooler would refuse.
    pub fn from_environment() -> Result<Self, Error> {
        let url = std::env::var("DATABASE_URL").unwrap_or_default();
        let options = pool::parse(&url).ok().filter(|_| url.starts_with("postgres"));
        let wrong = if Self::is_named() { "not a URL of PostgreSQL" } else { "not set" };
        let options = options
            .ok_or(format!("DATABASE_URL is {wrong}: export it as postgres://user:password@host/database"))?;
        Ok(Self(pool::lazy(options.extra_float_digits(None), 2)))
    }

    /// For a worker, which replaces bad connections itself. Checking each before its use would delay every claim.
    pub fn unchecked_pool(&self, connections: u32) -> PgPool {
        let pool = self.0.options().clone().max_connections(connections);
        let pool = pool.before_acquire(|_, _| Box::pin(async { Ok(true) }));
        pool.connect_lazy_with((*self.0.connect_options()).clone())
    }

    pub async fn migrate(&self) -> Result<(), Error> {
        // A pooler gives itself away by refusing this parameter.
        self.0.set_connect_options((*self.0.connect_options()).clone().extra_float_digits(2));
        // The migrator deals with a server's refusal, such as for a database that does not exist yet.
        let existed = match self.connect().await {
            Err(error @ (sqlx::Error::Io(_) | sqlx::Error::Tls(_))) => {
                return Err(self.cannot_connect(&error));
            }
            Err(sqlx::Error::Database(refusal)) if refusal.message().contains(FLOAT_DIGITS) => {
                self.pass_session_pooler().await?;
                true
            }
            connected => connected.is_ok(),
        };
        let migrated = tailcar::migrate(&self.0).await?;
        if !existed {
            eprintln!("warning: {self} did not exist, and was created");
        }
        for migration in &migrated.applied {
            output::line(format_args!("applied {migration}"))?;
        }
        output::line(format_args!("The outbox in {self} is up to date."))?;
        match &migrated.writer_role {
            Some(role) => {
                output::line(format_args!("To let another user enqueue: grant {role} to that_user"))?;
            }
            None => {
                output::line("It has no roles, since this user may not create any. Its owner needs none.")?;
            }
        }
        for warning in &migrated.warnings {
            eprintln!("warning: {warning}");
        }
        Ok(())
    }

    /// Leaves out the parameter that a pooler has refused. In transaction mode the migrator's lock and settings would
    /// stay with the pooler's other clients, so that is an error.
    async fn pass_session_pooler(&self) -> Result<(), Error> {
        self.0.set_connect_options((*self.0.connect_options()).clone().extra_float_digits(None));
        if self.has_own_sessions().await.map_err(|error| self.cannot_connect(&error))? {
            return Ok(());
        }
        Err(format!("{self} is behind a pooler in transaction mode: migrate directly, or in session mode")
            .into())
    }

    /// A pooler does not tell its mode. But only in session mode does each client keep a server process to itself.
    async fn has_own_sessions(&self) -> sqlx::Result<bool> {
        let mut first = self.connect().await?;
        let of_first = server_processes(&mut first).await?;
        let of_second = server_processes(&mut self.connect().await?).await?;
        Ok(of_first.len() == 1
            && of_second.len() == 1
            && of_second != of_first
            && server_processes(&mut first).await? == of_first)
    }

    /// `None` if it has no outbox.
    pub async fn layout(&self) -> Result<Option<Layout>, Error> {
        let mut connection = self.connect().await.map_err(|error| self.cannot_connect(&error))?;
        Ok(Layout::find(&mut connection).await?)
    }

    /// What a stack's functions `api` and `operator` serve.
    pub async fn pages(self) -> Result<Router, Error> {
        self.connect().await.map_err(|error| self.cannot_connect(&error))?;
        let required = migrate::require(&self.0).await;
        if required.is_err() && matches!(self.layout().await, Ok(None)) {
            let advice = "check DATABASE_URL, and if that is right, install one with `tailcar migrate`";
            return Err(format!("{self} has no outbox: {advice}").into());
        }
        required?;
        Ok(self.unchecked_pages())
    }

    /// For a worker, which may start before its database.
    pub fn unchecked_pages(self) -> Router {
        tailcar::api::direct(self.0)
    }

    /// Not from the pool, which would hide the reason behind a timeout.
    async fn connect(&self) -> sqlx::Result<PgConnection> {
        let options = self.0.connect_options();
        tokio::time::timeout(CONNECT_TIMEOUT, options.connect()).await.map_err(std::io::Error::from)?
    }

    fn cannot_connect(&self, error: &sqlx::Error) -> Error {
        format!("cannot connect to {self}: {}", Chain(error)).into()
    }
}

async fn server_processes(connection: &mut PgConnection) -> sqlx::Result<BTreeSet<i32>> {
    let mut ids = BTreeSet::new();
    for _ in 0..POOLER_PROBES {
        // Not prepared, since the statement would stay in a session that other clients share.
        ids.insert(sqlx::raw_sql("select pg_backend_pid()").fetch_one(&mut *connection).await?.try_get(0)?);
    }
    Ok(ids)
}

/// Without the password.
impl fmt::Display for Database {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let options = self.0.connect_options();
        let name = options.get_database().unwrap_or(options.get_username());
        write!(f, "the database {name} at {}:{}", options.get_host(), options.get_port())
    }
}

/// sqlx ends a database's error with a line of the server's C source, which reads like one of the user's.
pub fn without_server_line(error: &str) -> &str {
    match error.rsplit_once(" at line ") {
        Some((text, line)) if text.contains("returned from database") && line.parse::<u32>().is_ok() => text,
        _ => error,
    }
}
