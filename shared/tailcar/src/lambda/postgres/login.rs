//! Makes a database login from the settings, which give a database URL, a secret in Secrets Manager, or a database user for whom
//! IAM tokens are signed.

use std::time::Duration;

use aws_config::SdkConfig;
use futures::future::BoxFuture;
use sqlx::postgres::{PgConnectOptions, PgSslMode};

use super::settings::{Access, Database, Pooler, Tls};
use super::token::Signer;
use super::{Error, secret};
use crate::database::login::{Source, is_refused};
use crate::database::pool;
use crate::process::{Failed, settings};

/// Root certificates of RDS and its proxies; see `certificates/README.md`.
const RDS_ROOTS: &[u8] = include_bytes!("../../../certificates/rds.pem");
/// How long a login from a secret is used before the secret is read again. Open connections outlive a changed password,
/// but new connections would be refused until that read.
pub(super) const SECRET_HELD_MAX: Duration = Duration::from_mins(5);
/// How long an IAM token is used before a new token is signed. The time is short because a token expires early if its AWS
/// credentials do, and signing takes only microseconds.
const TOKEN_HELD_MAX: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub struct Login {
    pub(super) access: Access,
    aws: SdkConfig,
    /// The connection options, without the IAM token and without anything that comes from a secret.
    options: PgConnectOptions,
    signer: Signer,
}

impl Login {
    pub(crate) fn new(settings: &Database, aws: &SdkConfig) -> Result<Self, Error> {
        let (access, options) = (settings.access.clone(), options(settings)?);
        Ok(Self { access, aws: aws.clone(), options, signer: Signer::new(aws) })
    }

    /// Reads the database login from the environment, for a process other than Tailcar's Lambda functions. The login sets no
    /// session limits such as `statement_timeout`, since its connections may belong to the user's service or go through a pooler.
    pub fn from_environment(aws: &SdkConfig) -> Result<Self, Failed> {
        let settings = settings::read(|env| {
            env.set_default("DATABASE_CONNECTIONS_MAX", "1");
            env.database_preferring_url()
        })?;
        let login = Self::new(&Database { pooler: Pooler::Transaction, ..settings }, aws)?;
        Ok(Self { options: login.options.extra_float_digits(None), ..login })
    }

    /// Returns the options for a new connection, for which it signs a token or reads the secret if the login needs that.
    pub(super) async fn current(&self) -> Result<PgConnectOptions, Error> {
        let options = self.options.clone();
        match self.access {
            Access::Url(_) => Ok(options),
            Access::Iam { .. } => {
                let token = self.signer.sign(&options).await.map_err(Error::Token)?;
                Ok(options.password(&token))
            }
            Access::Secret { .. } => secret::read(&self.aws, &self.access, options).await,
        }
    }
}

impl Source for Login {
    fn initial(&self) -> PgConnectOptions {
        self.options.clone()
    }

    fn lifetime(&self) -> Duration {
        match self.access {
            Access::Url(_) => Duration::MAX,
            Access::Secret { .. } => SECRET_HELD_MAX,
            Access::Iam { .. } => TOKEN_HELD_MAX,
        }
    }

    fn current_login<'a>(
        &'a self,
        failure: Option<&'a sqlx::Error>,
    ) -> BoxFuture<'a, Result<Option<PgConnectOptions>, Failed>> {
        Box::pin(async move {
            match self.access {
                Access::Url(_) => return Ok(None),
                Access::Iam { .. } if failure.is_some_and(is_refused) => {
                    self.signer.require_unexpired().await?;
                }
                _ => {}
            }
            Ok(Some(self.current().await?))
        })
    }
}

/// The connection options that the settings determine.
fn options(settings: &Database) -> Result<PgConnectOptions, Error> {
    let options = match &settings.access {
        Access::Url(url) => pool::parse(url).map_err(|error| Error::Settings(error.into()))?,
        Access::Secret { .. } => PgConnectOptions::new_without_pgpass(),
        Access::Iam { user, host, port, name } => {
            PgConnectOptions::new_without_pgpass().username(user).host(host).port(*port).database(name)
        }
    };
    let options = if settings.sends_startup_options() { pool::with_limits(options) } else { options };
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
