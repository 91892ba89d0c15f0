//! Counts what happened to every committed job.

use std::time::Duration;

use chrono::{DateTime, Utc};
use sqlx::{AssertSqlSafe, PgExecutor, PgPool};
use tailcar::{Error, JobId};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Balance {
    pub committed: i64,
    pub succeeded: i64,
    pub dead: i64,
    pub unfinished: i64,
    /// Unfinished jobs under a live lease.
    pub held: i64,
    /// Unfinished jobs whose message the relay has not sent yet.
    pub unsent: i64,
    /// Unfinished jobs whose message was sent. This database does not know whether it still exists.
    pub awaiting_delivery: i64,
    /// Unfinished jobs that can never be woken, because their message was not sent and is not due to be.
    pub unwakeable: i64,
    /// Jobs that are not in exactly one of the three state tables, and states that have no job.
    pub misplaced: i64,
}

impl Balance {
    /// Whether every job is SUCCEEDED or DEAD.
    pub fn is_settled(&self) -> bool {
        self.unfinished == 0
    }

    /// Whether every job has exactly one state, and every unfinished job can be woken.
    pub fn holds(&self) -> bool {
        self.committed == self.succeeded + self.dead + self.unfinished
            && self.misplaced == 0
            && self.unwakeable == 0
    }
}

/// All counts are from one snapshot.
pub async fn balance(db: impl PgExecutor<'_>) -> Result<Balance, Error> {
    let balance = sqlx::query_as!(
        Balance,
        r#"
        -- audit::balance
        with state as (
            select job_id, count(*) as tables
              from (select job_id from tailcar_outbox.outbox
                     union all
                    select job_id from tailcar_outbox.job_success
                     union all
                    select job_id from tailcar_outbox.job_death) as state
             group by job_id
        )
        select (select count(*) from tailcar_outbox.job) as "committed!",
               (select count(*) from tailcar_outbox.job_success) as "succeeded!",
               (select count(*) from tailcar_outbox.job_death) as "dead!",
               count(*) as "unfinished!",
               count(*) filter (where lease_until > now()) as "held!",
               count(*) filter (where sent_at is null) as "unsent!",
               count(*) filter (where sent_at is not null and (lease_until > now()) is not true) as "awaiting_delivery!",
               -- A redriven integration event is sent from its own row.
               count(*) filter (where sent_at is null and send_at is null and not is_parked
                                  and not exists (select from tailcar_outbox.integration_event as event
                                                   where event.event_id = outbox.job_id and event.status <> 'DEAD')) as "unwakeable!",
               (select count(*)
                  from tailcar_outbox.job
                  full join state on state.job_id = job.job_id
                 where job.job_id is null or tables is distinct from 1) as "misplaced!"
          from tailcar_outbox.outbox
        "#
    )
    .fetch_one(db)
    .await?;
    Ok(balance)
}

/// The ids of the jobs under a live lease.
pub async fn held(db: impl PgExecutor<'_>) -> Result<Vec<String>, Error> {
    let held = sqlx::query_scalar!(
        r#"
        -- audit::held
        select job_id as "job_id!"
          from tailcar_outbox.outbox
         where lease_until > now()
        "#
    )
    .fetch_all(db)
    .await?;
    Ok(held)
}

/// Which of these jobs have no row. Pass the jobs that must follow from the tenant's own rows to find those
/// that were lost before they were enqueued.
pub async fn absent(db: impl PgExecutor<'_>, expected: &[JobId]) -> Result<Vec<String>, Error> {
    let expected: Vec<&str> = expected.iter().map(JobId::as_str).collect();
    let absent = sqlx::query_scalar!(
        r#"
        -- audit::absent
        select expected.job_id as "job_id!"
          from unnest($1::text[]) as expected (job_id)
         where not exists (select from tailcar_outbox.job where job.job_id = expected.job_id)
         order by expected.job_id
        "#,
        &expected as &[&str],
    )
    .fetch_all(db)
    .await?;
    Ok(absent)
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Windows {
    pub dataset: String,
    /// Closed windows, with and without data.
    pub windows: i64,
    pub with_bars: i64,
    pub bars: i64,
    /// Windows that were collected again with other content.
    pub corrected: i64,
    pub backfilled: i64,
    pub first: DateTime<Utc>,
    pub last: DateTime<Utc>,
}

pub async fn windows(db: impl PgExecutor<'_>) -> Result<Vec<Windows>, Error> {
    let windows = sqlx::query_as!(
        Windows,
        r#"
        -- audit::windows
        select dataset as "dataset!",
               count(*) as "windows!",
               count(*) filter (where bar_count > 0) as "with_bars!",
               sum(bar_count) as "bars!",
               count(*) filter (where generation > 1) as "corrected!",
               count(*) filter (where backfilled) as "backfilled!",
               min(window_start) as "first!",
               max(window_start) as "last!"
          from tailcar_outbox.collection_window
         group by dataset
         order by dataset
        "#
    )
    .fetch_all(db)
    .await?;
    Ok(windows)
}

/// Jobs with the same type, state and reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Jobs {
    pub job_type: String,
    /// As in the column.
    pub status: String,
    /// `None` for every state but DEAD.
    pub dead_reason: Option<String>,
    pub jobs: i64,
    /// The claims of all these jobs in their current redrive generation.
    pub attempts: i64,
}

