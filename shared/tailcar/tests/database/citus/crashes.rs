//! Whichever node crashes, each order is applied once. Without the fence it is not.

use std::assert_matches;
use std::cell::Cell;
use std::time::Duration;

use futures::future::join_all;
use sqlx::{AssertSqlSafe, Connection, PgConnection};
use tailcar::{Failure, Job, Pipeline, transaction};
use tokio::time::sleep;

use super::cluster::{COORDINATOR, Cluster, NODES, until};
use super::shop::{self, Counts, Receipt, id_on, place, settle, with_pipelines};
use crate::database::fixtures::execute;

/// The worker that has the order, while the outbox is on another node.
const REMOTE: usize = 2;
const PAUSE: Duration = Duration::from_millis(50);

/// A cluster with an outbox on each of `nodes`.
async fn cluster_with(nodes: &[usize]) -> Cluster {
    let cluster = Cluster::start().await;
    shop::create_tables(&cluster).await;
    for &node in nodes {
        tailcar::migrate(&cluster.owner[node]).await.unwrap();
    }
    cluster
}

/// A lock on one node. Whoever has inserted into a table there waits for it inside `COMMIT` or `PREPARE TRANSACTION`.
struct Gate<'a> {
    cluster: &'a Cluster,
    node: usize,
    lock: PgConnection,
}

impl<'a> Gate<'a> {
    async fn close(cluster: &'a Cluster, node: usize, table: &str) -> Self {
        let mut admin = cluster.superuser[COORDINATOR].acquire().await.unwrap();
        // One by one: Citus sends the whole text of a statement on to the workers.
        for statement in [
            "set citus.enable_unsafe_triggers = on",
            "drop trigger if exists gate on orders",
            "drop trigger if exists gate on receipts",
            "create or replace function gate() returns trigger language plpgsql
                 as 'begin perform pg_advisory_xact_lock_shared(7); return null; end'",
            &format!(
                "create constraint trigger gate after insert on {table} initially deferred
                    for each row execute function gate()"
            ),
        ] {
            sqlx::raw_sql(AssertSqlSafe(statement)).execute(&mut *admin).await.unwrap();
        }
        let mut lock = cluster.owner[node].acquire().await.unwrap().detach();
        sqlx::raw_sql("select pg_advisory_lock(7)").execute(&mut lock).await.unwrap();
        Self { cluster, node, lock }
    }

    /// Crashes `victim` while a session waits here, lets that go on, and starts `victim` again.
    async fn crash(self, victim: usize) {
        let db = &self.cluster.superuser[self.node];
        let sessions = "select from pg_locks where locktype = 'advisory' and objid = 7 and pid is not null";
        until(db, &format!("exists ({sessions} and not granted)")).await;
        self.cluster.crash(victim).await;
        if victim != self.node {
            self.lock.close().await.unwrap();
            until(db, &format!("not exists ({sessions})")).await;
        }
        self.cluster.restart(victim).await;
    }
}

/// Places one order, and crashes `victim` at the commit that inserts into `table`.
async fn crash_at_commit(cluster: &Cluster, outbox: usize, table: &str, victim: usize) -> Counts {
    execute(&cluster.superuser[COORDINATOR], "truncate orders, receipts").await;
    execute(&cluster.owner[outbox], "delete from tailcar_outbox.job").await;
    let ids = [id_on(cluster, REMOTE).await];
    let gate = Gate::close(cluster, REMOTE, table).await;
    let writer = cluster.login(outbox, "owner");
    let (placed, ()) = tokio::join!(place(&writer, &ids), gate.crash(victim));
    assert_eq!(placed.is_err(), table == "orders", "{placed:?}");
    settle(cluster, &[outbox]).await;
    Counts::read(cluster, &[outbox]).await
}

async fn commits_are_atomic_only_with_the_fence(outbox: usize) {
    let cluster = &cluster_with(&[COORDINATOR, outbox]).await;
    let crashes = async {
        for victim in [outbox, REMOTE] {
            assert_eq!(crash_at_commit(cluster, outbox, "orders", victim).await, Counts::each_once(0));
            assert_eq!(crash_at_commit(cluster, outbox, "receipts", victim).await, Counts::each_once(1));
        }

        let remove_fence = "drop function tailcar_outbox.tailcar_force_two_phase cascade";
        execute(&cluster.owner[outbox], remove_fence).await;
        let lost = Counts { orders: 1, ..Counts::each_once(0) };
        assert_eq!(crash_at_commit(cluster, outbox, "orders", outbox).await, lost);
        let doubled = Counts { receipts: 2, ..Counts::each_once(1) };
        assert_eq!(crash_at_commit(cluster, outbox, "receipts", outbox).await, doubled);
    };
    with_pipelines(cluster, &[outbox], Box::pin(crashes)).await;
}

