//! Tailcar with its own pool, relay and consumers. Only SQS is replaced.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use futures::future::join3;
use serde_json::{Value, json};
use sqlx::{PgConnection, PgPool};
use tailcar::consumer::{Engine, Limits};
use tailcar::lambda::time_left::TimeLeft;
use tailcar::relay::{Relay, Settings};
use tailcar::{ExternalHandler, Failure, FinishMode, Handler, Job, JobType, NewJob, enqueue, enqueue_one};
use testkit::{Inbox, inbox, outbox};
use tokio::runtime::Handle;
use tokio::task::spawn_blocking;

use crate::entrant::{Queue, in_bulk, side_by_side};
use crate::job::{DONE, Small, done};
use crate::memory::{self, DOWN, MemoryQueue, Messages};
use crate::meter::Meter;

/// Calls of the relay in flight, over all lanes.
const IN_FLIGHT: usize = 64;
const SMALL: JobType = JobType::new("small");
/// Only for the relay.
const LANES: [&str; 3] = ["explain", "news", "price"];
const ORDERED: [&str; 3] = ["explain.fifo", "news.fifo", "price.fifo"];
const LONG: Duration = Duration::from_mins(10);

/// Tailcar whose functions get up to `BATCH` messages at once.
pub struct Tailcar<H, const BATCH: usize> {
    db: PgPool,
    engine: Engine<H, Inbox>,
}

/// Does nothing, and says that it writes no rows.
#[derive(Default)]
pub struct External;

impl ExternalHandler for External {
    type Payload = Value;

    fn job_type(&self) -> JobType {
        SMALL
    }

    async fn run(&self, _: &Job<Value>) -> Result<(), Failure> {
        Ok(())
    }
}

/// Does nothing, in a transaction.
#[derive(Default)]
pub struct InTransaction<const SHARED: bool>;
pub type Own = InTransaction<false>;
pub type Shared = InTransaction<true>;

impl<const SHARED: bool> Handler for InTransaction<SHARED> {
    type Payload = Value;
    type Prepared = ();

    fn job_type(&self) -> JobType {
        SMALL
    }

    fn finish_mode(&self) -> FinishMode {
        if SHARED { FinishMode::shared_transaction() } else { FinishMode::own_transaction() }
    }

    async fn prepare(&self, _: &Job<Value>) -> Result<(), Failure> {
        Ok(())
    }

    async fn apply(&self, _: &mut PgConnection, _: &Job<Value>, (): ()) -> Result<(), Failure> {
        Ok(())
    }
}

