//! One round of each kind of work that several queues can do. Each checks what has reached the database.

use serde_json::json;

use crate::entrant::{Entrant, Queue, SIDE_BY_SIDE, Transaction, Transactional, side_by_side};
use crate::job::{COUNT_EFFECTS, Small};

/// Jobs in one call in bulk.
pub const CALL: usize = 1_000;

/// Eight writers enqueue one by one through the queue's crate, each time with a connection from the pool.
pub async fn enqueue_from_rust<Q: Queue>(entrant: &Entrant<Q>) {
    let writers = side_by_side(|writer| {
        let (queue, jobs) = (entrant.queue.clone(), share(entrant.jobs, writer));
        async move {
            for _ in 0..jobs {
                queue.send(Small::new()).await;
            }
        }
    });
    measure_enqueue(entrant, writers).await;
}

/// Eight writers enqueue one by one with `sql`, which gets a payload and a key as text. Each keeps its connection, so
/// that the database does nothing else.
pub async fn enqueue_from_sql<Q: Queue>(entrant: &Entrant<Q>, sql: &'static str) {
    let writers = side_by_side(|writer| {
        let (db, jobs) = (entrant.db.clone(), share(entrant.jobs, writer));
        async move {
            let mut connection = db.acquire().await.unwrap();
            for _ in 0..jobs {
                let job = Small::new();
                let enqueue = sqlx::query(sql).bind(json!(job).to_string()).bind(job.item_id);
                enqueue.execute(&mut *connection).await.unwrap();
            }
        }
    });
    measure_enqueue(entrant, writers).await;
}

/// One writer enqueues a thousand jobs in each call.
pub async fn enqueue_in_bulk<Q: Queue>(entrant: &Entrant<Q>) {
    measure_enqueue(entrant, send_in_bulk(entrant)).await;
}

pub async fn finish<Q: Queue>(entrant: &Entrant<Q>, batch: usize) {
    fill(entrant).await;
    entrant.queue.finish(&entrant.meter, batch, entrant.jobs).await;
}

pub async fn write_rows<Q: Transactional>(entrant: &Entrant<Q>, batch: usize, transaction: Transaction) {
    fill(entrant).await;
    let before = entrant.count(COUNT_EFFECTS).await;
    entrant.queue.apply(&entrant.meter, batch, transaction, entrant.jobs).await;
    assert_eq!(entrant.count(COUNT_EFFECTS).await - before, entrant.jobs, "rows that were written");
}

/// Enqueues the jobs that consumers will find.
pub async fn fill<Q: Queue>(entrant: &Entrant<Q>) {
    send_in_bulk(entrant).await;
    entrant.vacuum().await;
    assert_eq!(entrant.count(Q::OPEN).await, entrant.jobs, "jobs that were enqueued");
}

pub async fn send_in_bulk<Q: Queue>(entrant: &Entrant<Q>) {
    for first in (0..entrant.jobs).step_by(CALL) {
        let jobs = first..entrant.jobs.min(first + CALL);
        entrant.queue.send_all(jobs.map(|_| Small::new()).collect()).await;
    }
}

async fn measure_enqueue<Q: Queue>(entrant: &Entrant<Q>, writers: impl Future<Output = ()>) {
    entrant.vacuum().await;
    entrant.meter.measure(entrant.jobs, writers).await;
    assert_eq!(entrant.count(Q::OPEN).await, entrant.jobs, "jobs that were enqueued");
    entrant.queue.finish(&entrant.meter.silent(), CALL, entrant.jobs).await;
}

/// How many of `jobs` a writer enqueues.
fn share(jobs: usize, writer: usize) -> usize {
    (jobs + writer) / SIDE_BY_SIDE
}
