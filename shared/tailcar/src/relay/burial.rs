//! Makes events DEAD that can never be sent, which is called *burying* them. Also finds events for a destination that the relay
//! has no queue for.

use std::time::Duration;

use sqlx::PgExecutor;

use super::outbox::EventKey;
use crate::Error;
use crate::fault::FaultPoint;
use crate::job::values::{error_text, interval, unsigned};

/// An event that can never be sent.
#[derive(Clone, Debug)]
pub struct Unsendable {
    pub key: EventKey,
    /// The event's `dead_reason`, such as `MESSAGE_TOO_LARGE`.
    pub reason: &'static str,
    /// The reason in a sentence.
    pub error: String,
}

/// Makes these events DEAD, and returns how many have died. A job dies with its event, so that it does not wait for a message that
/// cannot come, and an integration event gets a dead job through which it can be redriven.
///
/// An event is left alone if it has changed since it was read, or if its job is locked or running.
///
/// # Errors
///
/// [`Error::Database`]. Nothing was changed.
pub async fn bury(db: impl PgExecutor<'_>, unsendable: &[Unsendable]) -> Result<u64, Error> {
    let mut unsendable: Vec<_> = unsendable.iter().collect();
    unsendable.sort_by(|one, other| one.key.cmp(&other.key));
    let event_ids: Vec<_> = unsendable.iter().map(|event| event.key.event_id.clone()).collect();
    let rounds: Vec<_> = unsendable.iter().map(|event| event.key.send_round).collect();
    let reasons: Vec<_> = unsendable.iter().map(|event| event.reason.to_owned()).collect();
    let errors: Vec<_> = unsendable.iter().map(|event| error_text(&event.error)).collect();
    let dead = sqlx::query_scalar!(
        r#"
        -- burial::bury
        select tailcar_outbox.tailcar_bury($1, $2, $3, $4) as "dead!"
        "#,
        &event_ids,
        &rounds,
        &reasons,
        &errors,
    )
    .fetch_one(db)
    .fault_point("burial::bury")
    .await?;
    Ok(unsigned(dead))
}

/// An event for a destination that the relay has no queue for.
#[derive(Clone, Debug)]
pub struct Unroutable {
    pub key: EventKey,
    pub destination: String,
}

/// Finds at most `limit` events that have been due for longer than `grace` and whose destination is neither in
/// `configured` nor belongs to workers.
///
/// `grace` covers a rolling deploy, in which an older relay does not know a new destination yet. The
/// statement jumps from one destination to the next in the index, however many events each one has.
pub async fn find_unroutable(
    db: impl PgExecutor<'_>,
    configured: &[String],
    grace: Duration,
    limit: u32,
) -> Result<Vec<Unroutable>, Error> {
    let rows = sqlx::query!(
        r#"
        -- burial::find_unroutable
        --
        -- Each table is searched by itself. If the statistics say that both are empty, the planner would sort their union.
        with recursive named (destination) as (
            select '' collate "C"
            union all
            select least((select destination
                            from tailcar_outbox.tailcar_messages
                           where is_job and is_unsent and destination > named.destination
                           order by destination
                           limit 1),
                         (select destination
                            from tailcar_outbox.tailcar_messages
                           where not is_job and is_unsent and destination > named.destination
                           order by destination
                           limit 1))
              from named
             where named.destination is not null
        )
        select id as "event_id!", send_round as "send_round!", unknown.destination as "destination!"
          from (select destination
                  from named
                 where destination <> all ($1::text[] || array(select destination from tailcar_outbox.tailcar_worker_destination))
                 order by destination
                 limit 1000) as unknown
         cross join lateral (
               select id, send_round, send_at, sequence
                 from tailcar_outbox.tailcar_messages
                where destination = unknown.destination and is_unsent and send_at <= now() - $2::interval
                  and (held_until > now()) is not true
                order by send_at, sequence
                limit $3) as event
         order by send_at, sequence
         limit $3
        "#,
        configured,
        interval(grace),
        i64::from(limit),
    )
    .fetch_all(db)
    .fault_point("burial::find_unroutable")
    .await?;
    let unroutable = rows.into_iter().map(|row| Unroutable {
        key: EventKey { event_id: row.event_id, send_round: row.send_round },
        destination: row.destination,
    });
    Ok(unroutable.collect())
}
