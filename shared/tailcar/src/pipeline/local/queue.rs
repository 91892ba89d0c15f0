//! The in-memory queues of a pipeline that runs locally for development. They replace SQS, and the poller with which Lambda reads
//! from SQS.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::consumer::{Queue, VisibilityChange};
use crate::process::Failed;
use crate::relay::sender::{BatchEntry, SendError, SendReply, Sender};

/// The size limit of a message, which is the same as that of a deployed pipeline's SQS queues.
const MESSAGE_BYTES_MAX: usize = 1024 * 1024;

/// The queue of one destination. A message's body also serves as its receipt handle, so the queue holds each body only once.
///
/// Receiving a message removes it. The message comes back only if its consumer changes its visibility timeout. If the consumer
/// fails without doing so, the message is lost, and the regular search for such jobs has a new one sent.
#[derive(Clone, Default)]
pub(super) struct MemoryQueue(Arc<Mutex<Messages>>);

#[derive(Default)]
struct Messages {
    by_time: BTreeSet<(Instant, String)>,
    visible_at: HashMap<String, Instant>,
}

impl MemoryQueue {
    /// Removes up to `most` visible messages, and returns them as the event that Lambda would pass to a consumer. Returns `None`
    /// if no message is visible.
    pub fn receive(&self, most: usize) -> Option<Value> {
        let mut messages = self.messages();
        let bodies = std::iter::from_fn(|| messages.pop_visible()).take(most).enumerate();
        let record = |(id, body): (usize, String)| json!({ "messageId": id.to_string(), "receiptHandle": body, "body": body });
        let records: Vec<Value> = bodies.map(record).collect();
        (!records.is_empty()).then(|| json!({ "Records": records }))
    }

    pub fn has_backlog(&self) -> bool {
        self.messages().has_visible()
    }

    fn messages(&self) -> MutexGuard<'_, Messages> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Queue for MemoryQueue {
    async fn change_visibility(&self, changes: &[VisibilityChange]) -> Result<Vec<String>, Failed> {
        for change in changes {
            self.messages().push(&change.receipt_handle, Duration::from_secs(change.seconds.try_into()?));
        }
        Ok(Vec::new())
    }
}

impl Messages {
    /// Adds a message that becomes visible after `delay`. If the queue has that body already, the earlier of the two times is
    /// kept.
    fn push(&mut self, body: &str, delay: Duration) {
        let wanted = Instant::now() + delay;
        let visible_at = self.visible_at.entry(body.to_owned()).or_insert(wanted);
        self.by_time.remove(&(*visible_at, body.to_owned()));
        *visible_at = wanted.min(*visible_at);
        self.by_time.insert((*visible_at, body.to_owned()));
    }

    fn has_visible(&self) -> bool {
        self.by_time.first().is_some_and(|(visible_at, _)| *visible_at <= Instant::now())
    }

    fn pop_visible(&mut self) -> Option<String> {
        let (_, body) = self.has_visible().then(|| self.by_time.pop_first())??;
        self.visible_at.remove(&body);
        Some(body)
    }
}

/// Replaces SQS for the relay, which sends the outbox's messages. A destination's name serves as the URL of its in-memory queue.
pub(super) struct MemorySender(pub BTreeMap<&'static str, MemoryQueue>);

impl Sender for MemorySender {
    async fn send(&self, destination: &str, entries: &[BatchEntry]) -> Result<SendReply, SendError> {
        for entry in entries {
            self.0[destination].messages().push(&entry.body, Duration::ZERO);
        }
        Ok(SendReply { sent: entries.iter().map(|entry| entry.id.clone()).collect(), refused: Vec::new() })
    }

    async fn message_bytes_max(&self, _: &str) -> Result<usize, SendError> {
        Ok(MESSAGE_BYTES_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn body_is_delivered_once_at_the_earliest_of_its_times() {
        let mut messages = Messages::default();
        for (body, hours) in [("a", 1), ("b", 1), ("a", 0), ("c", 0), ("c", 0), ("c", 1)] {
            messages.push(body, Duration::from_hours(hours));
        }

        assert_eq!(std::iter::from_fn(|| messages.pop_visible()).collect::<Vec<_>>(), ["a", "c"]);
        assert_eq!((messages.by_time.len(), messages.visible_at.len()), (1, 1));
    }
}
