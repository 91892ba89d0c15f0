//! When a parent is released, and what it then knows about its parts.

use super::fixtures::*;

#[testkit::test(OwnSchema)]
async fn parent_is_sent_once_after_its_last_part_however_each_has_ended(db: PgPool) {
    let outbox = family(db, &["1", "2", "3", "4", "5", "6"], "hold").await;
    outbox.succeed("1").await;
    outbox.cancel("2").await;
    for key in ["3", "4", "5"] {
        outbox.kill(key).await;
    }
    outbox.dismiss("3").await;
    outbox.cancel("4").await;
    outbox.delete("6").await;
    assert_eq!(outbox.send().await, NONE);
    assert_eq!(outbox.status("0").await, "waiting 1/6 1 2 3");

    outbox.delete("5").await;

    assert_eq!(outbox.drain().await, ["0"]);
    assert_eq!(outbox.status("0").await, "succeeded 1/6 1 2 3");
    outbox.assert_consistent().await;
}

#[testkit::test(OwnSchema)]
async fn parent_without_parts_runs_unless_its_transaction_adds_some(db: PgPool) {
    let outbox = Outbox::new(db, &[], &[]).await;
    let mut tx = outbox.db.begin().await.unwrap();
    for key in ["1", "2"] {
        try_parent(&mut *tx, key, json!([]), "hold").await.unwrap();
    }
    try_add(&mut *tx, "1", parts(&["3"])).await.unwrap();
    tx.commit().await.unwrap();

    assert_eq!(outbox.drain().await, ["2", "3", "1"]);
}

#[testkit::test(OwnSchema)]
async fn dead_part_holds_its_parent_until_it_is_redriven_and_succeeds(db: PgPool) {
    let outbox = family(db, &["1"], "hold").await;
    outbox.kill("1").await;
    assert_eq!(outbox.send().await, NONE);

    outbox.try_revive("1").await.unwrap();

    assert_eq!(outbox.drain().await, ["1", "0"]);
    assert_eq!(outbox.status("0").await, "succeeded 1/1 1 0 0");
}

#[testkit::test(OwnSchema)]
async fn counts_freeze_at_the_release_after_which_a_part_can_only_be_copied(db: PgPool) {
    let outbox = family(db, &["1", "2"], "count").await;
    outbox.kill("1").await;
    outbox.cancel("2").await;
    assert_eq!(outbox.send().await, ["0"]);

    assert!(outbox.try_revive("1").await.unwrap_err().to_string().contains("no longer waits"));
    assert_eq!(outbox.reschedule("2").await, "TOO_LATE");
    outbox.succeed(&outbox.copy("1").await).await;
    outbox.cancel("1").await;

    assert_eq!(outbox.status("0").await, "queued 0/2 0 1 1");
    assert_eq!(outbox.status(&outbox.copy("0").await).await, "queued 0/2 0 1 1");
    outbox.assert_consistent().await;
}

#[testkit::test(OwnSchema)]
async fn copy_of_a_part_in_any_state_takes_its_place_and_is_counted_once(db: PgPool) {
    let outbox = family(db, &["1", "2", "3", "4"], "hold").await;
    outbox.succeed("1").await;
    outbox.kill("2").await;
    outbox.cancel("3").await;
    assert_eq!(outbox.copy("0").await, "");

    for key in ["1", "2", "3", "4"] {
        outbox.copy(key).await;
    }
    outbox.succeed("4").await;
    assert_eq!(outbox.status("0").await, "waiting 0/4 0 0 0");

    assert_eq!(outbox.drain().await.len(), 5);
    assert_eq!(outbox.status("0").await, "succeeded 4/4 4 0 0");
}

#[testkit::test(OwnSchema)]
async fn outer_parent_waits_for_the_inner_one_and_progress_counts_sizes(db: PgPool) {
    let outbox = Outbox::new(db, &[], &[]).await;
    let inner = with(with(part("1"), "parts", parts(&["3", "4"])), "size", 30);
    try_parent(&outbox.db, "0", json!([inner, with(part("2"), "size", 70)]), "hold").await.unwrap();
    assert_eq!(outbox.send().await, ["2", "3", "4"]);
    outbox.succeed("2").await;
    outbox.succeed("3").await;
    assert_eq!(
        [outbox.status("0").await, outbox.status("1").await],
        ["waiting 70/100 1 0 0", "waiting 1/2 1 0 0"]
    );

    outbox.succeed("4").await;

    assert_eq!(outbox.drain().await, ["1", "0"]);
}

