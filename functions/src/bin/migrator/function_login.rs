//! Tries the other functions' secret, so that a deploy fails instead of leaving them unable to log in.

use aws_config::SdkConfig;
use tailcar::database::settings::{Access, Database};
use tailcar::database::{Error, Postgres};

pub struct FunctionLogin {
    settings: Database,
    behind_pooler: bool,
    aws: SdkConfig,
}

impl FunctionLogin {
    /// The functions have the migrator's `settings`, but for the secret and the pooler's host.
    pub fn new(mut settings: Database, secret: String, pooler: Option<String>, aws: SdkConfig) -> Self {
        let behind_pooler = pooler.is_some();
        if let Access::Secret { arn, host, .. } = &mut settings.access {
            *arn = secret;
            *host = pooler.or(host.take());
        }
        Self { settings, behind_pooler, aws }
    }

    /// Starts as a function does. Keeps nothing, since the secret may be corrected before the next deploy.
    pub async fn check(&self) -> Result<(), Error> {
        let function = Postgres::new(&self.settings, &self.aws)?;
        // A pooler can let the stack's security group in only after the first deploy has created it.
        let checked = if self.behind_pooler { function.connectable().await } else { function.ready().await };
        function.pool().close().await;
        checked
    }
}
