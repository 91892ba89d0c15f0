//! Transactions that overlap with a parent's release or cancellation.

use sqlx::{Postgres, Transaction};
use testkit::locks::wait_for_waiting;

use super::fixtures::*;

async fn snapshot(outbox: &Outbox, level: &str) -> Transaction<'static, Postgres> {
    let begin = format!("begin isolation level {level}; select from job limit 1");
    outbox.db.begin_with(AssertSqlSafe(begin)).await.unwrap()
}

#[testkit::test(OwnSchema)]
async fn parent_is_not_released_while_an_open_transaction_adds_a_part(db: PgPool) {
    let outbox = family(db, &["1"], "hold").await;
    let mut tx = outbox.db.begin().await.unwrap();
    try_add(&mut *tx, "0", parts(&["2"])).await.unwrap();
    outbox.succeed("1").await;
    assert_eq!(outbox.send().await, NONE);

    tx.rollback().await.unwrap();

    assert_eq!(outbox.send().await, ["0"]);
}

#[testkit::test(OwnSchema)]
async fn admission_at_repeatable_read_releases_no_parent_whose_new_part_it_cannot_see(db: PgPool) {
    let outbox = family(db, &["1"], "hold").await;
    let admit = async |mut tx: Transaction<'static, Postgres>| {
        run(&mut *tx, "select tailcar_admit('sync')").await;
        tx.commit().await.unwrap();
    };
    outbox.succeed("1").await;
    let old = snapshot(&outbox, "repeatable read").await;
    try_add(&outbox.db, "0", parts(&["2"])).await.unwrap();

    admit(old).await;
    assert_eq!(outbox.status("0").await, "waiting 1/2 1 0 0");

    outbox.succeed("2").await;
    let mut old = snapshot(&outbox, "repeatable read").await;
    try_add(&outbox.db, "0", parts(&["3"])).await.unwrap();
    assert!(sqlx::query("select tailcar_admit('sync')").execute(&mut *old).await.is_err());
    old.rollback().await.unwrap();

    outbox.succeed("3").await;
    for _ in 0..2 {
        admit(snapshot(&outbox, "repeatable read").await).await;
    }
    assert_eq!(outbox.status("0").await, "queued 3/3 3 0 0");
}

#[testkit::test(OwnSchema)]
async fn parts_that_overlap_and_add_parts_never_conflict_at_repeatable_read(db: PgPool) {
    let outbox = family(db, &["1", "2", "3"], "hold").await;
    let mut open = Vec::new();
    for (key, added) in [("1", "4"), ("2", "5")] {
        let claim = outbox.start(key).await;
        open.push((snapshot(&outbox, "repeatable read").await, claim, added));
    }
    outbox.succeed("3").await;
    outbox.admit().await;

    for (tx, claim, added) in &mut open {
        try_add(&mut **tx, "0", parts(&[*added])).await.unwrap();
        try_step(&mut **tx, claim, json!({"result": 1})).await.unwrap();
    }
    assert_eq!(outbox.status("0").await, "waiting 1/3 1 0 0");
    for (tx, ..) in open {
        tx.commit().await.unwrap();
    }

    assert_eq!(outbox.drain().await, ["4", "5", "0"]);
}

#[testkit::test(OwnSchema)]
async fn cancellation_waits_for_a_part_that_is_being_added_and_cancels_it_too(db: PgPool) {
    let outbox = family(db, &["1"], "hold").await;
    let mut tx = outbox.db.begin().await.unwrap();
    try_add(&mut *tx, "0", parts(&["2"])).await.unwrap();

    tokio::join!(outbox.cancel("0"), async {
        wait_for_waiting(&outbox.db, 1).await;
        tx.commit().await.unwrap();
    });

    assert_eq!(outbox.status("2").await, "cancelled");
}

#[testkit::test(OwnSchema)]
async fn part_that_a_cancellation_with_an_old_snapshot_has_missed_is_cancelled_before_it_is_sent(db: PgPool) {
    let outbox = family(db, &["1"], "hold").await;
    let mut old = snapshot(&outbox, "repeatable read").await;
    try_add(&outbox.db, "0", parts(&["2"])).await.unwrap();

    run(&mut *old, "select tailcar_cancel_job('sync', '0')").await;
    old.commit().await.unwrap();

    assert_eq!(outbox.send().await, NONE);
    outbox.reschedule("0").await;
    assert_eq!(outbox.drain().await, ["1", "2", "0"]);
}

#[testkit::test(OwnSchema)]
async fn writer_with_an_old_snapshot_cannot_add_a_part_to_a_released_parent(db: PgPool) {
    let outbox = family(db, &["1"], "hold").await;
    let mut old = snapshot(&outbox, "repeatable read").await;
    outbox.succeed("1").await;
    outbox.admit().await;

    let error = try_add(&mut *old, "0", parts(&["2"])).await.unwrap_err();

    assert!(error.to_string().contains("could not serialize"), "{error}");
}
