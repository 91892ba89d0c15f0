//! A function's connection to PostgreSQL: how it logs in, how it verifies the server, and whether the schema
//! is new enough.
//!
//! Nothing connects while a sandbox starts, so an unreachable database or secret fails the invocation and
//! does not crash the init. Before each event [`Postgres::ready`] renews the login: an IAM token each time
//! (signing one needs no call), a secret when it was refused or is too old. The schema is checked once.

mod secret;
pub mod settings;
mod token;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use aws_config::SdkConfig;
use sqlx::PgPool;
use sqlx::postgres::{PgConnectOptions, PgSslMode};
use tokio::time::timeout;

pub use secret::SecretError;

use self::settings::{Access, Database, Pooler, Tls};
use crate::database::migrate;
use crate::database::pool::{self, Pools};
use crate::process::telemetry::Chain;

/// Root certificates of RDS and its proxies; see `certificates/README.md`.
const RDS_ROOTS: &[u8] = include_bytes!("../../../certificates/rds.pem");
/// A secret is fetched again after this time. Open connections outlive a changed password, but new ones would
/// be refused until then.
const SECRET_HELD_MAX: Duration = Duration::from_mins(5);
/// How long that may take. The old password is probably still right, so no event has to wait for an outage.
const SECRET_REFRESH_MAX: Duration = Duration::from_secs(2);

