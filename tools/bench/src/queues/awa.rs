//! awa with the settings of its own benchmark of throughput (`offered_rate` in `tests/benchmark_test.rs`).

use std::sync::Arc;
use std::time::Duration;

use awa::{Client, InsertOpts, JobResult, QueueConfig, QueueStorage, QueueStorageConfig};
use sqlx::{ConnectOptions, PgPool};
use sqlx08::postgres::PgPoolOptions;

use crate::entrant::{Entrant, Queue};
use crate::job::{DONE, Small, done};
use crate::meter::Meter;
use crate::work;

const QUEUE: &str = "small";
const CONNECTIONS: u32 = 24;
const WORKERS: u32 = 1_024;
const STOP: Duration = Duration::from_secs(5);

pub struct Awa(sqlx08::PgPool);

impl Awa {
    fn client(&self, claim_batch_size: usize) -> Client {
        let queue = QueueConfig {
            max_workers: WORKERS,
            claim_batch_size,
            poll_interval: Duration::from_millis(50),
            deadline_duration: Duration::ZERO,
            ..QueueConfig::default()
        };
        let client = Client::builder(self.0.clone()).queue(QUEUE, queue);
        let client = client.register::<Small, _, _>(|_, _| async {
            DONE.add_permits(1);
            Ok(JobResult::Completed)
        });
        client.build().unwrap()
    }
}

pub async fn finish_as_recommended(entrant: &Entrant<Awa>) {
    work::finish(entrant, QueueConfig::default().claim_batch_size).await;
}

fn options() -> InsertOpts {
    InsertOpts { queue: QUEUE.to_owned(), ..InsertOpts::default() }
}

impl Queue for Awa {
    const NAME: &'static str = "awa";
    const OPEN: &'static str = "select count(*) from awa.jobs where state <> 'completed'";

    async fn new(db: PgPool) -> Self {
        let url = db.connect_options().to_url_lossy();
        let pool = PgPoolOptions::new().min_connections(CONNECTIONS).max_connections(CONNECTIONS);
        let pool = pool.idle_timeout(None).max_lifetime(None);
        let new = Self(pool.connect(url.as_str()).await.unwrap());
        awa::migrations::run(&new.0).await.unwrap();
        // The first client of a new database chooses its storage, a little after it has started.
        let first = new.client(1);
        first.start().await.unwrap();
        tokio::time::sleep(Duration::from_secs(1)).await;
        first.shutdown(STOP).await;
        new
    }

    async fn send(&self, job: Small) {
        awa::insert_with(&self.0, &job, options()).await.unwrap();
    }

    async fn send_all(&self, jobs: Vec<Small>) {
        let jobs = jobs.iter().map(|job| awa::model::insert::params_with(job, options()).unwrap());
        let storage = QueueStorage::new(QueueStorageConfig::default()).unwrap();
        storage.enqueue_params_copy(&self.0, &jobs.collect::<Vec<_>>()).await.unwrap();
    }

    /// It has one claimer, not eight.
    async fn finish(self: &Arc<Self>, meter: &Meter, batch: usize, jobs: usize) {
        let client = self.client(batch);
        let work = async {
            client.start().await.unwrap();
            done(jobs).await;
        };
        meter.measure(jobs, work).await;
        client.shutdown(STOP).await;
    }
}
