//! Concurrency, order and merging in each group, and a group's pause.

use std::time::Duration;

use chrono::Utc;
use sqlx::PgPool;
use tailcar::attempt::answer::Answer;
use tailcar::{Failure, Job, Limit, Payload, Pipeline};
use testkit::give_back;

use crate::groups::outbox::{HOUR, Index, NONE, Outbox, Sync, job};

#[testkit::test(OwnSchema)]
async fn without_a_limit_the_jobs_of_a_group_are_admitted_at_once(db: PgPool) {
    let outbox = Outbox::new(db, &[], &["a1", "a2", "a3", "1"]).await;
    assert_eq!(outbox.drain().await, ["1", "a1", "a2", "a3"]);
    outbox.assert_tidy().await;
}

#[testkit::test(OwnSchema)]
async fn full_group_holds_back_only_its_own_jobs_until_one_of_them_ends(db: PgPool) {
    let outbox =
        Outbox::new(db, &[Limit::concurrency(2)], &["a1", "a2", "a3", "a4", "b1", "1", "2", "3"]).await;
    assert_eq!(outbox.send().await, ["1", "2", "a1", "a2", "b1"]);
    let running = outbox.start("a2").await;
    outbox.add(&["c1"]).await;
    assert_eq!(outbox.send().await, ["c1"]);

    outbox.complete(&running).await;

    assert_eq!(outbox.send().await, ["a3"]);
}

#[testkit::test(OwnSchema)]
async fn message_for_a_job_without_its_turn_starts_nothing_and_costs_no_attempt(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::concurrency(1)], &["a1", "a2"]).await;
    assert_eq!(outbox.send().await, ["a1"]);

    assert_eq!(outbox.ask("a2").await.answer, Answer::InOutbox);

    assert_eq!(outbox.send().await, NONE);
    assert_eq!(outbox.text("select sum(attempt_count) from jobs").await, "0");
}

#[testkit::test(OwnSchema)]
async fn job_that_waits_for_a_retry_gives_up_its_turn_and_then_goes_first(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::concurrency(1)], &["a1", "a2", "a3"]).await;
    outbox.send().await;
    outbox.fail("a1", HOUR).await;
    assert_eq!(outbox.send().await, ["a2"]);
    outbox.elapse(61).await;
    assert_eq!(outbox.send().await, NONE);

    outbox.succeed("a2").await;

    assert_eq!(outbox.drain().await, ["a1", "a3"]);
}

#[testkit::test(OwnSchema)]
async fn job_whose_consumer_died_keeps_its_turn(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::concurrency(1)], &["a1", "a2"]).await;
    outbox.send().await;
    let _lost = outbox.start("a1").await;
    outbox.elapse(61).await;
    assert_eq!(outbox.send().await, NONE);

    outbox.succeed("a1").await;

    assert_eq!(outbox.send().await, ["a2"]);
}

#[testkit::test(OwnSchema)]
async fn order_is_that_of_the_list_and_holds_through_a_retry(db: PgPool) {
    let keys = ["a5", "a1", "a9", "a3", "a7", "a2"];
    let outbox = Outbox::new(db, &[Limit::in_order()], &keys).await;
    outbox.send().await;
    outbox.fail("a5", HOUR).await;
    assert_eq!(outbox.send().await, NONE);

    outbox.elapse(61).await;

    assert_eq!(outbox.drain().await, keys);
    outbox.assert_tidy().await;
}

#[testkit::test(OwnSchema, medium)]
async fn job_that_is_not_due_holds_and_merges_nothing(db: PgPool) {
    let outbox = Outbox::new(db, &[], &[]).await;
    for (group, rule) in [("a", Limit::in_order()), ("b", Limit::latest(HOUR / 60, HOUR))] {
        let [before, now, after] = [1, 2, 3].map(|number| format!("{group}{number}"));
        outbox.limit(&[rule]).await;
        outbox
            .enqueue(vec![
                job(&before).run_at(Utc::now() + HOUR),
                job(&now),
                job(&after).run_at(Utc::now() + 2 * HOUR),
            ])
            .await;

        for (minutes, due) in [(2, now), (60, before), (60, after)] {
            outbox.elapse(minutes).await;
            assert_eq!(outbox.drain().await, [due]);
        }
    }
}

