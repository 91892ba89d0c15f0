//! Gauges: how much there is in each state, and how old the oldest is.
//!
//! Each statement reads a partial index of what is unfinished, new or dead, never the history. It counts at
//! most [`COUNT_MAX`] rows of each destination, the oldest first, so that number means "this many or more".
//! The number of SUCCEEDED jobs is the planner's estimate. Rows of unknown destinations are returned too;
//! where there is no row, the caller reports zero.
//!
//! In an outage the statistics are still those of a healthy day, and promise next to no rows. The planner would
//! then read the whole backlog for a `min()`, or sort it for a limit that it can see. Hence `order by 1 limit 1`,
//! and the limit in a subquery.

use std::collections::BTreeMap;
use std::time::Duration;

use chrono::{DateTime, Utc};
use sqlx::{PgExecutor, PgPool, Postgres, Transaction};

use crate::Error;
use crate::fault::FaultPoint;
use crate::job::DeadReason;
use crate::job::values::{milliseconds, unsigned};

/// Rows counted for each destination, so that a backlog of millions costs no more than this.
pub const COUNT_MAX: i64 = 2_000;

/// A transaction for [`unfinished`], [`scheduled`] and [`new_events`]. The planner cannot see their limits, and in a backlog
/// would spend a second on compiling each. Functions turn that off for their sessions, but a worker's pool is not ours.
pub(crate) async fn begin(db: &PgPool) -> Result<Transaction<'static, Postgres>, Error> {
    let mut tx = db.begin().await?;
    sqlx::query!("-- gauges::begin\nset local jit = off")
        .execute(&mut *tx)
        .fault_point("gauges::begin")
        .await?;
    Ok(tx)
}

pub(crate) async fn end(tx: Transaction<'_, Postgres>) -> Result<(), Error> {
    Ok(tx.commit().fault_point("gauges::end").await?)
}

/// Unfinished jobs with the same destination, type and status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unfinished {
    pub destination: String,
    pub job_type: String,
    /// PENDING, CLAIMED or RETRY.
    pub status: String,
    pub count: u64,
    /// Of these: wait for their turn.
    pub parked: u64,
    /// How long ago the oldest was enqueued or redriven. A wait that a limit asks for does not count.
    pub oldest: Duration,
}

/// DEAD jobs with the same destination and reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dead {
    pub destination: String,
    /// One word in capitals.
    pub reason: String,
    /// Whether a person accepted them as dead.
    pub dismissed: bool,
    pub count: u64,
}

