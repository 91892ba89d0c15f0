//! A service with a worker, and the names that most tests of workers import.

#![allow(dead_code, reason = "the binaries `store` and `long` each use a part of this file")]

pub use std::sync::Arc;
pub use std::sync::atomic::{AtomicU32, Ordering};
pub use std::time::Duration;

pub use axum::Router;
pub use axum::body::{Body, to_bytes};
pub use axum::http::Request;
pub use serde::{Deserialize, Serialize};
pub use sqlx::postgres::PgPoolOptions;
pub use sqlx::{AssertSqlSafe, PgPool};
pub use tailcar::{Failure, Job, JobType, Payload, Pipeline, StartError, Worker};
pub use testkit::network::Network;
pub use tokio::sync::{Semaphore, oneshot};
pub use tokio::task::JoinHandle;
pub use tower::ServiceExt;

/// The shortest there is.
pub const LEASE: Duration = Duration::from_secs(1);
/// How often a single worker polls each second, for a minute after it has had a job.
pub const POLLS_AFTER_A_JOB: u64 = 25;
pub const PATIENCE: Duration = Duration::from_mins(1);
pub const ALL_DONE: &str = "select bool_and(status = 'SUCCEEDED') from jobs";

#[derive(Clone, Serialize, Deserialize)]
pub struct Call {}

impl Payload for Call {
    const TYPE: JobType = JobType::new("call").destination("calls");
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Once {}

impl Payload for Once {
    const TYPE: JobType = JobType::new("once").max_attempts(1);
}

/// A service that answers as many calls as the test allows.
pub struct Service {
    pub answers: Semaphore,
    pub begun: AtomicU32,
    /// Those that have ended in any way.
    pub over: AtomicU32,
}

impl Service {
    pub fn silent() -> Arc<Self> {
        Arc::new(Self { answers: Semaphore::new(0), begun: AtomicU32::new(0), over: AtomicU32::new(0) })
    }

    pub fn quick() -> Arc<Self> {
        let service = Self::silent();
        service.answer();
        service
    }

    pub fn answer(&self) {
        self.answers.add_permits(1_000_000);
    }

    pub async fn call(&self) -> Result<(), Failure> {
        struct Over<'a>(&'a AtomicU32);
        impl Drop for Over<'_> {
            fn drop(&mut self) {
                self.0.fetch_add(1, Ordering::SeqCst);
            }
        }
        self.begun.fetch_add(1, Ordering::SeqCst);
        let _over = Over(&self.over);
        self.answers.acquire().await.unwrap().forget();
        Ok(())
    }

    pub fn calls(&self) -> u32 {
        self.begun.load(Ordering::SeqCst)
    }

    pub async fn until_called(&self, times: u32) {
        until(async || self.calls() >= times).await;
    }

    pub async fn until_over(&self, times: u32) {
        until(async || self.over.load(Ordering::SeqCst) >= times).await;
    }

    pub fn pipeline(self: &Arc<Self>) -> impl FnOnce() -> Pipeline + Send + use<> {
        let service = Arc::clone(self);
        move || Pipeline::new().external(async move |_: Job<Call>| service.call().await)
    }

    pub fn worker(self: &Arc<Self>, db: &PgPool) -> Worker {
        Worker::new(pool(db, 4), self.pipeline())
    }
}

/// A service's pool. The test keeps its own for looking at the rows.
pub fn pool(db: &PgPool, size: u32) -> PgPool {
    PgPoolOptions::new().max_connections(size).connect_lazy_with((*db.connect_options()).clone())
}

pub async fn behind_network(db: &PgPool) -> (Network, PgPool) {
    let network = Network::before(&db.connect_options()).await;
    let pool = PgPoolOptions::new().connect_lazy_with(network.options.clone());
    (network, pool)
}

pub async fn statements_a_second(network: &Network) -> u64 {
    let began = std::time::Instant::now();
    network.round_trips();
    tokio::time::sleep(5 * LEASE).await;
    // sqlx adds two round trips to each statement.
    network.round_trips() as u64 / 3 / began.elapsed().as_secs()
}

pub struct Running {
    pub router: Router,
    pub signal: oneshot::Sender<()>,
    pub task: JoinHandle<Result<(), StartError>>,
}

