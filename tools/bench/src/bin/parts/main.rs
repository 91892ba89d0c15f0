//! Compares parts and steps with ordinary jobs in one worker, and measures what has to stay flat as a parent or a backlog grows. The
//! handlers do nothing, so the figures are Tailcar's own cost.

mod families;
mod keep;
mod signals;
mod takeover;

use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use sqlx::postgres::{PgConnectOptions, PgPoolOptions};
use sqlx::{PgConnection, PgPool};
use tailcar::{Failed, Job, JobRequest, JobType, Payload, Pipeline, Signal, Step, Steps, Worker};
use tokio::time::sleep;

const ROUNDS: usize = 9;
const JOBS: u32 = 100_000;
/// The machine's speed drifts, so the rounds of a comparison are short.
const CALLS: u32 = 20_000;
/// Fewer jobs take as long if each has a transaction.
const TRANSACTIONS: u32 = 2_000;
const STEPS_OF_A_JOB: u32 = 20;

macro_rules! job_types {
    ($($payload:ident = $name:literal),*) => {$(
        #[derive(Serialize, Deserialize)]
        struct $payload {}

        impl Payload for $payload {
            const TYPE: JobType = JobType::new($name);
        }
    )*};
}

job_types!(
    Call = "call",
    Write = "write",
    Summary = "summary",
    Long = "long",
    Crawl = "crawl",
    Approval = "approval"
);

const GO: Signal<()> = Signal::new("go");

impl Steps for Approval {
    type Checkpoint = ();
}

impl Steps for Long {
    type Checkpoint = u32;
}

fn pipeline() -> Pipeline {
    Pipeline::new()
        .external(async |_: Job<Call>| Ok::<_, Failed>(()))
        .external(async |_: Job<Summary>| Ok::<_, Failed>(()))
        .external(async |_: Job<keep::Secret>| Ok::<_, Failed>(()))
        .transaction(async |_: &mut PgConnection, _: Job<Write>| Ok::<_, Failed>(()))
        .transaction(async |tx: &mut PgConnection, job: Job<Crawl>| {
            tailcar::add_parts(tx, job.parent_id().unwrap(), many(2, || Crawl {})).await.map(drop)
        })
        .external(async |job: Job<Approval>| {
            Ok::<_, Failed>(if job.step() == 0 {
                Step::wait((), GO, Duration::from_hours(24))
            } else {
                Step::Done(())
            })
        })
        .transaction(async |_: &mut PgConnection, job: Job<Long>| {
            let next = job.checkpoint().unwrap_or(0) + 1;
            Ok::<_, Failed>(if next < STEPS_OF_A_JOB { Step::Continue(next) } else { Step::Done(()) })
        })
}

async fn whole(db: &PgPool, query: &'static str) -> i64 {
    sqlx::query_scalar(query).fetch_one(db).await.unwrap()
}

fn many<P: Payload>(count: u32, payload: fn() -> P) -> Vec<JobRequest> {
    (0..count).map(|_| payload().into()).collect()
}

fn parent(parts: Vec<JobRequest>) -> JobRequest {
    JobRequest::from(Summary {}).parts(parts)
}

/// Enqueues `jobs` in an empty outbox, and returns how long that took.
async fn enqueue(db: &PgPool, jobs: Vec<JobRequest>) -> Duration {
    sqlx::raw_sql("truncate job").execute(db).await.unwrap();
    let (began, mut tx) = (Instant::now(), db.begin().await.unwrap());
    tailcar::enqueue_all(&mut tx, jobs).await.unwrap();
    tx.commit().await.unwrap();
    let time = began.elapsed();
    sqlx::raw_sql("vacuum analyze").execute(db).await.unwrap();
    time
}

async fn until(db: &PgPool, holds: &'static str) {
    while sqlx::query_scalar::<_, Option<bool>>(holds).fetch_one(db).await.unwrap() != Some(true) {
        sleep(Duration::from_millis(250)).await;
    }
}

/// Runs a worker until all jobs have succeeded.
async fn drain(db: &PgPool) {
    beside_worker(db, until(db, "select not exists (table outbox) and not exists (table job_waiting)")).await;
}

async fn beside_worker<T>(db: &PgPool, work: impl Future<Output = T>) -> T {
    let pool = PgPoolOptions::new().max_connections(20).connect_lazy_with((*db.connect_options()).clone());
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let worker =
        tokio::spawn(Worker::new(pool.clone(), pipeline).concurrency("call", 100).run_until(stopped));
    let outcome = work.await;
    drop(stop);
    worker.await.unwrap().unwrap();
    pool.close().await;
    outcome
}

/// Returns how many jobs, parents and steps end each second, from the first tenth of the jobs to the last. That leaves out the
/// worker's start, and the delay of the last parent.
async fn rate(db: &PgPool, jobs: Vec<JobRequest>) -> f64 {
    enqueue(db, jobs).await;
    drain(db).await;
    let rate = "
        select (sum(1 + coalesce(step, 0)) / extract(epoch from max(ended) - max(began)))::float8
          from (select percentile_disc(0.1) within group (order by finished_at) as began, max(finished_at) as ended
                  from job_success
                 where job_type <> 'summary') as steady
          join job_success on finished_at > began and finished_at <= ended
          left join job_step using (job_id)";
    sqlx::query_scalar(rate).fetch_one(db).await.unwrap()
}