impl Dead {
    /// Whether a person has to redrive or dismiss them. STALE and dismissed jobs need nobody.
    pub fn needs_somebody(&self) -> bool {
        !self.dismissed && self.reason != DeadReason::Stale.as_str()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewEvents {
    pub destination: String,
    pub count: u64,
    /// How long ago the oldest was created.
    pub oldest: Duration,
    /// The same for integration events: no job shows how long they wait.
    pub oldest_for_others: Duration,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LaneHealth {
    pub destination: String,
    /// Errors in a row; above 0 the lane backs off.
    pub failures: u64,
    /// Why the lane backs off.
    pub error: Option<String>,
    pub is_paused: bool,
    /// The end of the pause, while it lasts.
    pub paused_until: Option<DateTime<Utc>>,
    /// Who paused it; `None` if a handler said busy.
    pub paused_by: Option<String>,
}

/// The oldest unfinished jobs of each destination, by type and status, without those that are scheduled for later.
///
/// A type is missing if its destination has [`COUNT_MAX`] older jobs of other types.
pub async fn unfinished(db: impl PgExecutor<'_>) -> Result<Vec<Unfinished>, Error> {
    first_unfinished(db, true).await
}

/// How many jobs of each destination are not due yet.
pub(crate) async fn scheduled(db: impl PgExecutor<'_>) -> Result<BTreeMap<String, u64>, Error> {
    let mut counts = BTreeMap::new();
    for jobs in first_unfinished(db, false).await? {
        *counts.entry(jobs.destination).or_default() += jobs.count;
    }
    Ok(counts)
}

async fn first_unfinished(db: impl PgExecutor<'_>, are_due: bool) -> Result<Vec<Unfinished>, Error> {
    let rows = sqlx::query_file!("src/monitor/unfinished.sql", COUNT_MAX, are_due)
        .fetch_all(db)
        .fault_point("gauges::first_unfinished")
        .await?;
    let unfinished = rows.into_iter().map(|row| Unfinished {
        destination: row.destination,
        job_type: row.job_type,
        status: row.status,
        count: unsigned(row.count),
        parked: unsigned(row.parked),
        oldest: milliseconds(row.oldest_ms),
    });
    Ok(unfinished.collect())
}

/// DEAD jobs by destination and reason. Of those that are STALE or dismissed, only the newest [`COUNT_MAX`] of
/// all destinations together are counted.
pub async fn dead(db: impl PgExecutor<'_>) -> Result<Vec<Dead>, Error> {
    let rows = sqlx::query!(
        r#"
        -- gauges::dead
        with recursive place (destination) as (
            (select destination from tailcar_outbox.job where dead_reason <> 'STALE' and dismissed_at is null order by 1 limit 1)
            union all
            select (select destination
                      from tailcar_outbox.job
                     where dead_reason <> 'STALE' and dismissed_at is null and destination > place.destination
                     order by 1
                     limit 1)
              from place
             where place.destination is not null
        ), open as (
            select place.destination, dead_reason, false as dismissed
              from place
             cross join lateral (select dead_reason
                                   from tailcar_outbox.job
                                  where dead_reason <> 'STALE'
                                    and dismissed_at is null
                                    and destination = place.destination
                                  order by finished_at
                                  limit (select $1::bigint)) as oldest
        ), closed as (
            select destination, dead_reason, dismissed_at is not null as dismissed
              from tailcar_outbox.job
             where dead_reason = 'STALE' or dismissed_at is not null
             order by finished_at desc, job_id desc
             limit (select $1::bigint)
        )
        select destination as "destination!", dead_reason as "reason!", dismissed as "dismissed!", count(*) as "count!"
          from (select * from open union all select * from closed) as dead
         group by 1, 2, 3
         order by 1, 2, 3
        "#,
        COUNT_MAX,
    )
    .fetch_all(db)
    .fault_point("gauges::dead")
    .await?;
    let dead = rows.into_iter().map(|row| Dead {
        destination: row.destination,
        reason: row.reason,
        dismissed: row.dismissed,
        count: unsigned(row.count),
    });
    Ok(dead.collect())
}

/// How many jobs have SUCCEEDED, roughly, as of the last vacuum or analyze: there are too many to count.
///
/// In a table without statistics they are counted, up to 100,000.
pub async fn estimated_succeeded(db: impl PgExecutor<'_>) -> Result<u64, Error> {
    let jobs = sqlx::query_scalar!(
        r#"
        -- gauges::estimated_succeeded
        select case when job.reltuples >= 0
                    then (job.reltuples - unfinished.reltuples - dead.reltuples)::bigint
                    else (select count(*)
                            from (select from tailcar_outbox.job where status = 'SUCCEEDED' limit 100000) as counted)
               end as "jobs!"
          from pg_class as job
          join pg_class as unfinished using (relnamespace)
          join pg_class as dead using (relnamespace)
         where relnamespace = tailcar_outbox.tailcar_schema()
           and (job.relname, unfinished.relname, dead.relname) = ('job', 'job_unfinished', 'job_dead')
        "#
    )
    .fetch_one(db)
    .fault_point("gauges::estimated_succeeded")
    .await?;
    Ok(unsigned(jobs))
}

/// NEW events by destination, those due first, without those of jobs that wait for their time, their turn or their next attempt.
pub async fn new_events(db: impl PgExecutor<'_>) -> Result<Vec<NewEvents>, Error> {
    let rows = sqlx::query!(
        r#"
        -- gauges::new_events
        with recursive place (destination) as (
            (select destination from tailcar_outbox.outbox_event where status = 'NEW' order by 1 limit 1)
            union all
            select (select destination
                      from tailcar_outbox.outbox_event
                     where status = 'NEW' and destination > place.destination
                     order by 1
                     limit 1)
              from place
             where place.destination is not null
        )
        select place.destination as "destination!", count(*) as "count!",
               (extract(epoch from now() - min(created_at)) * 1000)::bigint as "oldest_ms!",
               (extract(epoch from now() - min(created_at) filter (where job_id is null)) * 1000)::bigint as for_others_ms
          from place
         cross join lateral (select created_at, job_id, next_attempt_at, send_round, last_error
                               from tailcar_outbox.outbox_event
                              where status = 'NEW'
                                and destination = place.destination
                              order by next_attempt_at, sequence
                              limit (select $1::bigint)) as first
         where created_at <= now()
           and next_attempt_at <> tailcar_outbox.tailcar_parked()
           and (next_attempt_at <= now() or send_round = 0 or last_error is not null)
         group by place.destination
         order by place.destination
        "#,
        COUNT_MAX,
    )
    .fetch_all(db)
    .fault_point("gauges::new_events")
    .await?;
    let events = rows.into_iter().map(|row| NewEvents {
        destination: row.destination,
        count: unsigned(row.count),
        oldest: milliseconds(row.oldest_ms),
        oldest_for_others: milliseconds(row.for_others_ms.unwrap_or(0)),
    });
    Ok(events.collect())
}

pub async fn dead_events(db: impl PgExecutor<'_>) -> Result<Vec<(String, u64)>, Error> {
    let rows = sqlx::query!(
        r#"
        -- gauges::dead_events
        select destination, count(*) as "count!"
          from tailcar_outbox.outbox_event
         where dead_reason is not null
         group by destination
         order by destination
        "#
    )
    .fetch_all(db)
    .fault_point("gauges::dead_events")
    .await?;
    Ok(rows.into_iter().map(|row| (row.destination, unsigned(row.count))).collect())
}

pub async fn lanes(db: impl PgExecutor<'_>) -> Result<Vec<LaneHealth>, Error> {
    let rows = sqlx::query!(
        r#"
        -- gauges::lanes
        select destination, failure_count, last_error, paused_until, paused_by,
               coalesce(paused_until > now(), false) as "is_paused!"
          from tailcar_outbox.lane
         order by destination
        "#
    )
    .fetch_all(db)
    .fault_point("gauges::lanes")
    .await?;
    let lanes = rows.into_iter().map(|row| LaneHealth {
        destination: row.destination,
        failures: unsigned(row.failure_count.into()),
        error: row.last_error,
        is_paused: row.is_paused,
        paused_until: row.paused_until.filter(|_| row.is_paused),
        paused_by: row.paused_by.filter(|_| row.is_paused),
    });
    Ok(lanes.collect())
}

pub async fn quarantined(db: impl PgExecutor<'_>) -> Result<u64, Error> {
    let messages = sqlx::query_scalar!(
        r#"
        -- gauges::quarantined
        select count(*) as "count!"
          from tailcar_outbox.quarantined_message
        "#
    )
    .fetch_one(db)
    .fault_point("gauges::quarantined")
    .await?;
    Ok(unsigned(messages))
}