pub async fn jobs(db: impl PgExecutor<'_>) -> Result<Vec<Jobs>, Error> {
    jobs_of(db, None).await
}

/// Only those of `ids`, if there are any.
pub async fn jobs_of(db: impl PgExecutor<'_>, ids: Option<&[String]>) -> Result<Vec<Jobs>, Error> {
    let jobs = sqlx::query_as!(
        Jobs,
        r#"
        -- audit::jobs
        select job_type as "job_type!", status as "status!", dead_reason, count(*) as "jobs!",
               sum(attempt_count) as "attempts!"
          from tailcar_outbox.jobs
         where $1::text[] is null or job_id = any($1)
         group by job_type, status, dead_reason
         order by job_type, status, dead_reason
        "#,
        ids,
    )
    .fetch_all(db)
    .await?;
    Ok(jobs)
}

/// Jobs' messages and integration events with the same destination and state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Events {
    pub destination: String,
    /// As in the column.
    pub status: String,
    pub events: i64,
}

pub async fn events(db: impl PgExecutor<'_>) -> Result<Vec<Events>, Error> {
    let events = sqlx::query_as!(
        Events,
        r#"
        -- audit::events
        select destination as "destination!", status as "status!", count(*) as "events!"
          from (select destination, message_status as status
                  from tailcar_outbox.jobs
                 where message_status is not null and job_type <> 'tailcar-event'
                 union all
                select destination, status from tailcar_outbox.integration_event) as event
         group by destination, status
         order by destination, status
        "#
    )
    .fetch_all(db)
    .await?;
    Ok(events)
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Latency {
    pub job_type: String,
    pub jobs: i64,
    pub p50: Duration,
    /// One in twenty took longer.
    pub p95: Duration,
    pub max: Duration,
}

/// How long jobs took from their commit to SUCCEEDED or DEAD, by type, in whole milliseconds.
pub async fn latencies(db: impl PgExecutor<'_>) -> Result<Vec<Latency>, Error> {
    let rows = sqlx::query!(
        r#"
        -- audit::latencies
        with done as (
            select job_type, (extract(epoch from finished_at - created_at) * 1000)::bigint as took_ms
              from tailcar_outbox.jobs
             where finished_at is not null
        )
        select job_type as "job_type!",
               count(*) as "jobs!",
               percentile_disc(0.5) within group (order by took_ms) as "p50_ms!",
               percentile_disc(0.95) within group (order by took_ms) as "p95_ms!",
               max(took_ms) as "max_ms!"
          from done
         group by job_type
         order by job_type
        "#
    )
    .fetch_all(db)
    .await?;

    let milliseconds = |ms: i64| Duration::from_millis(ms.max(0).unsigned_abs());
    Ok(rows
        .into_iter()
        .map(|row| Latency {
            job_type: row.job_type,
            jobs: row.jobs,
            p50: milliseconds(row.p50_ms),
            p95: milliseconds(row.p95_ms),
            max: milliseconds(row.max_ms),
        })
        .collect())
}

/// A published event, so that it can be delivered again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Published {
    pub destination: String,
    pub body: String,
}

/// The latest `limit` published events, newest first.
pub async fn published(db: impl PgExecutor<'_>, limit: i64) -> Result<Vec<Published>, Error> {
    let published = sqlx::query_as!(
        Published,
        r#"
        -- audit::published
        select destination as "destination!", body as "body!"
          from (select destination, tailcar_outbox.tailcar_message(1, job_type, job_id, redrive_generation) as body, sent_at
                  from tailcar_outbox.tailcar_job_detail
                 where sent_at is not null and job_type <> 'tailcar-event'
                 union all
                select destination, body, published_at from tailcar_outbox.integration_event where status = 'PUBLISHED') as event
         order by sent_at desc
         limit $1
        "#,
        limit,
    )
    .fetch_all(db)
    .await?;
    Ok(published)
}

/// All of the outbox's tables except `lane`, whose rows change with every run of the relay.
const OUTBOX_TABLES: [&str; 8] = [
    "artifact",
    "collection_window",
    "integration_event",
    "job",
    "job_artifact",
    "job_death",
    "job_success",
    "outbox",
];
const MARKET_TABLES: [&str; 10] = [
    "explanation",
    "mention_bucket",
    "model_answer",
    "news_finding",
    "news_item",
    "news_revision",
    "news_segment",
    "price_bar",
    "price_trigger",
    "trading_session",
];

/// A table's row count and a digest of all its columns. Equal digests mean that no row changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Digest {
    pub table: &'static str,
    pub rows: i64,
    /// The sum of the rows' 64-bit hashes, so that their order does not matter.
    pub digest: Option<String>,
}

/// Call it while nothing is being written.
pub async fn digests(db: &PgPool) -> Result<Vec<Digest>, Error> {
    let mut digests = Vec::new();
    let outbox = OUTBOX_TABLES.map(|table| ("tailcar_outbox.", table));
    for (schema, table) in outbox.into_iter().chain(MARKET_TABLES.map(|table| ("", table))) {
        let query =
            format!("select count(*), sum(hashtextextended(t::text, 0))::text from {schema}{table} as t");
        let (rows, digest) = sqlx::query_as(AssertSqlSafe(query)).fetch_one(db).await?;
        digests.push(Digest { table, rows, digest });
    }
    Ok(digests)
}
