//! The statements on lanes. A lane is a destination's row, which says which relay sends to that destination now, and whether
//! its queue works.
//!
//! A relay holds a lane by a lease on the database's clock. Each of its writes compares the lease's token, so a relay that was
//! frozen for longer than its lease cannot change a lane that another relay holds. If the queue fails, the lane backs off as a
//! whole, and its events lose no attempts. Nothing here reads events.

use std::time::Duration;

use sqlx::PgExecutor;
use uuid::Uuid;

use crate::Error;
use crate::fault::FaultPoint;
use crate::job::values::{error_text, interval, milliseconds};

/// Proof that this process drains a lane, until another relay takes it after the lease.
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

    /// Returns how often the queue had failed in a row when the lane was taken. If it had failed at all, the next send is a
    /// probe: a single event that tests the queue.
    pub fn failures(&self) -> u32 {
        self.failures
    }
}

/// What happened when a relay tried to take a lane.
#[derive(Debug)]
pub enum Taken {
    Ours(Lease),
    /// Another relay holds the lane.
    Held,
    /// The lane is backing off after an error, and no relay may take it yet.
    BackingOff {
        /// The time until the lane may be tried again.
        wait: Duration,
        /// The error of the last probe.
        last_error: String,
    },
}

/// What happened to a write to a lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LaneWrite {
    /// The lane was still ours; the write is done.
    Done,
    /// Another relay took the lane after our lease ended; nothing was written.
    LeaseLost,
}

impl LaneWrite {
    fn from_rows(rows: u64) -> Self {
        if rows == 0 { Self::LeaseLost } else { Self::Done }
    }
}

/// Inserts the missing lanes of `destinations`.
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

/// Takes the lane of `destination` for `lease`, unless it is held or backing off.
///
/// One statement decides, so only one of several relays gets the lane. The reason for a refusal is read
/// afterwards and may be newer.
///
/// # Errors
///
/// [`Error::Database`]. The lane may have been taken all the same; it becomes free when the lease ends.
pub async fn take(
    db: impl PgExecutor<'_> + Copy,
    destination: &str,
    lease: Duration,
) -> Result<Taken, Error> {
    let token = Uuid::new_v4();
    let failures = sqlx::query_scalar!(
        r#"
        -- lease::take
        update tailcar_outbox.lane
           set lease_token = $2,
               lease_until = now() + $3
         where destination = $1
           and (lease_until is null or lease_until <= now())
           and (retry_at is null or retry_at <= now())
        returning failure_count
        "#,
        destination,
        token,
        interval(lease),
    )
    .fetch_optional(db)
    .fault_point("lease::take")
    .await?;
    match failures {
        Some(failures) => {
            let failures = u32::try_from(failures).unwrap_or(0);
            Ok(Taken::Ours(Lease { destination: destination.to_owned(), token, failures }))
        }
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

/// Gives the lane back, so that the next relay can take it at once.
///
/// # Errors
///
/// [`Error::Database`]. The lane becomes free when the lease ends.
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

/// Gives up a lane whose queue fails: no relay takes it for `delay`, then one probe tries it.
///
/// # Errors
///
/// [`Error::Database`]. The next relay will meet the same error.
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

/// Records that a probe succeeded. The lane stays ours, and everything due may be sent.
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
