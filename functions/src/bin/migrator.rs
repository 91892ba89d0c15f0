//! Migrator: updates the schema to this release and returns the migrations it applied.
//!
//! Invoked by CloudFormation as a custom resource, or directly with `{}`. Calling it again is harmless, even
//! if the schema is newer than this release.

use intraday::input::location::{self, ConfigError};
use tailcar::deploy::{self, Error, Plan};
use tailcar::serve::Failed;

#[tokio::main(flavor = "current_thread")]
pub async fn main() -> Result<(), Failed> {
    deploy::serve(Plan {
        owns_database: true,
        own: Some(&intraday::MIGRATIONS),
        check: Some(|| Box::pin(check_configuration())),
        ..Plan::default()
    })
    .await
}

/// Fails the deploy if the market's configuration cannot be loaded, since the other functions would not start with it.
async fn check_configuration() -> Result<(), Error> {
    location::load().await.map(drop).map_err(|error| Error::Configuration {
        is_temporary: matches!(error, ConfigError::Unreadable(..)),
        source: error.into(),
    })
}
