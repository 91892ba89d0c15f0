//! A death on Citus enqueues its failure job, whose handler writes to a distributed table.

use serde::{Deserialize, Serialize};
use sqlx::PgConnection;
use tailcar::{Failure, Job, JobType, Payload, Pipeline};

use super::cluster::{COORDINATOR, Cluster, until};
use super::shop::{self, Counts, Receipt};

#[derive(Serialize, Deserialize)]
struct ReceiptFailed {
    order_id: i64,
}

impl Payload for ReceiptFailed {
    const TYPE: JobType = JobType::new("receipt-failed");
}

async fn refuse(_: Job<Receipt>) -> Result<(), Failure> {
    Err(Failure::permanent("REFUSED", "on purpose"))
}

async fn write_instead(tx: &mut PgConnection, job: Job<ReceiptFailed>) -> sqlx::Result<()> {
    sqlx::query("insert into receipts values ($1)").bind(job.payload.order_id).execute(tx).await.map(drop)
}

#[tokio::test]
#[ignore = "needs Citus"]
async fn each_death_has_one_failure_job_whose_rows_are_written_once() {
    let cluster = Cluster::start().await;
    let db = &cluster.owner[COORDINATOR];
    shop::create_tables(&cluster).await;
    tailcar::migrate(db).await.unwrap();
    shop::place(db, &(1..=20).collect::<Vec<_>>()).await.unwrap();
    let pipeline =
        Pipeline::new().external(refuse).transaction(write_instead).on_failure("receipt", "receipt-failed");

    let all_finished = until(db, "not exists (select from tailcar_outbox.jobs where finished_at is null)");
    pipeline.run_until(db, all_finished).await.unwrap();

    assert_eq!(Counts::read(&cluster, &[COORDINATOR]).await, Counts { jobs: 40, ..Counts::each_once(20) });
}
