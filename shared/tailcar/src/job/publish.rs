//! Publishes integration events in the caller's transaction. Such an event has no job: its body is the message that is sent.
//!
//! ```
//! # use tailcar::{NewEvent, publish};
//! # async fn example(tx: &mut sqlx::PgConnection) -> Result<(), tailcar::Error> {
//! publish(tx, &NewEvent { destination: "audit".into(), body: "A-17 was paid".into(), ..NewEvent::default() }).await?;
//! # Ok(()) }
//! ```
//!
//! The SQL function `tailcar_publish` validates and writes the event, both for this crate and for writers in other languages.

use std::collections::BTreeMap;

use serde_json::json;
use sqlx::PgConnection;

use super::{EventId, wake};
use crate::Error;
use crate::fault::FaultPoint;

/// An integration event: a message for the queue of another service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewEvent {
    /// The name of the SQS queue to send to. The relay, which sends the outbox's events, must be configured with that queue. The
    /// name of a FIFO queue ends with `.fifo`.
    pub destination: String,
    /// The body of the message. Together with the attributes it may take 1 MiB, less 128 bytes for the attributes that Tailcar
    /// adds.
    pub body: String,
    /// The SQS message attributes, of which there may be at most 8.
    pub attributes: BTreeMap<String, String>,
    /// Events with the same key are sent in order, provided that each is committed before the next is published. Only an event
    /// for a FIFO queue may have an ordering key.
    pub ordering_key: Option<String>,
    /// An id for deduplication. Publishing the same id to the same destination again writes nothing, as long as the first event's
    /// row is kept (`docs/operating/retention.md`).
    pub id: Option<String>,
}

/// Writes `event` in the caller's transaction, and returns the event's id, which its receivers see too.
///
/// ```
/// use sqlx::PgPool;
/// use tailcar::{NewEvent, publish};
///
/// async fn place(db: &PgPool, order_id: &str) -> Result<(), tailcar::Error> {
///     let mut tx = db.begin().await?;
///     sqlx::query("insert into purchase (order_id) values ($1)").bind(order_id).execute(&mut *tx).await?;
///     let placed = NewEvent {
///         destination: "reservations".to_owned(),
///         body: serde_json::json!({ "order_id": order_id }).to_string(),
///         ..NewEvent::default()
///     };
///     publish(&mut tx, &placed).await?;
///     tx.commit().await?;
///     Ok(())
/// }
///
/// # #[tokio::main]
/// # async fn main() {
/// # testkit::pools::scratch(async |db| {
/// #     sqlx::query("create table purchase (order_id text primary key)").execute(&db).await.unwrap();
/// place(&db, "A-17").await.unwrap();
/// #     let bodies: Vec<String> = sqlx::query_scalar("select body from tailcar_outbox.integration_event").fetch_all(&db).await.unwrap();
/// #     assert_eq!(bodies, [r#"{"order_id":"A-17"}"#]);
/// # }).await;
/// # }
/// ```
///
/// # Errors
///
/// [`Error::Event`] if the event is invalid or its `id` was published with other content, [`Error::SchemaTooOld`] or
/// [`Error::Database`]. Roll the transaction back after any of them.
pub async fn publish(tx: &mut PgConnection, event: &NewEvent) -> Result<EventId, Error> {
    publish_traced(tx, event, None).await
}

/// Like [`publish`], but the event continues a trace. `trace_header` is a `traceparent` of W3C, or a header of X-Ray.
///
/// # Errors
///
/// The same as for [`publish`].
pub async fn publish_traced(
    tx: &mut PgConnection,
    event: &NewEvent,
    trace_header: Option<&str>,
) -> Result<EventId, Error> {
    if let Some(header) = trace_header.filter(|header| !header.contains('\0')) {
        let set = sqlx::query_scalar!(
            r#"
            -- publish::set_trace
            select set_config('tailcar.trace_header', $1, true)
            "#,
            header,
        );
        set.fetch_one(&mut *tx).fault_point("publish::set_trace").await?;
    }
    let event_id = sqlx::query_scalar!(
        r#"
        -- publish::publish
        select tailcar_outbox.tailcar_publish($1, $2, $3::text::json, $4, $5) as "event_id!"
        "#,
        event.destination,
        event.body,
        json!(event.attributes).to_string(),
        event.ordering_key,
        event.id,
    )
    .fetch_one(tx)
    .fault_point("publish::publish")
    .await
    .map_err(|error| if is_wrong_event(&error) { Error::Event(error) } else { Error::of_writer(error) })?;
    wake().await;
    Ok(event_id)
}

/// Whether the error is the event's fault: `tailcar_publish` has refused the event, or PostgreSQL has refused a NUL in its text.
fn is_wrong_event(error: &sqlx::Error) -> bool {
    let code = error.as_database_error().and_then(sqlx::error::DatabaseError::code);
    code.is_some_and(|code| matches!(code.as_ref(), "22023" | "23505" | "22021" | "22P05"))
}
