//! One standard queue in memory, with a simulated clock and a limit on the messages in flight.
//!
//! The SQS-protocol server has neither, and is too slow for hours of retries. Functions send messages and change
//! their visibility over HTTP; the scenario receives and deletes them directly.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use aws_sdk_sqs::types::{Message, MessageSystemAttributeName};
use axum::Router;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use serde_json::{Value, json};
use testkit::http::Server;

use crate::mapping::Batch;
use crate::sandbox::Invoked;
use crate::world::VISIBILITY;

const BATCH_SIZE: usize = 10;

pub struct SimulatedSqs {
    server: Server,
    queue: Arc<Mutex<Queue>>,
}

#[derive(Default)]
struct Queue {
    /// By id, which is also the receipt.
    messages: BTreeMap<u64, Stored>,
    sent: u64,
    now: Duration,
    in_flight_max: usize,
    receives_peak: u32,
}

struct Stored {
    body: String,
    visible_at: Duration,
    receives: u32,
}

impl SimulatedSqs {
    pub async fn start(in_flight_max: usize) -> Self {
        let queue = Arc::new(Mutex::new(Queue { in_flight_max, ..Queue::default() }));
        let served = Arc::clone(&queue);
        let answer = async move |headers: HeaderMap, body: String| lock(&served).answer(&headers, &body);
        Self { server: Server::start(Router::new().fallback(answer)).await, queue }
    }

    /// The value for `AWS_ENDPOINT_URL_SQS`.
    pub fn url(&self) -> String {
        self.server.url()
    }

    pub fn time_passes(&self, by: Duration) {
        lock(&self.queue).now += by;
    }

    /// The oldest visible messages; `None` if there are none, or too many are in flight.
    pub fn receive(&self) -> Option<Batch> {
        let messages = lock(&self.queue).receive();
        (!messages.is_empty()).then(|| Batch::of(messages))
    }

    /// Deletes those messages of `batch` that `invoked` allows to delete.
    pub fn settle(&self, batch: &Batch, invoked: &Invoked) {
        let mut queue = lock(&self.queue);
        for id in batch.done(invoked).into_iter().flatten().filter_map(|done| done.message_id()?.parse().ok())
        {
            queue.messages.remove(&id);
        }
    }

    pub fn depth(&self) -> usize {
        lock(&self.queue).messages.len()
    }

    /// The most deliveries that one message has had.
    pub fn receives_peak(&self) -> u32 {
        lock(&self.queue).receives_peak
    }
}

fn lock(queue: &Mutex<Queue>) -> MutexGuard<'_, Queue> {
    queue.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Queue {
    fn receive(&mut self) -> Vec<Message> {
        let now = self.now;
        let in_flight = self.messages.values().filter(|stored| stored.visible_at > now).count();
        let visible = self.messages.iter_mut().filter(|(_, stored)| stored.visible_at <= now);
        let received = visible.take(BATCH_SIZE.min(self.in_flight_max - in_flight)).map(|(id, stored)| {
            (stored.visible_at, stored.receives) = (now + VISIBILITY, stored.receives + 1);
            self.receives_peak = self.receives_peak.max(stored.receives);
            Message::builder()
                .message_id(id.to_string())
                .receipt_handle(id.to_string())
                .body(&stored.body)
                .attributes(MessageSystemAttributeName::ApproximateReceiveCount, stored.receives.to_string())
                .build()
        });
        received.collect()
    }

    fn answer(&mut self, headers: &HeaderMap, body: &str) -> (StatusCode, String) {
        let apply = match headers.get("x-amz-target").map(HeaderValue::as_bytes) {
            Some(b"AmazonSQS.SendMessageBatch") => Self::send,
            Some(b"AmazonSQS.ChangeMessageVisibilityBatch") => Self::hide,
            _ => return (StatusCode::BAD_REQUEST, json!({ "__type": "UnsupportedOperation" }).to_string()),
        };
        let body: Value = body.parse().unwrap_or_default();
        let done = body["Entries"].as_array().into_iter().flatten().map(|entry| {
            apply(self, entry);
            json!({ "Id": entry["Id"], "MessageId": self.sent.to_string() })
        });
        let answer = json!({ "Successful": done.collect::<Vec<_>>(), "Failed": [] });
        (StatusCode::OK, answer.to_string())
    }

    fn send(&mut self, entry: &Value) {
        let body = entry["MessageBody"].as_str().unwrap_or_default().to_owned();
        self.sent += 1;
        self.messages.insert(self.sent, Stored { body, visible_at: self.now, receives: 0 });
    }

    fn hide(&mut self, entry: &Value) {
        let id = entry["ReceiptHandle"].as_str().and_then(|receipt| receipt.parse().ok());
        if let Some(stored) = id.and_then(|id| self.messages.get_mut(&id)) {
            stored.visible_at =
                self.now + Duration::from_secs(entry["VisibilityTimeout"].as_u64().unwrap_or(0));
        }
    }
}
