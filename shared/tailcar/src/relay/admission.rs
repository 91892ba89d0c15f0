//! Admits the jobs that are parked in their groups, as the limits of their destination allow.
//!
//! An admitted job's event is due, and is then sent like any other. The rules are in `tailcar_look_at_groups`.

use std::time::{Duration, Instant};

use sqlx::PgExecutor;

use crate::Error;
use crate::fault::FaultPoint;
use crate::job::EventId;
use crate::job::values::{milliseconds, unsigned};

/// How often a destination that uses neither groups nor limits is asked whether that has changed.
const UNUSED_SPACING: Duration = Duration::from_secs(1);
/// For how long a destination counts as using them, after it has.
const USE_LASTS: Duration = Duration::from_secs(10);

/// What one call has done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Admission {
    pub admitted: u64,
    /// After how long there is more to do, even if nothing changes.
    pub wait: Option<Duration>,
    /// `false` while jobs that a limit has to hold back still have due events.
    pub may_send: bool,
    /// Events must pass [`hold_back`] before they are sent.
    pub has_rate: bool,
    /// The destination has a limit, or groups that have changed.
    pub is_used: bool,
}

/// Does a bounded part of what the groups of `destination` need. Of calls that overlap, only one does anything.
pub async fn admit(db: impl PgExecutor<'_>, destination: &str) -> Result<Admission, Error> {
    let row = sqlx::query!(
        r#"
        -- admission::admit
        select admitted as "admitted!", ceil(extract(epoch from wait) * 1000)::bigint as wait_ms, may_send as "may_send!",
               has_rate as "has_rate!", is_used as "is_used!"
          from tailcar_outbox.tailcar_admit($1)
        "#,
        destination,
    )
    .fetch_one(db)
    .fault_point("admission::admit")
    .await?;
    Ok(Admission {
        admitted: unsigned(row.admitted.into()),
        wait: row.wait_ms.map(milliseconds),
        may_send: row.may_send,
        has_rate: row.has_rate,
        is_used: row.is_used,
    })
}

/// Returns those of the events that must not be sent, since their jobs have not waited for their destination's rate.
pub async fn hold_back(db: impl PgExecutor<'_>, event_ids: &[&str]) -> Result<Vec<EventId>, Error> {
    let held = sqlx::query_scalar!(
        r#"
        -- admission::hold_back
        select tailcar_outbox.tailcar_hold_back($1) as "held!"
        "#,
        event_ids as &[&str],
    );
    Ok(held.fetch_one(db).fault_point("admission::hold_back").await?)
}

/// Admits the jobs of destinations that are not `configured`, so that they die as those without a group do.
pub async fn admit_unroutable(db: impl PgExecutor<'_>, configured: &[String]) -> Result<(), Error> {
    sqlx::query!(
        r#"
        -- admission::admit_unroutable
        with recursive named (destination) as (
            (select destination from tailcar_outbox.tailcar_turn order by 1 limit 1)
            union all
            select (select destination from tailcar_outbox.tailcar_turn where destination > named.destination order by 1 limit 1)
              from named
             where named.destination is not null
        )
        select count(admitted)
          from (select destination from named where destination <> all($1) and destination is not null limit 100) as unknown
         cross join tailcar_outbox.tailcar_admit(destination)
        "#,
        configured,
    )
    .fetch_one(db)
    .fault_point("admission::admit_unroutable")
    .await?;
    Ok(())
}

/// Stands before each read of a destination's events, and costs one without groups next to nothing.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Gate {
    asked_at: Option<Instant>,
    used_at: Option<Instant>,
    due_at: Option<Instant>,
    has_rate: bool,
}

impl Gate {
    /// Admits what it can; returns whether events may be read.
    pub async fn open(&mut self, db: impl PgExecutor<'_>, destination: &str) -> Result<bool, Error> {
        let is_fresh = self.asked_at.is_some_and(|at| at.elapsed() < UNUSED_SPACING);
        if is_fresh && !self.is_used() && !self.has_work() {
            return Ok(true);
        }
        let admission = admit(db, destination).await?;
        let now = Instant::now();
        *self = Self {
            asked_at: Some(now),
            used_at: admission.is_used.then_some(now).or(self.used_at),
            due_at: admission.wait.and_then(|wait| now.checked_add(wait)),
            has_rate: admission.has_rate,
        };
        Ok(admission.may_send)
    }

    /// Removes from what was read the events that must not be sent.
    pub async fn sift<E>(
        &self,
        db: impl PgExecutor<'_>,
        events: &mut Vec<E>,
        id: fn(&E) -> &str,
    ) -> Result<(), Error> {
        if self.has_rate && !events.is_empty() {
            let held = hold_back(db, &events.iter().map(id).collect::<Vec<_>>()).await?;
            events.retain(|event| held.iter().all(|held| held != id(event)));
        }
        Ok(())
    }

    pub fn has_rate(&self) -> bool {
        self.has_rate
    }

    pub fn is_used(&self) -> bool {
        self.used_at.is_some_and(|at| at.elapsed() < USE_LASTS)
    }

    pub fn has_work(&self) -> bool {
        self.wait().is_zero()
    }

    /// Until there is more to admit, unless something changes.
    pub fn wait(&self) -> Duration {
        self.due_at.map_or(Duration::MAX, |at| at.saturating_duration_since(Instant::now()))
    }
}
