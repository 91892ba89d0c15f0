//! Test jobs and their tables, used by the test program `subject` and by the scenarios.

use serde_json::json;
use sqlx::PgPool;
use tailcar::{Identity, JobId, JobType, NewJob, enqueue};

use crate::Result;

/// The queue of the test jobs. It must be a name that the configuration knows.
pub const DESTINATION: &str = "news";
pub const ATTEMPTS_MAX: i32 = 3;

pub const JOB_TYPE: JobType = JobType::new("subject").sent_to(DESTINATION).tried(ATTEMPTS_MAX);

/// The variable that says how a consumer finishes its jobs: one of [`FINISH_MODES`], by default the first.
pub const FINISH_MODE: &str = "SUBJECT_FINISH_MODE";
pub const FINISH_MODES: [&str; 3] = ["own", "shared", "external"];

pub fn job_id(name: &str, number: i64) -> JobId {
    identity(name, number).job_id()
}

fn identity(name: &str, number: i64) -> Identity {
    JOB_TYPE.identity().text("name", name).integer("number", number)
}

/// A job whose handler behaves as `behave` says.
pub fn job(name: &str, number: i64, behave: &str) -> NewJob {
    let payload = json!({ "name": name, "number": number, "behave": behave });
    NewJob::new(&JOB_TYPE, identity(name, number), payload)
}

/// Creates the tables of runs, effects, and calls, which stand for effects outside. None prevents duplicate rows.
pub async fn create_tables(db: &PgPool) -> Result<()> {
    let tables = "create table subject_run (job_id text not null, attempt integer not null); \
                  create table subject_effect (job_id text not null); \
                  create table subject_call (job_id text not null); create index on subject_call (job_id); \
                  create index on subject_run (job_id); create index on subject_effect (job_id); \
                  grant select, insert on subject_run, subject_effect, subject_call to tailcar_consumer";
    sqlx::raw_sql(tables).execute(db).await?;
    Ok(())
}

pub async fn commit(db: &PgPool, jobs: &[NewJob]) -> Result<()> {
    let mut tx = db.begin().await?;
    enqueue(&mut tx, jobs).await?;
    tx.commit().await?;
    Ok(())
}
