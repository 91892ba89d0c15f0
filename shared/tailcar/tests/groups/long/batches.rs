//! Batches so large that they are written in parts.

use sqlx::PgPool;
use tailcar::{JobRequest, Payload, enqueue_all};

use crate::groups::outbox::{Outbox, Sync, job, jobs};

const JOBS: u32 = 2_100;
/// Rows have the number of the statement that inserted them.
const STATEMENTS: &str = "select count(distinct (xmin::text, cmin::text)) from job";

async fn commit(outbox: &Outbox, jobs: &[JobRequest]) -> Vec<bool> {
    let mut tx = outbox.db.begin().await.unwrap();
    let enqueued = enqueue_all(&mut tx, jobs.to_vec()).await.unwrap();
    tx.commit().await.unwrap();
    enqueued.iter().map(|job| job.is_new).collect()
}

#[testkit::test(OwnSchema)]
async fn parts_lock_by_id_and_answer_in_the_order_of_the_jobs(db: PgPool) {
    let outbox = Outbox { db };
    let batch: Vec<_> = jobs("", 1..=JOBS).chain([job("7")]).collect();

    let are_new = commit(&outbox, &batch).await;

    assert_eq!(are_new.iter().position(|is_new| !is_new), Some(JOBS as usize));
    assert_eq!(outbox.text(STATEMENTS).await, "2");
    let by_id = "select array_agg(job_id order by sequence) = array_agg(job_id order by job_id) from outbox";
    assert_eq!(outbox.text(by_id).await, "true");
}

#[testkit::test(OwnSchema)]
async fn group_keeps_its_order_with_and_without_keys(db: PgPool) {
    let outbox = Outbox { db };
    let without_keys: Vec<_> = (0..JOBS).map(|_| Sync {}.group("a")).collect();
    for (batch, statements) in [(without_keys, "2"), (jobs("a", 1..=JOBS).collect(), "1")] {
        outbox.execute("truncate job cascade").await;

        commit(&outbox, &batch).await;

        let in_line = outbox.text("select string_agg(job_id, '' order by place) from tailcar_turn").await;
        assert!(
            in_line == batch.iter().map(|job| job.id().to_string()).collect::<String>(),
            "the order has changed"
        );
        assert_eq!(outbox.text(STATEMENTS).await, statements);
    }
}

#[testkit::test(OwnSchema)]
async fn batch_outside_a_transaction_stays_whole(db: PgPool) {
    let outbox = Outbox { db };

    outbox.enqueue(jobs("", 1..=JOBS)).await;

    assert_eq!(outbox.text(STATEMENTS).await, "1");
}
