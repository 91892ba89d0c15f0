//! A queue in memory, in place of SQS.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tailcar::consumer::{Queue, VisibilityChange};
use tailcar::relay::sender::{BatchEntry, SendError, SendReply, Sender};
use tokio::sync::Mutex;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// A queue that refuses every call.
pub const DOWN: &str = "down";

pub struct MemoryQueue {
    /// How long a call takes.
    latency: Duration,
    messages: UnboundedSender<String>,
}

/// Ends when the relay that sends has ended.
pub type Messages = Arc<Mutex<UnboundedReceiver<String>>>;

pub fn queue(latency: Duration) -> (MemoryQueue, Messages) {
    let (messages, received) = unbounded_channel();
    (MemoryQueue { latency, messages }, Arc::new(Mutex::new(received)))
}

/// Waits for up to `batch` messages; returns their Lambda event and their number.
pub async fn receive(messages: &Messages, batch: usize) -> Option<(Value, usize)> {
    let mut bodies = Vec::new();
    let count = messages.lock().await.recv_many(&mut bodies, batch).await;
    let records = bodies.into_iter().map(|body| {
        let attributes = json!({"ApproximateReceiveCount": "1"});
        json!({"messageId": "id", "receiptHandle": "receipt", "body": body, "attributes": attributes})
    });
    (count > 0).then(|| (Value::from_iter([("Records", Value::from_iter(records))]), count))
}

/// The queue as a consumer sees it. Every job succeeds, so no message is postponed.
pub struct NoRetries;

impl Queue for NoRetries {
    async fn change_visibility(
        &self,
        _: &[VisibilityChange],
    ) -> Result<Vec<String>, Box<dyn Error + Send + Sync>> {
        Err("no message comes back".into())
    }
}

impl MemoryQueue {
    pub fn push(&self, body: String) {
        self.messages.send(body).unwrap();
    }
}

impl Sender for MemoryQueue {
    async fn send(&self, queue_url: &str, entries: &[BatchEntry]) -> Result<SendReply, SendError> {
        if queue_url == DOWN {
            return Err(SendError { code: Some("ServiceUnavailable".to_owned()), message: String::new() });
        }
        if !self.latency.is_zero() {
            tokio::time::sleep(self.latency).await;
        }
        for entry in entries {
            self.push(entry.body.clone());
        }
        Ok(SendReply { sent: entries.iter().map(|entry| entry.id.clone()).collect(), refused: Vec::new() })
    }

    async fn message_bytes_max(&self, _: &str) -> Result<usize, SendError> {
        Ok(1_048_576)
    }
}
