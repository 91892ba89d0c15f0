//! A signal reaches its job whenever it comes, and a waiting job is in nobody's way.

use super::fixtures::*;

#[testkit::test(OwnSchema)]
async fn signal_wakes_its_job_whenever_it_comes(db: PgPool) {
    let outbox = Outbox::new(db, &[], &["1", "2", "3", "4", "5"]).await;
    outbox.send().await;

    outbox.signal("1", 1).await;
    outbox.admit().await;
    outbox.end_step("1", wait("timeout")).await;

    let running = outbox.start("2").await;
    outbox.signal("2", 2).await;
    outbox.admit().await;
    try_step(&outbox.db, &running, wait("timeout")).await.unwrap();

    outbox.end_step("3", wait("sleep")).await;
    assert_eq!(outbox.status("3").await, "waiting");
    outbox.signal("3", 3).await;

    outbox.kill("4").await;
    assert_eq!(outbox.signal("4", 4).await, "SENT");
    outbox.try_revive("4").await.unwrap();
    outbox.end_step("4", wait("timeout")).await;

    outbox.end_step("5", wait("timeout")).await;
    try_signal(&outbox.db, "5", "another", 5.into()).await.unwrap();

    assert_eq!(outbox.send().await, ["1", "2", "3", "4"]);
    for value in 1..=4 {
        assert_eq!(outbox.resume(&value.to_string()).await, sent(value));
    }
    outbox.assert_consistent().await;
}

#[testkit::test(OwnSchema)]
async fn sender_learns_what_has_become_of_its_signal(db: PgPool) {
    let outbox = Outbox::new(db, &[], &["1", "2", "3", "4", "5"]).await;
    outbox.end_step("2", wait("timeout")).await;
    outbox.elapse(61).await;
    let after_the_timeout = outbox.ask("2").await.job.unwrap();
    outbox.succeed("3").await;
    outbox.cancel("4").await;
    outbox.kill("5").await;
    outbox.dismiss("5").await;

    let mut outcomes = Vec::new();
    for (key, value) in [("1", 1), ("1", 1), ("1", 2), ("2", 1), ("3", 1), ("4", 1), ("5", 1), ("6", 1)] {
        outcomes.push(outbox.signal(key, value).await);
    }

    assert_eq!(outcomes.join(" "), "SENT KNOWN TOO_LATE TOO_LATE TOO_LATE TOO_LATE TOO_LATE UNKNOWN");
    assert_eq!(after_the_timeout.signals.unwrap().parse::<Value>().unwrap(), timed_out());
    assert_eq!((outbox.resume("1").await, outbox.signal("1", 1).await), (sent(1), "KNOWN".to_owned()));
}

#[testkit::test(OwnSchema)]
async fn only_a_timeout_closes_a_signal_and_only_once_the_job_is_claimed(db: PgPool) {
    let outbox = Outbox::new(db, &[], &["1", "2"]).await;
    outbox.end_step("1", wait("sleep")).await;
    outbox.end_step("2", wait("timeout")).await;
    outbox.elapse(59).await;
    assert_eq!(outbox.send().await, NONE);
    assert_ne!(outbox.ask("2").await.answer, Answer::Won, "a stray message has ended the wait");

    outbox.elapse(2).await;
    assert_eq!(outbox.send().await, ["1", "2"]);
    outbox.end_step("1", wait("timeout")).await;

    assert_eq!([outbox.signal("1", 1).await, outbox.signal("2", 2).await], ["SENT", "SENT"]);
    outbox.admit().await;
    assert_eq!([outbox.resume("1").await, outbox.resume("2").await], [sent(1), sent(2)]);
}

#[testkit::test(OwnSchema)]
async fn signal_does_not_cut_short_a_sleep_or_a_retrys_wait(db: PgPool) {
    let outbox = Outbox::new(db, &[], &["1", "2"]).await;
    outbox.end_step("1", json!({"checkpoint": 1, "sleep": 3_600})).await;
    outbox.end_step("2", wait("sleep")).await;
    outbox.elapse(61).await;
    outbox.end_step("1", json!({"checkpoint": 2, "sleep": 3_600})).await;
    outbox.fail("2", HOUR).await;

    for key in ["1", "2"] {
        outbox.signal(key, 1).await;
    }

    assert_eq!(outbox.send().await, NONE);
    outbox.elapse(61).await;
    assert_eq!(outbox.drain().await, ["1", "2"]);
}

