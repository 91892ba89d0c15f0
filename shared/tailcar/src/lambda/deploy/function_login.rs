//! Lets the migrator test the database login that the stack's other Lambda functions will use. A wrong login then fails the
//! deploy, instead of leaving those functions unable to work.

use aws_config::SdkConfig;
use sqlx::postgres::PgConnectOptions;

use crate::lambda::postgres::settings::{Access, Database};
use crate::lambda::postgres::{Error, Postgres};

pub struct FunctionLogin {
    /// The migrator's own database settings. Those of the other functions differ from them only by `secret` and `pooler`.
    pub settings: Database,
    /// The ARN of the secret that holds the other functions' database login, or `None` if they log in by IAM.
    pub secret: Option<String>,
    pub pooler: Option<String>,
    pub aws: SdkConfig,
}

impl FunctionLogin {
    /// Logs in and checks the schema, as one of the stack's other Lambda functions would. Nothing is cached between calls, since
    /// somebody may correct the secret before the next deploy.
    pub async fn check(&self, owner: &PgConnectOptions, role_prefix: &str) -> Result<(), Error> {
        let settings = Database { access: self.access(owner, role_prefix), ..self.settings.clone() };
        let function = Postgres::new(&settings, &self.aws)?;
        // If the functions connect through a connection pooler, their credentials are only fetched and not tried. The pooler may
        // still be unreachable: it can allow connections from the stack's security group only after the first deploy has created
        // that group.
        let checked =
            if self.pooler.is_some() { function.connectable().await } else { function.ready().await };
        function.pool().close().await;
        checked
    }

    fn access(&self, owner: &PgConnectOptions, role_prefix: &str) -> Access {
        match (self.secret.clone(), self.settings.access.clone()) {
            (Some(arn), Access::Secret { host, port, name, .. }) => {
                Access::Secret { arn, host: self.pooler.clone().or(host), port, name }
            }
            (Some(_), access) => access,
            // With IAM the functions have several database users, but only that of the monitor function is tried. It stands for
            // all of them, since they are created together, and it cannot write anything.
            (None, _) => Access::Iam {
                user: format!("{role_prefix}monitor_login"),
                host: owner.get_host().to_owned(),
                port: owner.get_port(),
                name: owner.get_database().unwrap_or_default().to_owned(),
            },
        }
    }
}