#[testkit::test(OwnSchema)]
async fn only_the_newest_job_of_each_type_runs_once_its_group_is_quiet(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::latest(HOUR, 10 * HOUR)], &["a1", "a2", "b1"]).await;
    outbox.enqueue([Index {}.key("i1").group("a")]).await;
    outbox.elapse(40).await;
    outbox.add(&["a3"]).await;
    assert_eq!(outbox.send().await, NONE);

    outbox.elapse(40).await;
    assert_eq!(outbox.drain().await, ["b1", "i1"]);
    assert_eq!(outbox.state("a1").await, "PENDING");
    outbox.elapse(21).await;

    assert_eq!(outbox.drain().await, ["a3"]);
    assert_eq!([outbox.state("a1").await, outbox.state("a2").await], ["STALE", "STALE"]);
    outbox.assert_tidy().await;
}

#[testkit::test(OwnSchema)]
async fn every_job_of_a_type_that_latest_does_not_name_runs_without_waiting_for_quiet(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::latest(HOUR, HOUR).replaces(&["index"])], &["a1"]).await;
    outbox.enqueue(["i1", "i2"].map(|key| Index {}.key(key).group("a"))).await;
    outbox.add(&["a2", "a3"]).await;

    assert_eq!(outbox.drain().await, ["a1", "a2", "a3"]);
    outbox.elapse(61).await;

    assert_eq!(outbox.drain().await, ["i2"]);
    assert_eq!(outbox.state("i1").await, "STALE");
}

#[testkit::test(OwnSchema)]
async fn expired_job_of_a_type_that_latest_does_not_name_is_dead_and_not_stale(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::latest(HOUR, HOUR).replaces(&["sync"])], &[]).await;
    outbox.enqueue(["i1", "i2"].map(|key| Index {}.key(key).group("a"))).await;

    outbox.elapse(601).await;

    assert_eq!(outbox.send().await, NONE);
    assert_eq!(outbox.state("i1").await, "EXPIRED");
}

#[testkit::test(OwnSchema)]
async fn pipeline_starts_only_if_it_is_clear_which_types_latest_replaces(db: PgPool) {
    let latest = Limit::latest(HOUR, HOUR);
    let pipeline = |limit| {
        Pipeline::new()
            .external(async |_: Job<Sync>| Ok::<_, Failure>(()))
            .external(async |_: Job<Index>| Ok::<_, Failure>(()))
            .limit("sync", limit)
    };
    let refusal =
        async |pipeline: Pipeline| pipeline.declare_job_types(&db).await.err().map(|error| error.to_string());

    assert!(refusal(pipeline(latest)).await.unwrap().contains("`.replaces(&[…])`"));
    assert!(refusal(pipeline(latest.replaces(&["indx"]))).await.unwrap().contains(r#"replaces "indx", but"#));
    assert_eq!(refusal(pipeline(latest.replaces(&["index"]))).await, None);
    assert_eq!(refusal(pipeline(latest).on_failure("index", "sync")).await, None);
}

#[testkit::test(OwnSchema)]
async fn group_that_is_never_quiet_runs_at_most_so_long_after_its_first_job(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::latest(HOUR, 2 * HOUR)], &[]).await;
    let mut sent = Vec::new();
    for number in 1..=6 {
        outbox.add(&[&format!("a{number}")]).await;
        outbox.elapse(45).await;
        sent.extend(outbox.drain().await);
    }
    assert_eq!(sent, ["a3", "a6"]);
}

#[testkit::test(OwnSchema)]
async fn change_that_commits_during_a_run_causes_another(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::latest(Duration::ZERO, HOUR)], &[]).await;
    let mut slow = outbox.db.begin().await.unwrap();
    job("a1").enqueue(&mut slow).await.unwrap();
    outbox.add(&["a2"]).await;
    assert_eq!(outbox.send().await, ["a2"]);
    let running = outbox.start("a2").await;
    slow.commit().await.unwrap();
    assert_eq!(outbox.send().await, NONE);

    outbox.complete(&running).await;

    assert_eq!(outbox.send().await, ["a1"]);
}

