//! The interface to a queue: what the relay sends, and what the queue can return.
//!
//! `lambda::sqs` implements it for SQS; the tests have one in memory that fails on demand. An implementation
//! makes one call and reports the result. The relay does retries and ordering.

use std::collections::BTreeMap;
use std::future::Future;

/// One message of a `SendMessageBatch` call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BatchEntry {
    /// Identifies the entry in the response; `[A-Za-z0-9_-]`, unique within its call.
    pub id: String,
    pub body: String,
    pub attributes: BTreeMap<String, String>,
    /// The message group id. On a standard queue, SQS uses it to keep one group's backlog from delaying the other groups.
    pub group_id: Option<String>,
    /// The deduplication id, which is set only for a FIFO queue. SQS drops a second message with the same id for five minutes.
    pub deduplication_id: Option<String>,
    /// The trace header. It is sent as the system attribute `AWSTraceHeader`, which does not count towards the message size.
    pub trace_header: Option<String>,
}

impl BatchEntry {
    /// Returns the size of the message as SQS counts it.
    pub fn bytes(&self) -> usize {
        self.body.len() + bytes(&self.attributes)
    }
}

/// The size of attributes: name, type and value of each.
pub(super) fn bytes(attributes: &BTreeMap<String, String>) -> usize {
    attributes.iter().map(|(name, value)| name.len() + "String".len() + value.len()).sum()
}

/// The result for each entry. An entry in neither list was not sent.
#[derive(Clone, Debug, Default)]
pub struct SendReply {
    /// Ids of accepted entries.
    pub sent: Vec<String>,
    pub refused: Vec<Refused>,
}

/// An entry that the queue refused, although the call succeeded.
#[derive(Clone, Debug)]
pub struct Refused {
    pub id: String,
    pub code: String,
    /// The queue's explanation.
    pub message: String,
    /// SQS's flag `SenderFault`. It does not prove that the message is bad, since SQS sets it for a missing permission too.
    pub sender_fault: bool,
}

/// A call that failed as a whole.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{}: {message}", code.as_deref().unwrap_or("no answer"))]
pub struct SendError {
    /// The queue's error code. It is `None` if there was no response, so nobody knows whether the messages were accepted.
    pub code: Option<String>,
    /// The error with its causes.
    pub message: String,
}

impl SendError {
    pub fn unanswered(message: impl Into<String>) -> Self {
        Self { code: None, message: message.into() }
    }
}

pub trait Sender: Send + Sync {
    /// Sends at most 10 entries in one call.
    ///
    /// # Errors
    ///
    /// [`SendError`] when the call failed as a whole.
    fn send(
        &self,
        queue_url: &str,
        entries: &[BatchEntry],
    ) -> impl Future<Output = Result<SendReply, SendError>> + Send;

    /// The longest message the queue accepts, in bytes.
    fn message_bytes_max(&self, queue_url: &str) -> impl Future<Output = Result<usize, SendError>> + Send;
}
