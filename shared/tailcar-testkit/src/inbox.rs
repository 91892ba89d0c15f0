//! A consumer's queue in memory, and the Lambda events of its messages.
//!
//! ```
//! let response = serde_json::json!({ "batchItemFailures": [{ "itemIdentifier": "second" }] });
//! assert_eq!(tailcar_testkit::inbox::kept(&response), ["second"]);
//! ```

use std::collections::HashMap;
use std::error::Error;
use std::sync::{Mutex, PoisonError};

use serde_json::{Value, json};
use tailcar::consumer::{Queue, VisibilityChange};

/// A queue whose messages were received. It records when each one should come back.
///
/// The receipt handle of a message is `receipt:` and its id.
#[derive(Debug, Default)]
pub struct Inbox {
    visibility: Mutex<HashMap<String, i32>>,
    gone: Option<String>,
    unreachable: bool,
}

impl Inbox {
    /// Fails every call.
    pub fn unreachable() -> Self {
        Self { unreachable: true, ..Self::default() }
    }

    /// The message is no longer in flight.
    pub fn without(message_id: &str) -> Self {
        Self { gone: Some(message_id.to_owned()), ..Self::default() }
    }

    /// The seconds after which the message comes back, if somebody set them.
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

/// The event of a batch of messages, given by id and body.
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

/// The ids of the messages that a response keeps, in order.
pub fn kept(reply: &Value) -> Vec<String> {
    let failures = reply["batchItemFailures"].as_array().unwrap();
    let mut ids: Vec<_> =
        failures.iter().map(|failure| failure["itemIdentifier"].as_str().unwrap().to_owned()).collect();
    ids.sort();
    ids
}
