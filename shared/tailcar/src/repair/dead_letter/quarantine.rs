//! Stores copies of the messages in a dead-letter queue that cannot be parsed or match no job, so that a person can examine them.
//!
//! A message is copied when it is first seen; afterwards only `last_seen_at` changes. The copy outlives the
//! queue's retention. The message itself stays in its queue.

use serde_json::{Value, json};
use sqlx::PgExecutor;

use super::judge::QuarantineReason;
use crate::Error;
use crate::fault::FaultPoint;

/// A copy of a message from a dead-letter queue that cannot be parsed or matches no job, with the reason why it cannot be used.
#[derive(Clone, Debug, PartialEq)]
pub struct QuarantinedMessage {
    /// The id that SQS gave the message. It is never empty.
    pub message_id: String,
    /// The ARN of the message's queue, or an empty string if that is unknown.
    pub queue: String,
    /// The message's body, as it was received.
    pub body: Option<String>,
    /// The system attributes that SQS has set and the message attributes that the sender has set, as they were received.
    pub attributes: Value,
    /// How often the message has been received, in all queues together. A known count is at least 1.
    pub receive_count: Option<i32>,
    /// A code in capitals, such as `UNKNOWN_JOB`.
    pub reason: String,
    /// The reason in a sentence.
    pub detail: String,
}

/// Returns the ARN of the queue that a record of an SQS event comes from, or an empty string if the record names none.
pub(super) fn queue_arn(raw: &Value) -> &str {
    raw.get("eventSourceARN").and_then(Value::as_str).unwrap_or_default()
}

impl QuarantinedMessage {
    /// Copies the contents of a record of an SQS event. A field with an unexpected JSON type is kept if its column can hold it,
    /// and is otherwise left out.
    pub(crate) fn of(message_id: &str, raw: &Value, why: QuarantineReason) -> Self {
        let system = raw.get("attributes");
        let receive_count = system.and_then(|system| system.get("ApproximateReceiveCount"));
        let receive_count = receive_count.and_then(Value::as_str).and_then(|count| count.parse().ok());
        let body = raw.get("body").filter(|body| !body.is_null());
        Self {
            message_id: message_id.to_owned(),
            queue: queue_arn(raw).to_owned(),
            body: body.map(|body| body.as_str().map_or_else(|| body.to_string(), str::to_owned)),
            attributes: json!({ "system": system, "message": raw.get("messageAttributes") }),
            receive_count: receive_count.filter(|count| *count >= 1),
            reason: why.reason.to_owned(),
            detail: why.detail,
        }
    }
}

/// Stores a copy of each message in the table `quarantined_message`, and returns the ids of the messages that were not there yet.
///
/// # Errors
///
/// [`Error::Database`]: nothing was stored. Leave the messages; their next delivery tries again.
pub async fn keep(db: impl PgExecutor<'_>, messages: &[QuarantinedMessage]) -> Result<Vec<String>, Error> {
    // SQS messages cannot contain NUL and PostgreSQL cannot store it, but a test event may have one.
    let storable = |text: &str| text.replace('\0', "\u{fffd}");
    let column = |of: fn(&QuarantinedMessage) -> &str| {
        messages.iter().map(|one| storable(of(one))).collect::<Vec<_>>()
    };
    let bodies: Vec<_> = messages.iter().map(|one| one.body.as_deref().map(storable)).collect();
    let attributes: Vec<_> = messages.iter().map(|one| one.attributes.to_string()).collect();
    let receive_counts: Vec<_> = messages.iter().map(|one| one.receive_count).collect();
    let first = sqlx::query_scalar!(
        r#"
        -- quarantine::keep
        with kept as (
            insert into tailcar_outbox.quarantined_message as q
                   (message_id, queue, body, attributes, receive_count, reason, detail)
            select distinct on (message_id)
                   message_id, queue, body, attributes::json, receive_count, reason, detail
              from unnest($1::text[], $2::text[], $3::text[], $4::text[], $5::integer[], $6::text[], $7::text[])
                   as seen (message_id, queue, body, attributes, receive_count, reason, detail)
             order by message_id
                on conflict (message_id) do update set last_seen_at = greatest(q.last_seen_at, now())
            returning message_id, first_seen_at
        )
        select message_id
          from kept
         where first_seen_at = now()
         order by message_id
        "#,
        &column(|one| &one.message_id),
        &column(|one| &one.queue),
        &bodies as &[Option<String>],
        &attributes,
        &receive_counts as &[Option<i32>],
        &column(|one| &one.reason),
        &column(|one| &one.detail),
    )
    .fetch_all(db)
    .fault_point("quarantine::keep")
    .await?;
    Ok(first)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_with_parts_of_the_wrong_type_is_copied_all_the_same() {
        let raw = json!({
            "messageId": "m", "body": { "an": "object" }, "attributes": { "ApproximateReceiveCount": 3 },
            "messageAttributes": "x", "eventSourceARN": [],
        });
        let why =
            QuarantineReason { reason: "NOT_A_MESSAGE", detail: "the body is not a Tailcar message".into() };

        let copy = QuarantinedMessage::of("m", &raw, why);

        assert_eq!(copy.body.as_deref(), Some(r#"{"an":"object"}"#));
        assert_eq!((copy.receive_count, copy.queue.as_str()), (None, ""));
        assert_eq!(copy.attributes, json!({ "system": { "ApproximateReceiveCount": 3 }, "message": "x" }));
    }
}