impl Running {
    pub fn spawn(worker: Worker) -> Self {
        let (signal, shutdown) = oneshot::channel();
        Self { router: logged_in(worker.router()), signal, task: tokio::spawn(worker.run_until(shutdown)) }
    }

    pub async fn until_health(&self, begins: &str) {
        until(async || get(&self.router, "/pipeline/health").await.starts_with(begins)).await;
    }

    pub async fn stop(self) {
        drop(self.signal);
        tokio::time::timeout(PATIENCE, self.task).await.unwrap().unwrap().unwrap();
    }
}

/// Adds what a service's middleware does after it has checked a login.
pub fn logged_in(router: Router) -> Router {
    router.layer(axum::Extension(tailcar::api::Caller("ada".to_owned())))
}

/// The status and the body.
pub async fn send(router: &Router, request: Request<Body>) -> String {
    let (head, body) = router.clone().oneshot(request).await.unwrap().into_parts();
    format!(
        "{} {}",
        head.status.as_u16(),
        String::from_utf8_lossy(&to_bytes(body, usize::MAX).await.unwrap())
    )
}

pub async fn get(router: &Router, path: &str) -> String {
    send(router, Request::get(path).body(Body::empty()).unwrap()).await
}

pub async fn add(db: &PgPool, payload: impl Payload + Clone, jobs: usize) {
    tailcar::enqueue_all(&mut db.acquire().await.unwrap(), vec![payload; jobs]).await.unwrap();
}

pub async fn execute(db: &PgPool, statements: &str) {
    sqlx::raw_sql(AssertSqlSafe(statements)).execute(db).await.unwrap();
}

pub async fn text(db: &PgPool, query: &str) -> String {
    let query = format!("select coalesce(({query})::text, '')");
    sqlx::query_scalar(AssertSqlSafe(query)).fetch_one(db).await.unwrap()
}

pub async fn until(holds: impl AsyncFn() -> bool) {
    let poll = async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(PATIENCE, poll).await.expect("it never came true");
}

pub async fn until_true(db: &PgPool, query: &str) {
    println!("waiting for {query}");
    until(async || text(db, query).await == "true").await;
}

/// The query whether so many statements are in `pg_sleep`, apart from a worker's long poll.
pub fn sleepers(count: u32) -> String {
    format!(
        "select count(*) = {count} from pg_stat_activity
          where datname = current_database() and wait_event = 'PgSleep' and query !~ 'await_work'"
    )
}

/// Waits until the only job has been held for more than three leases.
pub async fn until_three_leases_have_passed(db: &PgPool) {
    let first = text(db, "select lease_until from tailcar_job_detail").await;
    until_true(
        db,
        &format!("select lease_until > timestamptz '{first}' + interval '3 s' from tailcar_job_detail"),
    )
    .await;
}

/// Creates the table `effect`, each of whose rows makes a deferred trigger sleep for `seconds`.
pub async fn create_effect_with_slow_trigger(db: &PgPool, seconds: u32) {
    let create = format!(
        "create table effect ();
         create function slow() returns trigger language plpgsql as $$ begin perform pg_sleep({seconds}); return null; end $$;
         create constraint trigger slow after insert on effect initially deferred for each row execute function slow()"
    );
    execute(db, &create).await;
}

pub async fn write_effect(tx: &mut sqlx::PgConnection, _: Job<Call>) -> sqlx::Result<()> {
    sqlx::query("insert into effect default values").execute(tx).await.map(drop)
}

/// Whether a rival has found the lease of each job ended, and has not taken the job over. It needs [`record_ended_leases`].
pub const ALL_LEASES_FOUND_ENDED: &str = "select bool_and(job_id in (table public.found_ended)) from outbox";

/// A worker that finds such a lease writes a new version of the job's row.
pub async fn record_ended_leases(db: &PgPool) {
    let record = "create table public.found_ended (job_id text collate \"C\");
                  create function public.record_ended() returns trigger language plpgsql security definer
                      as 'begin insert into public.found_ended values (new.job_id); return null; end';
                  create trigger record_ended after update on outbox for each row
                      when (new.lease_until <= now()) execute function public.record_ended()";
    execute(db, record).await;
}
