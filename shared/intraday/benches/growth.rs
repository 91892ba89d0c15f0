//! Times repair, retention, gauges, pages and the price job on millions of rows.
//!
//! ```text
//! make bench-growth
//! ```
//!
//! Creates the database `bench_growth`, fills it in SQL and drops it again. Every unfinished job has lost its
//! wake-up. `BENCH_JOBS` sets how many there are, `BENCH_FINISHED` the number of jobs that were done today.

#![allow(clippy::unwrap_used, reason = "a benchmark that cannot go on has failed")]

use std::str::FromStr;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use axum::body::{Body, to_bytes};
use axum::http::Request;
use intraday::config::{Config, location::BUNDLED};
use intraday::pages;
use serde_json::Value;
use sqlx::postgres::PgConnectOptions;
use sqlx::{AssertSqlSafe, PgPool};
use tailcar::api;
use tailcar::database::pool;
use tailcar::lambda::time_left::TimeLeft;
use tailcar::monitor::{gauges, throughput};
use tailcar::repair::janitor::{self, Retention};
use tailcar::repair::reconciler::{self, Pace, Position, requeue};
use tower::ServiceExt;

/// Jobs that are due. The database also has as many scheduled jobs, up to a million,
/// 200,000 parked in groups, as many removable ones, 50,000 dead ones and 300,000 windows.
const JOBS: &str = "3500000";
const FINISHED: &str = "10000000";
/// The timeout of the deployed functions.
const TIMEOUT: Duration = Duration::from_secs(45);

#[tokio::main]
async fn main() {
    let size = |name: &str, default: &str| std::env::var(name).unwrap_or_else(|_| default.to_owned());
    let (jobs, finished) = (size("BENCH_JOBS", JOBS), size("BENCH_FINISHED", FINISHED));
    let (admin, db) = database().await;
    fill(&db, &FILL.replace("JOBS", &jobs).replace("FINISHED", &finished)).await;
    // With the functions' own connection settings.
    let db = pool::lazy(pool::with_limits((*db.connect_options()).clone()), 4);
    println!("\n| {jobs} unfinished jobs, all lost, and {finished} finished | ms | |\n|---|---|---|");

    timed("throughput, ten minutes", async {
        throughput::record(&db).await.map(|()| String::new()).unwrap()
    })
    .await;
    pages(&db).await;
    gauges(&db).await;

    let (pace, start) = (Pace::default(), Position::default());
    let first = async { format!("{} jobs", requeue(&db, &pace, &start).await.unwrap().requeued.len()) };
    timed("reconciler, one statement", first).await;
    let run = async {
        reconciler::run(&db, &pace, TimeLeft::lasting(TIMEOUT), &Mutex::default()).await.unwrap().requeued
    };
    timed("reconciler, one run", async { format!("{} jobs", run.await) }).await;
    let run =
        async { janitor::run(&db, &Retention::default(), TimeLeft::lasting(TIMEOUT)).await.unwrap().jobs };
    timed("janitor, one run", async { format!("{} jobs", run.await) }).await;

    println!("\nwith the events of those NEW again:\n");
    pages(&db).await;
    gauges(&db).await;
    db.close().await;
    execute(&admin, "drop database bench_growth with (force)").await;
}

