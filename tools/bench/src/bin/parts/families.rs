//! How long it takes to cancel a busy family, and what a waiting parent costs beside an old snapshot.

use std::time::{Duration, Instant, SystemTime};

use sqlx::PgPool;
use tailcar::{JobRequest, Payload};

use super::{Call, Crawl, Summary, beside_worker, enqueue, many, parent, until, whole};

/// Cancels a crawl once its parts have been adding parts for two seconds.
async fn cancel(db: &PgPool, name: &str, parts: Vec<JobRequest>) {
    enqueue(db, vec![Summary {}.key("crawl").parts(parts)]).await;
    let time = beside_worker(db, async {
        tokio::time::sleep(Duration::from_secs(2)).await;
        let (began, mut tx) = (Instant::now(), db.begin().await.unwrap());
        Summary::cancel(&mut tx, "crawl").await.unwrap();
        tx.commit().await.unwrap();
        began.elapsed()
    });
    let time = time.await;
    assert_eq!(whole(db, "select count(*) from outbox").await, 0);
    println!(
        "a crawl of {name}: cancelled in {time:.2?}, with {} jobs",
        whole(db, "select count(*) from job_death").await
    );
}

/// A part that is scheduled for tomorrow keeps the parent waiting.
async fn poll_beside_snapshot(db: &PgPool, parts: u32) {
    let mut parts_and_late = many(parts, || Call {});
    parts_and_late.push(JobRequest::from(Call {}).run_at(SystemTime::now() + Duration::from_hours(24)));
    enqueue(db, vec![parent(parts_and_late)]).await;
    let snapshot =
        db.begin_with("begin isolation level repeatable read; select from pg_class").await.unwrap();
    beside_worker(db, until(db, "select count(*) = 1 from outbox")).await;
    let (mut connection, mut buffers) = (db.acquire().await.unwrap(), 0);
    // The first polls read the catalogue.
    for _ in 0..10 {
        let explain =
            sqlx::query_scalar("explain (analyze, buffers, format json) select tailcar_admit('summary')");
        let plans: serde_json::Value = explain.fetch_one(&mut *connection).await.unwrap();
        buffers = plans[0]["Plan"]["Shared Hit Blocks"].as_u64().unwrap();
    }
    snapshot.rollback().await.unwrap();
    println!("beside a snapshot, after {parts} parts: a poll reads {buffers} buffers");
}

pub async fn measure(db: &PgPool) {
    let pages = |count| many(count, || Crawl {});
    cancel(db, "1,000 parts", pages(1_000)).await;
    cancel(db, "100,000 parts", pages(100_000)).await;
    cancel(db, "10,000 nested parents", (0..10_000).map(|_| parent(pages(1))).collect()).await;
    for parts in [500, 5_000] {
        poll_beside_snapshot(db, parts).await;
    }
}
