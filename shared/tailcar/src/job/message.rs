//! The queue message that tells a consumer to run a job. It holds only ids and routing, never the job's data.
//!
//! A consumer reads the job's state and data from its row (and from S3, if the row refers to an object), so a message may be old,
//! repeated or out of order without harm. A message that this module cannot read is not deleted; it goes to the dead-letter
//! queue.

use serde::{Deserialize, Serialize};

use super::{EventId, JobId, event_id};

/// The version this code writes. A new release must still read every older version.
pub const VERSION: u32 = 1;

/// The body of an SQS message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Message {
    version: u32,
    /// The id of the outbox event that the message was sent for. It is the same in every redelivery.
    pub event_id: EventId,
    /// The type of the event, which is always the name of the job's type.
    pub event_type: String,
    pub job_id: JobId,
    /// The job's `redrive_generation` when the message was sent. That counter starts at 0, and rises when the job is redriven
    /// (run again by an operator) and with some reschedules, so a consumer can recognise an outdated message.
    pub redrive_generation: i32,
}

/// Why a message cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum MessageError {
    #[error("the body is not a Tailcar message")]
    NotAMessage(#[source] serde_json::Error),
    /// The message was written by a newer release than this one.
    #[error("unknown message version {0}; this release reads up to {VERSION}")]
    UnknownVersion(u32),
    /// The message's fields contradict each other.
    #[error("event id {0} does not match the rest of the message")]
    Inconsistent(EventId),
}

#[derive(Deserialize)]
struct Versioned {
    version: u32,
}

impl Message {
    /// Creates the message for the job `job_id`. `redrive_generation` is the job's current count of redrives and of reschedules
    /// that needed a new message.
    pub fn new(event_type: &str, job_id: JobId, redrive_generation: i32) -> Self {
        Self {
            version: VERSION,
            event_id: event_id(event_type, &job_id, redrive_generation),
            event_type: event_type.to_owned(),
            job_id,
            redrive_generation,
        }
    }

    /// Returns the message as it is sent, which is one line of JSON.
    pub fn to_body(&self) -> String {
        serde_json::to_string(self).expect("text and integers always serialize")
    }

    /// Parses the body of a queue message.
    ///
    /// # Errors
    ///
    /// A [`MessageError`] if the body cannot be used. Do not delete the message then, so that it reaches the dead-letter queue.
    pub fn parse(body: &str) -> Result<Self, MessageError> {
        let Versioned { version } = serde_json::from_str(body).map_err(MessageError::NotAMessage)?;
        if version != VERSION {
            return Err(MessageError::UnknownVersion(version));
        }
        let message: Self = serde_json::from_str(body).map_err(MessageError::NotAMessage)?;
        if message.redrive_generation < 0
            || message != Self::new(&message.event_type, message.job_id.clone(), message.redrive_generation)
        {
            return Err(MessageError::Inconsistent(message.event_id));
        }
        Ok(message)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::job::Identity;

    fn message() -> Message {
        Message::new("news", Identity::new("news").text("item_id", "a").text("revision", "b").job_id(), 0)
    }

    #[test]
    fn body_has_exactly_these_fields() {
        let job_id = "cded11b8263d0dffcac669f8a5f950a7f8e6059eb2dc753a1c62381b020963cb";
        let expected = format!(
            r#"{{"version":1,"event_id":"news:{job_id}:0","event_type":"news","job_id":"{job_id}","redrive_generation":0}}"#
        );
        assert_eq!(message().to_body(), expected);
    }

    #[test]
    fn body_that_was_written_is_read_back() {
        assert_eq!(Message::parse(&message().to_body()).unwrap(), message());
    }

    #[test]
    fn unreadable_bodies_are_refused() {
        let body = message().to_body();
        assert_matches!(Message::parse(""), Err(MessageError::NotAMessage(_)));
        assert_matches!(Message::parse("[]"), Err(MessageError::NotAMessage(_)));
        assert_matches!(Message::parse(r#"{"version":1}"#), Err(MessageError::NotAMessage(_)));
        assert_matches!(
            Message::parse(&body.replace(r#""version":1"#, r#""version":2"#)),
            Err(MessageError::UnknownVersion(2))
        );
        assert_matches!(Message::parse(&body.replace(":0}", ":1}")), Err(MessageError::Inconsistent(_)));
        assert_matches!(
            Message::parse(&body.replace('}', r#","body":1}"#)),
            Err(MessageError::NotAMessage(_))
        );
    }
}
