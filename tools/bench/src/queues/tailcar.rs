//! Tailcar as a new user installs it, with its relay and consumers. Only SQS is replaced.

use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use sqlx::{PgConnection, PgPool};
use tailcar::consumer::{Engine, Limits};
use tailcar::database::pool;
use tailcar::lambda::time_left::TimeLeft;
use tailcar::relay::{Relay, Settings};
use tailcar::{Failure, FinishMode, Handler, Job, JobRequest, JobType, Payload, enqueue_all, external_fn};
use tokio::runtime::Handle;
use tokio::task::spawn_blocking;

use crate::entrant::{CONNECTIONS, Queue, Transaction, Transactional, side_by_side, warm};
use crate::job::{DONE, Small, done};
use crate::memory::{self, DOWN, MemoryQueue, Messages, NoRetries};
use crate::meter::Meter;

pub const SEND: &str = "select tailcar_outbox.tailcar_enqueue_job('small', $1::jsonb, key => $2)";
/// The time that an invocation has.
pub const LONG: Duration = Duration::from_mins(10);
/// Calls of the relay in flight, over all lanes.
const IN_FLIGHT: usize = 64;

pub struct Tailcar {
    service: PgPool,
    /// The pool that Tailcar's functions create, with its checks and limits.
    functions: PgPool,
}

impl Payload for Small {
    const TYPE: JobType = JobType::new("small");
}

async fn do_nothing(_: &Job<Small>) -> Result<(), Failure> {
    Ok(())
}

struct WriteRow(Transaction);

impl Handler for WriteRow {
    type Payload = Small;
    type Prepared = ();

    fn job_type(&self) -> JobType {
        Small::TYPE
    }

    fn finish_mode(&self) -> FinishMode {
        match self.0 {
            Transaction::Own => FinishMode::own_transaction(),
            Transaction::Shared => FinishMode::shared_transaction(),
        }
    }

    async fn prepare(&self, _: &Job<Small>) -> Result<(), Failure> {
        Ok(())
    }

    async fn apply(&self, tx: &mut PgConnection, job: &Job<Small>, (): ()) -> Result<(), Failure> {
        Ok(job.payload.write_row(tx).await?)
    }
}

impl Tailcar {
    /// Its relay always knows a queue that is down. Only some measurements have events for it.
    pub fn relay(&self, lanes: &[&str], linger: Duration, queue: MemoryQueue) -> Relay<MemoryQueue> {
        let queues = lanes.iter().chain([&DOWN]).map(|&lane| (lane.to_owned(), lane.to_owned())).collect();
        let in_flight = IN_FLIGHT.div_ceil(lanes.len());
        Relay::new(self.functions.clone(), queue, Settings { linger, in_flight, ..Settings::new(queues) })
    }

    /// Runs consumers until the relay has ended. Without a transaction, the handler writes nothing.
    pub async fn consume(&self, messages: Messages, batch: usize, transaction: Option<Transaction>) {
        match transaction {
            None => self.invoke(external_fn(do_nothing), messages, batch).await,
            Some(transaction) => self.invoke(WriteRow(transaction), messages, batch).await,
        }
    }

    /// Invocations side by side. Their futures are not `Send`, so each has its own thread.
    async fn invoke(&self, handler: impl Handler + 'static, messages: Messages, batch: usize) {
        let engine = Arc::new(Engine::new(self.functions.clone(), NoRetries, handler, Limits::default()));
        let consumer = |_| {
            let (engine, messages, runtime) = (engine.clone(), messages.clone(), Handle::current());
            let invocations = async move || {
                while let Some((event, count)) = memory::receive(&messages, batch).await {
                    let response = engine.consume(event, TimeLeft::lasting(LONG)).await.unwrap();
                    assert_eq!(response, json!({"batchItemFailures": []}));
                    DONE.add_permits(count);
                }
            };
            async { spawn_blocking(move || runtime.block_on(invocations())).await.unwrap() }
        };
        side_by_side(consumer).await;
    }

    /// The relay runs first and is not measured here.
    async fn measure(&self, meter: &Meter, batch: usize, transaction: Option<Transaction>, jobs: usize) {
        let (queue, messages) = memory::queue(Duration::ZERO);
        self.relay(&[Small::TYPE.destination], Duration::ZERO, queue).run(LONG).await.unwrap();
        let work = async {
            self.consume(messages, batch, transaction).await;
            done(jobs).await;
        };
        meter.measure(jobs, work).await;
    }
}

pub fn keyed(job: Small) -> JobRequest {
    let key = job.item_id.clone();
    job.key(key)
}

impl Queue for Tailcar {
    const NAME: &'static str = "Tailcar";
    const OPEN: &'static str = "
        select (select count(*) from tailcar_outbox.job where destination = 'small' and finished_at is null)
             + (select count(*) from tailcar_outbox.job where dead_reason is not null)";

    async fn new(service: PgPool) -> Self {
        tailcar::migrate(&service).await.unwrap();
        let server = pool::with_limits((*service.connect_options()).clone());
        let options = pool::lazy(server.clone(), CONNECTIONS).options().clone();
        Self { service, functions: warm(options, server).await }
    }

    async fn send(&self, job: Small) {
        keyed(job).enqueue(&mut self.service.acquire().await.unwrap()).await.unwrap();
    }

    async fn send_all(&self, jobs: Vec<Small>) {
        enqueue_all(&mut self.service.acquire().await.unwrap(), jobs.into_iter().map(keyed)).await.unwrap();
    }

    async fn finish(self: &Arc<Self>, meter: &Meter, batch: usize, jobs: usize) {
        self.measure(meter, batch, None, jobs).await;
    }
}

impl Transactional for Tailcar {
    async fn apply(self: &Arc<Self>, meter: &Meter, batch: usize, transaction: Transaction, jobs: usize) {
        self.measure(meter, batch, Some(transaction), jobs).await;
    }
}