#[testkit::test(OwnSchema)]
async fn waiting_job_frees_its_place_under_a_concurrency_limit(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::concurrency(1)], &["a1", "a2"]).await;
    assert_eq!(outbox.send().await, ["a1"]);

    outbox.end_step("a1", wait("timeout")).await;

    assert_eq!(outbox.send().await, ["a2"]);
    outbox.signal("a1", 1).await;
    assert_eq!(outbox.send().await, NONE, "the woken job has ignored the limit");
    outbox.succeed("a2").await;
    assert_eq!(outbox.drain().await, ["a1"]);
    outbox.assert_tidy().await;
}

#[testkit::test(OwnSchema)]
async fn waiting_job_holds_its_ordered_group(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::in_order()], &["a1", "a2"]).await;
    assert_eq!(outbox.send().await, ["a1"]);

    outbox.end_step("a1", wait("timeout")).await;

    assert_eq!(outbox.send().await, NONE);
    outbox.signal("a1", 1).await;
    assert_eq!(outbox.drain().await, ["a1", "a2"]);
}

#[testkit::test(OwnSchema)]
async fn waiting_job_neither_ages_nor_expires(db: PgPool) {
    let outbox = Outbox::new(db, &[], &[]).await;
    outbox.execute("select tailcar_enqueue_job('sync', key => '1', max_age => '1 hour')").await;
    outbox.end_step("1", json!({"checkpoint": 1, "wait_for": "go", "timeout": 30 * 86_400})).await;
    outbox.elapse(29 * 24 * 60).await;

    assert_eq!(tailcar::monitor::gauges::unfinished(&outbox.db).await.unwrap().len(), 0);
    outbox.signal("1", 1).await;
    assert_eq!(outbox.send().await, ["1"]);
    assert_eq!(outbox.text("select enqueued_at > now() - interval '1 min' from outbox").await, "true");
    assert_eq!(outbox.resume("1").await, sent(1));
}

#[testkit::test(OwnSchema)]
async fn rescheduling_moves_the_deadline_and_a_restored_job_still_waits(db: PgPool) {
    let outbox = Outbox::new(db, &[], &["1", "2", "3"]).await;
    for key in ["1", "2", "3"] {
        outbox.end_step(key, wait("timeout")).await;
    }
    for key in ["2", "3"] {
        outbox.cancel(key).await;
    }

    outbox
        .execute("select tailcar_reschedule_job('sync', job_key, now() + interval '3 hours') from job")
        .await;

    outbox.elapse(170).await;
    outbox.signal("3", 3).await;
    assert_eq!(outbox.send().await, ["3"]);
    outbox.assert_consistent().await;
    outbox.elapse(11).await;
    assert_eq!(outbox.send().await, ["1", "2"]);
    assert_eq!([outbox.resume("1").await, outbox.resume("2").await], [timed_out(), timed_out()]);
}

#[testkit::test(OwnSchema)]
async fn running_it_now_ends_the_wait_as_its_preview_says(db: PgPool) {
    let outbox = Outbox::new(db, &[], &["1"]).await;
    outbox.end_step("1", wait("timeout")).await;

    let preview = outbox.operate("1", json!({"action": "run_now", "dry_run": true})).await;
    assert!(preview.to_string().contains("Waits that this ends: 1"), "{preview}");
    outbox.operate("1", json!({"action": "run_now", "dry_run": false})).await;

    assert_eq!(outbox.send().await, ["1"]);
    assert_eq!(outbox.resume("1").await, timed_out());
}

