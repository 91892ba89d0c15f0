//! Describes the deployed stack and connects to it.
//!
//! Accepts only an emulator on this machine, since the demo kills processes and clears a database.

use std::collections::BTreeMap;
use std::path::PathBuf;

use aws_config::SdkConfig;
use serde::Deserialize;
use sqlx::PgPool;

use tailcar::lambda::signed::{self, Client};

/// The deployed stack, read from the JSON file in `TAILCAR_STACK`.
#[derive(Clone, Debug, Deserialize)]
pub struct Deployed {
    /// By package.
    pub functions: BTreeMap<String, String>,
    /// URLs by destination.
    pub queues: BTreeMap<String, String>,
    /// URLs by destination.
    pub dead_letter_queues: BTreeMap<String, String>,
    pub bucket: String,
    /// Where the functions read their configuration: a path, or `s3://bucket/key`.
    pub config: String,
    /// The parent process of the sandboxes.
    pub emulator_pid: u32,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{0} is not set; `make demo` sets it, tools/demo/README.md says what it holds")]
    Missing(&'static str),
    #[error("{0} cannot be read")]
    Unreadable(PathBuf, #[source] std::io::Error),
    #[error("{0} does not describe a stack")]
    NotADescription(PathBuf, #[source] serde_json::Error),
    #[error("function {0} is not deployed")]
    NotDeployed(String),
    #[error("AWS_ENDPOINT_URL is {0}; a rehearsal needs an emulator on this machine")]
    NotLocal(String),
    #[error("DATABASE_URL cannot be used")]
    Database(#[from] tailcar::Error),
    #[error("no client can be created for the stack")]
    Client(#[from] signed::Error),
}

#[derive(Clone, Debug)]
pub struct Stack {
    pub deployed: Deployed,
    /// The database that the functions use.
    pub db: PgPool,
    pub aws: Client,
    pub sqs: aws_sdk_sqs::Client,
    pub s3: aws_sdk_s3::Client,
}

/// Few, to leave more connections for the functions.
const CONNECTIONS_MAX: u32 = 4;

impl Stack {
    pub async fn from_environment() -> Result<Self, Error> {
        let endpoint = local(variable("AWS_ENDPOINT_URL")?)?;
        let database_url = variable("DATABASE_URL")?;
        let deployed = describe(PathBuf::from(variable("TAILCAR_STACK")?))?;
        let config = tailcar::lambda::aws::defaults().load().await;
        Ok(Self {
            deployed,
            db: tailcar::database::pool::connect(&database_url, CONNECTIONS_MAX).await?,
            aws: Client::new(&config, &endpoint)?,
            sqs: aws_sdk_sqs::Client::new(&config),
            s3: s3(&config),
        })
    }

    /// The deployed name of a package's function.
    pub fn function(&self, package: &str) -> Result<&str, Error> {
        let name = self.deployed.functions.get(package);
        name.map(String::as_str).ok_or_else(|| Error::NotDeployed(package.to_owned()))
    }
}

fn variable(name: &'static str) -> Result<String, Error> {
    std::env::var(name).ok().filter(|value| !value.is_empty()).ok_or(Error::Missing(name))
}

fn local(endpoint: String) -> Result<String, Error> {
    let host = endpoint.strip_prefix("http://").map(|rest| rest.split([':', '/']).next().unwrap_or_default());
    if matches!(host, Some("127.0.0.1" | "localhost")) {
        Ok(endpoint)
    } else {
        Err(Error::NotLocal(endpoint))
    }
}

fn describe(path: PathBuf) -> Result<Deployed, Error> {
    let text = std::fs::read_to_string(&path).map_err(|err| Error::Unreadable(path.clone(), err))?;
    serde_json::from_str(&text).map_err(|err| Error::NotADescription(path, err))
}

/// Emulators have no host name per bucket, so the bucket goes into the path.
fn s3(config: &SdkConfig) -> aws_sdk_s3::Client {
    aws_sdk_s3::Client::from_conf(aws_sdk_s3::config::Builder::from(config).force_path_style(true).build())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn endpoint_on_another_machine_is_refused() {
        for endpoint in [
            "https://lambda.eu-central-1.amazonaws.com",
            "http://10.0.0.1:4566",
            "http://localhost.evil:1",
            "",
        ] {
            assert_matches!(local(endpoint.to_owned()), Err(Error::NotLocal(_)), "{endpoint}");
        }
        assert!(local("http://127.0.0.1:4566".to_owned()).is_ok());
    }
}
