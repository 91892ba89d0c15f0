//! A slow or blocked job costs no neighbour an attempt or its finished work.

use std::future::pending;
use std::time::Duration;

use sqlx::PgPool;
use tailcar::database::pool;
use testkit::number::whole;

use crate::consumer::calls::{Consumer, jobs};
use crate::consumer::statements::{
    APPLY_HANGS, OWN, SHARED, WRITE, create_effects, effects, outcomes, run, run_within,
};

const SHORT: Duration = Duration::from_secs(6);

/// Returns a pool with no connection to spare, so that transactions take turns.
fn narrow(db: &PgPool) -> PgPool {
    pool::lazy((*db.connect_options()).clone(), 2)
}

#[testkit::test(OwnSchema)]
async fn prepare_that_hangs_loses_an_attempt_and_its_neighbours_are_done(db: PgPool) {
    let batch = jobs(&db, 3, 8).await;
    let consumer = Consumer::new(&db, async |job| if job == batch[0] { pending().await } else { Ok(()) });

    consumer.consume(&batch, 2 * SHORT).await.unwrap();

    assert_eq!(outcomes(&db, &batch).await, ["RETRY 1", "SUCCEEDED 1", "SUCCEEDED 1"]);
}

#[testkit::test(OwnSchema)]
async fn statement_that_outlasts_the_function_costs_only_its_own_job_an_attempt(db: PgPool) {
    create_effects(&db).await;
    let mut migration = db.begin().await.unwrap();
    sqlx::query("lock effect").execute(&mut *migration).await.unwrap();

    let ends = run_within(&narrow(&db), OWN, &[WRITE; 3], SHORT).await;

    migration.commit().await.unwrap();
    assert_eq!(ends, ["RETRY 1", "RETRY 0", "RETRY 0"]);
    assert!(effects(&db).await.is_empty());
}

#[testkit::test(OwnSchema)]
async fn transactions_that_outlast_the_function_side_by_side_cost_no_attempt(db: PgPool) {
    assert_eq!(run_within(&db, OWN, &["select pg_sleep(10)"; 6], SHORT).await, ["RETRY 0"; 6]);
}

#[testkit::test(OwnSchema)]
async fn transaction_that_hangs_holds_up_no_neighbour(db: PgPool) {
    let ends = run_within(&db, OWN, &[APPLY_HANGS, "select", "select"], SHORT).await;

    assert_eq!(ends[1..], ["SUCCEEDED 1"; 2]);
}

#[testkit::test(OwnSchema)]
async fn job_that_ran_out_of_time_behind_a_slow_neighbour_keeps_its_attempt(db: PgPool) {
    let ends = run_within(&narrow(&db), OWN, &["select pg_sleep(0.6)", APPLY_HANGS, "select"], SHORT).await;

    assert_eq!(ends, ["SUCCEEDED 1", "RETRY 0", "RETRY 0"]);
}

#[testkit::test(OwnSchema)]
async fn job_that_hangs_in_a_shared_transaction_costs_no_neighbour_an_attempt(db: PgPool) {
    create_effects(&db).await;

    let ends = run_within(&narrow(&db), SHARED, &[WRITE, APPLY_HANGS, WRITE], Duration::from_secs(8)).await;

    assert_eq!(ends, ["SUCCEEDED 1", "RETRY 0", "RETRY 0"]);
    assert_eq!(effects(&db).await, [1]);
}

#[testkit::test(OwnSchema)]
async fn transaction_does_not_begin_unless_it_can_be_expected_to_finish(db: PgPool) {
    let ends = run_within(&narrow(&db), OWN, &["select pg_sleep(3)"; 3], SHORT).await;

    assert_eq!(ends, ["SUCCEEDED 1", "RETRY 0", "RETRY 0"]);
    let handed_back = "select count(*) from outbox where last_error like 'not started%' and blocked_count = 0 and send_round = 1";
    assert_eq!(whole(&db, handed_back).await, 2);
}

#[testkit::test(OwnSchema)]
async fn blocked_job_is_given_back_while_its_neighbour_still_waits(db: PgPool) {
    create_effects(&db).await;
    let mut migration = db.begin().await.unwrap();
    sqlx::query("lock effect").execute(&mut *migration).await.unwrap();
    let pool = narrow(&db);
    let unlock = async {
        while whole(&db, "select count(*) from jobs where status = 'RETRY'").await == 0 {}
        migration.commit().await.unwrap();
    };

    let (ends, ()) = futures::join!(run(&pool, OWN, &["lock effect nowait", WRITE]), unlock);

    assert_eq!(ends, ["RETRY 0", "SUCCEEDED 1"]);
}
