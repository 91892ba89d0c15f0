//! Connects the command to its database. That is the one in `DATABASE_URL` if it is set. Otherwise the login comes from
//! `DATABASE_IAM_USER` or `DATABASE_SECRET_ARN`, as it does in the Lambda functions.
//!
//! | module | what it does |
//! |---|---|
//! | [`url_login`] | turns the URL into a login, and replaces the login after a failed connection |
//! | [`parameters`] | names the URL's parameters that are invalid or ignored |
//! | [`tls`] | reads the settings and files for TLS as libpq does |
//! | [`verifier`], [`certificate`] | decide whether to trust a server |
//! | [`tunnel`] | does TLS with that verifier on sqlx's behalf |
//! | [`remedy`] | says what to change after a failure that no waiting would end |

mod certificate;
mod parameters;
mod remedy;
mod tls;
mod tunnel;
mod url_login;
mod verifier;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use sqlx::{Connection, PgConnection, PgPool};
use tailcar::database::login::{self, Keeper, Source};
use tailcar::database::{Login, migrate, pool};
use tailcar::lambda::telemetry::Chain;
use tracing::Level;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::prelude::*;

use self::tunnel::{is_from_tunnel, is_misconfigured};
pub use self::url_login::UrlLogin;
use crate::account::Account;
use crate::python::Django;
use crate::{Error, output};

/// How long the command waits for a connection. This is long enough for a paused database to wake up.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(20);
const EXPORT_URL: &str = "export it as postgres://user:password@host/database";
const RETRY_PAUSE: Duration = Duration::from_secs(2);

pub struct Database {
    keeper: Arc<Keeper>,
    /// The login of `DATABASE_URL`, if that is set.
    url: Option<Arc<UrlLogin>>,
}

impl Database {
    /// Whether the environment names a database, validly or not.
    pub fn is_configured() -> bool {
        ["DATABASE_URL", "DATABASE_IAM_USER", "DATABASE_SECRET_ARN"].into_iter().any(is_set)
    }

    /// Reads the login from the environment, but does not connect yet. The connections send no session settings as startup
    /// options, since a pooler would refuse those.
    pub async fn from_environment(account: &Account) -> Result<Self, Error> {
        let url = UrlLogin::from_environment()?.map(Arc::new);
        let source: Arc<dyn Source> = match &url {
            Some(url) => Arc::clone(url) as _,
            None if Self::is_configured() => Arc::new(Login::from_environment(&account.load().await)?),
            None => return Err(format!("DATABASE_URL is not set: {EXPORT_URL}").into()),
        };
        let pool = pool::lazy_without_jit(source.initial(), 2);
        Ok(Self { keeper: Arc::new(Keeper::new(pool, source)), url })
    }

    fn pool(&self) -> &PgPool {
        self.keeper.pool()
    }

    /// Returns a pool that does not test a connection before handing it out. A worker replaces bad connections itself, and the
    /// test would delay every claim.
    pub fn unchecked_pool(&self, connections: u32) -> PgPool {
        let pool = self.pool().options().clone().max_connections(connections);
        let pool = pool.before_acquire(|_, _| Box::pin(async { Ok(true) }));
        let pool = pool.connect_lazy_with((*self.pool().connect_options()).clone());
        self.keeper.add(&pool);
        pool
    }

    /// Returns the handle for asking Django for its database credentials, if the command was started by `manage.py tailcar`.
    pub fn django(&self) -> Option<&Django> {
        self.url.as_ref()?.django.as_ref()
    }

    /// Starts a task that gives all pools new credentials when the old ones expire or are refused. It runs until the process
    /// ends.
    pub fn keep_login(&self) {
        let keeper = Arc::clone(&self.keeper);
        tokio::spawn(async move { keeper.run().await });
    }

