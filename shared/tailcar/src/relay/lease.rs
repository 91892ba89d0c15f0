//! The SQL statements on the table `lane`. It has a row for each destination, which says which relay sends to that destination
//! now, and whether its queue works.
//!
//! A relay leases a destination before it sends to it, by the database's clock. Each write to the row compares the lease's
//! token, so a relay that was frozen for longer than its lease cannot change a row that another relay has leased since. If the
//! queue fails, all of a stack's relays back off from the destination, and its events lose no attempts. Nothing here reads events.

use std::time::Duration;

use sqlx::{PgConnection, PgExecutor};
use uuid::Uuid;

use super::worker::WorkerSender;
use crate::Error;
use crate::fault::FaultPoint;
use crate::job::values::{error_text, interval, milliseconds};

/// This relay's exclusive right to send a destination's events. Once the lease has expired, another relay may take it over.
#[derive(Debug)]
#[must_use = "a lease that is dropped keeps its lane from others until it expires"]
pub struct Lease {
    destination: String,
    token: Uuid,
    failures: u32,
}

impl Lease {
    pub fn destination(&self) -> &str {
        &self.destination
    }

    /// Returns how often the queue had failed in a row when the lease was taken. If it had failed at all, the relay first sends
    /// a single event, to test the queue.
    pub fn failures(&self) -> u32 {
        self.failures
    }
}

/// The kind of process that takes a lease.
#[derive(Clone, Copy, Debug)]
pub enum Holder<'a> {
    Relay,
    /// A worker that sends integration events. Unlike a relay's, its lease does not tell other workers that a stack is deployed.
    Worker(&'a WorkerSender),
}

/// What happened when a relay tried to lease a destination.
#[derive(Debug)]
pub enum Taken {
    Ours(Lease),
    /// Another relay holds the destination's lease, or workers disagree about its queue.
    Held,
    /// The destination's queue has failed, and no relay may take the lease until the backoff is over.
    BackingOff {
        /// The time until the backoff is over.
        wait: Duration,
        /// The error with which the queue last failed.
        last_error: String,
    },
}

/// The result of a write to a destination's row that requires its lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LaneWrite {
    /// This relay still had the lease, and the row was written.
    Done,
    /// The lease had ended, and another relay has taken it over. Nothing was written.
    LeaseLost,
}

impl LaneWrite {
    fn from_rows(rows: u64) -> Self {
        if rows == 0 { Self::LeaseLost } else { Self::Done }
    }
}

/// Inserts a row into the table `lane` for each of `destinations` that has none. A relay leases that row before it sends.
pub async fn declare(db: impl PgExecutor<'_>, destinations: &[String]) -> Result<(), Error> {
    sqlx::query!(
        r#"
        -- lease::declare
        insert into tailcar_outbox.lane (destination)
        select destination
          from unnest($1::text[]) as declared (destination)
         where not exists (select from tailcar_outbox.lane where lane.destination = declared.destination)
         order by destination
            on conflict do nothing
        "#,
        destinations,
    )
    .execute(db)
    .fault_point("lease::declare")
    .await?;
    Ok(())
}

/// Takes the exclusive right to send to `destination` for the time `lease`, unless another relay has it, or the destination is
/// in backoff after a relay's error. A worker backs off by itself instead, but is refused while another has a different queue.
///
/// One statement decides, so only one of several relays gets the lease. A second statement reads the reason for a refusal,
/// which may have changed in between.
///
/// # Errors
///
/// [`Error::Database`]. The lease may have been taken all the same. Other relays then have to wait until it ends.
pub async fn take(
    db: &mut PgConnection,
    destination: &str,
    lease: Duration,
    holder: Holder<'_>,
) -> Result<Taken, Error> {
    let token = Uuid::new_v4();
    let workers_queue = match holder {
        Holder::Relay => None,
        Holder::Worker(worker) => Some(worker.queue.as_str()),
    };
    let failures = sqlx::query_scalar!(
        r#"
        -- lease::take
        update tailcar_outbox.lane
           set lease_token = $2,
               lease_until = now() + $3,
               worker_token = case when $4::text is not null then $2::uuid end
         where destination = $1
           and (lease_until is null or lease_until <= now())
           and case when $4::text is null then retry_at is null or retry_at <= now() or worker_token is not null
                    else not exists (select from tailcar_outbox.tailcar_senders(senders) where queue <> $4)
               end
        returning failure_count
        "#,
        destination,
        token,
        interval(lease),
        workers_queue,
    )
    .fetch_optional(&mut *db)
    .fault_point("lease::take")
    .await?;
    match failures {
        Some(failures) => {
            let failures = u32::try_from(failures).unwrap_or(0);
            Ok(Taken::Ours(Lease { destination: destination.to_owned(), token, failures }))
        }
        None if workers_queue.is_some() => Ok(Taken::Held),
        None => why_refused(db, destination).await,
    }
}

