//! A service with distributed tables: each order gets a job, which writes its receipt.
//!
//! Jobs have no key and receipts no constraint, so only Tailcar keeps either from being there twice.

use std::time::Duration;

use futures::FutureExt;
use futures::future::try_join_all;
use serde::{Deserialize, Serialize};
use sqlx::{AssertSqlSafe, PgConnection, PgPool};
use tailcar::{Backoff, Failure, Job, JobRequest, JobType, Limit, Payload, Pipeline, transaction};
use testkit::number::whole;
use tokio::sync::Barrier;

use super::cluster::{COORDINATOR, Cluster, until};
use crate::database::fixtures::{execute, texts};

const SECOND: Duration = Duration::from_secs(1);

#[derive(Serialize, Deserialize)]
pub struct Receipt {
    order_id: i64,
}

impl Payload for Receipt {
    const TYPE: JobType =
        JobType::new("receipt").max_attempts(50).backoff(Backoff { base: SECOND, cap: SECOND });
}

/// As in `docs/operating/scaling.md`.
pub async fn write_receipt(tx: &mut PgConnection, job: &Job<Receipt>) -> Result<(), Failure> {
    let insert = sqlx::query("insert into receipts select id from orders where id = $1");
    if insert.bind(job.payload.order_id).execute(tx).await?.rows_affected() == 0 {
        return Err(Failure::later(None, "the order is not visible yet"));
    }
    Ok(())
}

pub async fn create_tables(cluster: &Cluster) {
    let tables = "create table orders (id bigint primary key);
                  create table receipts (id bigint);
                  select create_distributed_table('orders', 'id'), create_distributed_table('receipts', 'id')";
    execute(&cluster.owner[COORDINATOR], tables).await;
}

/// Commits the orders with their jobs. It can be repeated if the outcome is unknown.
pub async fn place(db: &PgPool, ids: &[i64]) -> Result<(), tailcar::Error> {
    let mut tx = db.begin().await?;
    for &order_id in ids {
        let insert = sqlx::query("insert into orders values ($1) on conflict do nothing").bind(order_id);
        if insert.execute(&mut *tx).await?.rows_affected() == 1 {
            let job = JobRequest::from(Receipt { order_id });
            if order_id % 2 == 0 { job.group((order_id % 20).to_string()) } else { job }
                .enqueue(&mut tx)
                .await?;
        }
    }
    Ok(tx.commit().await?)
}

/// An unused id whose order and receipt are stored on `node`.
pub async fn id_on(cluster: &Cluster, node: usize) -> i64 {
    let ids = format!(
        "select array_agg(id)
           from generate_series(1::bigint, 200) as id
           join pg_dist_shard_placement on shardid = get_shard_id_for_distribution_column('orders', id)
          where (nodename, nodeport) = ({})",
        cluster.address(node)
    );
    let db = &cluster.superuser[COORDINATOR];
    let ids: Vec<i64> = sqlx::query_scalar(AssertSqlSafe(ids)).fetch_one(db).await.unwrap();
    let used: Vec<i64> = sqlx::query_scalar("select id from orders").fetch_all(db).await.unwrap();
    ids.into_iter().find(|id| !used.contains(id)).unwrap()
}

/// Runs relay, consumers and repair on the outbox of each of `nodes`, for as long as `work` takes.
pub async fn with_pipelines(cluster: &Cluster, nodes: &[usize], work: impl Future<Output = ()>) {
    let (started, work) = (Barrier::new(nodes.len()), work.shared());
    let run = |&node: &usize| {
        let stop = started.wait().then(|_| work.clone());
        Pipeline::new()
            .handler(transaction(write_receipt))
            .limit(Receipt::TYPE.destination, Limit::in_order())
            .run_until(&cluster.owner[node], stop)
    };
    try_join_all(nodes.iter().map(run)).await.unwrap();
}

/// Lets the time pass that repairs take after a crash, and returns when every job of `nodes` has succeeded.
pub async fn settle(cluster: &Cluster, nodes: &[usize]) {
    cluster.recover().await;
    for &node in nodes {
        let db = &cluster.owner[node];
        let end_leases = "update tailcar_outbox.outbox set lease_until = now()
                           where job_id in (select job_id from tailcar_outbox.outbox where status = 'CLAIMED' for update skip locked)";
        execute(db, end_leases).await;
        until(db, "not exists (select from tailcar_outbox.jobs where finished_at is null)").await;
        assert_eq!(
            texts(db, "select last_error from tailcar_outbox.jobs where status = 'DEAD'").await,
            [""; 0]
        );
    }
}

#[derive(Debug, PartialEq, Eq)]
pub struct Counts {
    pub orders: i64,
    pub jobs: i64,
    pub receipts: i64,
    pub orders_with_receipt: i64,
}

impl Counts {
    pub fn each_once(orders: i64) -> Self {
        Self { orders, jobs: orders, receipts: orders, orders_with_receipt: orders }
    }

    pub async fn read(cluster: &Cluster, nodes: &[usize]) -> Self {
        let db = &cluster.superuser[COORDINATOR];
        let mut jobs = 0;
        for &node in nodes {
            jobs += whole(&cluster.owner[node], "select count(*) from tailcar_outbox.job").await;
        }
        Self {
            orders: whole(db, "select count(*) from orders").await,
            jobs,
            receipts: whole(db, "select count(*) from receipts").await,
            orders_with_receipt: whole(db, "select count(distinct id) from receipts").await,
        }
    }
}