/// Every page, and the JSON of the pipeline and the market: the median of five requests.
async fn pages(db: &PgPool) {
    let routes = api::routes().merge(pages::routes(Config::load(BUNDLED).unwrap()));
    // With PostgreSQL's default, as on the pool that a service gives its worker.
    let router = api::router(routes, pool::lazy((*db.connect_options()).clone().options([("jit", "on")]), 4));
    let get = |address: &str| {
        let answer = router.clone().oneshot(Request::get(address).body(Body::empty()).unwrap());
        async {
            let answer = answer.await.unwrap();
            assert!(answer.status().is_success(), "{answer:?}");
            to_bytes(answer.into_body(), usize::MAX).await.unwrap()
        }
    };
    let pipeline: Value = serde_json::from_slice(&get("/v1/pipeline").await).unwrap();
    let cause = &pipeline["causes"][0];
    let [cause, job] = [&cause["cause"], &cause["job_ids"][0]].map(|id| id.as_str().unwrap());
    let day = "dataset=us8&from=2026-01-29T13:30:00Z&to=2026-01-29T20:00:00Z&symbol=AAPL";
    let addresses = [
        "/pipeline",
        "/v1/pipeline",
        "/pipeline?hours=24",
        "/pipeline/actions",
        "/pipeline/quarantine",
        "/pipeline/pause?destination=news",
        "/pipeline/jobs",
        "/pipeline/jobs?state=dead",
        "/pipeline/jobs?state=retrying",
        "/pipeline/jobs?state=running",
        "/pipeline/jobs?state=queued",
        "/pipeline/jobs?state=scheduled",
        "/pipeline/jobs?state=succeeded&destination=price",
        "/pipeline/jobs?state=cancelled",
        "/pipeline/jobs?search=user:12",
        "/pipeline/jobs?search=abcd",
        "/pipeline/jobs?contains=nowhere",
        "/pipeline/jobs?contains=%22nowhere%22",
        "/pipeline/jobs?group=customer+10000",
        "/pipeline/jobs?group=nobody",
        "/pipeline/types",
        "/pipeline/types?hours=168",
        "/pipeline/workers",
        "/pipeline/groups",
        "/pipeline?minutes=15",
        "/v1/pipeline/jobs?state=queued&limit=1000",
        &format!("/pipeline/causes/{cause}"),
        &format!("/pipeline/jobs/{job}"),
        "/",
        "/day/us8/2026-01-29/AAPL",
        "/search?dataset=us8&date=2026-01-29&symbol=a",
        &format!("/v1/bars?{day}"),
        &format!("/v1/triggers?{day}"),
        &format!("/v1/news?{day}"),
        &format!("/v1/mentions?{day}"),
    ];
    for address in addresses {
        let name = address.replace(day, "…").replace(cause, "…").replace(job, "…");
        let (mut times, mut bytes) = ([0; 5], 0);
        for time in &mut times {
            let started = Instant::now();
            bytes = get(address).await.len();
            *time = started.elapsed().as_millis();
        }
        let first = times[0];
        times.sort_unstable();
        println!("| {name} | {} | {bytes} bytes; {first} ms the first time |", times[2]);
    }
}

/// Every statement of the monitor that reads jobs or events.
async fn gauges(db: &PgPool) {
    timed("monitor: unfinished", async { rows(gauges::unfinished(db).await.unwrap().len()) }).await;
    timed("monitor: dead", async { rows(gauges::dead(db).await.unwrap().len()) }).await;
    timed("monitor: new events", async { rows(gauges::new_events(db).await.unwrap().len()) }).await;
    timed("monitor: dead events", async { rows(gauges::dead_events(db).await.unwrap().len()) }).await;
    timed("monitor: succeeded", async { gauges::estimated_succeeded(db).await.unwrap().to_string() }).await;
}

fn rows(count: usize) -> String {
    format!("{count} rows")
}

async fn timed(name: &str, act: impl Future<Output = String>) {
    let started = Instant::now();
    let what = act.await;
    println!("| {name} | {} | {what} |", started.elapsed().as_millis());
}

async fn execute(db: &PgPool, sql: &str) {
    sqlx::raw_sql(AssertSqlSafe(sql.to_owned())).execute(db).await.unwrap();
}

async fn database() -> (PgPool, PgPool) {
    let url = std::env::var("DATABASE_URL").expect("DATABASE_URL names a server");
    let options = PgConnectOptions::from_str(&url).unwrap();
    let admin = PgPool::connect_with(options.clone().database("postgres")).await.unwrap();
    execute(&admin, "drop database if exists bench_growth with (force)").await;
    execute(&admin, "create database bench_growth").await;
    let db = PgPool::connect_with(options.database("bench_growth")).await.unwrap();
    tailcar::migrate(&db).await.unwrap();
    tailcar::database::migrate::migrate_own(&db, &intraday::MIGRATIONS).await.unwrap();
    (admin, db)
}

async fn fill(db: &PgPool, sql: &str) {
    let started = Instant::now();
    // Skips foreign key checks: the generated rows satisfy them.
    execute(db, &format!("set session_replication_role = replica; {sql}; reset session_replication_role"))
        .await;
    execute(db, "vacuum analyze").await;
    println!("filled in {} s", started.elapsed().as_secs());
}

const FILL: &str = "
create temporary view made as
select encode(sha256(n::text::bytea), 'hex') as id, n, (array['news', 'price', 'explain'])[1 + n % 3] as lane, null as key,
       case when n <= 200000 then 'SUCCEEDED' when n <= 250000 then 'DEAD' else 'PENDING' end as status,
       now() - case when n <= 200000 then interval '40 days' else interval '1 day' end + n * interval '20 ms' as at
  from generate_series(1, 250000 + JOBS) as n
 union all