async fn why_refused(db: impl PgExecutor<'_>, destination: &str) -> Result<Taken, Error> {
    let lane = sqlx::query!(
        r#"
        -- lease::why_refused
        select (extract(epoch from retry_at - now()) * 1000)::bigint as wait, last_error
          from tailcar_outbox.lane
         where destination = $1
           and retry_at > now()
           and worker_token is null
        "#,
        destination,
    )
    .fetch_optional(db)
    .fault_point("lease::why_refused")
    .await?;
    Ok(match lane {
        Some(lane) => Taken::BackingOff {
            wait: milliseconds(lane.wait.unwrap_or(0)),
            last_error: lane.last_error.unwrap_or_default(),
        },
        None => Taken::Held,
    })
}

/// Extends the lease to `lease` from now.
pub async fn renew(db: impl PgExecutor<'_>, held: &Lease, lease: Duration) -> Result<LaneWrite, Error> {
    let done = sqlx::query!(
        r#"
        -- lease::renew
        update tailcar_outbox.lane
           set lease_until = now() + $3
         where destination = $1
           and lease_token = $2
        "#,
        held.destination,
        held.token,
        interval(lease),
    )
    .execute(db)
    .fault_point("lease::renew")
    .await?;
    Ok(LaneWrite::from_rows(done.rows_affected()))
}

/// Releases the lease on a destination, so that the next relay can take it at once.
///
/// # Errors
///
/// [`Error::Database`]. Other relays then have to wait until the lease ends.
pub async fn release(db: impl PgExecutor<'_>, held: Lease) -> Result<LaneWrite, Error> {
    let done = sqlx::query!(
        r#"
        -- lease::release
        update tailcar_outbox.lane
           set lease_token = null,
               lease_until = null
         where destination = $1
           and lease_token = $2
        "#,
        held.destination,
        held.token,
    )
    .execute(db)
    .fault_point("lease::release")
    .await?;
    Ok(LaneWrite::from_rows(done.rows_affected()))
}

/// Releases the lease on a destination whose queue has failed, and keeps all relays from taking it for `delay`. The relay that
/// takes it next first tests the queue with a single event.
///
/// # Errors
///
/// [`Error::Database`]. The backoff is then not stored, so the next relay will try the failing queue as soon as the lease ends.
pub async fn back_off(
    db: impl PgExecutor<'_>,
    held: Lease,
    delay: Duration,
    error: &str,
) -> Result<LaneWrite, Error> {
    let done = sqlx::query!(
        r#"
        -- lease::back_off
        update tailcar_outbox.lane
           set lease_token = null,
               lease_until = null,
               failure_count = failure_count + 1,
               retry_at = now() + $3,
               last_error = $4
         where destination = $1
           and lease_token = $2
        "#,
        held.destination,
        held.token,
        interval(delay),
        error_text(error),
    )
    .execute(db)
    .fault_point("lease::back_off")
    .await?;
    Ok(LaneWrite::from_rows(done.rows_affected()))
}

/// Records that the destination's queue works again, by resetting its count of failures. This relay keeps the lease, and may
/// send everything that is due.
pub async fn recover(db: impl PgExecutor<'_>, held: &mut Lease) -> Result<LaneWrite, Error> {
    let done = sqlx::query!(
        r#"
        -- lease::recover
        update tailcar_outbox.lane
           set failure_count = 0,
               retry_at = null,
               last_error = null
         where destination = $1
           and lease_token = $2
        "#,
        held.destination,
        held.token,
    )
    .execute(db)
    .fault_point("lease::recover")
    .await?;
    held.failures = 0;
    Ok(LaneWrite::from_rows(done.rows_affected()))
}
