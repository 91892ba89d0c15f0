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

#[testkit::test(OwnSchema)]
async fn handler_that_has_added_parts_holds_up_no_cancellation_and_cannot_commit_after_it(db: PgPool) {
    let outbox = family(db, &["1"], "hold").await;
    let claim = outbox.start("1").await;
    let mut handler = handle(&outbox.db, &claim).await;
    try_add(&mut *handler, "0", parts(&["2"])).await.unwrap();

    outbox.execute("set local lock_timeout = '10s'; select tailcar_cancel_job('sync', '0')").await;

    let error = try_step(&mut *handler, &claim, json!({"result": 1})).await.unwrap_err();
    assert!(error.to_string().contains("the claim is lost"), "{error}");
}

#[testkit::test(OwnSchema)]
async fn cancellation_that_has_waited_for_a_handler_cancels_the_parts_that_it_has_added(db: PgPool) {
    let outbox = family(db, &["1"], "hold").await;
    let claim = outbox.start("1").await;
    let mut handler = handle(&outbox.db, &claim).await;
    try_add(&mut *handler, "0", json!([with(part("2"), "parts", parts(&["3"]))])).await.unwrap();
    try_step(&mut *handler, &claim, json!({"result": 1})).await.unwrap();

    tokio::join!(outbox.cancel("0"), async {
        wait_for_waiting(&outbox.db, 1).await;
        handler.commit().await.unwrap();
    });

    assert_eq!([outbox.state("1").await, outbox.state("3").await], ["SUCCEEDED", "CANCELLED"]);
    outbox.assert_consistent().await;
}

#[testkit::test(OwnSchema)]
async fn handler_holds_a_parent_that_is_not_its_own(db: PgPool) {
    let outbox = family(db, &["1"], "hold").await;
    try_parent(&outbox.db, "7", json!([]), "hold").await.unwrap();
    let mut handler = handle(&outbox.db, &outbox.start("1").await).await;

    try_add(&mut *handler, "7", parts(&["8"])).await.unwrap();

    assert_eq!(outbox.send().await, NONE);
}

#[testkit::test(OwnSchema)]
async fn new_adder_queues_behind_a_waiting_cancellation_but_one_that_holds_the_parent_goes_on(db: PgPool) {
    let outbox = family(db, &["1"], "hold").await;
    let mut first = outbox.db.begin().await.unwrap();
    try_add(&mut *first, "0", parts(&["2"])).await.unwrap();

    let late = async {
        wait_for_waiting(&outbox.db, 1).await;
        try_add(&outbox.db, "0", parts(&["3"])).await
    };
    let (_, late, ()) = tokio::join!(outbox.cancel("0"), late, async {
        wait_for_waiting(&outbox.db, 2).await;
        try_add(&mut *first, "0", parts(&["4"])).await.unwrap();
        first.commit().await.unwrap();
    });

    assert!(late.unwrap_err().to_string().contains("it was cancelled"));
    assert_eq!(outbox.status("0").await, "cancelled 0/3 0 0 3");
}

#[testkit::test(OwnSchema)]
async fn missed_part_at_any_depth_is_cancelled_by_its_claim_and_restored_with_its_parent(db: PgPool) {
    let outbox = family(db, &["1"], "hold").await;
    let mut old = snapshot(&outbox, "repeatable read").await;
    try_add(&outbox.db, "0", json!([with(part("2"), "parts", parts(&["3"]))])).await.unwrap();
    run(&mut *old, "select tailcar_cancel_job('sync', '0')").await;
    old.commit().await.unwrap();

    let take = "select string_agg(answer, ' ') from tailcar_exchange('sync', '{}', '{}', 10, '1 hour', '{}', null, 0)";
    assert_eq!(outbox.text(take).await, "finished");

    outbox.reschedule("0").await;
    assert_eq!(outbox.drain().await, ["1", "3", "2", "0"]);
}

#[testkit::test(OwnSchema)]
async fn service_above_read_committed_is_told_why_it_cannot_cancel_a_busy_parent(db: PgPool) {
    let outbox = family(db, &["1", "2"], "hold").await;
    let mut old = snapshot(&outbox, "repeatable read").await;
    outbox.succeed("1").await;

    let error = sqlx::query("select tailcar_cancel_job('sync', '0')").execute(&mut *old).await.unwrap_err();

    assert_eq!(error.as_database_error().unwrap().code().unwrap(), "40001");
    assert!(error.to_string().contains("at read committed"), "{error}");
}

#[testkit::test(OwnSchema)]
async fn operator_cancels_a_busy_parent_whatever_the_default_isolation(db: PgPool) {
    let outbox = family(db, &["1", "2"], "hold").await;
    let options =
        (*outbox.db.connect_options()).clone().options([("default_transaction_isolation", "serializable")]);
    let (strict, order) = (PgPool::connect_lazy_with(options), outbox.order("0").await);
    let claim = outbox.start("1").await;
    let mut handler = handle(&outbox.db, &claim).await;
    try_step(&mut *handler, &claim, json!({"result": 1})).await.unwrap();

    let (cancelled, ()) = tokio::join!(tailcar::repair::operator::cancel::cancel(&strict, &order), async {
        wait_for_waiting(&outbox.db, 1).await;
        handler.commit().await.unwrap();
    });

    cancelled.unwrap();
    assert_eq!(outbox.status("0").await, "cancelled 1/2 1 0 1");
}

/// Otherwise a crawl could grow faster than the cancellation finds its new parts.
#[testkit::test(OwnSchema)]
async fn no_part_adds_parts_once_a_cancellation_has_found_a_new_one(db: PgPool) {
    let outbox = family(db, &["1", "2"], "hold").await;
    let (first, second) = (outbox.start("1").await, outbox.start("2").await);
    let (mut handler, mut service) = (handle(&outbox.db, &first).await, outbox.db.begin().await.unwrap());
    try_add(&mut *handler, "0", parts(&["3"])).await.unwrap();
    try_step(&mut *handler, &first, json!({"result": 1})).await.unwrap();
    let commit = async {
        wait_for_waiting(&outbox.db, 1).await;
        handler.commit().await.unwrap();
    };
    tokio::join!(run(&mut *service, "select tailcar_cancel_job('sync', '0')"), commit);

    let refused = try_add(&mut *handle(&outbox.db, &second).await, "0", parts(&["4"])).await.unwrap_err();

    assert_eq!(refused.as_database_error().unwrap().code().unwrap(), "55P03", "{refused}");
}