/// Runs the workloads in turn, and prints each median rate, and its share of the first workload's in the same round.
async fn compare(db: &PgPool, workloads: [(&str, &dyn Fn() -> Vec<JobRequest>); 3]) {
    let (mut rounds, mut order) = ([[0.0; 3]; ROUNDS], [1, 0, 2]);
    for rates in &mut rounds {
        for at in order {
            rates[at] = rate(db, workloads[at].1()).await;
        }
        order.reverse();
    }
    for (at, (name, _)) in workloads.iter().enumerate() {
        let [mut rates, mut shares] =
            [rounds.map(|rates| rates[at]), rounds.map(|rates| rates[at] / rates[0])];
        rates.sort_by(f64::total_cmp);
        shares.sort_by(f64::total_cmp);
        let ([lowest, .., highest], rate, share) = (shares, rates[ROUNDS / 2], shares[ROUNDS / 2]);
        println!("{name}: {rate:.0} a second, {share:.2} ({lowest:.2} to {highest:.2})");
    }
}

/// Prints the most memory that this process has had once its worker has run a backlog.
async fn memory_after(db: &PgPool, jobs: u32) {
    let backlog = sqlx::query("select count(tailcar_enqueue_job('call')) from generate_series(1, $1)");
    backlog.bind(i64::from(jobs)).execute(db).await.unwrap();
    drain(db).await;
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    println!("a backlog of {jobs} jobs: at most {}", peak.trim());
}

/// Times a parent's status, a page of its parts, and a part's claim and completion.
async fn time_with(db: &PgPool, parts: u32) {
    const TIMES: u32 = 1_000;
    let enqueued_in = enqueue(db, vec![Summary {}.key("timed").parts(many(parts, || Call {}))]).await;
    let (began, mut after, mut pages) = (Instant::now(), None, 0);
    while let Some(last) = Summary::list_parts(db, "timed", after.as_ref()).await.unwrap().pop() {
        (after, pages) = (Some(last.status.id), pages + 1);
    }
    let page = began.elapsed() / pages;
    let mut times = Vec::new();
    for call in [
        "select tailcar_job_status(job_id) from job_waiting",
        "select tailcar_complete_or_fail(job_id, claimed_by, 0)
           from tailcar_exchange('call', '{}', '{}', 1, '1 hour', '{}', null, 0)",
    ] {
        let (began, mut connection) = (Instant::now(), db.acquire().await.unwrap());
        for _ in 0..TIMES {
            sqlx::query(call).execute(&mut *connection).await.unwrap();
        }
        times.push(began.elapsed() / TIMES);
    }
    drain(db).await;
    let delay = "select (extract(epoch from max(finished_at) - max(finished_at) filter (where parent_id is not null)) * 1000)::bigint
                   from job_success";
    let delay = whole(db, delay).await;
    println!(
        "{parts} parts: enqueued in {enqueued_in:.1?}, status {:.0?}, a page {page:.0?}, a part {:.0?}, the parent is done {delay} ms after the last",
        times[0], times[1]
    );
}

async fn measure_rates(db: &PgPool) {
    // This comes first, since the other measurements build their jobs in memory.
    for jobs in [JOBS / 10, JOBS] {
        memory_after(db, jobs).await;
    }

    let (calls, writes) = (|count| many(count, || Call {}), || many(TRANSACTIONS, || Write {}));
    compare(
        db,
        [
            ("ordinary jobs", &|| calls(CALLS)),
            ("parts of one parent", &|| vec![parent(calls(CALLS))]),
            ("ten parts in each parent", &|| (0..CALLS / 10).map(|_| parent(calls(10))).collect()),
        ],
    )
    .await;
    compare(
        db,
        [
            ("jobs with a transaction", &writes),
            ("parts with a transaction", &|| vec![parent(writes())]),
            ("steps with a transaction", &|| many(TRANSACTIONS / STEPS_OF_A_JOB, || Long {})),
        ],
    )
    .await;
    for parts in [JOBS / 10, JOBS] {
        time_with(db, parts).await;
    }
}

/// The arguments choose among the sections. Without any, all run.
#[tokio::main]
async fn main() {
    let options: PgConnectOptions = std::env::var("DATABASE_URL").unwrap().parse().unwrap();
    let db = PgPoolOptions::new().connect_lazy_with(options.options([("search_path", "tailcar_outbox")]));
    tailcar::migrate(&db).await.unwrap();
    let is_chosen = |section| std::env::args().len() == 1 || std::env::args().any(|word| word == section);
    if is_chosen("rates") {
        measure_rates(&db).await;
    }
    if is_chosen("families") {
        families::measure(&db).await;
    }
    if is_chosen("signals") {
        signals::measure(&db).await;
    }
    if is_chosen("keep") {
        keep::measure(&db).await;
    }
    if is_chosen("takeover") {
        takeover::measure(&db).await;
    }
}
