//! The key of a provider, which is never part of the configuration. It is read for each run, so that a new one is used
//! at once.

use std::collections::HashMap;
use std::env::VarError;

use serde_json::{Map, Value};
use tailcar::Failed;
use tailcar::fault::FaultPoint;
use tailcar::lambda::aws;
use tailcar::lambda::telemetry::Chain;

use super::intake::FetchError;
use crate::config::request::Key;

/// What `{key}` stands for and, if the key is JSON, `{key.id}` for its text `id`. Never log it.
pub(super) type KeyTexts = HashMap<String, String>;

pub(super) async fn read(key: &Key) -> Result<KeyTexts, FetchError> {
    let text = match key {
        Key::Environment(name) => std::env::var(name).map_err(|error| {
            // The error's own text would quote the value.
            let cause = if error == VarError::NotPresent {
                "environment variable not found"
            } else {
                "it is not UTF-8"
            };
            FetchError::Key(key.name().to_owned(), cause)
        })?,
        Key::Secret(name) => {
            let client = aws_sdk_secretsmanager::Client::new(&aws::load().await);
            let asked = client.get_secret_value().secret_id(name).send();
            let answer = asked.fault_point("source::get_secret").await;
            let answer = answer.map_err(|error| {
                FetchError::Secret(key.name().to_owned(), Chain(&error).to_string().replace(name, key.name()))
            })?;
            answer.secret_string.unwrap_or_default()
        }
    };
    let members: Map<String, Value> = serde_json::from_str(&text).unwrap_or_default();
    let texts =
        members.iter().filter_map(|(name, value)| Some((format!("key.{name}"), value.as_str()?.to_owned())));
    Ok(texts.chain([("key".to_owned(), text.trim().to_owned())]).collect())
}

/// A secret that is one text. The error names only its place.
pub(crate) async fn secret(key: &Key) -> Result<String, Failed> {
    Ok(read(key).await?.remove("key").unwrap_or_default())
}
