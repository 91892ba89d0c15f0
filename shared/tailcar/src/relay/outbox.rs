//! The relay's SQL statements on *events*, the messages that it has to send. An event is a job's row in the table `outbox`, or a row
//! of `integration_event`. The statements read the events that are due, and then mark them as published or postpone them.
//!
//! Events are selected by state, never by how far somebody has read: transactions do not commit in the order
//! of `sequence`. A [`Cursor`] only avoids reading the same rows again. The module `rescans` moves it back
//! to events that were committed late.
//!
//! An event's `send_round`, or *round*, rises whenever it has to be sent again. Each change of an event
//! compares that number, so a relay that read the event in an earlier round cannot make it PUBLISHED or DEAD.
//!
//! Statements whose plan must not depend on statistics are SQL functions, in `schema/outbox/functions/relay`.

use std::collections::BTreeMap;
use std::time::Duration;

use chrono::{DateTime, Utc};
use sqlx::PgExecutor;
use sqlx::types::Json;

use super::rescans::RECENT;
use crate::Error;
use crate::fault::FaultPoint;
use crate::job::EventId;
use crate::job::values::{error_text, interval, milliseconds, unsigned};

/// An event's id with its `send_round`, which rises whenever the event has to be sent again. A relay's update of the event
/// takes effect only if that number is still the one that the relay has read.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EventKey {
    /// The id of the job or of the integration event.
    pub event_id: EventId,
    pub send_round: i32,
}

/// An event that is due, as it was when it was read.
#[derive(Clone, Debug)]
pub struct Event {
    /// Identifies the event's row, so that the result of sending can be recorded there.
    pub key: EventKey,
    /// The message; `None` when it is longer than [`Bounds::body_bytes`].
    pub body: Option<String>,
    /// The SQS message attributes. A job's event has none. An integration event, which has no job, has those that its publisher
    /// gave it, plus `tailcar_event_id` and `tailcar_sequence`.
    pub attributes: BTreeMap<String, String>,
    /// The key that becomes the message's group id.
    pub ordering_key: Option<String>,
    /// The trace header, which is sent as `AWSTraceHeader`.
    pub trace_header: Option<String>,
    /// How often sending this event failed.
    pub attempt_count: u32,
    /// The time from the event's creation until it was read.
    pub age: Duration,
}

/// How far one relay has read a destination's events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cursor {
    pub(crate) send_at: DateTime<Utc>,
    pub(crate) sequence: i64,
}

impl Cursor {
    pub const START: Self = Self { send_at: DateTime::UNIX_EPOCH, sequence: 0 };

    /// Returns the position from which a read finds the message at this one.
    pub(crate) fn before(self) -> Self {
        Self { sequence: self.sequence - 1, ..self }
    }

    /// Returns a position a few seconds earlier. A read from there also finds the events of short transactions that were still
    /// open when the cursor passed them.
    pub(crate) fn with_overlap(self) -> Self {
        Self { send_at: self.send_at - RECENT, sequence: 0 }
    }
}

/// The limits of one read.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// The most events in one read; at least 1.
    pub events: usize,
    /// The most bytes of all bodies, attributes and ordering keys together. The first event is returned whatever its size.
    pub bytes: usize,
    /// The most bytes of one body. An event with a longer body is returned without it.
    pub body_bytes: usize,
}

/// Due events, in the order in which to send them.
#[derive(Debug)]
pub struct DueEvents {
    pub events: Vec<Event>,
    pub cursor: Cursor,
    /// Whether a limit ended the read, so that there may be more.
    pub more: bool,
}

struct Row {
    event_id: EventId,
    is_job: bool,
    send_round: i32,
    body: Option<String>,
    attributes: Option<Json<BTreeMap<String, String>>>,
    ordering_key: Option<String>,
    trace_header: Option<String>,
    attempt_count: i32,
    send_at: DateTime<Utc>,
    sequence: i64,
    bytes: i32,
    age_ms: i64,
}

impl From<Row> for Event {
    fn from(row: Row) -> Self {
        let mut attributes = row.attributes.unwrap_or_default().0;
        if !row.is_job {
            attributes.insert("tailcar_event_id".to_owned(), row.event_id.clone());
            attributes.insert("tailcar_sequence".to_owned(), row.sequence.to_string());
        }
        Self {
            key: EventKey { event_id: row.event_id, send_round: row.send_round },
            body: row.body,
            attributes,
            ordering_key: row.ordering_key,
            trace_header: row.trace_header,
            attempt_count: u32::try_from(row.attempt_count).unwrap_or(0),
            age: milliseconds(row.age_ms),
        }
    }
}

/// Reads the due events of one destination after the cursor `after`. It returns none while the destination is paused.
///
/// It keeps no locks. Only the relay that has leased the destination sends its events, and a later update of an event does
/// nothing if its `send_round` has changed since this read.
pub async fn read_due(
    db: impl PgExecutor<'_>,
    destination: &str,
    after: Cursor,
    bounds: Bounds,
) -> Result<DueEvents, Error> {
    let rows = sqlx::query_as!(
        Row,
        r#"
        -- outbox::read_due
        select id as "event_id!", is_job as "is_job!", send_round as "send_round!", case when fits then message end as body,
               attributes as "attributes: _", ordering_key, trace_header, send_failures as "attempt_count!", send_at as "send_at!",
               sequence as "sequence!", bytes as "bytes!", (extract(epoch from now() - due_since) * 1000)::bigint as "age_ms!"
          from (select *, sum(bytes) over (rows unbounded preceding) as bytes_so_far
                  from tailcar_outbox.tailcar_due_messages($1, $2, $3, $4),
                       lateral (select coalesce(body, tailcar_outbox.tailcar_message(1, job_type, id, redrive_generation)) offset 0)
                           as built (message),
                       lateral (select octet_length(message) <= $6::bigint) as size (fits),
                       lateral (select case when fits then octet_length(message) else 0 end
                                       + octet_length(concat(attributes, ordering_key))) as total (bytes)) as measured
         where bytes_so_far - bytes < $5
         order by send_at, sequence
        "#,
        destination,
        after.send_at,
        after.sequence,
        whole(bounds.events),
        whole(bounds.bytes),
        whole(bounds.body_bytes),
    )
    .fetch_all(db)
    .fault_point("outbox::read_due")
    .await?;

    let bytes: i64 = rows.iter().map(|row| i64::from(row.bytes)).sum();
    let more = rows.len() >= bounds.events || bytes >= whole(bounds.bytes);
    let cursor = rows.last().map_or(after, |row| Cursor { send_at: row.send_at, sequence: row.sequence });
    Ok(DueEvents { events: rows.into_iter().map(Event::from).collect(), cursor, more })
}