#[tokio::test]
#[ignore = "needs Citus"]
async fn crash_at_commit_loses_or_doubles_a_job_on_the_coordinator_only_without_the_fence() {
    commits_are_atomic_only_with_the_fence(COORDINATOR).await;
}

#[tokio::test]
#[ignore = "needs Citus"]
async fn crash_at_commit_loses_or_doubles_a_job_on_a_worker_only_without_the_fence() {
    commits_are_atomic_only_with_the_fence(1).await;
}

#[tokio::test]
#[ignore = "needs Citus"]
async fn job_that_is_visible_before_its_row_is_applied_once_if_its_handler_answers_later() {
    let cluster = cluster_with(&[COORDINATOR]).await;
    let (db, late) = (&cluster.owner[COORDINATOR], 1);
    let ids = [id_on(&cluster, late).await, id_on(&cluster, REMOTE).await];
    let gate = Gate::close(&cluster, REMOTE, "orders").await;
    let between_the_phases = async {
        let prepared =
            "exists (select from pg_stat_activity where state = 'idle' and query ^@ 'PREPARE TRANSACTION'
                                                                 and exists (table pg_prepared_xacts))";
        until(&cluster.superuser[late], prepared).await;
        gate.crash(late).await;
    };
    tokio::join!(place(db, &ids), between_the_phases).0.unwrap();

    let wait_and_recover = async {
        until(
            db,
            "bool_and(status = 'SUCCEEDED' or last_error ~ 'not visible') is true from tailcar_outbox.jobs",
        )
        .await;
        assert_eq!(Counts::read(&cluster, &[COORDINATOR]).await, Counts { jobs: 2, ..Counts::each_once(1) });
        settle(&cluster, &[COORDINATOR]).await;
    };
    with_pipelines(&cluster, &[COORDINATOR], Box::pin(wait_and_recover)).await;

    assert_eq!(Counts::read(&cluster, &[COORDINATOR]).await, Counts::each_once(2));
}

#[tokio::test]
#[ignore = "needs Citus"]
async fn job_whose_worker_crashes_just_after_its_apply_runs_again() {
    async fn write_and_wait(tx: &mut PgConnection, job: &Job<Receipt>) -> Result<(), Failure> {
        shop::write_receipt(tx, job).await?;
        sqlx::query("select pg_advisory_xact_lock_shared(7)").execute(tx).await?;
        Ok(())
    }
    let cluster = cluster_with(&[COORDINATOR]).await;
    let db = &cluster.owner[COORDINATOR];
    place(db, &[id_on(&cluster, REMOTE).await]).await.unwrap();
    let gate = Gate::close(&cluster, COORDINATOR, "orders").await;

    let crash = async {
        gate.crash(REMOTE).await;
        settle(&cluster, &[COORDINATOR]).await;
    };
    Pipeline::new().handler(transaction(write_and_wait)).run_until(db, Box::pin(crash)).await.unwrap();

    assert_eq!(Counts::read(&cluster, &[COORDINATOR]).await, Counts::each_once(1));
}

/// Writers take any order to their node, so some commits are local and the others need two phases.
async fn orders_survive_random_crashes(outboxes: &[usize]) {
    const ORDERS: i64 = 5000;
    const CRASHES: i64 = 12;
    const WRITERS: usize = 3;
    let cluster = &cluster_with(outboxes).await;
    let taken = &Cell::new(0);
    let write = async |node: &usize| {
        while taken.get() < ORDERS {
            let ids = [taken.replace(taken.get() + 1)];
            while let Err(error) = place(&cluster.owner[*node], &ids).await {
                assert_matches!(error, tailcar::Error::Database(_));
                sleep(PAUSE).await;
            }
        }
    };
    let crash = async {
        for (round, &node) in (0..CRASHES).zip(NODES.iter().cycle()) {
            let moment = (round * ORDERS + fastrand::i64(0..ORDERS)) / CRASHES;
            while taken.get() < moment {
                sleep(PAUSE).await;
            }
            cluster.crash(node).await;
            cluster.restart(node).await;
            cluster.recover().await;
        }
    };
    let work = async {
        tokio::join!(join_all(outboxes.iter().cycle().take(WRITERS).map(write)), crash);
        settle(cluster, outboxes).await;
    };
    with_pipelines(cluster, outboxes, Box::pin(work)).await;

    assert_eq!(Counts::read(cluster, outboxes).await, Counts::each_once(ORDERS));
}

#[tokio::test]
#[ignore = "needs Citus"]
async fn each_of_5000_orders_is_applied_once_through_random_crashes_with_the_outbox_on_the_coordinator() {
    orders_survive_random_crashes(&[COORDINATOR]).await;
}

#[tokio::test]
#[ignore = "needs Citus"]
async fn each_of_5000_orders_is_applied_once_through_random_crashes_with_an_outbox_on_each_node() {
    orders_survive_random_crashes(&NODES).await;
}
