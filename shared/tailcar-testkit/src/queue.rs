//! Stands in for SQS in a [`HandlerKit`](crate::HandlerKit).

use serde_json::{Value, json};
use tailcar::Failed;
use tailcar::consumer::{Queue, VisibilityChange};

/// A queue that never delivers a message again by itself, since the test decides when a job is delivered.
#[derive(Debug)]
pub(crate) struct ManualQueue;

impl Queue for ManualQueue {
    async fn change_visibility(&self, _: &[VisibilityChange]) -> Result<Vec<String>, Failed> {
        Ok(Vec::new())
    }
}

/// Returns the Lambda event for a batch of SQS messages, each given as its id and its body.
pub(crate) fn event(messages: &[(&str, String)]) -> Value {
    let record = |(id, body): &(&str, String)| json!({ "messageId": id, "receiptHandle": id, "body": body });
    json!({ "Records": messages.iter().map(record).collect::<Vec<_>>() })
}
