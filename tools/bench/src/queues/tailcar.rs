//! Tailcar as a new user installs it, with its relay and consumers. Only SQS is replaced.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use serde_json::{Value, json};
use sqlx::{PgConnection, PgPool};
use tailcar::consumer::{Engine, Limits};
use tailcar::database::pool;
use tailcar::database::pool::Pools;
use tailcar::lambda::time_left::TimeLeft;
use tailcar::relay::outbox::{self, Bounds, Cursor};
use tailcar::relay::{Relay, Settings};
use tailcar::repair::janitor::{self, Retention};
use tailcar::{ExternalHandler, Limit, Pipeline, Worker};
use tailcar::{Failure, FinishMode, Handler, Job, JobRequest, JobType, Payload, enqueue_all, external};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;

use crate::entrant::{CONNECTIONS, Keeper, Queue, Transaction, Transactional, side_by_side, warm};
use crate::job::{DONE, Small, done};
use crate::memory::{self, DOWN, MemoryQueue, Messages, NoRetries};
use crate::meter::Meter;
use crate::plan::BATCH;
use crate::worker::{self, Setup, Standing};

/// The statement that writes succeeded jobs, with these expressions for their ids, keys and payloads.
macro_rules! history {
    ($id:literal, $key:literal, $payload:literal) => {
        concat!(
            ", written as (
                 insert into tailcar_outbox.job (job_id, job_key, job_type, destination, payload, created_at)
                 select ", $id, ", ", $key, ", 'small', 'small', ", $payload, ", at from past
                 returning job_id, created_at)
             insert into tailcar_outbox.job_success (job_id, created_at, enqueued_at, finished_at, job_type, destination, attempt_count,
                                                     max_attempts, deferred_count, requeue_count, redrive_generation, workflow_generation)
             select job_id, created_at, created_at, created_at, 'small', 'small', 1, 8, 0, 0, 0, 0 from written"
        )
    };
}

pub const SEND: &str = "select tailcar_outbox.tailcar_enqueue_job('small', $1::jsonb, key => $2)";
/// Ids are spread evenly like real ones, but come in order, so that each page of an index is written once.
pub const SORTED_HISTORY: &str = history!(
    "lpad(to_hex(n * 4294967296 / $3), 8, '0') || right(encode(sha256(key::bytea), 'hex'), 56)",
    "null",
    "'{}'"
);
pub const SCHEDULED: &str = "
    select count(*)
      from generate_series(1, 1000000) as n,
           tailcar_outbox.tailcar_enqueue_job('small', run_at => now() + interval '1 day' + n * interval '1 second')";
/// The time that an invocation has.
pub const LONG: Duration = Duration::from_mins(10);
/// Calls of the relay in flight, over all lanes.
const IN_FLIGHT: usize = 64;

pub struct Tailcar<const HAS_KEYS: bool = true> {
    service: PgPool,
    /// The pool that Tailcar's functions create, with its checks and limits.
    functions: PgPool,
    /// Jobs without keys.
    sent: AtomicUsize,
}

impl Payload for Small {
    const TYPE: JobType = JobType::new("small");
}

async fn do_nothing(_: &Job<Small>) -> Result<(), Failure> {
    Ok(())
}

/// The second says whether it runs in a worker, where no invocation counts its jobs.
struct WriteRow(Transaction, bool);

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
        if self.1 {
            worker::count().await;
        }
        Ok(job.payload.write_row(tx).await?)
    }
}

