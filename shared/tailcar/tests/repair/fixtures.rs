//! Jobs in every state, each with its message as the relay leaves it.

#![allow(dead_code, reason = "the binaries `store` and `long` each use a part of this file")]

use sqlx::PgPool;
use tailcar::job::JobStatus;
use tailcar::repair::operator::order::{Order, Selection};
use tailcar::{Identity, JobId};
use testkit::jobs::succeed_where;

/// The destination of every job here.
pub const DESTINATION: &str = "news";

/// The attempts of every job here.
const MAX_ATTEMPTS: i32 = 3;

/// A PENDING job whose message was sent just now.
pub async fn job(db: &PgPool, name: &str) -> JobId {
    let job_id = Identity::new("news").text("item_id", name).job_id();
    sqlx::query(
        "with asked as (
             insert into job (job_id, job_type, destination, payload, ordering_key) values ($1, 'news', $2, '{}', 'AAPL')
         )
         insert into outbox (job_id, job_type, destination, max_attempts, ordering_key, sent_at)
         values ($1, 'news', $2, $3, 'AAPL', now())",
    )
    .bind(job_id.as_str())
    .bind(DESTINATION)
    .bind(MAX_ATTEMPTS)
    .execute(db)
    .await
    .unwrap();
    job_id
}

/// Moves an unfinished job to `status`. For CLAIMED, its lease ends `lease_seconds` from now.
pub async fn put(db: &PgPool, job_id: &JobId, status: JobStatus, lease_seconds: f64) {
    sqlx::query(
        "update outbox
            set status        = case when $2 in ('PENDING', 'CLAIMED') then $2 else 'RETRY' end,
                attempt_count = case when $2 = 'PENDING' then 0 else 1 end,
                claimed_by    = case when $2 = 'CLAIMED' then gen_random_uuid() end,
                lease_until   = case when $2 = 'CLAIMED' then now() + make_interval(secs => $3) end
          where job_id = $1",
    )
    .bind(job_id.as_str())
    .bind(status.as_str())
    .bind(lease_seconds)
    .execute(db)
    .await
    .unwrap();
    if status == JobStatus::Succeeded {
        succeed_where(db, &format!("job_id = '{job_id}'")).await;
    } else if status == JobStatus::Dead {
        let die = "select tailcar_record_death(outbox, 'ATTEMPTS_EXHAUSTED', 'the last error') from outbox where job_id = $1";
        sqlx::query(die).bind(job_id.as_str()).execute(db).await.unwrap();
    }
}

/// A job in `status`. For CLAIMED, its lease has ended.
pub async fn job_in(db: &PgPool, name: &str, status: JobStatus) -> JobId {
    let job_id = job(db, name).await;
    put(db, &job_id, status, -1.0).await;
    job_id
}

/// Ties the job to `generation` of a window that is at generation 2.
pub async fn tie_to_window(db: &PgPool, job_id: &JobId, generation: i32) {
    sqlx::query(
        "with artifact as (
             insert into artifact (key, state, sha256, size_bytes, owner)
             values ('a', 'REFERENCED', repeat('0', 64), 1, 'window') on conflict do nothing
         ), w as (
             insert into collection_window (dataset, window_start, generation, session_date, content_digest,
                                            bar_count, corrected_at)
             values ('us8', '2018-04-04T13:30:00Z', 2, '2018-04-04', repeat('0', 64), 0, now())
                 on conflict do nothing
         ), state as (
             update outbox set has_window = true where job_id = $1
         )
         update job
            set dataset = 'us8', window_start = '2018-04-04T13:30:00Z', window_generation = $2
          where job_id = $1",
    )
    .bind(job_id.as_str())
    .bind(generation)
    .execute(db)
    .await
    .unwrap();
}

/// Marks everything that is NEW and due as sent, like the relay.
pub async fn relay(db: &PgPool) {
    sqlx::query("update outbox set send_at = null, sent_at = now() where send_at <= now()")
        .execute(db)
        .await
        .unwrap();
}

/// The columns of a job that repairs change.
#[derive(Clone, Debug, PartialEq, sqlx::FromRow)]
pub struct Job {
    pub status: String,
    pub attempt_count: i32,
    pub redrive_generation: i32,
    pub dead_reason: Option<String>,
    pub requeue_count: i32,
    pub dismissed: bool,
}

pub async fn read(db: &PgPool, job_id: &JobId) -> Job {
    sqlx::query_as(
        "select status, attempt_count, redrive_generation, dead_reason, requeue_count,
                dismissed_at is not null as dismissed
           from tailcar_job_detail where job_id = $1",
    )
    .bind(job_id.as_str())
    .fetch_one(db)
    .await
    .unwrap()
}

/// The status and the round of the job's message. A finished job has none.
pub async fn message(db: &PgPool, job_id: &JobId) -> Option<(&'static str, i32)> {
    let message = sqlx::query_as("select sent_at is null, send_round from outbox where job_id = $1");
    let (is_new, round) = message.bind(job_id.as_str()).fetch_optional(db).await.unwrap()?;
    Some((if is_new { "NEW" } else { "PUBLISHED" }, round))
}

pub fn order(job_ids: &[&JobId]) -> Order {
    Order {
        selection: Selection::Ids(job_ids.iter().map(|id| (*id).clone()).collect()),
        dry_run: false,
        who: "ada".into(),
        why: "the cause is fixed".into(),
    }
}

/// Replaces the schema with that of the first release, and lets today's `enqueue` write to it as that one did.
pub async fn first_release(db: &PgPool) {
    testkit::pools::empty(db).await;
    testkit::releases::restore_schema(db, testkit::releases::FIRST).await;
    let enqueue = "create schema tailcar_outbox;
                   create function tailcar_outbox.tailcar_write_job(
                           text, text, text, jsonb, integer, interval, text, timestamptz, text, text, text, jsonb) returns text
                       language sql as $$
                           select outcome from tailcar_insert_jobs(json_build_array(json_build_object(
                               'job_id', $1, 'job_type', $2, 'destination', $3, 'payload', $4, 'max_attempts', $5))) $$";
    sqlx::raw_sql(enqueue).execute(db).await.unwrap();
}