impl<H: Handler + Default + 'static, const BATCH: usize> Tailcar<H, BATCH> {
    /// Its relay always knows a queue that is down. Only some entrants have events for it.
    fn relay(&self, lanes: &[&str], linger: Duration, queue: MemoryQueue) -> Relay<MemoryQueue> {
        let queues = lanes.iter().chain([&DOWN]).map(|&lane| (lane.to_owned(), lane.to_owned())).collect();
        let in_flight = IN_FLIGHT.div_ceil(lanes.len());
        Relay::new(self.db.clone(), queue, Settings { linger, in_flight, ..Settings::new(queues) })
    }

    /// Invocations side by side, each on its own thread, until the relay has ended.
    async fn consume(self: &Arc<Self>, messages: Messages) {
        let invocations = |tailcar: Arc<Self>| {
            let (messages, runtime) = (messages.clone(), Handle::current());
            let work = move || runtime.block_on(async { while tailcar.invoke(&messages).await > 0 {} });
            async { spawn_blocking(work).await.unwrap() }
        };
        side_by_side(self, invocations).await;
    }

    async fn invoke(&self, messages: &Messages) -> usize {
        let mut bodies = Vec::new();
        let count = messages.lock().await.recv_many(&mut bodies, BATCH).await;
        if count > 0 {
            let event = inbox::event(&bodies.into_iter().map(|body| ("message", body)).collect::<Vec<_>>());
            let response = self.engine.consume(event, TimeLeft::lasting(LONG)).await.unwrap();
            assert_eq!(response, json!({"batchItemFailures": []}));
            DONE.add_permits(count);
        }
        count
    }

    /// Sends `events` events of three lanes. Those of FIFO queues have a thousand keys.
    async fn drain(&self, meter: &Meter, what: &str, lanes: [&str; 3], events: usize, latency: Duration) {
        let each = events / lanes.len();
        let (label, body) = (Small::new().item_id, "x".repeat(240));
        for lane in lanes {
            let count = i64::try_from(each).unwrap();
            if lane.ends_with(".fifo") {
                let publish = "select tailcar_publish($1, $2, null, (number % 1000)::text) from generate_series(1, $3) as number";
                sqlx::query(publish).bind(lane).bind(&body).bind(count).execute(&self.db).await.unwrap();
            } else {
                outbox::fill(&self.db, lane, &label, count, &body).await.unwrap();
            }
        }
        sqlx::query("vacuum analyze outbox_event").execute(&self.db).await.unwrap();
        let (queue, _messages) = memory::queue(latency);
        let relay = self.relay(&lanes, Duration::ZERO, queue);
        let run = async {
            let report = relay.run(LONG).await.unwrap();
            let published: u64 = report.destinations.values().map(|lane| lane.published).sum();
            assert_eq!(published, (lanes.len() * each) as u64);
        };
        meter.measure(what, lanes.len() * each, run).await;
    }

    /// Writer, relay and consumers at the same time: many jobs at once, then one after another.
    async fn path(self: &Arc<Self>, meter: &Meter, jobs: usize) {
        let (queue, messages) = memory::queue(Duration::ZERO);
        let relay = self.relay(&[SMALL.destination], Duration::from_secs(1), queue);
        let is_over = &AtomicBool::new(false);
        // One invocation after the other, as the schedule starts them.
        let relays = async move {
            while !is_over.load(Ordering::Relaxed) {
                relay.run(LONG).await.unwrap();
            }
        };
        let writer = async {
            let all = async {
                in_bulk(&**self, jobs).await;
                done(jobs).await;
            };
            meter.measure("commit to done", jobs, all).await;
            let mut waits = Vec::new();
            for _ in 0..100 {
                self.send(Small::new()).await;
                let committed = Instant::now();
                done(1).await;
                waits.push(committed.elapsed().as_secs_f64() * 1_000.0);
            }
            waits.sort_by(f64::total_cmp);
            meter.note("commit to done", "p50", waits[49]);
            meter.note("commit to done", "p99", waits[98]);
            is_over.store(true, Ordering::Relaxed);
        };
        join3(relays, self.consume(messages), writer).await;
    }
}

impl From<Small> for NewJob {
    fn from(job: Small) -> Self {
        let identity = SMALL.identity().text("item_id", &job.item_id);
        Self::new(&SMALL, identity, serde_json::to_value(job).unwrap())
    }
}

impl<H: Handler + Default + 'static, const BATCH: usize> Queue for Tailcar<H, BATCH> {
    const OPEN: &'static str = "
        select (select count(*) from job where destination = 'small' and finished_at is null)
             + (select count(*) from job where dead_reason is not null)";

    async fn new(db: PgPool) -> Self {
        tailcar::database::migrate::migrate(&db).await.unwrap();
        let options = tailcar::database::pool::with_limits((*db.connect_options()).clone());
        let db = tailcar::database::pool::lazy(options, 20);
        let engine = Engine::new(db.clone(), Inbox::default(), H::default(), Limits::default());
        Self { db, engine }
    }

    async fn send(&self, job: Small) {
        // One statement, which commits by itself, like those of the others.
        enqueue_one(&mut *self.db.acquire().await.unwrap(), &job.into()).await.unwrap();
    }

    async fn send_all(&self, jobs: Vec<Small>) {
        let jobs: Vec<NewJob> = jobs.into_iter().map(NewJob::from).collect();
        let mut tx = self.db.begin().await.unwrap();
        enqueue(&mut tx, &jobs).await.unwrap();
        tx.commit().await.unwrap();
    }

    async fn finish(self: &Arc<Self>, meter: &Meter, jobs: usize) {
        let (queue, messages) = memory::queue(Duration::ZERO);
        self.relay(&[SMALL.destination], Duration::ZERO, queue).run(LONG).await.unwrap();
        meter.measure("take and finish", jobs, self.consume(messages)).await;
        done(jobs).await;
    }

    async fn more(self: &Arc<Self>, meter: &Meter, jobs: usize) {
        let call = Duration::from_millis(10);
        self.drain(meter, "relay", LANES, 3 * jobs, Duration::ZERO).await;
        self.drain(meter, "relay, 10 ms a call", LANES, 3 * jobs, call).await;
        self.drain(meter, "the same, ordered", ORDERED, 3 * jobs, call).await;
        self.path(meter, jobs).await;
    }
}