#[testkit::test(OwnSchema)]
async fn operators_signal_is_audited_without_its_value_and_a_preview_sends_nothing(db: PgPool) {
    let outbox = Outbox::new(db, &[], &["1"]).await;
    outbox.end_step("1", wait("timeout")).await;
    let request = json!({"action": "signal", "signal": "go", "payload": "177177"});

    outbox.operate("1", with(request.clone(), "dry_run", true)).await;
    assert_eq!(outbox.send().await, NONE);
    outbox.operate("1", with(request, "dry_run", false)).await;

    assert_eq!(outbox.send().await, ["1"]);
    let seen = operator::inspect::job(&outbox.db, &outbox.id("1").await).await.unwrap().unwrap();
    assert_eq!([&seen["signals"][0]["value"], &seen["actions"][1]["action"]], ["177177", "SIGNAL"]);
    let audited = outbox.text("select string_agg(operator_action::text, '') from operator_action").await;
    assert!(audited.contains("go") && !audited.contains("177177"), "{audited}");
}

#[testkit::test(OwnSchema)]
async fn copy_is_due_at_once_and_neither_it_nor_the_next_job_with_the_key_has_the_signals(db: PgPool) {
    let outbox = Outbox::new(db, &[], &["1"]).await;
    outbox.end_step("1", wait("timeout")).await;
    outbox.signal("1", 1).await;
    outbox.cancel("1").await;
    let copy = outbox.copy("1").await;
    outbox.delete("1").await;
    outbox.add(&["1"]).await;

    assert_eq!([outbox.resume(&copy).await, outbox.resume("1").await], [Value::Null, Value::Null]);
    assert_eq!(outbox.text("select count(*) from job_signal").await, "0");
}

#[testkit::test(OwnSchema)]
async fn parent_waits_for_a_part_that_waits_for_a_signal_and_cancels_it(db: PgPool) {
    let outbox = family(db, &["1", "2"], "hold").await;
    for key in ["1", "2"] {
        outbox.end_step(key, wait("timeout")).await;
    }
    outbox.signal("1", 1).await;
    assert_eq!(outbox.drain().await, ["1"]);

    outbox.cancel("0").await;
    assert_eq!(outbox.signal("2", 2).await, "TOO_LATE");
    outbox.reschedule("0").await;

    assert_eq!((outbox.send().await.len(), &*outbox.status("2").await), (0, "waiting"));
    outbox.signal("2", 2).await;
    assert_eq!(outbox.drain().await, ["2", "0"]);
    outbox.assert_consistent().await;
}

#[testkit::test(OwnSchema, medium)]
async fn idle_admission_reads_no_more_beside_many_waiting_jobs_than_beside_few(db: PgPool) {
    let outbox = Outbox::new(db, &[], &[]).await;
    let mut buffers = Vec::new();
    for jobs in [10, 1_000] {
        outbox
            .execute(&format!(
                "select tailcar_enqueue_job('sync') from generate_series(1, {jobs});
                 select tailcar_finish_alone(job_id, claimed_by, '{}')
                   from tailcar_exchange('sync', '{{}}', '{{}}', {jobs}, '1 hour', '{{}}', null, 0)",
                wait("timeout")
            ))
            .await;
        outbox.admit().await;
        // Vacuum keeps the dead rows until the older transactions of other tests have ended.
        let now = outbox.text("select pg_current_xact_id()").await;
        outbox.until(&format!("select pg_snapshot_xmin(pg_current_snapshot()) > '{now}'")).await;
        outbox.execute("vacuum outbox, job_step, job_part_note").await;
        let poll = async |db: &mut sqlx::PgConnection| {
            run(db, "select tailcar_admit('sync'), tailcar_due_destinations('{sync}', null)").await;
        };
        let mut db = outbox.db.acquire().await.unwrap();
        poll(&mut db).await;
        let tables = ["outbox", "job_step", "job_signal", "job_part_note"];
        buffers.push(testkit::outbox::buffers_in(&mut db, &tables, poll).await.unwrap().1);
    }

    assert_eq!(outbox.text("select count(*) from outbox where status = 'SLEEPING'").await, "1010");
    assert!(buffers[1] <= 2 * buffers[0] + 2, "{buffers:?}");
}
