//! Makes the database schema a custom resource of CloudFormation, so that a deploy invokes the migrator, the Lambda function that
//! applies migrations. The migrator responds to every request, even after a failure, since CloudFormation would otherwise wait
//! for an hour.
//!
//! The requests `Create` and `Update` both migrate. `Delete` does nothing, since the data outlives a stack. CloudFormation
//! requests an update only when a property changes, so the template passes a property that changes with the code. When an update
//! is rolled back, the migrator of the older release succeeds on the newer schema.

use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};
use tracing::{info, warn};

use super::migration::Migration;
use super::ownership::{Change, Stack};
use crate::process::settings::environment;
use crate::process::telemetry::Chain;
use crate::process::time_left::TimeLeft;

/// The resource's physical id. It is always the same, because CloudFormation would delete the old resource if the id changed.
const PHYSICAL_ID: &str = "tailcar-schema";
/// The most characters of a failure's cause that are sent to CloudFormation, which accepts only 4,096 bytes for the whole
/// response.
const REASON_MAX: usize = 1_000;
/// How often to try sending the response.
const TRIES: u32 = 3;
const TRY_TIMEOUT: Duration = Duration::from_secs(1);
const NO_NAME: &str = "DatabaseName is empty: set it to the database in which your service enqueues";
const URL_AS_NAME: &str =
    "DatabaseName is a URL: pass only the name, and change the password if the URL contains one";

