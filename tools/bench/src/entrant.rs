//! What each queue has to offer, and a queue that is installed in a database.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::try_join_all;
use sqlx::postgres::{PgConnectOptions, PgPoolOptions};
use sqlx::{AssertSqlSafe, Connection, PgConnection, PgPool};

use crate::job::{CREATE_EFFECTS, Small};
use crate::meter::Meter;
use crate::plan::BATCH;
use crate::proxy;

/// Writers, readers or invocations at the same time.
pub const SIDE_BY_SIDE: usize = 8;
/// One for each of those, and some for a listener, a relay or a snapshot.
pub const CONNECTIONS: u32 = 12;

pub trait Queue: Send + Sync + 'static {
    const NAME: &'static str;
    /// Counts the jobs that are waiting or have failed.
    const OPEN: &'static str;

    /// Creates its tables. `db` is the pool of a service that uses the queue.
    async fn new(db: PgPool) -> Self;

    /// Commits one job, in a statement of its own.
    fn send(&self, job: Small) -> impl Future<Output = ()> + Send;

    /// Commits many jobs in one call.
    fn send_all(&self, jobs: Vec<Small>) -> impl Future<Output = ()> + Send;

    /// Does the `jobs` jobs that are open with a handler that writes nothing, and measures it. Eight consumers each
    /// take `batch` jobs in one statement.
    async fn finish(self: &Arc<Self>, meter: &Meter, batch: usize, jobs: usize);
}

/// A queue that can commit a handler's rows together with the end of its job.
pub trait Transactional: Queue {
    /// Like [`Queue::finish`], but the handler writes a row.
    async fn apply(self: &Arc<Self>, meter: &Meter, batch: usize, transaction: Transaction, jobs: usize);
}

/// A queue that keeps finished jobs.
pub trait Keeper: Queue {
    /// Where it keeps them.
    const TABLE: &'static str;
    /// Inserts a [history](crate::history).
    const HISTORY: &'static str;

    /// Takes the `jobs` open jobs to their end, ten at a time, and measures each part of that.
    async fn work(self: &Arc<Self>, meter: &Meter, jobs: usize) {
        self.finish(&meter.part("finish"), BATCH, jobs).await;
    }

    /// Removes those that finished longer than `age` ago.
    async fn remove(&self, age: Duration);
}

/// Repeats `delete` until it finds nothing that is older than its parameter.
pub async fn remove_in_batches(db: &PgPool, delete: &'static str, age: Duration) {
    let age = Duration::from_secs(age.as_secs());
    while sqlx::query(delete).bind(age).execute(db).await.unwrap().rows_affected() > 0 {}
}

#[derive(Clone, Copy, PartialEq)]
pub enum Network {
    Near,
    /// Through the [`proxy`], which makes each round trip take this much longer.
    Proxied(Duration),
}

#[derive(Clone, Copy)]
pub enum Transaction {
    /// One for each job.
    Own,
    /// One for each batch.
    Shared,
}

pub struct Entrant<Q> {
    pub db: PgPool,
    pub queue: Arc<Q>,
    pub meter: Meter,
    /// Jobs in each round.
    pub jobs: usize,
}

impl<Q: Queue> Entrant<Q> {
    pub async fn new(name: &str, database: &str, network: Network, jobs: usize) -> Self {
        let server = match network {
            Network::Near => server(database),
            Network::Proxied(delay) => proxy::before(server(database), delay),
        };
        let db = warm(PgPoolOptions::new(), server).await;
        sqlx::query(CREATE_EFFECTS).execute(&db).await.unwrap();
        let queue = Arc::new(Q::new(db.clone()).await);
        Self { meter: Meter::new(name, db.clone()), db, queue, jobs }
    }

    /// Autovacuum is off, so that it runs in nobody's measurement.
    pub async fn vacuum(&self) {
        sqlx::query("vacuum analyze").execute(&self.db).await.unwrap();
    }

    pub async fn count(&self, sql: &'static str) -> usize {
        sqlx::query_scalar::<_, i64>(sql).fetch_one(&self.db).await.unwrap() as usize
    }

    /// Some queues write a little later that a job is done.
    pub async fn all_are_done(&self) {
        let began = Instant::now();
        while self.count(Q::OPEN).await > 0 {
            assert!(began.elapsed() < Duration::from_secs(30), "jobs were not done");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}

/// Opens all connections now and keeps them, so that no measurement pays for a new one.
pub async fn warm(pool: PgPoolOptions, server: PgConnectOptions) -> PgPool {
    let pool = pool.min_connections(CONNECTIONS).max_connections(CONNECTIONS);
    pool.idle_timeout(None).max_lifetime(None).connect_with(server).await.unwrap()
}

/// Returns `false` if it exists already.
pub async fn create_database(name: &str) -> bool {
    const DUPLICATE_DATABASE: &str = "42P04";
    let mut admin = PgConnection::connect_with(&server("postgres")).await.unwrap();
    match sqlx::query(AssertSqlSafe(format!("create database \"{name}\""))).execute(&mut admin).await {
        Ok(_) => true,
        Err(sqlx::Error::Database(error)) if error.code().as_deref() == Some(DUPLICATE_DATABASE) => false,
        Err(error) => panic!("{name} was not created: {error}"),
    }
}

fn server(database: &str) -> PgConnectOptions {
    let url = std::env::var("DATABASE_URL").expect("`make bench` sets DATABASE_URL");
    url.parse::<PgConnectOptions>().expect("DATABASE_URL is a URL").database(database)
}

/// Runs `work` eight times at once. It gets the numbers 0 to 7.
pub async fn side_by_side<F>(work: impl Fn(usize) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    try_join_all((0..SIDE_BY_SIDE).map(|number| tokio::spawn(work(number)))).await.unwrap();
}