    /// Waits until the login works, and logs a warning after each failed try. It waits through an outage, a change of the
    /// password, and expired credentials. Any other failure is returned as an error.
    pub async fn wait_for_login(&self) -> Result<(), Error> {
        while let Err(error) = self.keeper.check().await {
            let explained = self.cannot_connect(&error);
            if let login::Error::Connect(error) = error
                && (is_misconfigured(&error)
                    || self.remedy(&error).is_some()
                    || !tailcar::Error::from(error).is_transient())
            {
                return Err(explained);
            }
            tracing::warn!(error = explained.to_string(), "the worker is waiting for the database");
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        Ok(())
    }

    /// Unless it is `unattended`, this also runs an upgrade that blocks writers for long.
    pub async fn migrate(&self, unattended: bool) -> Result<(), Error> {
        match self.keeper.connect(CONNECT_TIMEOUT).await {
            Ok(connection) => connection.close().await?,
            // The server was reached but has refused the login, perhaps because the database does not exist.
            // The migrator below then says what to do.
            Err(login::Error::Connect(error)) if is_from_server(&error) => {}
            Err(error) => return Err(self.cannot_connect(&error)),
        }
        // Without a cache, sqlx gives its prepared statements no names. Named ones would stay in the server process of a pooler
        // that does not track them.
        self.pool().set_connect_options((*self.pool().connect_options()).clone().statement_cache_capacity(0));
        // Show at once that the migrator waits for another, or for an index. Its other warnings are printed at the end.
        let waits = Targets::new().with_target("tailcar::database::session", Level::WARN);
        let lines = tracing_subscriber::fmt().with_writer(std::io::stderr).without_time().with_target(false);
        lines.with_level(false).finish().with(waits).try_init()?;
        let migrated = if unattended {
            migrate::install(self.pool()).await?
        } else {
            migrate::install_however_long(self.pool()).await?
        };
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

    async fn has_outbox(&self) -> Result<bool, Error> {
        Ok(migrate::find_outbox(&mut self.log_in().await?).await?.is_some())
    }

    /// Checks that the login works and that the outbox is installed. Returns the routes of the console and the HTTP API, which
    /// on AWS are served by the Lambda functions `api` and `operator`.
    pub async fn pages(self) -> Result<Router, Error> {
        self.log_in().await?;
        self.keep_login();
        let required = migrate::require(self.pool()).await;
        if required.is_err() && matches!(self.has_outbox().await, Ok(false)) {
            let advice = "check DATABASE_URL, and if it is correct, install one with `tailcar migrate`";
            return Err(format!("{self} has no outbox: {advice}").into());
        }
        required?;
        Ok(self.unchecked_pages())
    }

    /// Returns the same routes as `pages` without checking the database, since a worker may start before its database does.
    pub fn unchecked_pages(&self) -> Router {
        tailcar::api::direct(self.pool().clone())
    }

    async fn log_in(&self) -> Result<PgConnection, Error> {
        self.keeper.connect(CONNECT_TIMEOUT).await.map_err(|error| self.cannot_connect(&error))
    }

    fn cannot_connect(&self, error: &login::Error) -> Error {
        let text = format!("cannot connect to {self}: {}", Chain(error));
        if let login::Error::Connect(error) = error
            && let Some(remedy) = self.remedy(error)
        {
            return format!("{text}: {remedy}").into();
        }
        text.into()
    }

    fn remedy(&self, failure: &sqlx::Error) -> Option<&'static str> {
        remedy::after(failure, self.url.as_ref().map(|url| &url.address))
    }
}

fn is_set(variable: &str) -> bool {
    std::env::var_os(variable).is_some_and(|value| !value.is_empty())
}

fn is_from_server(error: &sqlx::Error) -> bool {
    error.as_database_error().is_some() && !is_from_tunnel(error)
}

/// Names the database and its address for messages, and never shows the password.
impl fmt::Display for Database {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let of_pool = self.pool().connect_options();
        let options = self.url.as_ref().map_or(&*of_pool, |url| &url.address);
        let name = options.get_database().unwrap_or(options.get_username());
        write!(f, "the database {name} at {}:{}", options.get_host(), options.get_port())
    }
}
