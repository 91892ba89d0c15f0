//! The receiver, the Lambda function that stores the messages of all the queues which a pipeline receives.

use std::collections::BTreeMap;

use lambda_runtime::LambdaEvent;
use serde::Deserialize;
use serde_json::Value;
use sqlx::PgPool;

use super::health::{self, Step};
use super::{SqsMessage, Subscription, Unstored};
use crate::lambda::functions;
use crate::lambda::sqs::{self, received_queues};
use crate::process::Failed;
use crate::process::telemetry::{Chain, failed};

#[derive(Deserialize)]
struct Event {
    #[serde(rename = "Records")]
    records: Vec<Record>,
}

/// Unlike the type of `aws_lambda_events`, this requires the id and the body, and leaves binary attributes in Base64.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Record {
    message_id: String,
    body: String,
    attributes: SystemAttributes,
    message_attributes: Option<BTreeMap<String, Attribute>>,
    #[serde(rename = "eventSourceARN")]
    queue_arn: String,
}

#[derive(Deserialize)]
struct SystemAttributes {
    #[serde(rename = "MessageGroupId")]
    group: Option<String>,
    #[serde(rename = "AWSTraceHeader")]
    trace_header: Option<String>,
    #[serde(rename = "SentTimestamp")]
    sent_timestamp: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Attribute {
    string_value: Option<String>,
    binary_value: Option<String>,
}

pub(crate) async fn serve(subscriptions: &[Subscription]) -> Result<(), Failed> {
    let (names, _, postgres) = functions::start_sequential(received_queues::read).await?;
    let handle = async |event: LambdaEvent<Value>| {
        let Event { records } = serde_json::from_value(event.payload).map_err(failed)?;
        // Lambda takes each batch from a single queue.
        let Some(Record { queue_arn, .. }) = records.first() else { return Ok(sqs::reply([])) };
        let subscription = subscriptions.iter().find(|each| names.get(queue_arn) == Some(&each.queue));
        let subscription =
            subscription.ok_or_else(|| format!("this release does not receive from {queue_arn}"))?;
        let messages: Vec<_> = records.into_iter().map(SqsMessage::from).collect();
        Ok(sqs::reply(store(postgres.pool(), subscription, &messages).await?))
    };
    functions::events(&postgres, handle).await
}

/// Returns the ids of the messages that must stay in the queue. If that is all of them, the invocation fails instead. Lambda then
/// keeps them just the same, but also counts an error for the alarm.
async fn store(
    db: &PgPool,
    subscription: &Subscription,
    messages: &[SqsMessage],
) -> Result<Vec<String>, Failed> {
    let stored = subscription.store(db, messages).await;
    crate::wake().await;
    let Err(Unstored { positions, error }) = stored else { return Ok(Vec::new()) };
    let (queue, why) = (&subscription.queue, Chain(&error).to_string());
    tracing::error!(queue, messages = positions.len(), error = why, "leaving the messages in their queue");
    if Unstored::can_record(&error) {
        // The error is in the log already, so a failure to record it for the console is ignored.
        let _ = health::record_failure(db, queue, Step::Store, &why).await;
    }
    if positions.len() == messages.len() {
        return Err(format!("failed to store any messages from {queue}: {why}").into());
    }
    Ok(positions.into_iter().map(|position| messages[position].id.clone()).collect())
}

impl From<Record> for SqsMessage {
    fn from(record: Record) -> Self {
        let text = |value: Attribute| value.string_value.or(value.binary_value).unwrap_or_default();
        let attributes = record.message_attributes.into_iter().flatten();
        Self {
            id: record.message_id,
            body: record.body,
            attributes: attributes.map(|(name, value)| (name, text(value))).collect(),
            group: record.attributes.group,
            trace_header: record.attributes.trace_header,
            sent_timestamp: record.attributes.sent_timestamp,
        }
    }
}
