//! River: the one peer that also keeps finished jobs, has unique keys, and can complete a job in its handler's transaction.

use std::sync::Arc;
use std::time::Duration;

use riverqueue::database::begin_postgres;
use riverqueue::migrate::PostgresMigrator;
use riverqueue::{BoxError, Client, Job, QueueConfig, WorkContext, WorkOutcome, Workers};
use serde::{Deserialize, Serialize};
use sqlx::PgPool;
use tokio::sync::{Semaphore, oneshot};

use crate::entrant::{
    CONNECTIONS, Keeper, Queue, SIDE_BY_SIDE, Transaction, Transactional, remove_in_batches,
};
use crate::job::{Small, done};
use crate::meter::Meter;
use crate::worker::{self, Setup, Standing};

/// The shortest pause between two fetches that it allows.
const COOLDOWN: Duration = Duration::from_millis(1);
/// As in the benchmark of River for Go.
pub const RECOMMENDED_WORKERS: usize = 2_000;

pub struct River<const HAS_KEYS: bool = true> {
    db: PgPool,
    writer: Client,
    /// It notifies the workers of nearly every job, which would slow down many writers.
    eager_writer: Client,
}

#[derive(Serialize, Deserialize, riverqueue::JobArgs)]
#[river(kind = "small")]
struct Keyless {
    #[serde(flatten)]
    job: Small,
}

impl<const HAS_KEYS: bool> River<HAS_KEYS> {
    /// With a number of `transactions` at the same time, the handler writes a row.
    fn workers(self: &Arc<Self>, transactions: Option<usize>) -> Workers {
        let (mut workers, river, turns) =
            (Workers::new(), self.clone(), Arc::new(transactions.map(Semaphore::new)));
        let handler = move |context: WorkContext, job: Job<Small>| {
            let (river, turns) = (river.clone(), turns.clone());
            async move {
                if let Some(turns) = &*turns {
                    let _turn = turns.acquire().await?;
                    let mut tx = begin_postgres(&river.db).await?;
                    worker::count().await;
                    job.args.write_row(&mut tx).await?;
                    context.job_complete_tx(&mut tx).await?;
                    tx.commit().await?;
                } else {
                    worker::handle(&*river, &job.args).await;
                }
                Ok::<_, BoxError>(WorkOutcome::Complete)
            }
        };
        workers.add_fn(handler).unwrap();
        workers
    }

    /// One client, which takes as many jobs at a time as eight consumers do. Its maintenance is off, like Tailcar's.
    async fn measure(self: &Arc<Self>, meter: &Meter, batch: usize, writes_rows: bool, jobs: usize) {
        let workers = self.workers(writes_rows.then_some(SIDE_BY_SIDE));
        let queue = QueueConfig::new(SIDE_BY_SIDE * batch)
            .with_fetch_cooldown(COOLDOWN)
            .with_fetch_poll_interval(COOLDOWN);
        let client = Client::builder(self.db.clone()).workers(workers).queue("default", queue);
        let client = client.without_leader_election().without_notifications().build().unwrap();
        let work = async {
            let mut running = client.start().unwrap();
            done(jobs).await;
            // Writes the last completions.
            running.stop().await.unwrap();
        };
        meter.measure(jobs, work).await;
    }
}

impl<const HAS_KEYS: bool> Standing for River<HAS_KEYS> {
    async fn announce(&self, job: Small) {
        self.eager_writer.insert(Keyless { job }).await.unwrap();
    }

    async fn announce_from_outside(&self, job: Small) {
        // The writer is a client of its own, and reaches the worker with NOTIFY.
        self.announce(job).await;
    }

    async fn stand(self: Arc<Self>, setup: Setup, stop: oneshot::Receiver<()>) {
        let mut client = Client::builder(self.db.clone())
            .workers(self.workers(setup.transaction.map(|_| CONNECTIONS as usize / 2)));
        if setup.is_tuned {
            client = client.fetch_cooldown(COOLDOWN);
        }
        for name in setup.other_destinations().chain(["default"]) {
            client = client.queue(name, QueueConfig::new(setup.concurrency));
        }
        let client = client.build().unwrap();
        let mut running = client.start().unwrap();
        let _ = stop.await;
        running.stop().await.unwrap();
    }
}

impl<const HAS_KEYS: bool> Queue for River<HAS_KEYS> {
    const NAME: &'static str = if HAS_KEYS { "River" } else { "River without keys" };
    const OPEN: &'static str =
        "select count(*) from river_job where state in ('available', 'running', 'retryable', 'discarded')";

    async fn new(db: PgPool) -> Self {
        PostgresMigrator::new(db.clone()).migrate_up().await.unwrap();
        let eager_writer = Client::builder(db.clone()).fetch_cooldown(COOLDOWN).build().unwrap();
        Self { writer: Client::builder(db.clone()).build().unwrap(), eager_writer, db }
    }

    async fn send(&self, job: Small) {
        if HAS_KEYS {
            self.writer.insert(job).await.unwrap();
        } else {
            self.writer.insert(Keyless { job }).await.unwrap();
        }
    }

    async fn send_all(&self, jobs: Vec<Small>) {
        if HAS_KEYS {
            self.writer.insert_many::<Small, _>(jobs).await.unwrap();
        } else {
            let jobs: Vec<_> = jobs.into_iter().map(|job| Keyless { job }).collect();
            self.writer.insert_many::<Keyless, _>(jobs).await.unwrap();
        }
    }

    async fn finish(self: &Arc<Self>, meter: &Meter, batch: usize, jobs: usize) {
        self.measure(meter, batch, false, jobs).await;
    }
}

impl Transactional for River {
    async fn apply(self: &Arc<Self>, meter: &Meter, batch: usize, transaction: Transaction, jobs: usize) {
        assert!(matches!(transaction, Transaction::Own), "River's jobs share no transaction");
        self.measure(meter, batch, true, jobs).await;
    }
}

impl<const HAS_KEYS: bool> Keeper for River<HAS_KEYS> {
    const TABLE: &'static str = "river_job";
    const HISTORY: &'static str = if HAS_KEYS {
        "insert into river_job (kind, args, state, attempt, max_attempts, attempted_by, created_at, scheduled_at, attempted_at,
                               finalized_at, unique_key, unique_states)
        select 'small', payload, 'completed', 1, 25, '{host_2026_01_01T00_00_00_000000}', at, at, at, at, sha256(key::bytea),
               B'11110101'
          from past"
    } else {
        "insert into river_job (kind, args, state, attempt, max_attempts, attempted_by, created_at, scheduled_at, attempted_at,
                               finalized_at)
        select 'small', payload, 'completed', 1, 25, '{host_2026_01_01T00_00_00_000000}', at, at, at, at from past"
    };

    /// Like its cleaner, which runs only on a timer.
    async fn remove(&self, age: Duration) {
        let oldest = "delete from river_job
                       where id = any(array(select id from river_job where state = 'completed' and finalized_at < now() - $1
                                             order by finalized_at limit 1000))";
        remove_in_batches(&self.db, oldest, age).await;
    }
}
