//! The identity of each function: a database login and AWS keys with the rights of its role.
//!
//! So a scenario also fails if a function needs a right that the template or the schema does not give it.

use std::collections::BTreeMap;

use aws_sdk_sqs::config::Credentials;

use crate::Result;
use crate::environment::Environment;

/// The keys created by `python3 -m tools.stack run`, as JSON, by function name.
const KEYS: &str = "TAILCAR_FUNCTION_KEYS";

/// An access key and its secret.
type Key = (String, String);

#[derive(Clone, Debug)]
pub struct Identities(BTreeMap<String, Key>);

impl Identities {
    pub fn from_env() -> Result<Self> {
        let keys = std::env::var(KEYS)
            .map_err(|_| format!("{KEYS} is not set: run it as `python3 -m tools.stack run -- …`"))?;
        Ok(Self(serde_json::from_str(&keys)?))
    }

    /// An SQS client with the rights of `component`.
    pub async fn sqs(&self, component: &str) -> Result<aws_sdk_sqs::Client> {
        let (id, secret) = self.key(component)?.clone();
        let keys = Credentials::new(id, secret, None, None, KEYS);
        let config = tailcar::lambda::aws::defaults().credentials_provider(keys).load().await;
        Ok(aws_sdk_sqs::Client::new(&config))
    }

    /// Adds the login and the keys of `component` to `environment`.
    pub fn of(&self, component: &str, role_prefix: &str, environment: Environment) -> Result<Environment> {
        let (id, secret) = self.key(component)?;
        let environment = environment.with("AWS_ACCESS_KEY_ID", id).with("AWS_SECRET_ACCESS_KEY", secret);
        // Only the migrator owns the tables.
        Ok(if component == "migrator" {
            environment
        } else {
            environment.as_user(&login_of(component, role_prefix))
        })
    }

    fn key(&self, component: &str) -> Result<&Key> {
        Ok(self.0.get(component).ok_or_else(|| format!("{component} has no keys in {KEYS}"))?)
    }
}

/// The database login of a function.
fn login_of(component: &str, role_prefix: &str) -> String {
    let role =
        if component.ends_with("-consumer") { "consumer".to_owned() } else { component.replace('-', "_") };
    tailcar::database::roles::login(&format!("{role_prefix}{role}"))
}
