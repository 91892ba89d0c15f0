//! A mock of a consumer's SQS queue, and helpers that build a batch's Lambda event and read the consumer's response.

use std::collections::HashMap;
use std::error::Error;
use std::sync::{Mutex, PoisonError};

use serde_json::{Value, json};
use tailcar::JobId;
use tailcar::consumer::{Queue, VisibilityChange};
use tailcar::job::Message;

/// A mock of the queue from which a consumer has received its messages. It records the visibility timeout that the consumer sets
/// for each message.
///
/// The receipt handle of a message is `receipt:` followed by the message's id.
#[derive(Debug, Default)]
pub struct Inbox {
    visibility: Mutex<HashMap<String, i32>>,
    gone: Option<String>,
    unreachable: bool,
}

impl Inbox {
    /// Makes a queue on which every call fails.
    pub fn unreachable() -> Self {
        Self { unreachable: true, ..Self::default() }
    }

    /// Makes a queue in which the message `message_id` is no longer in flight, so that changing its visibility has no effect.
    pub fn without(message_id: &str) -> Self {
        Self { gone: Some(message_id.to_owned()), ..Self::default() }
    }

    /// Returns the visibility timeout in seconds that was last set for the message, or `None` if none was set.
    pub fn visibility_of(&self, message_id: &str) -> Option<i32> {
        self.visibility.lock().unwrap_or_else(PoisonError::into_inner).get(message_id).copied()
    }
}

impl Queue for Inbox {
    async fn change_visibility(
        &self,
        changes: &[VisibilityChange],
    ) -> Result<Vec<String>, Box<dyn Error + Send + Sync>> {
        assert!((1..=10).contains(&changes.len()), "SQS takes one to ten entries");
        if self.unreachable {
            return Err("the queue cannot be reached".into());
        }
        for change in changes {
            let message_id = change.receipt_handle.strip_prefix("receipt:").unwrap();
            if self.gone.as_deref() != Some(message_id) {
                let mut visibility = self.visibility.lock().unwrap_or_else(PoisonError::into_inner);
                visibility.insert(message_id.to_owned(), change.seconds);
            }
        }
        Ok(Vec::new())
    }
}

/// Returns the Lambda event for a batch of SQS messages, each given as its id and its body.
pub fn event(messages: &[(&str, String)]) -> Value {
    let records = messages.iter().map(|(id, body)| {
        json!({
            "messageId": id,
            "receiptHandle": format!("receipt:{id}"),
            "body": body,
            "attributes": {"ApproximateReceiveCount": "1"},
            "eventSource": "aws:sqs",
        })
    });
    json!({"Records": records.collect::<Vec<_>>()})
}

/// Returns the sorted ids of the messages that a consumer's response reports as failed, and so keeps in the queue.
pub fn kept(reply: &Value) -> Vec<String> {
    let failures = reply["batchItemFailures"].as_array().unwrap();
    let mut ids: Vec<_> =
        failures.iter().map(|failure| failure["itemIdentifier"].as_str().unwrap().to_owned()).collect();
    ids.sort();
    ids
}

/// The body of the message that wakes `job_id` in `generation`.
pub fn body(job_id: &JobId, generation: i32) -> String {
    Message::new(crate::jobs::DESTINATION, job_id.clone(), generation).to_body()
}
