//! Compares parts and steps with ordinary jobs in one worker, and times what has to stay flat as a parent grows. The handlers do
//! nothing, so the figures are Tailcar's own cost.

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "a benchmark prints its results, or fails")]

use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use sqlx::postgres::PgPoolOptions;
use sqlx::{PgConnection, PgPool};
use tailcar::{Job, JobRequest, JobType, Payload, Pipeline, Step, Steps, Worker};
use testkit::number::whole;
use tokio::time::sleep;

const JOBS: u32 = 100_000;
/// Fewer jobs take as long if each has a transaction.
const TRANSACTIONS: u32 = 20_000;
const STEPS_OF_A_JOB: u32 = 200;

macro_rules! job_types {
    ($($payload:ident = $name:literal),*) => {$(
        #[derive(Serialize, Deserialize)]
        struct $payload {}

        impl Payload for $payload {
            const TYPE: JobType = JobType::new($name);
        }
    )*};
}

job_types!(Call = "call", Write = "write", Summary = "summary", Long = "long");

impl Steps for Long {
    type Checkpoint = u32;
}

fn pipeline() -> Pipeline {
    Pipeline::new()
        .external(async |_: Job<Call>| anyhow::Ok(()))
        .external(async |_: Job<Summary>| anyhow::Ok(()))
        .transaction(async |_: &mut PgConnection, _: Job<Write>| anyhow::Ok(()))
        .transaction(async |_: &mut PgConnection, job: Job<Long>| {
            let next = job.checkpoint().unwrap_or(0) + 1;
            anyhow::Ok(if next < STEPS_OF_A_JOB { Step::Continue(next) } else { Step::Done(()) })
        })
}

fn many<P: Payload>(count: u32, payload: fn() -> P) -> Vec<JobRequest> {
    (0..count).map(|_| payload().into()).collect()
}

fn parent(parts: Vec<JobRequest>) -> JobRequest {
    JobRequest::from(Summary {}).parts(parts)
}

/// Enqueues `jobs` in an empty outbox, and returns how long that took.
async fn enqueue(db: &PgPool, jobs: Vec<JobRequest>) -> Duration {
    sqlx::raw_sql("truncate job; checkpoint").execute(db).await.unwrap();
    let (began, mut tx) = (Instant::now(), db.begin().await.unwrap());
    tailcar::enqueue_all(&mut tx, jobs).await.unwrap();
    tx.commit().await.unwrap();
    let time = began.elapsed();
    testkit::outbox::vacuum(db, &["job", "outbox"]).await;
    time
}

/// Runs a worker until all jobs have succeeded.
async fn drain(db: &PgPool) {
    let pool = PgPoolOptions::new().max_connections(20).connect_lazy_with((*db.connect_options()).clone());
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let worker =
        tokio::spawn(Worker::new(pool.clone(), pipeline).concurrency("call", 100).run_until(stopped));
    while whole(db, "select (exists (table outbox) or exists (table job_waiting))::integer::bigint").await > 0
    {
        sleep(Duration::from_millis(250)).await;
    }
    drop(stop);
    worker.await.unwrap().unwrap();
    pool.close().await;
}

/// Prints and returns how many jobs, parents and steps end each second.
async fn rate(db: &PgPool, name: &str, jobs: Vec<JobRequest>, baseline: Option<i64>) -> i64 {
    let enqueued_in = enqueue(db, jobs).await;
    let began = whole(db, "select (extract(epoch from now()) * 1e6)::bigint").await;
    drain(db).await;
    let ended =
        whole(db, "select (extract(epoch from max(finished_at)) * 1e6)::bigint from job_success").await;
    let count =
        whole(db, "select count(*) + (select coalesce(sum(step), 0) from job_step) from job_success").await;
    let rate = count * 1_000_000 / (ended - began);
    let percent =
        baseline.map(|baseline| format!(", {}% of ordinary jobs", 100 * rate / baseline)).unwrap_or_default();
    println!("{name}: enqueued in {enqueued_in:.1?}, {rate} a second{percent}");
    rate
}

/// Times a parent's status, and a part's claim and completion.
async fn time_with(db: &PgPool, parts: u32) {
    const CALLS: u32 = 1_000;
    enqueue(db, vec![parent(many(parts, || Call {}))]).await;
    let mut times = Vec::new();
    for call in [
        "select tailcar_job_status(job_id) from job_waiting",
        "select tailcar_complete_or_fail(job_id, claimed_by, 0)
           from tailcar_exchange('call', '{}', '{}', '{}', '{}', '{}', 1, '1 hour', true, null, 0)",
    ] {
        let (began, mut connection) = (Instant::now(), db.acquire().await.unwrap());
        for _ in 0..CALLS {
            sqlx::query(call).execute(&mut *connection).await.unwrap();
        }
        times.push(began.elapsed() / CALLS);
    }
    drain(db).await;
    let delay = "select (extract(epoch from max(finished_at) - max(finished_at) filter (where parent_id is not null)) * 1000)::bigint
                   from job_success";
    let delay = whole(db, delay).await;
    println!(
        "{parts} parts: status {:.0?}, a part {:.0?}, the parent is done {delay} ms after the last",
        times[0], times[1]
    );
}

async fn measure(scratch: PgPool) {
    let options = (*scratch.connect_options()).clone().options([("search_path", "tailcar_outbox")]);
    let db = PgPoolOptions::new().connect_lazy_with(options);
    let calls = |count| many(count, || Call {});
    let ordinary = Some(rate(&db, "ordinary jobs", calls(JOBS), None).await);
    rate(&db, "parts of one parent", vec![parent(calls(JOBS))], ordinary).await;
    rate(&db, "ten parts in each parent", (0..JOBS / 10).map(|_| parent(calls(10))).collect(), ordinary)
        .await;

    let writes = || many(TRANSACTIONS, || Write {});
    let ordinary = Some(rate(&db, "jobs with a transaction", writes(), None).await);
    rate(&db, "parts with a transaction", vec![parent(writes())], ordinary).await;
    rate(&db, "steps with a transaction", many(TRANSACTIONS / STEPS_OF_A_JOB, || Long {}), ordinary).await;

    for parts in [JOBS / 10, JOBS] {
        time_with(&db, parts).await;
    }
    db.close().await;
}

#[tokio::main]
async fn main() {
    Box::pin(testkit::pools::scratch(measure)).await;
}