impl<const HAS_KEYS: bool> Tailcar<HAS_KEYS> {
    /// Does what `enqueue_all` does, but moves the time in each id to when its job would come at ten a second.
    async fn send_without_keys(&self, jobs: Vec<Small>) {
        let row = |job| {
            let [mut row]: [Value; 1] =
                serde_json::from_str(&JobRequest::from(job).statement().unwrap().parameter).unwrap();
            let (quarter, random) = row["job_id"].as_str().unwrap().split_at(3);
            let later = self.sent.fetch_add(1, Ordering::Relaxed) / 9_000;
            row["job_id"] = json!(format!(
                "{:03x}{random}",
                (usize::from_str_radix(quarter, 16).unwrap() + later) % 0x1000
            ));
            row
        };
        let write = "select outcome from tailcar_outbox.tailcar_insert_jobs($1::text::json)";
        let rows = Value::from_iter(jobs.into_iter().map(row));
        sqlx::query(write).bind(rows.to_string()).execute(&self.service).await.unwrap();
    }

    pub async fn send_in_group(&self, job: Small, group: usize) {
        job.group(group.to_string()).enqueue(&mut self.service.acquire().await.unwrap()).await.unwrap();
    }

    /// Commits a job of the type that is named after `destination`.
    pub async fn send_to(&self, destination: &'static str, job: Small) {
        let send = sqlx::query("select tailcar_outbox.tailcar_enqueue_job($1, $2::jsonb)");
        send.bind(destination).bind(json!(job).to_string()).execute(&self.service).await.unwrap();
    }

    /// Its relay always knows a queue that is down. Only some measurements have events for it.
    pub fn relay(&self, lanes: &[&str], linger: Duration, queue: MemoryQueue) -> Relay<MemoryQueue> {
        let queues = lanes.iter().chain([&DOWN]).map(|&lane| (lane.to_owned(), lane.to_owned())).collect();
        let in_flight = IN_FLIGHT.div_ceil(lanes.len());
        Relay::new(self.functions.clone(), queue, Settings { linger, in_flight, ..Settings::new(queues) })
    }

    /// Runs consumers until the relay has ended. Without a transaction, the handler writes nothing.
    pub async fn consume(&self, messages: Messages, batch: usize, transaction: Option<Transaction>) {
        match transaction {
            None => self.invoke(external(do_nothing), messages, batch).await,
            Some(transaction) => self.invoke(WriteRow(transaction, false), messages, batch).await,
        }
    }