select rpad(lpad(to_hex(n * (4294967295 / FINISHED)), 8, '0'), 64, 'f'), -- in order: fills each page of the index once
       n, 'news', 'user:' || n, 'SUCCEEDED', now() - (FINISHED - n) * interval '24 hours' / FINISHED
  from generate_series(1, FINISHED) as n;
insert into tailcar_outbox.job (job_id, job_type, destination, payload, job_key, created_at) select id, lane, lane, '{}', key, at from made;
insert into tailcar_outbox.job_success (job_id, job_type, destination, created_at, enqueued_at, sent_at, finished_at, attempt_count,
                                        max_attempts, deferred_count, requeue_count, redrive_generation, workflow_generation)
select id, lane, lane, at, at, at, at, 1, 8, 0, 0, 0, 0 from made where status = 'SUCCEEDED';
insert into tailcar_outbox.job_death (job_id, job_type, destination, dead_reason, last_error, enqueued_at, sent_at, finished_at,
                                      attempt_count, max_attempts, blocked_count, deferred_count, redrive_generation,
                                      workflow_generation, send_round)
select id, lane, lane, case when n % 2 = 0 then 'STALE' else 'DLQ' end,
       'POST https://api.example.com/v3/orders/' || n || ': 503 Service Unavailable', at, at, at, 1, 8, 0, 0, 0, 0, 0
  from made
 where status = 'DEAD';
insert into tailcar_outbox.outbox (job_id, job_type, destination, max_attempts, created_at, enqueued_at, next_attempt_at, sent_at)
select id, lane, lane, 8, at, at, at, at from made where status = 'PENDING';
drop view made;
with scheduled as (
    insert into tailcar_outbox.job (job_id, job_type, destination, payload)
    select encode(sha256(('scheduled' || n)::bytea), 'hex'), 'news', 'news', '{}'
      from generate_series(1, least(JOBS, 1000000)) as n
     order by 1
    returning job_id, now() + '1 day' as due
)
insert into tailcar_outbox.outbox (job_id, job_type, destination, max_attempts, enqueued_at, next_attempt_at, send_at)
select job_id, 'news', 'news', 8, due, due, due from scheduled;
with parked as (
    insert into tailcar_outbox.job (job_id, job_type, destination, payload, group_name)
    select encode(sha256(('parked' || n)::bytea), 'hex'), 'sync', 'sync', '{}', 'customer ' || greatest(n % 20000, 10000)
      from generate_series(1, least(JOBS, 200000)) as n
    returning job_id, group_name
), unfinished as (
    insert into tailcar_outbox.outbox (job_id, job_type, destination, max_attempts, turn_group, is_parked)
    select job_id, 'sync', 'sync', 8, group_name, true from parked
)
insert into tailcar_outbox.tailcar_turn select job_id, 'sync', group_name, 'sync', row_number() over (), 'waiting', now() from parked;
insert into tailcar_outbox.tailcar_limit (destination, concurrency, in_order, digest, held_until) values ('sync', 1, true, '', now());
insert into tailcar_outbox.tailcar_throughput (minute, succeeded, failed)
select date_trunc('minute', now()) - n * interval '1 minute', counts, counts
  from generate_series(10, 1440) as n, jsonb_build_object('news', n, 'price', n, 'explain', n) as counts;
insert into tailcar_outbox.quarantined_message (message_id, queue, body, attributes, reason, detail)
select n, 'news', repeat('x', 240), '{}', 'NOT_A_MESSAGE', 'it is not JSON' from generate_series(1, 10000) as n;
insert into tailcar_outbox.collection_window (dataset, window_start, session_date, content_digest, bar_count, artifact_key)
select 'us8', day + minute * interval '1 minute', day::date, repeat('b', 64), 8, 'key'
  from generate_series('2026-01-30 13:30Z'::timestamptz - interval '768 days', '2026-01-30 13:30Z', '1 day') as day,
       generate_series(0, 389) as minute;
insert into price_bar
select 'us8', symbol, window_start, 100, 100, 100, 100, 1
  from tailcar_outbox.collection_window, unnest(array['AAPL', 'AMD', 'AMZN', 'INTC', 'MSFT', 'NVDA', 'SNAP', 'TSLA']) as symbol
 where window_start > '2025-12-01'";
