//! A job type with stored schedules, a host that runs once, and a clock that tests can turn.

#![allow(dead_code, unused_imports, reason = "the binaries `store` and `long` each use a part of this file")]

use std::time::Duration;

pub use chrono::{DateTime, TimeDelta, Timelike, Utc};
use serde::{Deserialize, Serialize};
use sqlx::AssertSqlSafe;
pub use sqlx::{PgConnection, PgPool};
use tailcar::periodic::stored;
use tailcar::process::time_left::TimeLeft;
pub use tailcar::{Error, Job, JobState, JobType, Payload, Pipeline, ScheduleChange, StoredSchedule};
pub use testkit::number::whole;

/// How far a host has to look ahead to find the next tick of [`hourly`], and no other.
pub const NEXT_TICK: TimeDelta = TimeDelta::minutes(45);
pub const NOW: TimeDelta = TimeDelta::zero();

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Report {
    pub edition: i64,
}

impl Payload for Report {
    const TYPE: JobType = JobType::new("report").destination("reports").max_attempts(3);
}

/// An hourly schedule whose last tick was about `minutes` ago.
pub fn hourly_since(minutes: u32) -> String {
    format!("{} * * * *", (Utc::now().minute() + 60 - minutes) % 60)
}

/// An hourly schedule that has no tick while a test runs.
pub fn hourly() -> String {
    hourly_since(30)
}

pub fn pipeline() -> Pipeline {
    Pipeline::new().external(async |_: Job<Report>| anyhow::Ok(()))
}

pub async fn declare(db: &PgPool) {
    pipeline().declare_job_types(db).await.unwrap();
}

pub async fn set_in(tx: &mut PgConnection, key: &str, cron: &str, edition: i64) -> ScheduleChange {
    Report { edition }.key(key).schedule(tx, cron, "UTC").await.unwrap()
}

pub async fn set(db: &PgPool, key: &str, cron: &str, edition: i64) -> ScheduleChange {
    set_in(&mut db.acquire().await.unwrap(), key, cron, edition).await
}

pub async fn remove(db: &PgPool, key: &str) -> bool {
    Report::unschedule(&mut db.acquire().await.unwrap(), key).await.unwrap()
}

pub async fn get(db: &PgPool, key: &str) -> StoredSchedule<Report> {
    Report::get_schedule(db, key).await.unwrap().unwrap()
}

/// Sets `count` schedules, whose keys and editions are the numbers from 1.
pub async fn set_many(db: &PgPool, count: i32, cron: &str) {
    let set = "select count(tailcar_set_schedule('report', n::text, $2, payload => jsonb_build_object('edition', n)))
                 from generate_series(1, $1) as n";
    sqlx::query(set).bind(count).bind(cron).execute(db).await.unwrap();
}

/// One run of a host.
pub async fn run(db: &PgPool, ahead: TimeDelta) {
    stored::enqueue(db, ahead, TimeLeft::lasting(Duration::from_mins(1))).await.unwrap();
}

/// Makes it look as if no host had run for `time`.
pub async fn outage(db: &PgPool, time: &str) {
    let back = "update tailcar_stored_schedule
                   set enqueued_until = enqueued_until - $1::interval, due_at = enqueued_until - $1::interval, next_tick = null";
    sqlx::query(back).bind(time).execute(db).await.unwrap();
}

/// The edition and state of each job, in the order of the ticks.
pub async fn jobs(db: &PgPool) -> Vec<String> {
    texts(db, "select payload ->> 'edition' || ' ' || tailcar_job_state(job_id) from job order by job_key")
        .await
}

pub async fn texts(db: &PgPool, query: &str) -> Vec<String> {
    sqlx::query_scalar(AssertSqlSafe(query)).fetch_all(db).await.unwrap()
}

pub async fn execute(db: &PgPool, statements: &str) {
    sqlx::raw_sql(AssertSqlSafe(statements)).execute(db).await.unwrap();
}
