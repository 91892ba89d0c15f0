//! The work that only Tailcar has: its relay, and the whole path from a commit to the end of the job.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use futures::future::join3;
use serde_json::json;
use sqlx::PgPool;
use tailcar::database::Declarations;
use tailcar::database::limits::Declaration;
use tailcar::job::limit::Limits;
use tailcar::{JobType, Limit, NewJob, Payload, enqueue_all};

use crate::entrant::{Entrant, Queue, Transaction};
use crate::job::{COUNT_EFFECTS, Small, done};
use crate::memory;
use crate::queues::tailcar::{LONG, Tailcar, keyed};
use crate::work::{CALL, send_in_bulk};

pub type Lanes = [&'static str; 3];
pub const LANES: Lanes = ["explain", "news", "price"];
pub const ORDERED: Lanes = ["explain.fifo", "news.fifo", "price.fifo"];
/// Jobs whose latency is measured.
const SINGLE_JOBS: usize = 100;
const GROUPS: usize = 1_000;

/// The relay sends the events of three lanes to a queue that takes `call` to respond.
pub async fn drain(entrant: &Entrant<Tailcar>, lanes: Lanes, call: Duration) {
    let each = entrant.jobs / lanes.len();
    for lane in lanes {
        if lane.ends_with(".fifo") {
            publish(&entrant.db, lane, each).await;
        } else {
            enqueue(&entrant.db, lane, each).await;
        }
    }
    entrant.vacuum().await;
    let (queue, _messages) = memory::queue(call);
    let relay = entrant.queue.relay(&lanes, Duration::ZERO, queue);
    let run = async {
        let report = relay.run(LONG).await.unwrap();
        let published: u64 = report.destinations.values().map(|lane| lane.published).sum();
        assert_eq!(published, (lanes.len() * each) as u64);
    };
    entrant.meter.measure(lanes.len() * each, run).await;
}

/// Writer, relay and consumers at the same time: many jobs at once, then one after another.
pub async fn path(entrant: &Entrant<Tailcar>, batch: usize, transaction: Option<Transaction>) {
    let before = entrant.count(COUNT_EFFECTS).await;
    let writer = async {
        let all = async {
            send_in_bulk(entrant).await;
            done(entrant.jobs).await;
        };
        entrant.meter.measure(entrant.jobs, all).await;
        measure_latency(entrant, async || entrant.queue.send(Small::new()).await).await;
    };
    beside_pipeline(entrant, batch, transaction, writer).await;
    let rows = transaction.map_or(0, |_| entrant.jobs + SINGLE_JOBS);
    assert_eq!(entrant.count(COUNT_EFFECTS).await - before, rows, "rows that were written");
}

/// The same with jobs in groups, each in order. Its latency is a hand-over: from the end of a job to that of its group's next.
pub async fn path_in_groups(entrant: &Entrant<Tailcar>, batch: usize) {
    let mut limits = Limits::default();
    limits.add(Limit::in_order()).unwrap();
    Declarations::of_limits([Declaration::new(Small::TYPE.destination, limits)])
        .apply_once(&entrant.db)
        .await
        .unwrap();
    let send = async |numbers: Range<usize>, groups: usize| {
        let jobs = numbers.map(|number| keyed(Small::new()).group((number % groups).to_string()));
        enqueue_all(&mut entrant.db.acquire().await.unwrap(), jobs).await.unwrap();
    };
    let writer = async {
        let all = async {
            for first in (0..entrant.jobs).step_by(CALL) {
                send(first..entrant.jobs.min(first + CALL), GROUPS).await;
            }
            done(entrant.jobs).await;
        };
        entrant.meter.measure(entrant.jobs, all).await;
        send(0..SINGLE_JOBS, 1).await;
        measure_latency(entrant, async || {}).await;
    };
    beside_pipeline(entrant, batch, None, writer).await;
}

async fn beside_pipeline(
    entrant: &Entrant<Tailcar>,
    batch: usize,
    transaction: Option<Transaction>,
    writer: impl Future<Output = ()>,
) {
    entrant.vacuum().await;
    let (queue, messages) = memory::queue(Duration::ZERO);
    let relay = entrant.queue.relay(&[Small::TYPE.destination], Duration::from_secs(1), queue);
    let is_over = &AtomicBool::new(false);
    // One invocation after the other, as the schedule starts them.
    let relays = async move {
        while !is_over.load(Ordering::Relaxed) {
            relay.run(LONG).await.unwrap();
        }
    };
    let writer = async {
        writer.await;
        is_over.store(true, Ordering::Relaxed);
    };
    join3(relays, entrant.queue.consume(messages, batch, transaction), writer).await;
}

/// From the end of `send` to that of the next job.
async fn measure_latency(entrant: &Entrant<Tailcar>, send: impl AsyncFn()) {
    let mut waits = Vec::new();
    for _ in 0..SINGLE_JOBS {
        send().await;
        let committed = Instant::now();
        done(1).await;
        waits.push(committed.elapsed().as_secs_f64() * 1_000.0);
    }
    waits.sort_by(f64::total_cmp);
    entrant.meter.note("p50", waits[SINGLE_JOBS / 2 - 1]);
    entrant.meter.note("p99", waits[SINGLE_JOBS * 99 / 100 - 1]);
}

/// Enqueues jobs that no consumer will take.
pub async fn enqueue(db: &PgPool, destination: &'static str, jobs: usize) {
    let job_type = JobType::new(destination);
    let job = |_| NewJob::new(&job_type, job_type.identity().text("key", &Small::new().item_id), json!({}));
    for some in (0..jobs).map(job).collect::<Vec<_>>().chunks(CALL) {
        tailcar::enqueue(&mut db.acquire().await.unwrap(), some).await.unwrap();
    }
}

/// Publishes events with a thousand ordering keys.
async fn publish(db: &PgPool, destination: &str, events: usize) {
    let sql = "select tailcar_outbox.tailcar_publish($1, repeat('x', 240), null, (number % 1000)::text)
                 from generate_series(1, $2) as number";
    sqlx::query(sql).bind(destination).bind(events as i64).execute(db).await.unwrap();
}