    /// Invocations side by side. Their futures are not `Send`, so each has its own thread.
    async fn invoke(&self, handler: impl Handler + 'static, messages: Messages, batch: usize) {
        let engine = Arc::new(Engine::with_pools(
            Pools::own(self.functions.clone()),
            NoRetries,
            handler,
            Limits::default(),
        ));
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

impl<const HAS_KEYS: bool> Queue for Tailcar<HAS_KEYS> {
    const NAME: &'static str = if HAS_KEYS { "Tailcar" } else { "Tailcar without keys" };
    const OPEN: &'static str = "
        select (select count(*) from tailcar_outbox.outbox where destination = 'small' and enqueued_at <= now())
             + (select count(*) from tailcar_outbox.job_death)";

    async fn new(service: PgPool) -> Self {
        tailcar::migrate(&service).await.unwrap();
        let real = pool::lazy(pool::with_limits((*service.connect_options()).clone()), CONNECTIONS);
        let (options, server) = (real.options().clone(), (*real.connect_options()).clone());
        Self { service, functions: warm(options, server).await, sent: AtomicUsize::new(0) }
    }

    async fn send(&self, job: Small) {
        if !HAS_KEYS {
            return self.send_without_keys(vec![job]).await;
        }
        keyed(job).enqueue(&mut self.service.acquire().await.unwrap()).await.unwrap();
    }

    async fn send_all(&self, jobs: Vec<Small>) {
        if !HAS_KEYS {
            return self.send_without_keys(jobs).await;
        }
        enqueue_all(&mut self.service.acquire().await.unwrap(), jobs.into_iter().map(keyed)).await.unwrap();
    }

    async fn finish(self: &Arc<Self>, meter: &Meter, batch: usize, jobs: usize) {
        self.measure(meter, batch, None, jobs).await;
    }
}

struct NoRows<Q>(JobType, Arc<Q>);

impl<Q: Standing> ExternalHandler for NoRows<Q> {
    type Payload = Small;

    fn job_type(&self) -> JobType {
        self.0
    }

    async fn run(&self, job: &Job<Small>) -> Result<(), Failure> {
        worker::handle(&*self.1, &job.payload).await;
        Ok(())
    }
}

impl<const HAS_KEYS: bool> Standing for Tailcar<HAS_KEYS> {
    async fn announce(&self, job: Small) {
        job.enqueue(&mut self.service.acquire().await.unwrap()).await.unwrap();
    }

    async fn announce_from_outside(&self, job: Small) {
        self.send_to(Small::TYPE.destination, job).await;
    }

    async fn stand(self: Arc<Self>, setup: Setup, stop: oneshot::Receiver<()>) {
        let db = self.service.clone();
        let pipeline = move || {
            let first = match setup.transaction {
                Some(transaction) => Pipeline::new().handler(WriteRow(transaction, true)),
                None => Pipeline::new().handler(NoRows(Small::TYPE, self.clone())),
            };
            let limit = setup.group_concurrency.map(Limit::concurrency);
            let first = limit.into_iter().fold(first, |all, limit| all.limit(Small::TYPE.destination, limit));
            setup
                .other_destinations()
                .fold(first, |all, name| all.handler(NoRows(JobType::new(name), self.clone())))
        };
        let destinations = setup.other_destinations().chain([Small::TYPE.destination]);
        let worker = if setup.shares_pool {
            Worker::new(db, pipeline)
        } else {
            // Four of them serve no transaction.
            Worker::connect_with((*db.connect_options()).clone(), CONNECTIONS / 2 + 4, pipeline)
        };
        destinations
            .fold(worker, |worker, name| worker.concurrency(name, setup.concurrency))
            .run_until(stop)
            .await
            .unwrap();
    }
}

impl Transactional for Tailcar {
    async fn apply(self: &Arc<Self>, meter: &Meter, batch: usize, transaction: Transaction, jobs: usize) {
        self.measure(meter, batch, Some(transaction), jobs).await;
    }
}

impl<const HAS_KEYS: bool> Keeper for Tailcar<HAS_KEYS> {
    const TABLE: &'static str = "tailcar_outbox.job";
    const HISTORY: &'static str = if HAS_KEYS {
        history!("encode(sha256(key::bytea), 'hex')", "key", "payload")
    } else {
        history!(
            "lpad(to_hex(floor(date_part('epoch', at) / 900)::bigint % 4096), 3, '0') || substr(md5(key), 4)",
            "null",
            "payload"
        )
    };

    /// With the relay's two statements, since the relay itself would read 500 events at a time.
    async fn work(self: &Arc<Self>, meter: &Meter, jobs: usize) {
        const BOUNDS: Bounds = Bounds { events: BATCH, bytes: 1 << 20, body_bytes: 1 << 20 };
        let (db, (queue, messages)) = (&self.functions, memory::queue(Duration::ZERO));
        let relay = async move {
            for _ in 0..jobs / BATCH {
                let due = outbox::read_due(db, Small::TYPE.destination, Cursor::START, BOUNDS).await.unwrap();
                let (keys, bodies): (Vec<_>, Vec<_>) =
                    due.events.into_iter().map(|event| (event.key, event.body)).unzip();
                bodies.into_iter().flatten().for_each(|body| queue.push(body));
                outbox::mark_published(db, &keys).await.unwrap();
            }
        };
        meter.part("relay").measure(jobs, relay).await;
        meter.part("finish").measure(jobs, self.consume(messages, BATCH, None)).await;
        done(jobs).await;
    }

    async fn remove(&self, age: Duration) {
        janitor::run(&self.functions, &Retention { age, ..Retention::default() }, TimeLeft::lasting(LONG))
            .await
            .unwrap();
    }
}
