//! Stores a batch of messages as jobs, with one statement.
//!
//! A message that fits into no payload is quarantined, and gets a dead job, which holds its place in its group. That job's payload
//! has no body, so a redrive cannot run the handler.

use std::collections::HashSet;

use serde::Serialize;
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value, json};
use sqlx::PgPool;

use super::{ReceivedMessage, SqsMessage, Subscription, envelope, is_fifo};
use crate::database::bounded_pool::BoundedPool;
use crate::fault::FaultPoint;
use crate::job::hint;
use crate::job::payload::EXPANDED_BYTES_MAX;
use crate::{Error, JobId};

/// A longer trace header is dropped. Those of W3C and X-Ray are much shorter.
const TRACE_BYTES_MAX: usize = 512;

/// The messages of a batch that may not have been stored, and so must stay in their queue.
#[derive(Debug)]
pub struct Unstored {
    /// Their positions in the batch.
    pub positions: Vec<usize>,
    /// Why the first of them was not stored.
    pub error: Error,
}

#[cfg(feature = "lambda")]
impl Unstored {
    /// Whether it is worth trying to record `error` in the database. That is not so if the database did not even respond.
    pub(super) fn can_record(error: &Error) -> bool {
        !error.is_transient() || matches!(error, Error::Database(sqlx::Error::Database(_)))
    }
}

/// A job in the form that `tailcar_insert_jobs` reads.
#[derive(Serialize)]
struct JobRow<'a> {
    job_id: &'a JobId,
    job_type: &'a str,
    destination: &'a str,
    max_attempts: i32,
    max_age_seconds: Option<f64>,
    key: String,
    group: Option<&'a str>,
    trace_header: Option<&'a String>,
    payload: &'a RawValue,
}

/// The arguments of `tailcar_store_messages`.
#[derive(Default)]
struct Rows {
    job_ids: Vec<String>,
    jobs: Vec<String>,
    copies: Vec<Value>,
}

impl Subscription {
    /// Commits a job for each of `messages` that has none yet.
    pub async fn store(&self, db: &PgPool, messages: &[SqsMessage]) -> Result<(), Unstored> {
        self.store_on(&BoundedPool::whole(db), messages).await
    }

    pub(super) async fn store_on(&self, db: &BoundedPool, messages: &[SqsMessage]) -> Result<(), Unstored> {
        match self.write(db, messages).await {
            Ok(()) => Ok(()),
            Err(error) if error.is_transient() => {
                Err(Unstored { positions: (0..messages.len()).collect(), error })
            }
            Err(_) => self.store_singly(db, messages).await,
        }
    }

    /// Stores what it can of a batch that the database has refused. A refused message holds back only the rest of its group.
    async fn store_singly(&self, db: &BoundedPool, messages: &[SqsMessage]) -> Result<(), Unstored> {
        let (mut positions, mut held_groups, mut first_error) = (Vec::new(), HashSet::new(), None);
        for (position, message) in messages.iter().enumerate() {
            let group = self.group_of(message);
            if group.is_some_and(|group| held_groups.contains(group)) {
                positions.push(position);
            } else if let Err(error) = self.write(db, std::slice::from_ref(message)).await {
                positions.push(position);
                held_groups.extend(group);
                first_error.get_or_insert(error);
            }
        }
        first_error.map_or(Ok(()), |error| Err(Unstored { positions, error }))
    }

    async fn write(&self, db: &BoundedPool, messages: &[SqsMessage]) -> Result<(), Error> {
        let mut rows = Rows::default();
        for message in messages {
            self.add_row(&mut rows, message).map_err(|error| sqlx::Error::Encode(error.into()))?;
        }
        let store = sqlx::query_scalar!(
            r#"
            -- receive::store
            with recovered as (
                update tailcar_outbox.tailcar_received_queue set has_unstored = false where queue = $4 and has_unstored
            )
            select tailcar_outbox.tailcar_store_messages($1, $2, $3::text::json) as "created!"
            "#,
            &rows.job_ids,
            &rows.jobs,
            Value::from(rows.copies).to_string(),
            self.queue,
        );
        let created = db.run(async |db| Ok(store.fetch_one(db).fault_point("receive::store").await?)).await?;
        tracing::debug!(
            queue = self.queue,
            messages = messages.len(),
            new = created.len(),
            "stored messages"
        );
        hint::give(self.job_type.destination);
        Ok(())
    }

    fn add_row(&self, rows: &mut Rows, message: &SqsMessage) -> serde_json::Result<()> {
        let (received, issuer) = envelope::open(message);
        let key = format!("{}:{issuer}:{}", self.queue, received.id);
        let job_id = self.job_type.identity().text("key", &key).job_id();
        if rows.job_ids.iter().any(|earlier| earlier == job_id.as_str()) {
            return Ok(());
        }
        let mut payload = to_raw_value(&received)?;
        if let Some(detail) = why_unstorable(&received, &payload) {
            let hint = "This job's message is in the quarantined_message table. A redrive cannot apply it.";
            payload = to_raw_value(&json!({ "quarantined": hint }))?;
            rows.copies.push(self.copy(&job_id, message, detail));
        }
        let traces = [received.attributes.get("traceparent"), message.trace_header.as_ref()];
        rows.jobs.push(serde_json::to_string(&JobRow {
            job_id: &job_id,
            job_type: self.job_type.name,
            destination: self.job_type.destination,
            max_attempts: self.job_type.max_attempts,
            max_age_seconds: self.job_type.max_age.map(|age| age.as_secs_f64()),
            key: without_nul(&key),
            group: self.group_of(message),
            trace_header: traces.into_iter().flatten().find(|header| is_header(header)),
            payload: &payload,
        })?);
        rows.job_ids.push(job_id.to_string());
        Ok(())
    }

    /// Returns the quarantine's copy of a message. It keeps the envelope of SNS, in which a NUL is escaped.
    fn copy(&self, job_id: &JobId, message: &SqsMessage, detail: &str) -> Value {
        let system = json!({ "MessageId": message.id, "MessageGroupId": message.group });
        json!({
            "job_id": job_id,
            "queue": self.queue,
            "body": without_nul(&message.body),
            "attributes": json!({ "system": system, "message": message.attributes }).to_string(),
            "detail": detail,
        })
    }

    /// A message of a standard queue can have a group too, but that only names a tenant and implies no order.
    fn group_of<'a>(&self, message: &'a SqsMessage) -> Option<&'a str> {
        message.group.as_deref().filter(|_| is_fifo(&self.queue))
    }
}

fn why_unstorable(received: &ReceivedMessage, payload: &RawValue) -> Option<&'static str> {
    let ReceivedMessage { body, attributes, id, topic, subject, sent_at } = received;
    let optional =
        [topic.is_some(), subject.is_some(), sent_at.is_some()].into_iter().filter(|is_set| *is_set);
    // PostgreSQL writes a space after the colon and after the comma of each field.
    let spaces = 2 * (3 + optional.count() + attributes.len());
    if [body, id]
        .into_iter()
        .chain(attributes.keys())
        .chain(attributes.values())
        .any(|text| text.contains('\0'))
    {
        Some("the message contains a NUL character, which a payload cannot hold")
    } else if payload.get().len() + spaces > EXPANDED_BYTES_MAX {
        Some("the message exceeds the 2 MiB payload limit once it is escaped as JSON")
    } else {
        None
    }
}

fn is_header(text: &str) -> bool {
    (1..=TRACE_BYTES_MAX).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic())
}

fn without_nul(text: &str) -> String {
    text.replace('\0', "\u{fffd}")
}
