//! Times a worker with 100,000 stored schedules that are all due at once, while a writer enqueues ten other jobs each second. It
//! fails unless the ticks are enqueued within a minute, in bounded memory, and the other jobs keep starting.

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "a benchmark prints its results, or fails")]

use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use sqlx::PgPool;
use sqlx::postgres::PgPoolOptions;
use tailcar::{Job, JobType, Payload, Pipeline, Worker};
use testkit::number::whole;
use tokio::time::sleep;

const SCHEDULES: i32 = 100_000;
const TIME_MAX: Duration = Duration::from_mins(1);
const GROWTH_MIB_MAX: u64 = 64;
const OTHER_WAIT_MS_MAX: i64 = 5_000;

#[derive(Serialize, Deserialize)]
struct Report {}

impl Payload for Report {
    const TYPE: JobType = JobType::new("report");
}

#[derive(Serialize, Deserialize)]
struct Mail {}

impl Payload for Mail {
    const TYPE: JobType = JobType::new("mail");
}

/// Sets daily schedules in many time zones whose tick was ten minutes ago, in a state as if no host had run since.
async fn set_schedules(db: &PgPool) {
    let set = "select count(tailcar_set_schedule('report', 'customer:' || n, to_char(timezone(zone, now() - interval '10 min'), 'MI HH24 * * *'),
                                                 zone, jsonb_build_object('customer', n)))
                 from generate_series(1, $1) as n,
                      lateral (select ('{UTC, Europe/Berlin, America/New_York, Asia/Tokyo, Asia/Kolkata}'::text[])[n % 5 + 1]) as its (zone)";
    let began = Instant::now();
    sqlx::query(set).bind(SCHEDULES).execute(db).await.unwrap();
    println!("set {SCHEDULES} schedules in one transaction in {:.1?}", began.elapsed());
    let outage = "update tailcar_stored_schedule set enqueued_until = now() - interval '30 min', due_at = now() - interval '10 min'";
    sqlx::query(outage).execute(db).await.unwrap();
    testkit::outbox::vacuum(db, &["tailcar_stored_schedule"]).await;
}

/// The most memory that this process has had, or zero if the system does not say.
fn peak_mib() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let kib =
        status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB")?.parse().ok());
    kib.unwrap_or(0) / 1024
}

async fn measure(scratch: PgPool) {
    let options = (*scratch.connect_options()).clone().options([("search_path", "tailcar_outbox")]);
    let db = PgPoolOptions::new().connect_lazy_with(options);
    set_schedules(&db).await;
    let pipeline = || {
        Pipeline::new()
            .external(async |_: Job<Report>| anyhow::Ok(()))
            .external(async |_: Job<Mail>| anyhow::Ok(()))
    };
    let pool = PgPoolOptions::new().max_connections(10).connect_lazy_with((*db.connect_options()).clone());
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let (began, memory_before) = (Instant::now(), peak_mib());
    let worker = tokio::spawn(Worker::new(pool.clone(), pipeline).run_until(stopped));

    let is_due = "select count(*) from (select from tailcar_stored_schedule where due_at < now() order by due_at limit 1) as due";
    while whole(&db, is_due).await > 0 {
        Mail {}.enqueue(&mut db.acquire().await.unwrap()).await.unwrap();
        sleep(Duration::from_millis(100)).await;
    }

    let (time, growth) = (began.elapsed(), peak_mib() - memory_before);
    let wait = "select (extract(epoch from max(coalesce(finished_at, now()) - created_at)) * 1000)::bigint from jobs where job_type = 'mail'";
    let wait = whole(&db, wait).await;
    drop(stop);
    worker.await.unwrap().unwrap();
    let ticks = whole(&db, "select count(*) from job where job_type = 'report'").await;
    let done = whole(&db, "select count(*) from job_success where job_type = 'report'").await;
    println!("enqueued {ticks} ticks in {time:.1?}, and ran {done} of them meanwhile");
    println!("the process grew by {growth} MiB, and the slowest other job was done after {wait} ms");
    db.close().await;
    pool.close().await;
    assert_eq!(ticks, i64::from(SCHEDULES));
    assert!(time <= TIME_MAX && growth <= GROWTH_MIB_MAX && wait <= OTHER_WAIT_MS_MAX);
}

#[tokio::main]
async fn main() {
    Box::pin(testkit::pools::scratch(measure)).await;
}
