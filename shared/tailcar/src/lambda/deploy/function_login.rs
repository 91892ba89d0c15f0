//! Lets the migrator test the database login that the stack's other Lambda functions will use. A wrong login then fails the
//! deploy, instead of leaving those functions unable to work.

use aws_config::SdkConfig;
use sqlx::postgres::PgConnectOptions;
use tracing::warn;

use super::Error;
use crate::database::pool::SessionLimits;
use crate::lambda::postgres::settings::{Access, Database};
use crate::lambda::postgres::{self, Postgres};
use crate::process::telemetry::Chain;

/// How often the functions' connection options must be rejected, while the migrator's are accepted, before the deploy fails. A busy
/// server could do that once by chance.
const REJECTIONS: u32 = 3;

pub struct FunctionLogin {
    /// The migrator's own database settings. Those of the other functions differ from them only by `user` and `pooler`.
    pub settings: Database,
    pub user: User,
    pub pooler: Option<String>,
    pub aws: SdkConfig,
}

/// As whom the other functions log in.
pub enum User {
    /// The outbox's owner, as the migrator does.
    Owner,
    /// The user in the secret with this ARN.
    Secret(String),
    /// Their own users, with IAM tokens.
    Iam,
}

#[derive(Debug, thiserror::Error)]
#[error(
    "the functions cannot log in at {host}, which seems to be a connection pooler. Deploy again with the database's direct \
     address in DatabaseHost; on Neon, that is the host without -pooler. The login failed with"
)]
struct PooledAddress {
    host: String,
    #[source]
    rejection: postgres::Error,
}

impl FunctionLogin {
    /// Logs in and checks the schema, as one of the stack's other Lambda functions would. Nothing is cached between calls, since
    /// somebody may correct the secret before the next deploy.
    pub async fn check(&self, owner: &PgConnectOptions, role_prefix: &str) -> Result<(), Error> {
        let (access, how) = match &self.user {
            User::Owner => return self.check_owner(owner).await,
            User::Secret(arn) => (self.by_secret(arn), "with FunctionSecretArn"),
            User::Iam => (by_iam(owner, role_prefix), "by IAM with DatabaseResourceId"),
        };
        let settings = Database { access, ..self.settings.clone() };
        self.log_in(&settings, SessionLimits::LoginTest)
            .await
            .map_err(|error| Error::FunctionLogin(how, error))
    }

    /// The migrator has just used these credentials, so only the functions' startup options can be at fault, which many poolers
    /// reject. A pooler's error does not say whether it will pass. So the database counts as busy, which fails no deploy, if it
    /// also rejects a login without those options.
    async fn check_owner(&self, owner: &PgConnectOptions) -> Result<(), Error> {
        let mut rejections = 0;
        loop {
            let Err(rejection) = self.log_in(&self.settings, SessionLimits::LoginTest).await else {
                return Ok(());
            };
            if let Err(error) = self.log_in(&self.settings, SessionLimits::IfDirect).await {
                warn!(error = %Chain(&error), "the database is busy, so the check of the functions' credentials was skipped");
                return Ok(());
            }
            rejections += 1;
            if rejections == REJECTIONS {
                let source = PooledAddress { host: owner.get_host().to_owned(), rejection }.into();
                return Err(Error::Configuration { source, is_temporary: false });
            }
        }
    }

    async fn log_in(&self, settings: &Database, limits: SessionLimits) -> Result<(), postgres::Error> {
        let function = Postgres::with_limits(settings, &self.aws, limits)?;
        // If the functions connect through a connection pooler, their credentials are only fetched and not tried. The pooler may
        // still be unreachable: it can allow connections from the stack's security group only after the first deploy has created
        // that group.
        let checked =
            if self.pooler.is_some() { function.connectable().await } else { function.ready().await };
        function.pool().close().await;
        checked
    }

    fn by_secret(&self, arn: &str) -> Access {
        match self.settings.access.clone() {
            Access::Secret { host, port, name, .. } => {
                Access::Secret { arn: arn.to_owned(), host: self.pooler.clone().or(host), port, name }
            }
            access => access,
        }
    }
}

/// With IAM the functions have several database users, but only that of the monitor function is tried. It stands for all of them,
/// since they are created together, and it cannot write anything.
fn by_iam(owner: &PgConnectOptions, role_prefix: &str) -> Access {
    Access::Iam {
        user: format!("{role_prefix}monitor_login"),
        host: owner.get_host().to_owned(),
        port: owner.get_port(),
        name: owner.get_database().unwrap_or_default().to_owned(),
    }
}