/// Why CloudFormation did not get a response.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The event has a `RequestType`, but lacks the fields that a response needs.
    #[error("the event is not a valid CloudFormation request")]
    Event(#[source] serde_json::Error),
    /// The event's `ResponseURL` does not belong to CloudFormation. Without this check, whoever may invoke the migrator could
    /// make it send requests to any address inside the VPC.
    #[error("the event's ResponseURL is not a CloudFormation URL")]
    ForeignUrl,
    /// Sending the response has failed. The response goes to a URL in S3, so a private subnet needs the gateway endpoint for S3.
    #[error("failed to deliver the response to CloudFormation")]
    Answer(#[source] reqwest::Error),
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct CloudFormationRequest {
    request_type: String,
    #[serde(rename = "ResponseURL")]
    response_url: String,
    stack_id: String,
    request_id: String,
    logical_resource_id: String,
    physical_resource_id: Option<String>,
    #[serde(default)]
    resource_properties: Value,
    #[serde(default)]
    old_resource_properties: Value,
}

impl CloudFormationRequest {
    /// Parses `event`, or returns `None` if it is not from CloudFormation.
    pub fn parse(event: &Value) -> Result<Option<Self>, Error> {
        if event.get("RequestType").is_none() {
            return Ok(None);
        }
        let request = Self::deserialize(event).map_err(Error::Event)?;
        let is_emulated = environment("AWS_ENDPOINT_URL").is_some();
        if is_emulated || is_cloudformation(&request.response_url) {
            Ok(Some(request))
        } else {
            Err(Error::ForeignUrl)
        }
    }

    /// Whether the database name that this deploy sets fails the test `is_wrong`, while the previous name, if any, did not.
    ///
    /// A stack that already runs with such a name may keep it. That is why the check is made here: a rule in the template could
    /// not allow that exception.
    fn has_new_name(&self, is_wrong: fn(&str) -> bool) -> bool {
        // The property `Database` is a list of the secret, the host and the database's name.
        let has = |properties: &Value| properties["Database"][2].as_str().is_some_and(is_wrong);
        has(&self.resource_properties) && !has(&self.old_resource_properties)
    }

    fn stack(&self) -> Stack<'_> {
        let (old, new) = (&self.old_resource_properties, &self.resource_properties);
        // CloudFormation sends a boolean as text.
        let change = if new["ShareOutbox"] == "true" {
            Change::Share
        } else if self.request_type == "Create" {
            Change::Create
        } else if old["Database"] != new["Database"] {
            Change::Database
        } else if old["ShareOutbox"] == "true" {
            Change::StopSharing
        } else {
            Change::Other
        };
        Stack { id: &self.stack_id, change }
    }

    /// Shortens `cause`, and after a first deploy adds how to try again. That advice depends on the stack's status, since an
    /// update can also create this resource, in a stack that must not be deleted.
    fn reason(&self, cause: &str) -> String {
        let cause: String = cause.chars().take(REASON_MAX).collect();
        match self.stack_id.split('/').nth(1) {
            Some(name) if self.request_type == "Create" => format!(
                "{cause}. If the stack ends in ROLLBACK_COMPLETE, run `sam delete --stack-name {name}` and wait a minute \
                 before you deploy again."
            ),
            _ => cause,
        }
    }

    fn answer(&self, outcome: &Result<Value, String>) -> Value {
        let status = if outcome.is_ok() { "SUCCESS" } else { "FAILED" };
        let reason = outcome.as_ref().err().map(|cause| self.reason(cause));
        json!({
            "Status": status,
            "Reason": reason.unwrap_or_default(),
            "PhysicalResourceId": self.physical_resource_id.as_deref().unwrap_or(PHYSICAL_ID),
            "StackId": self.stack_id,
            "RequestId": self.request_id,
            "LogicalResourceId": self.logical_resource_id,
            "Data": outcome.as_ref().unwrap_or(&Value::Null),
        })
    }
}

/// Whether `url` looks like one of the S3 buckets in which CloudFormation receives responses. The bucket's name is either in the
/// host or in the path.
fn is_cloudformation(url: &str) -> bool {
    let Ok(url) = url::Url::parse(url) else { return false };
    let host = url.host_str().unwrap_or_default();
    url.scheme() == "https"
        && [".amazonaws.com", ".amazonaws.com.cn", ".amazonaws.eu"]
            .iter()
            .any(|domain| host.ends_with(domain))
        && [host, &url.path()[1..]]
            .iter()
            .any(|place| place.starts_with("cloudformation-custom-resource-response"))
}

/// Runs the migrations that CloudFormation's `request` asks for, sends the success or failure to CloudFormation, and returns that
/// response. A `Delete` succeeds without any work.
///
/// # Errors
///
/// [`Error::Answer`] if the response could not be sent. The invocation then fails, and Lambda retries it.
pub async fn answer(
    request: &CloudFormationRequest,
    migration: &Migration<'_>,
    time_left: TimeLeft,
) -> Result<Value, Error> {
    respond(request, carry_out(request, migration, time_left)).await
}

/// Tells CloudFormation that `request` has failed for `reason`, without running any migration. This replaces [`answer`] when the
/// function could not start, for example because a setting is wrong.
///
/// A `Delete` still succeeds, so that the stack can be removed.
pub async fn refuse(request: &CloudFormationRequest, reason: &str) -> Result<Value, Error> {
    respond(request, async { Err(reason.to_owned()) }).await
}

async fn respond(
    request: &CloudFormationRequest,
    work: impl Future<Output = Result<Value, String>>,
) -> Result<Value, Error> {
    let outcome = if request.request_type == "Delete" { Ok(json!({})) } else { Box::pin(work).await };
    let answer = request.answer(&outcome);
    send(request, &answer).await?;
    info!(request = request.request_type, status = %answer["Status"], "responded to CloudFormation");
    Ok(answer)
}

async fn carry_out(
    request: &CloudFormationRequest,
    migration: &Migration<'_>,
    time_left: TimeLeft,
) -> Result<Value, String> {
    // With an empty `DatabaseName`, the migrations would run in whichever database the login's secret names, which may not be the
    // one in which the user's service enqueues.
    if migration.plan.is_pipeline && request.has_new_name(|name| name.trim().is_empty()) {
        return Err(NO_NAME.to_owned());
    }
    // Somebody has given a whole database URL as the name. The stack's outputs show that name, so they would reveal the URL's
    // password.
    if request.has_new_name(|name| name.contains("://")) {
        return Err(URL_AS_NAME.to_owned());
    }
    match migration.run_in_deploy(request.stack(), time_left).await {
        Ok(migrated) => Ok(json!({
            "SchemaVersion": migrated.version.to_string(),
            "SchemaHash": crate::database::migrate::schema_hash(),
            "RolePrefix": migrated.role_prefix,
            "Applied": migrated.applied.join(", "),
            "Database": migrated.database,
        })),
        Err(error) => {
            warn!(error = %Chain(&error), "the schema is not up to date");
            Err(migration.reason(&error).await)
        }
    }
}

/// Sends the response to CloudFormation. The request has no content type, since its URL was signed without one.
async fn send(request: &CloudFormationRequest, answer: &Value) -> Result<(), Error> {
    let client = crate::lambda::http::client().timeout(TRY_TIMEOUT).build().map_err(Error::Answer)?;
    let mut tries = 0;
    loop {
        tries += 1;
        let sent = client.put(&request.response_url).body(answer.to_string()).send().await;
        // Anybody with the URL could respond, so it must not appear in errors or logs.
        match sent.and_then(reqwest::Response::error_for_status).map_err(reqwest::Error::without_url) {
            Ok(_) => return Ok(()),
            Err(error) if tries == TRIES => return Err(Error::Answer(error)),
            Err(error) => warn!(error = %Chain(&error), tries, "failed to send the response"),
        }
    }
}

#[cfg(test)]
mod tests;
