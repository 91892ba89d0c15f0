//! Admits parked jobs, as far as the limits of their destination allow.
//!
//! A job is *parked* while a concurrency or rate limit may hold it back, and it then has no message to send. Admitting the
//! job makes its message due, which is then sent like any other. The SQL function `tailcar_look_at_groups` decides which
//! jobs may run. This module calls the SQL, and its `Gate` decides how often.

use std::time::{Duration, Instant};

use sqlx::PgExecutor;

use crate::Error;
use crate::fault::FaultPoint;
use crate::job::EventId;
use crate::job::values::{milliseconds, unsigned};

/// How often [`admit`] is called for a destination that uses neither job groups nor limits, to notice when it begins to.
const UNUSED_SPACING: Duration = Duration::from_secs(1);
/// The same while a job of the destination waits for its parts. The poll reports their notes once these are as old.
const PARENTS_SPACING: Duration = Duration::from_millis(100);
/// A destination counts as using job groups or limits for this long after [`admit`] last reported that it does.
const USE_LASTS: Duration = Duration::from_secs(10);

/// The result of one call of [`admit`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct Admission {
    pub admitted: u64,
    /// The time after which [`admit`] should be called again even if no job changes, such as at a rate limit's next period.
    pub wait: Option<Duration>,
    /// Whether the destination's events may be read and sent. It is `false` while some jobs that a limit has to hold back still
    /// have due events, because sending those would exceed the limit.
    pub may_send: bool,
    /// Whether the destination has a rate limit. If so, events must pass [`hold_back`] before they are sent.
    pub has_rate: bool,
    /// Whether the destination has a rate limit for each group.
    pub has_group_rate: bool,
    /// Whether the destination has a concurrency or rate limit, or a group of jobs that has changed and must be evaluated.
    pub is_used: bool,
    /// Whether a job of the destination waits for its parts.
    pub has_parents: bool,
}

/// Makes a bounded number of `destination`'s waiting jobs due, as far as its concurrency and rate limits allow, and releases the
/// parents whose parts have ended. If several calls overlap, only one of them does anything.
pub async fn admit(db: impl PgExecutor<'_>, destination: &str) -> Result<Admission, Error> {
    let row = sqlx::query!(
        r#"
        -- admission::admit
        select admitted as "admitted!", ceil(extract(epoch from wait) * 1000)::bigint as wait_ms, may_send as "may_send!",
               has_rate as "has_rate!", has_group_rate as "has_group_rate!", is_used as "is_used!", has_parents as "has_parents!"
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
        has_group_rate: row.has_group_rate,
        is_used: row.is_used,
        has_parents: row.has_parents,
    })
}

/// Makes the jobs of these events wait for their destination's rate limit, unless the limit has already allowed them to run.
/// Returns the ids of the events whose jobs have to wait. The caller must not send those events.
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

/// Admits the jobs that wait for a limit or for their parts in destinations that are not `configured`. Their events then
/// become due, and are made DEAD like any other event that no relay can send. Otherwise these jobs would wait for ever. The
/// destinations of workers are left to them.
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
          from (select destination
                  from (table named union select destination from tailcar_outbox.job_part_note) as pending
                 where destination <> all($1::text[] || array(select destination from tailcar_outbox.tailcar_worker_destination))
                   and destination is not null
                 limit 100) as unknown
         cross join tailcar_outbox.tailcar_admit(destination)
        "#,
        configured,
    )
    .fetch_one(db)
    .fault_point("admission::admit_unroutable")
    .await?;
    Ok(())
}

/// Calls [`admit`] before each read of a destination's events, so that jobs which a limit has held back become due. For a
/// destination without job groups or limits it does so only once a second, which costs next to nothing.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Gate {
    asked_at: Option<Instant>,
    used_at: Option<Instant>,
    /// When [`admit`] has to be called again, even if no job changes.
    due_at: Option<Instant>,
    has_rate: bool,
    has_group_rate: bool,
    has_parents: bool,
}

impl Gate {
    /// Calls [`admit`], unless a recent call has shown that the destination uses no limits. Returns whether the destination's
    /// events may be read and sent.
    pub async fn open(&mut self, db: impl PgExecutor<'_>, destination: &str) -> Result<bool, Error> {
        if self.is_known_open() {
            return Ok(true);
        }
        let admission = admit(db, destination).await?;
        let now = Instant::now();
        *self = Self {
            asked_at: Some(now),
            used_at: admission.is_used.then_some(now).or(self.used_at),
            due_at: admission.wait.and_then(|wait| now.checked_add(wait)),
            has_rate: admission.has_rate,
            has_group_rate: admission.has_group_rate,
            has_parents: admission.has_parents,
        };
        Ok(admission.may_send)
    }

    /// Whether a recent call of [`admit`] has shown that the destination uses no limits.
    pub fn is_known_open(&self) -> bool {
        let spacing = if self.has_parents { PARENTS_SPACING } else { UNUSED_SPACING };
        self.asked_at.is_some_and(|at| at.elapsed() < spacing) && !self.is_used() && !self.has_work()
    }

    /// Removes from `events` those that the destination's rate limit holds back.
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

    /// Whether a rate limit of either kind counts a job as started when it is claimed.
    #[cfg(feature = "worker")]
    pub fn counts_starts(&self) -> bool {
        self.has_rate || self.has_group_rate
    }

    pub fn is_used(&self) -> bool {
        self.used_at.is_some_and(|at| at.elapsed() < USE_LASTS)
    }

    pub fn has_work(&self) -> bool {
        self.wait().is_zero()
    }

    /// Returns the time until [`admit`] has to be called again, unless a job changes before then.
    pub fn wait(&self) -> Duration {
        self.due_at.map_or(Duration::MAX, |at| at.saturating_duration_since(Instant::now()))
    }
}
