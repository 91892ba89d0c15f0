//! Parents and steps under each kind of limit, and in the protocol for other languages.

use std::time::Duration;

use super::fixtures::*;

#[testkit::test(OwnSchema)]
async fn parent_joins_its_line_and_begins_to_age_only_at_its_release(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::in_order()], &[]).await;
    try_parent(&outbox.db, "a0", parts(&["a2", "a1"]), "hold").await.unwrap();
    outbox.execute("update job_waiting set max_age = '1 hour'").await;
    testkit::elapse(&outbox.db, 24 * HOUR).await;
    outbox.add(&["a3"]).await;

    assert_eq!(outbox.drain().await, ["a2", "a1", "a3", "a0"]);
    outbox.assert_tidy().await;
}

#[testkit::test(OwnSchema)]
async fn part_that_a_newer_one_replaces_counts_as_cancelled(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::latest(Duration::from_mins(1), HOUR)], &[]).await;
    try_parent(&outbox.db, "b0", parts(&["a1", "a2"]), "hold").await.unwrap();
    outbox.elapse(2).await;

    assert_eq!(outbox.drain().await, ["a2"]);
    assert_eq!(outbox.status("b0").await, "queued 1/2 1 0 1");
}

#[testkit::test(OwnSchema)]
async fn part_with_an_inherited_group_neither_replaces_a_job_nor_is_replaced(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::latest(Duration::from_mins(1), HOUR)], &["a7"]).await;
    try_parent(&outbox.db, "a0", parts(&["1", "2"]), "hold").await.unwrap();
    try_add(&outbox.db, "a0", json!([with(part("3"), "run_at", "2100-01-01")])).await.unwrap();
    outbox.elapse(2).await;

    assert_eq!(outbox.drain().await, ["1", "2", "a7"]);
}

#[testkit::test(OwnSchema)]
async fn large_upload_does_not_delay_that_of_another_customer(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::concurrency(1)], &[]).await;
    try_parent(&outbox.db, "a0", parts(&["1", "2", "3"]), "hold").await.unwrap();
    try_parent(&outbox.db, "b0", parts(&["4"]), "hold").await.unwrap();

    assert_eq!(outbox.send().await, ["1", "4"]);
}

#[testkit::test(OwnSchema)]
async fn job_keeps_its_place_in_an_ordered_group_from_step_to_step(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::in_order()], &["a1", "a2"]).await;
    for checkpoint in 0..3 {
        assert_eq!(outbox.send().await, ["a1"]);
        outbox.step("a1", checkpoint).await;
    }

    assert_eq!(outbox.drain().await, ["a1", "a2"]);
}

#[testkit::test(OwnSchema)]
async fn each_step_counts_towards_a_rate(db: PgPool) {
    let outbox = Outbox::new(db, &[], &[]).await;
    for (rule, key) in [(Limit::group_rate(2, HOUR), "a1"), (Limit::destination_rate(2, HOUR), "1")] {
        outbox.execute("delete from job; delete from tailcar_admission").await;
        outbox.limit(&[rule]).await;
        outbox.add(&[key]).await;
        for checkpoint in 0..2 {
            assert_eq!(outbox.send().await, [key]);
            outbox.step(key, checkpoint).await;
        }
        assert_eq!(outbox.send().await, NONE);

        outbox.elapse(63).await;

        assert_eq!(outbox.drain().await, [key]);
    }
}

#[testkit::test(OwnSchema)]
async fn job_that_has_committed_a_step_is_not_replaced_and_does_not_expire(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::latest(Duration::from_mins(1), HOUR)], &["a1"]).await;
    outbox.execute("update outbox set max_age = '10 min'").await;
    outbox.elapse(2).await;
    outbox.send().await;
    outbox.step("a1", 1).await;
    outbox.fail("a1", HOUR).await;
    outbox.add(&["a2", "a3"]).await;
    outbox.elapse(30).await;
    assert_eq!(outbox.send().await, NONE);
    assert!(outbox.admit().await.wait.unwrap() > Duration::from_mins(20));

    outbox.elapse(31).await;

    assert_eq!(outbox.drain().await, ["a1", "a3"]);
}

#[testkit::test(OwnSchema)]
async fn step_commits_once_and_the_job_resumes_there_after_a_redrive_but_its_copy_starts_afresh(db: PgPool) {
    let outbox = Outbox::new(db, &[], &["1"]).await;
    let claim = outbox.start("1").await;
    let step = json!({"checkpoint": {"page": 7}, "done": 7, "total": 20});
    try_step(&outbox.db, &claim, step.clone()).await.unwrap();
    assert!(try_step(&outbox.db, &claim, step).await.unwrap_err().to_string().contains("the claim is lost"));
    assert_eq!(
        outbox.text(&format!("select tailcar_standing({}, '{}')", id("1"), claim.claimed_by())).await,
        "done"
    );
    outbox.kill("1").await;

    outbox.try_revive("1").await.unwrap();

    let claimed = format!(
        "select concat_ws(' ', step, checkpoint, attempt_count) from tailcar_claim_job('sync', {}, 1, '1 hour', true)",
        id("1")
    );
    assert_eq!(outbox.text(&claimed).await, r#"1 {"page": 7} 1"#);
    assert_eq!(
        [outbox.status("1").await, outbox.status(&outbox.copy("1").await).await],
        ["running 7/20", "queued"]
    );
    outbox.assert_consistent().await;
}

#[testkit::test(OwnSchema)]
async fn consumer_that_does_not_read_checkpoints_gets_no_job_with_one(db: PgPool) {
    let outbox = Outbox::new(db, &[], &["1"]).await;
    let claim = |types| {
        format!(
            "tailcar_claim('sync', tailcar_message(1, 'sync', {}, 0), '1 hour', checkpoint_types => '{types}')",
            id("1")
        )
    };
    let go_on = "tailcar_continue(job_id, set_config('tailcar.claim', token::text, true)::uuid, '5')";
    outbox.execute(&format!("select {go_on} from {}", claim("{}"))).await;

    assert_eq!(outbox.text(&format!("select action from {}", claim("{}"))).await, "DELETE");
    assert_eq!(outbox.text("select last_ending || attempt_count from outbox").await, "bad_payload0");

    outbox.elapse(1).await;
    let checkpoint = "action || (current_setting('tailcar.job')::json ->> 'checkpoint')";
    assert_eq!(outbox.text(&format!("select {checkpoint} from {}", claim("{sync}"))).await, "RUN5");
}
