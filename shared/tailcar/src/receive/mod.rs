//! Turns the messages of another service's SQS queue into jobs.
//!
//! A message is deleted from its queue only after its job has been committed. The job's key identifies the message, so a message
//! that arrives again makes no second job. None of the user's code runs here: the handler parses the body later, as a job.
//!
//! `envelope` finds a message's content and identity, and `store` writes a batch. The batches come from `function` in Lambda, and
//! from `poller` in a worker. `message` is what the handler gets, and `health` records polls and failures.

mod envelope;
#[cfg(feature = "pipeline")]
pub(crate) mod function;
#[cfg(feature = "lambda")]
mod health;
mod message;
#[cfg(feature = "lambda")]
pub(crate) mod poller;
mod store;

use std::collections::BTreeMap;

pub use self::message::ReceivedMessage;
pub use self::store::Unstored;
use crate::JobType;

/// A queue that a pipeline receives, with the type of the jobs that its messages become.
#[derive(Clone, Debug)]
pub struct Subscription {
    /// The pipeline's name for the queue, which is part of each job's key. The queue may have another name in SQS.
    pub queue: String,
    pub job_type: JobType,
}

/// A message as SQS has delivered it.
#[derive(Clone, Debug, Default)]
pub struct SqsMessage {
    pub id: String,
    pub body: String,
    /// The sender's attributes. A binary value is in Base64.
    pub attributes: BTreeMap<String, String>,
    pub group: Option<String>,
    /// The system attribute `AWSTraceHeader`.
    pub trace_header: Option<String>,
    /// The system attribute `SentTimestamp`, in milliseconds since 1970.
    pub sent_timestamp: Option<String>,
}

/// Whether a queue's name or URL is that of a FIFO queue.
pub(crate) fn is_fifo(queue: &str) -> bool {
    queue.strip_suffix(".fifo").is_some()
}