/// Why the function cannot work on an event. The invocation fails; the next one tries again.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// `DATABASE_URL` or the file of `DATABASE_TLS_ROOT` is wrong. A person has to look.
    #[error("the database settings cannot be used")]
    Settings(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// Secrets Manager is unreachable or refuses this function.
    #[error("the database's secret could not be read")]
    Secret(#[from] SecretError),
    /// No token for a login through IAM could be signed.
    #[error("the token for the database could not be signed")]
    Token(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// PostgreSQL is unreachable or refuses, or its schema is too old.
    #[error("the database is not ready")]
    Database(#[from] crate::Error),
}

/// A pool, and what is needed to open its connections at any time.
#[derive(Debug)]
pub struct Postgres {
    pub(crate) pools: Pools,
    access: Access,
    aws: SdkConfig,
    /// Without the password, and without anything that comes from a secret.
    options: PgConnectOptions,
    secret_read_at: Mutex<Option<Instant>>,
    schema_is_known: AtomicBool,
}

impl Postgres {
    /// Does not connect or fetch anything yet.
    ///
    /// # Errors
    ///
    /// [`Error::Settings`]: the function must not start.
    pub fn new(settings: &Database, aws: &SdkConfig) -> Result<Self, Error> {
        let options = options(settings)?;
        Ok(Self {
            pools: Pools::of(pool::lazy(options.clone(), settings.connections_max)),
            access: settings.access.clone(),
            aws: aws.clone(),
            options,
            secret_read_at: Mutex::new(None),
            schema_is_known: AtomicBool::new(false),
        })
    }

    /// Before [`Postgres::ready`] its connections may be refused.
    pub fn pool(&self) -> &PgPool {
        &self.pools.main
    }

    /// Another pool for the same database and login, with at most `max` connections.
    pub fn another(&self, max: u32) -> PgPool {
        self.pools.another(max)
    }

    /// Makes sure that connections can be opened and that the schema is new enough.
    pub async fn ready(&self) -> Result<(), Error> {
        self.connectable().await?;
        if !self.schema_is_known.load(Ordering::Relaxed) {
            migrate::require(self.pool()).await?;
            self.schema_is_known.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Makes sure that connections can be opened, whatever the schema.
    pub async fn connectable(&self) -> Result<(), Error> {
        match &self.access {
            Access::Url(_) => {}
            Access::Iam { .. } => self.renew_token().await?,
            Access::Secret { .. } => self.renew_secret().await?,
        }
        Ok(())
    }

    async fn renew_token(&self) -> Result<(), Error> {
        let token = token::sign(&self.aws, &self.options).await.map_err(Error::Token)?;
        self.pools.connect_with(self.options.clone().password(&token));
        Ok(())
    }

    /// Reads the secret again when it may be old, or at once when PostgreSQL refuses it.
    async fn renew_secret(&self) -> Result<(), Error> {
        let read_at = *self.secret_read_at.lock().unwrap_or_else(PoisonError::into_inner);
        match read_at {
            None => return self.read_secret().await,
            Some(at) if at.elapsed() >= SECRET_HELD_MAX => self.refresh_secret().await,
            Some(_) => {}
        }
        // An idle connection already proves that the login works; otherwise open one to find out.
        if self.pool().num_idle() > 0 {
            return Ok(());
        }
        match self.pool().acquire().await {
            Err(error) if is_refused(&error) => self.read_secret().await,
            // The password is right. The next statement reports any other error, such as a missing database.
            Err(sqlx::Error::Database(_)) | Ok(_) => Ok(()),
            Err(error) => Err(Error::Database(error.into())),
        }
    }

    /// Keeps the old login if the secret cannot be read.
    async fn refresh_secret(&self) {
        let error = match timeout(SECRET_REFRESH_MAX, self.read_secret()).await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => Chain(&error).to_string(),
            Err(late) => late.to_string(),
        };
        tracing::warn!(error, "the database's secret was not read again; its old password stays in use");
        self.hold_secret();
    }

    fn hold_secret(&self) {
        *self.secret_read_at.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }

    async fn read_secret(&self) -> Result<(), Error> {
        let options = secret::read(&self.aws, &self.access, self.options.clone()).await?;
        self.pools.connect_with(options);
        self.hold_secret();
        Ok(())
    }
}

/// The connection options that the settings determine.
fn options(settings: &Database) -> Result<PgConnectOptions, Error> {
    let options = match &settings.access {
        Access::Url(url) => url.parse::<PgConnectOptions>().map_err(|error| Error::Settings(error.into()))?,
        Access::Secret { .. } => PgConnectOptions::new_without_pgpass(),
        Access::Iam { user, host, port, name } => {
            PgConnectOptions::new_without_pgpass().username(user).host(host).port(*port).database(name)
        }
    };
    let options = match settings.pooler {
        Pooler::None => pool::with_limits(options),
        Pooler::Transaction => options,
    };
    match &settings.tls {
        Tls::AsUrl => Ok(options),
        Tls::Disable => Ok(options.ssl_mode(PgSslMode::Disable)),
        Tls::VerifyFull { root } => {
            let roots = root.as_ref().map_or_else(|| Ok(RDS_ROOTS.to_vec()), std::fs::read);
            let roots = roots.map_err(|error| Error::Settings(error.into()))?;
            Ok(options.ssl_mode(PgSslMode::VerifyFull).ssl_root_cert_from_pem(roots))
        }
    }
}

/// Whether PostgreSQL refused the login: a wrong password or an unknown user.
fn is_refused(error: &sqlx::Error) -> bool {
    let sqlx::Error::Database(refusal) = error else { return false };
    refusal.code().is_some_and(|code| code == "28P01" || code == "28000")
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use testkit::secrets_manager::{ARN, SecretsManager};

    use super::*;

    #[sqlx::test(migrations = false)]
    async fn old_password_stays_in_use_while_the_secret_cannot_be_read(db: PgPool) {
        let url = sqlx::ConnectOptions::to_url_lossy(&*db.connect_options());
        let manager = SecretsManager::with(&json!({
            "username": url.username(), "password": url.password(), "host": url.host_str(), "port": url.port(),
        }));
        let name = db.connect_options().get_database().map(str::to_owned);
        let access = Access::Secret { arn: ARN.to_owned(), host: None, port: None, name };
        let settings = Database { access, connections_max: 1, tls: Tls::Disable, pooler: Pooler::None };
        let postgres = Postgres::new(&settings, &manager.aws()).unwrap();
        postgres.connectable().await.unwrap();

        for (refusals, reads) in [(1, 1), (0, 2)] {
            *postgres.secret_read_at.lock().unwrap() = Instant::now().checked_sub(SECRET_HELD_MAX);
            manager.refuse(refusals);

            postgres.connectable().await.unwrap();

            let name: String =
                sqlx::query_scalar("show application_name").fetch_one(postgres.pool()).await.unwrap();
            assert_eq!((name.as_str(), manager.reads()), ("tailcar", reads));
        }
        postgres.pool().close().await;
    }
}