#[testkit::test(OwnSchema)]
async fn repeated_part_counts_once(db: PgPool) {
    let outbox = family(db, &["1"], "hold").await;

    assert_eq!(
        try_add(&outbox.db, "0", parts(&["1", "3", "3"])).await.unwrap(),
        ["KNOWN", "CREATED", "KNOWN"]
    );

    assert_eq!(outbox.status("0").await, "waiting 0/2 0 0 0");
}

#[testkit::test(OwnSchema)]
async fn retention_keeps_parts_until_their_parent_has_ended(db: PgPool) {
    let outbox = family(db, &["1"], "hold").await;
    let remove = async || outbox.text("select removed from tailcar_remove_jobs('0', 10)").await;
    outbox.succeed("1").await;
    assert_eq!(remove().await, "0");
    outbox.send().await;
    assert_eq!(remove().await, "0");
    outbox.kill("0").await;
    assert_eq!(remove().await, "0");

    outbox.dismiss("0").await;

    for _ in 0..3 {
        remove().await;
    }
    assert_eq!(outbox.text("select count(*) from job_parent").await, "0");
}

#[testkit::test(OwnSchema)]
async fn new_parent_with_the_key_of_a_deleted_one_inherits_none_of_its_parts(db: PgPool) {
    let outbox = family(db, &["1"], "count").await;
    outbox.kill("1").await;
    outbox.drain().await;
    outbox.delete("0").await;

    try_parent(&outbox.db, "0", parts(&["2"]), "hold").await.unwrap();
    outbox.try_revive("1").await.unwrap();
    outbox.succeed("1").await;

    assert_eq!(outbox.status("0").await, "waiting 0/1 0 0 0");
    outbox.assert_consistent().await;
}

#[testkit::test(OwnSchema)]
async fn status_and_the_end_of_a_part_read_no_more_with_ten_times_the_parts(db: PgPool) {
    const TABLES: [&str; 6] = ["job", "outbox", "job_success", "job_waiting", "job_parent", "job_part_note"];
    let outbox = family(db, &["1", "2"], "hold").await;
    let mut buffers = Vec::new();
    for (key, more) in [("1", 300), ("2", 2_700)] {
        try_add(&outbox.db, "0", vec![json!({"job_type": "other"}); more].into()).await.unwrap();
        let claim = outbox.start(key).await;
        let end = async |db: &mut sqlx::PgConnection| {
            try_step(&mut *db, &claim, json!({"result": 1})).await.unwrap();
            run(db, "select tailcar_job_status('sync', '0'), tailcar_admit('sync')").await;
        };
        let mut db = outbox.db.acquire().await.unwrap();
        buffers.push(testkit::outbox::buffers_in(&mut db, &TABLES, end).await.unwrap().1);
    }

    assert!(buffers[1] <= buffers[0] + 20, "{buffers:?}");
}

#[testkit::test(OwnSchema)]
async fn poll_admission_and_status_beside_an_old_snapshot_read_no_more_after_ten_times_the_parts(db: PgPool) {
    let outbox = family(db, &["1"], "hold").await;
    let _backup = outbox.hold_snapshot().await;
    let mut buffers = Vec::new();
    for parts in [300, 2_700] {
        let ended = format!(
            "select count(tailcar_note_parts({}, parts => 1, succeeded => 1)) from generate_series(1, {parts})",
            id("0")
        );
        outbox.execute(&ended).await;
        outbox.admit().await;
        outbox.admit().await;
        let read = async |db: &mut sqlx::PgConnection| {
            run(db, "select tailcar_due_destinations('{sync}', null), tailcar_admit('sync'), tailcar_job_status('sync', '0')").await;
        };
        let mut db = outbox.db.acquire().await.unwrap();
        buffers.push(testkit::outbox::buffers_in(&mut db, &["job_part_note"], read).await.unwrap().1);
    }

    // The slack is for the transactions of other tests, which a bookmark has to look behind.
    assert!(buffers[1] <= 2 * buffers[0] + 40 && buffers[1] < 100, "{buffers:?}");
    outbox.succeed("1").await;
    assert_eq!(outbox.send().await, ["0"]);
}

#[testkit::test(OwnSchema)]
async fn nested_parent_counts_dead_parts_like_the_one_above_unless_it_says_otherwise(db: PgPool) {
    let outbox = Outbox::new(db, &[], &[]).await;
    let holding = with(with(part("2"), "parts", parts(&["4"])), "dead_parts", "hold");
    try_parent(&outbox.db, "0", json!([with(part("1"), "parts", parts(&["3"])), holding]), "count")
        .await
        .unwrap();

    outbox.kill("3").await;
    outbox.kill("4").await;

    assert_eq!(outbox.drain().await, ["1"]);
}