/// Reads the next events of a FIFO queue, for the ordering keys that sort after `key`. It takes at most 10 events of each key,
/// so that one key's backlog does not hold up the other keys. `floor` comes from a [`Floor`](super::floor::Floor).
///
/// No event overtakes an earlier NEW event of its key:
///
/// - An event that waits after a failure holds back the later ones.
/// - A redrive with a rate gives its events different due times. Events that wait only for that reason are sent early, as soon
///   as their key's newest event is due.
///
/// An event without an ordering key uses its own id as the key.
pub async fn read_ordered(
    db: impl PgExecutor<'_>,
    destination: &str,
    floor: Cursor,
    key: &str,
    bounds: Bounds,
) -> Result<DueEvents, Error> {
    let rows = sqlx::query_as!(
        Row,
        r#"
        -- outbox::read_ordered
        select event_id as "event_id!", false as "is_job!", send_round as "send_round!", body,
               attributes as "attributes: _", coalesce(ordering_key, event_id) as ordering_key, trace_header,
               attempt_count as "attempt_count!", next_attempt_at as "send_at!", sequence as "sequence!",
               octet_length(body) as "bytes!", (extract(epoch from now() - created_at) * 1000)::bigint as "age_ms!"
          from tailcar_outbox.tailcar_ordered_events($1, $2, $3, $4, $5) with ordinality
         where not exists (select from tailcar_outbox.lane where lane.destination = $1 and paused_until > now())
         order by ordinality
        "#,
        destination,
        floor.send_at,
        key,
        whole(bounds.events),
        whole(bounds.bytes),
    )
    .fetch_all(db)
    .fault_point("outbox::read_ordered")
    .await?;
    // An empty read that began after some key has not seen the keys before it, so another read has to start from the first.
    let more = !rows.is_empty() || !key.is_empty();
    Ok(DueEvents { events: rows.into_iter().map(Event::from).collect(), cursor: floor, more })
}

/// Marks the `sent` events as PUBLISHED, and returns how many of them need not be sent again.
///
/// An event is left unchanged if, since it was read, another relay has marked it, or it has become DEAD, or has to be sent again.
/// So is a job that is locked or running. Its message may then be sent twice, which consumers tolerate.
///
/// # Errors
///
/// [`Error::Database`]. Events that were not marked are sent again.
pub async fn mark_published(db: impl PgExecutor<'_>, sent: &[EventKey]) -> Result<u64, Error> {
    let (event_ids, rounds) = in_key_order(sent);
    let done = sqlx::query!(
        r#"
        -- outbox::mark_published
        select tailcar_outbox.tailcar_mark_published($1, $2) as "events!"
        "#,
        &event_ids,
        &rounds,
    )
    .fetch_one(db)
    .fault_point("outbox::mark_published")
    .await?;
    Ok(unsigned(done.events))
}

/// An event that its queue did not take now but may take later.
#[derive(Clone, Debug)]
pub struct Postponed {
    pub key: EventKey,
    /// How long until it is due again.
    pub delay: Duration,
    pub error: String,
}

/// Counts a failed attempt for each event and makes it due again after its delay. Returns how many were
/// changed.
///
/// # Errors
///
/// [`Error::Database`]. The events stay due.
pub async fn postpone(db: impl PgExecutor<'_>, failed: &[Postponed]) -> Result<u64, Error> {
    let mut failed: Vec<_> = failed.iter().collect();
    failed.sort_by(|one, other| one.key.cmp(&other.key));
    let event_ids: Vec<_> = failed.iter().map(|event| event.key.event_id.clone()).collect();
    let rounds: Vec<_> = failed.iter().map(|event| event.key.send_round).collect();
    let delays: Vec<_> = failed.iter().map(|event| interval(event.delay)).collect();
    let errors: Vec<_> = failed.iter().map(|event| error_text(&event.error)).collect();
    let done = sqlx::query!(
        r#"
        -- outbox::postpone
        select tailcar_outbox.tailcar_postpone($1, $2, $3, $4) as "events!"
        "#,
        &event_ids,
        &rounds,
        &delays,
        &errors,
    )
    .fetch_one(db)
    .fault_point("outbox::postpone")
    .await?;
    Ok(unsigned(done.events))
}

fn whole(count: usize) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}

/// Returns the events' ids and their `send_round`s, sorted by id. Relays that mark the same events then lock them in the same
/// order, and cannot deadlock.
fn in_key_order(keys: &[EventKey]) -> (Vec<EventId>, Vec<i32>) {
    let mut keys: Vec<_> = keys.iter().collect();
    keys.sort();
    keys.into_iter().map(|key| (key.event_id.clone(), key.send_round)).unzip()
}
