//! Reads the outputs and parameters of a CloudFormation stack.
//!
//! This calls `DescribeStacks` by hand, because the SDK's crate for CloudFormation would be the slowest of
//! the whole build to compile. The AWS settings for endpoints and for the number of attempts apply as they do
//! in the SDK.

use std::collections::BTreeMap;
use std::time::Duration;

use aws_config::SdkConfig;
use aws_config::retry::RetryConfig;
use reqwest::StatusCode;
use serde::Deserialize;

use crate::endpoint::endpoint;
use crate::signed::{self, Client, Request};

const BACKOFF_FIRST: Duration = Duration::from_millis(500);
const BACKOFF_MAX: Duration = Duration::from_secs(20);

pub type Values = BTreeMap<String, String>;

pub struct Description {
    pub outputs: Values,
    pub parameters: Values,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{0}")]
    NoStack(String),
    #[error("its status is {0}, so its first deploy failed or is still running")]
    NotDeployed(String),
    #[error("{message}")]
    Refused { message: String, is_transient: bool },
    #[error("CloudFormation has no endpoint for these settings")]
    Endpoint(#[source] crate::Error),
    #[error(transparent)]
    Request(#[from] signed::Error),
    #[error("invalid response from CloudFormation")]
    Response(#[from] quick_xml::DeError),
}

impl Error {
    fn from_response(status: StatusCode, body: &str) -> Self {
        let Refusal { code, message } = quick_xml::de::from_str(body).map_or_else(
            |_| Refusal { code: String::new(), message: status.to_string() },
            |ErrorResponse { error }| error,
        );
        // CloudFormation has no error code for a missing stack, so the message has to tell. It throttles with
        // status 400, so the status alone does not show whether to retry.
        if message.ends_with("does not exist") {
            return Self::NoStack(message);
        }
        Self::Refused { message, is_transient: status.is_server_error() || code.starts_with("Throttling") }
    }

    fn is_transient(&self) -> bool {
        matches!(self, Self::Refused { is_transient: true, .. } | Self::Request(signed::Error::Http(_)))
    }
}

pub async fn describe(config: &SdkConfig, stack: &str) -> Result<Description, Error> {
    let client = Client::new(config, &endpoint(config, "CloudFormation").await.map_err(Error::Endpoint)?)?;
    let mut backoff = BACKOFF_FIRST;
    for _ in 1..config.retry_config().map_or(1, RetryConfig::max_attempts) {
        match describe_once(&client, stack).await {
            Err(error) if error.is_transient() => tokio::time::sleep(backoff).await,
            result => return result,
        }
        backoff = BACKOFF_MAX.min(backoff * 2);
    }
    describe_once(&client, stack).await
}

async fn describe_once(client: &Client, stack: &str) -> Result<Description, Error> {
    let body = &url::form_urlencoded::Serializer::new(String::new())
        .extend_pairs([("Action", "DescribeStacks"), ("Version", "2010-05-15"), ("StackName", stack)])
        .finish();
    let headers = &[("content-type", "application/x-www-form-urlencoded")];
    let response = client.post(Request { service: "cloudformation", path: "/", headers, body }).await?;
    let (status, body) = (response.status(), response.text().await.map_err(signed::Error::Http)?);
    if !status.is_success() {
        return Err(Error::from_response(status, &body));
    }
    let response: Response = quick_xml::de::from_str(&body)?;
    let stack = response.describe_stacks_result.stacks.member.into_iter().next().unwrap_or_default();
    if stack.outputs.member.is_empty()
        && ["IN_PROGRESS", "FAILED", "ROLLBACK"].iter().any(|word| stack.stack_status.contains(word))
    {
        return Err(Error::NotDeployed(stack.stack_status));
    }
    Ok(Description { outputs: stack.outputs.into_values(), parameters: stack.parameters.into_values() })
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Response {
    describe_stacks_result: Stacks,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Stacks {
    stacks: List<Stack>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Stack {
    stack_status: String,
    outputs: List<Entry>,
    parameters: List<Entry>,
}

/// A list in the XML of AWS's older APIs, which wraps each item in an element `member`.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct List<T> {
    pub member: Vec<T>,
}

impl List<Entry> {
    fn into_values(self) -> Values {
        self.member.into_iter().filter_map(|entry| entry.key.zip(entry.value)).collect()
    }
}

#[derive(Default, Deserialize)]
struct Entry {
    #[serde(rename = "OutputKey", alias = "ParameterKey")]
    key: Option<String>,
    #[serde(rename = "OutputValue", alias = "ParameterValue")]
    value: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ErrorResponse {
    error: Refusal,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Refusal {
    code: String,
    message: String,
}
