//! River: the one peer that also keeps finished jobs, has unique keys, and can complete a job in its handler's transaction.

use std::sync::Arc;
use std::time::Duration;

use riverqueue::database::begin_postgres;
use riverqueue::migrate::PostgresMigrator;
use riverqueue::{BoxError, Client, Job, QueueConfig, WorkContext, WorkOutcome, Workers};
use sqlx::PgPool;
use tokio::sync::Semaphore;

use crate::entrant::{Keeper, Queue, SIDE_BY_SIDE, Transaction, Transactional, remove_in_batches};
use crate::job::{DONE, Small, done};
use crate::meter::Meter;

/// The shortest pause between two fetches that it allows.
const COOLDOWN: Duration = Duration::from_millis(1);
/// As many transactions at the same time as the other queues have.
static TRANSACTIONS: Semaphore = Semaphore::const_new(SIDE_BY_SIDE);

pub struct River {
    db: PgPool,
    writer: Client,
}

impl River {
    /// One client, which takes as many jobs at a time as eight consumers do. Its maintenance is off, like Tailcar's.
    async fn measure(&self, meter: &Meter, batch: usize, writes_rows: bool, jobs: usize) {
        let (mut workers, db) = (Workers::new(), self.db.clone());
        let handler = move |context: WorkContext, job: Job<Small>| {
            let db = db.clone();
            async move {
                if writes_rows {
                    let _turn = TRANSACTIONS.acquire().await?;
                    let mut tx = begin_postgres(&db).await?;
                    job.args.write_row(&mut tx).await?;
                    context.job_complete_tx(&mut tx).await?;
                    tx.commit().await?;
                }
                DONE.add_permits(1);
                Ok::<_, BoxError>(WorkOutcome::Complete)
            }
        };
        workers.add_fn(handler).unwrap();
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

impl Queue for River {
    const NAME: &'static str = "River";
    const OPEN: &'static str =
        "select count(*) from river_job where state in ('available', 'running', 'retryable', 'discarded')";

    async fn new(db: PgPool) -> Self {
        PostgresMigrator::new(db.clone()).migrate_up().await.unwrap();
        Self { writer: Client::builder(db.clone()).build().unwrap(), db }
    }

    async fn send(&self, job: Small) {
        self.writer.insert(job).await.unwrap();
    }

    async fn send_all(&self, jobs: Vec<Small>) {
        self.writer.insert_many::<Small, _>(jobs).await.unwrap();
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

impl Keeper for River {
    const TABLE: &'static str = "river_job";
    const HISTORY: &'static str = "
        insert into river_job (kind, args, state, attempt, max_attempts, attempted_by, created_at, scheduled_at, attempted_at,
                               finalized_at, unique_key, unique_states)
        select 'small', payload, 'completed', 1, 25, '{host_2026_01_01T00_00_00_000000}', at, at, at, at, sha256(key::bytea),
               B'11110101'
          from past";

    /// Like its cleaner, which runs only on a timer.
    async fn remove(&self, age: Duration) {
        let oldest = "delete from river_job
                       where id = any(array(select id from river_job where state = 'completed' and finalized_at < now() - $1
                                             order by finalized_at limit 1000))";
        remove_in_batches(&self.db, oldest, age).await;
    }
}
