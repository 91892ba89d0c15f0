//! A service with steps, parts, failure jobs and stored schedules. Each release since 0.2 has left a dump of it, so its job types
//! and payloads must stay as they are.
//!
//! It migrates, and runs a worker until Ctrl-C. `imports.py` in the folder above enqueues its jobs in SQL.

mod signal;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use sqlx::{PgConnection, PgPool};
use tailcar::{
    Failed, Failure, Job, JobType, Limit, Payload, Pipeline, Progress, Returns, Step, Steps, Worker,
};

const PAGES: u64 = 3;

macro_rules! payload {
    ($payload:ident, $name:literal) => {
        #[derive(Serialize, Deserialize)]
        struct $payload {
            name: String,
        }

        impl Payload for $payload {
            const TYPE: JobType = JobType::new($name);
        }
    };
}

payload!(File, "file");
payload!(Notice, "notice");
payload!(Reminder, "reminder");
payload!(Summary, "summary");

impl Steps for File {
    type Checkpoint = u64;
}

impl Returns for Summary {
    type Output = u64;
}

/// Writes a job's effect, or fails as the table `trouble` says.
async fn record(tx: &mut PgConnection, effect: String) -> Result<(), Failure> {
    let insert = "insert into effect values ($1) returning (select is_fatal from trouble where effect = $1)";
    match sqlx::query_scalar(insert).bind(effect).fetch_one(tx).await? {
        Some(true) => Err(Failure::permanent("REFUSED", "on purpose")),
        Some(false) => Err(Failure::later(Some(Duration::from_hours(24)), "on purpose")),
        None => Ok(()),
    }
}

async fn import(tx: &mut PgConnection, job: Job<File>) -> Result<Step<u64>, Failure> {
    let page = job.checkpoint().unwrap_or(0) + 1;
    record(tx, format!("{} page {page}", job.payload.name)).await?;
    Ok(if page == PAGES { Step::Done(()) } else { Step::ContinueWith(page, Progress::new(page, PAGES)) })
}

async fn notify(tx: &mut PgConnection, job: Job<Notice>) -> Result<(), Failure> {
    record(tx, format!("{} failed", job.payload.name)).await
}

async fn remind(tx: &mut PgConnection, job: Job<Reminder>) -> Result<(), Failure> {
    record(tx, format!("{} reminder {}", job.payload.name, job.tick().unwrap_or_default())).await
}

async fn summarise(tx: &mut PgConnection, job: Job<Summary>) -> Result<u64, Failure> {
    let succeeded = job.parts().succeeded;
    record(tx, format!("{} has {succeeded} parts", job.payload.name)).await?;
    Ok(succeeded)
}

fn pipeline() -> Pipeline {
    Pipeline::new()
        .transaction(import)
        .transaction(notify)
        .transaction(remind)
        .transaction(summarise)
        .on_failure("file", "notice")
        .limit("file", Limit::in_order())
}

#[tokio::main]
async fn main() -> Result<(), Failed> {
    let db = PgPool::connect(&std::env::var("DATABASE_URL")?).await?;
    tailcar::migrate(&db).await?;
    Ok(Worker::new(db, pipeline).run_until(signal::ctrl_c()).await?)
}
