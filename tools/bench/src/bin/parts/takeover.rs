//! How long a fleet takes to redo the jobs that a crashed one had claimed.

use std::time::Instant;

use sqlx::PgPool;

use super::{Call, JOBS, beside_worker, drain, enqueue, many, until, whole};

pub async fn measure(db: &PgPool) {
    enqueue(db, many(JOBS, || Call {})).await;
    let abandon = sqlx::query(
        "select count(*) from tailcar_exchange('call', '{}', '{}', $1::integer, '1 ms', '{}', null, 0)",
    );
    abandon.bind(i64::from(JOBS)).execute(db).await.unwrap();
    let began = Instant::now();
    let redo = async {
        until(db, "select exists (table job_success)").await;
        let first = began.elapsed();
        drain(db).await;
        first
    };
    let first = beside_worker(db, beside_worker(db, redo)).await;
    assert_eq!(whole(db, "select count(*) from job_success where attempt_count = 2").await, i64::from(JOBS));
    println!(
        "{JOBS} abandoned claims, three workers: the first is redone after {first:.1?}, and all after {:.1?}",
        began.elapsed()
    );
}