#[testkit::test(OwnSchema)]
async fn retry_of_an_older_job_never_runs_after_a_newer_one(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::latest(Duration::ZERO, HOUR)], &["a1"]).await;
    outbox.send().await;
    outbox.fail("a1", HOUR).await;
    outbox.add(&["a2"]).await;

    assert_eq!(outbox.drain().await, ["a2"]);
    assert_eq!(outbox.state("a1").await, "STALE");
}

#[testkit::test(OwnSchema)]
async fn nothing_is_merged_into_a_job_that_is_being_cancelled(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::latest(Duration::ZERO, HOUR)], &["a1", "a2"]).await;
    outbox.execute("update tailcar_limit set applied_until = 'infinity'").await;
    let mut writer = outbox.db.begin().await.unwrap();
    tailcar::cancel(&mut writer, &job("a2").id()).await.unwrap();
    assert_eq!(outbox.send().await, NONE);

    writer.commit().await.unwrap();

    assert_eq!(outbox.send().await, ["a1"]);
}

#[testkit::test(OwnSchema, medium)]
async fn more_jobs_than_one_statement_merges_still_become_one(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::latest(HOUR, HOUR)], &[]).await;
    outbox.enqueue((1..=1_100).map(|number| job(&format!("a{number}")))).await;
    outbox.elapse(61).await;

    assert_eq!(outbox.drain().await, ["a1100"]);
}

#[testkit::test(OwnSchema)]
async fn handler_pauses_its_own_group_for_as_long_as_its_job_waits(db: PgPool) {
    let outbox = Outbox::new(db, &[], &["a1", "a2", "b1"]).await;
    outbox.send().await;
    let end = give_back::pause_group(&outbox.db, &outbox.start("a1").await, HOUR, "429").await.unwrap();
    assert_eq!(end, give_back::ClaimEnd::InOutbox);

    assert_eq!(outbox.ask("a2").await.answer, Answer::InOutbox, "its message was on its way");
    outbox.succeed("b1").await;
    outbox.add(&["a3", "b2"]).await;
    assert_eq!(outbox.drain().await, ["b2"]);
    outbox.elapse(61).await;
    assert_eq!(outbox.drain().await, ["a1", "a2", "a3"]);
    assert_eq!(outbox.text("select max(attempt_count) from jobs").await, "1");
}

#[testkit::test(OwnSchema)]
async fn job_without_a_group_that_says_its_group_is_busy_waits_alone(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::destination_rate(10, HOUR)], &["1", "2"]).await;
    outbox.send().await;
    let _ = give_back::pause_group(&outbox.db, &outbox.start("1").await, HOUR, "429").await.unwrap();

    outbox.succeed("2").await;
    outbox.add(&["3"]).await;
    assert_eq!(outbox.send().await, ["3"]);
}

#[testkit::test(OwnSchema)]
async fn idle_relay_is_woken_exactly_when_a_group_has_something_to_do(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::in_order(), Limit::group_rate(2, HOUR)], &[]).await;
    let wakes = async |why: &str, sent: &[&str]| {
        let due = "select tailcar_outbox.tailcar_due_destinations('{sync}', null) is not null";
        assert_eq!(outbox.text(due).await, "true", "{why}");
        assert_eq!(outbox.send().await, sent, "{why}");
        assert_eq!(outbox.text(due).await, "false", "after {why}");
    };

    wakes("a new limit", &[]).await;
    outbox.add(&["a1", "a2", "a3"]).await;
    wakes("new jobs", &["a1"]).await;
    outbox.succeed("a1").await;
    wakes("the end of a job", &["a2"]).await;
    outbox.succeed("a2").await;
    wakes("an end beyond the rate", &[]).await;
    // An admission counts for up to a fiftieth of the period longer.
    outbox.elapse(62).await;
    wakes("the end of the period", &["a3"]).await;
    outbox.fail("a3", HOUR).await;
    wakes("a failure", &[]).await;
    outbox.elapse(61).await;
    wakes("the time of the retry", &["a3"]).await;
}
