//! Cancelling and restoring a parent, or only its parts.

use super::fixtures::*;

#[testkit::test(OwnSchema)]
async fn parent_is_cancelled_and_restored_with_its_parts_but_not_with_one_that_was_cancelled_before(
    db: PgPool,
) {
    let outbox = family(db, &["1", "2", "3", "4"], "hold").await;
    try_add(&outbox.db, "0", json!([with(part("5"), "parts", parts(&["6"]))])).await.unwrap();
    outbox.succeed("1").await;
    outbox.cancel("2").await;
    outbox.kill("3").await;
    let running = outbox.start("4").await;

    assert_eq!(outbox.cancel("0").await, "CANCELLED");

    assert!(try_step(&outbox.db, &running, json!({"result": 1})).await.is_err());
    assert_eq!(outbox.send().await, NONE);
    assert_eq!([outbox.status("0").await, outbox.status("6").await], ["cancelled 1/5 1 0 4", "cancelled"]);
    assert_eq!(outbox.reschedule("4").await, "TOO_LATE");
    assert_eq!(outbox.text("select outcome from tailcar_enqueue_job('sync', key => '4')").await, "KNOWN");

    assert_eq!(outbox.reschedule("0").await, "RESCHEDULED");

    assert_eq!(outbox.drain().await, ["3", "4", "6", "5", "0"]);
    assert_eq!(outbox.status("0").await, "succeeded 4/5 4 0 1");
    outbox.assert_consistent().await;
}

#[testkit::test(OwnSchema)]
async fn part_that_has_had_its_only_attempt_is_restored_as_dead_and_holds_its_parent(db: PgPool) {
    let outbox = Outbox::new(db, &[], &[]).await;
    let once = |key| with(part(key), "max_attempts", 1);
    try_parent(&outbox.db, "0", json!([once("1"), once("2"), once("3")]), "hold").await.unwrap();
    let _running = outbox.start("1").await;
    outbox.kill("2").await;

    outbox.cancel("0").await;
    outbox.reschedule("0").await;

    assert_eq!(outbox.drain().await, ["3"]);
    assert_eq!(outbox.status("0").await, "waiting 1/3 1 2 0");
    assert_eq!([outbox.state("1").await, outbox.state("2").await], ["ATTEMPTS_EXHAUSTED", "NO"]);
    outbox.assert_consistent().await;
}

#[testkit::test(OwnSchema)]
async fn parts_are_kept_for_as_long_as_their_cancelled_parent_can_be_restored(db: PgPool) {
    let outbox = family(db, &["1", "2"], "hold").await;
    let remove = async || outbox.text("select removed from tailcar_remove_jobs('1 hour', 10)").await;
    outbox.succeed("1").await;
    outbox.elapse(61).await;
    outbox.cancel("0").await;
    assert_eq!(remove().await, "0");
    outbox.reschedule("0").await;
    assert_eq!(try_add(&outbox.db, "0", parts(&["1"])).await.unwrap(), ["KNOWN"]);
    outbox.cancel("0").await;
    outbox.elapse(61).await;

    assert_eq!(remove().await, "0");

    assert_eq!(outbox.reschedule("0").await, "TOO_LATE");
    assert_eq!(remove().await, "3");
}

#[testkit::test(OwnSchema)]
async fn part_that_was_copied_while_its_parent_was_cancelled_is_not_restored(db: PgPool) {
    let outbox = family(db, &["1", "2"], "hold").await;
    outbox.cancel("0").await;
    outbox.succeed(&outbox.copy("1").await).await;

    outbox.reschedule("0").await;

    assert_eq!(outbox.drain().await, ["2", "0"]);
}

#[testkit::test(OwnSchema)]
async fn parent_runs_after_only_its_parts_were_cancelled(db: PgPool) {
    let outbox = family(db, &["1", "2", "3"], "hold").await;
    outbox.succeed("1").await;
    outbox.kill("2").await;

    assert_eq!(outbox.text("select tailcar_cancel_parts('sync', '0')").await, "2");

    assert_eq!(outbox.drain().await, ["0"]);
    assert_eq!(outbox.text("select tailcar_cancel_parts('sync', '0')").await, "");
}

#[testkit::test(OwnSchema)]
async fn rescheduled_parent_waits_both_for_its_parts_and_for_its_time(db: PgPool) {
    let outbox = family(db, &["1"], "hold").await;
    let later = "select was from tailcar_reschedule_job('sync', '0', now() + interval '1 hour')";
    assert_eq!(outbox.text(later).await, "waiting");

    outbox.succeed("1").await;

    assert_eq!(outbox.send().await, NONE);
    assert_eq!(outbox.status("0").await, "scheduled 1/1 1 0 0");
}

#[testkit::test(OwnSchema)]
async fn cancelling_and_restoring_a_parent_leaves_no_more_notes_with_a_hundred_times_the_parts(db: PgPool) {
    let outbox = Outbox::new(db, &[], &[]).await;
    let mut notes = Vec::new();
    for (key, count) in [("1", 3), ("2", 300)] {
        try_parent(&outbox.db, key, vec![json!({"job_type": "other"}); count].into(), "hold").await.unwrap();

        outbox.cancel(key).await;
        assert_eq!(outbox.status(key).await, format!("cancelled 0/{count} 0 0 {count}"));
        outbox.reschedule(key).await;
        assert_eq!(outbox.status(key).await, format!("waiting 0/{count} 0 0 0"));

        notes.push(
            outbox.text(&format!("select count(*) from job_part_note where parent_id = {}", id(key))).await,
        );
    }

    assert_eq!(notes[0], notes[1]);
    outbox.assert_consistent().await;
}
