//! What writers, operators and repair do to the jobs of a group.

use std::time::Duration;

use chrono::Utc;
use sqlx::PgPool;
use tailcar::relay::admission::admit_unroutable;
use tailcar::repair::dead_letter::decide::decide;
use tailcar::repair::operator::lane::{self, LaneOrder};
use tailcar::repair::operator::order::{Filter, Order, Selection};
use tailcar::repair::operator::{dismiss::dismiss, redrive::redrive, run_now::run_now};
use tailcar::repair::{janitor, reconciler};
use tailcar::{Backoff, Limit, Payload};
use testkit::give_back;

use crate::groups::outbox::{HOUR, Index, NONE, Outbox, SYNC, job, order};

async fn reconcile(outbox: &Outbox) {
    reconciler::requeue(&outbox.db, &reconciler::Pace::default(), &reconciler::Position::default())
        .await
        .unwrap();
}

/// Leaves the first job of the group `a` in `state`, with a second behind it.
async fn arrange(outbox: &Outbox, state: &str) {
    outbox.execute("truncate job cascade").await;
    outbox.add(&["a1", "a2"]).await;
    if state != "parked" {
        assert_eq!(outbox.send().await, ["a1"]);
    }
    match state {
        "running" => drop(outbox.start("a1").await),
        "retrying" => outbox.fail("a1", HOUR).await,
        "pausing" => {
            let _ = give_back::pause_group(&outbox.db, &outbox.start("a1").await, HOUR, "429").await.unwrap();
        }
        "dead" => outbox.kill("a1").await,
        _ => return,
    }
    assert_eq!(outbox.send().await, NONE);
}

#[testkit::test(OwnSchema, medium)]
async fn job_that_is_cancelled_or_deleted_in_any_state_lets_its_group_go_on(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::in_order()], &[]).await;
    for state in ["parked", "sent", "running", "retrying", "pausing", "dead"] {
        for end in ["select tailcar_cancel_job('sync', 'a1')", "delete from job where job_key = 'a1'"] {
            arrange(&outbox, state).await;
            outbox.execute(end).await;
            assert_eq!(outbox.drain().await, ["a2"], "{state}: {end}");
        }
    }
    outbox.assert_tidy().await;
}

#[testkit::test(OwnSchema, medium)]
async fn job_that_is_moved_to_later_lets_its_group_go_on_and_then_runs(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::in_order()], &[]).await;
    for state in ["parked", "sent", "retrying", "pausing"] {
        arrange(&outbox, state).await;
        outbox.execute("select tailcar_reschedule_job('sync', 'a1', now() + interval '5 hours')").await;
        assert_eq!(outbox.drain().await, ["a2"], "{state}");
        outbox.elapse(301).await;
        assert_eq!(outbox.drain().await, ["a1"], "{state}");
        outbox.assert_tidy().await;
    }
}

#[testkit::test(OwnSchema, medium)]
async fn running_a_job_now_ends_its_own_wait_and_passes_no_limit(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::in_order()], &[]).await;
    for state in ["parked", "sent", "retrying", "pausing"] {
        arrange(&outbox, state).await;
        run_now(&outbox.db, &outbox.order("a2").await).await.unwrap();
        assert!(outbox.due_events().await.is_empty(), "{state}");
        run_now(&outbox.db, &outbox.order("a1").await).await.unwrap();
        assert_eq!(outbox.drain().await, ["a1", "a2"], "{state}");
    }
}

#[testkit::test(OwnSchema)]
async fn of_several_busy_jobs_the_longest_wait_holds_the_group_and_waking_that_one_frees_it(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::concurrency(3)], &["a1", "a2", "a3", "a4"]).await;
    outbox.send().await;
    for (claim, hours) in
        [(outbox.start("a1").await, 2), (outbox.start("a2").await, 3), (outbox.start("a3").await, 1)]
    {
        let _ = give_back::pause_group(&outbox.db, &claim, hours * HOUR, "429").await.unwrap();
    }
    outbox.elapse(90).await;
    assert_eq!(outbox.send().await, NONE);

    run_now(&outbox.db, &outbox.order("a2").await).await.unwrap();

    assert_eq!(outbox.send().await, ["a2", "a3", "a4"]);
}

#[testkit::test(OwnSchema)]
async fn filter_takes_one_group_and_wakes_no_job_that_only_waits_for_its_turn(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::in_order()], &["a1", "a2", "b1", "b2", "c1", "d1"]).await;
    outbox.send().await;
    for (retrying, dead) in [("a1", "c1"), ("b1", "d1")] {
        outbox.fail(retrying, HOUR).await;
        outbox.kill(dead).await;
    }
    let of = |group: &str| {
        let filter = Filter { group: Some(group.to_owned()), ..Filter::default() };
        Order { selection: Selection::Filter { filter, limit: 10 }, ..order(job("a1").id()) }
    };

    assert_eq!(run_now(&outbox.db, &of("a")).await.unwrap().outcomes.len(), 1);
    redrive(&outbox.db, &of("c"), None).await.unwrap();

    assert_eq!(outbox.send().await, ["a1", "c1"]);
}

#[testkit::test(OwnSchema)]
async fn dead_job_holds_its_group_in_order_and_keeps_its_place_when_it_is_redriven(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::in_order()], &["a1", "a2", "a3", "a4"]).await;
    outbox.send().await;
    outbox.kill("a1").await;
    assert_eq!(outbox.send().await, NONE);
    dismiss(&outbox.db, &outbox.order("a1").await).await.unwrap();
    assert_eq!(outbox.send().await, ["a2"]);
    outbox.kill("a2").await;

    for key in ["a2", "a1"] {
        redrive(&outbox.db, &outbox.order(key).await, None).await.unwrap();
    }

    assert!(outbox.due_events().await.is_empty());
    assert_eq!(outbox.drain().await, ["a1", "a2", "a3", "a4"]);
}

#[testkit::test(OwnSchema)]
async fn job_that_waits_for_the_rate_of_its_redrive_still_holds_its_group(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::in_order()], &["a1", "a2", "b1", "b2"]).await;
    outbox.send().await;
    outbox.kill("a1").await;
    outbox.kill("b1").await;
    let mut both = outbox.order("a1").await;
    both.selection = Selection::Ids(vec![job("a1").id(), job("b1").id()]);

    redrive(&outbox.db, &both, Some(1.0 / 3_600.0)).await.unwrap();

    assert_eq!(outbox.drain().await, ["a1", "a2"]);
    outbox.elapse(61).await;
    assert_eq!(outbox.drain().await, ["b1", "b2"]);
}

#[testkit::test(OwnSchema)]
async fn dead_job_holds_no_place_of_a_concurrency(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::concurrency(1)], &["a1", "a2"]).await;
    outbox.send().await;
    outbox.kill("a1").await;
    assert_eq!(outbox.send().await, ["a2"]);
}

#[testkit::test(OwnSchema)]
async fn parked_job_expires_on_time_without_a_message_and_retention_removes_it(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::concurrency(1)], &["a1"]).await;
    outbox.enqueue([Index {}.key("i1").group("a").tenant("acme")]).await;
    outbox.send().await;
    outbox.elapse(601).await;

    assert_eq!(outbox.send().await, NONE);

    assert_eq!(outbox.state("i1").await, "EXPIRED");
    assert_eq!(outbox.text("select max(ordering_key) from job").await, "acme");
    outbox.succeed("a1").await;
    dismiss(&outbox.db, &outbox.order("i1").await).await.unwrap();
    assert_eq!(janitor::remove_jobs(&outbox.db, Duration::ZERO, 10, &mut None).await.unwrap(), 2);
    outbox.assert_tidy().await;
}

#[testkit::test(OwnSchema, medium)]
async fn paused_destination_admits_nothing_and_no_repair_sends_a_parked_job(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::group_rate(1, 10 * HOUR)], &["a1", "a2"]).await;
    let order =
        LaneOrder { destination: SYNC.to_owned(), who: "on call".to_owned(), why: "outage".to_owned() };
    lane::pause(&outbox.db, &order, Some(100 * HOUR)).await.unwrap();
    outbox.admit().await;
    assert_eq!(outbox.text("select count(*) filter (where is_parked) from tailcar_job_detail").await, "2");
    lane::resume(&outbox.db, &order).await.unwrap();
    assert_eq!(outbox.drain().await, ["a1"]);

    outbox.elapse(60).await;
    reconcile(&outbox).await;
    let message = testkit::jobs::asked(&outbox.db, &job("a2").id()).await;
    decide(&outbox.db, SYNC, &[message], Backoff::DEFAULT).await.unwrap();
    outbox.elapse(60).await;

    assert_eq!(outbox.send().await, NONE);
}

#[testkit::test(OwnSchema)]
async fn job_whose_message_was_lost_keeps_its_turn(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::in_order()], &["a1"]).await;
    assert_eq!(outbox.send().await, ["a1"]);
    outbox.add(&["a2"]).await;
    assert_eq!(outbox.send().await, NONE);

    outbox.elapse(10).await;
    reconcile(&outbox).await;

    assert_eq!(outbox.drain().await, ["a1", "a2"]);
}

#[testkit::test(OwnSchema)]
async fn job_that_a_writer_has_locked_is_neither_awaited_nor_overtaken_nor_forgotten(db: PgPool) {
    let outbox =
        Outbox::new(testkit::pools::crowd(&db, 3).await, &[Limit::in_order()], &["a1", "a2", "b1"]).await;
    let mut writer = outbox.db.begin().await.unwrap();
    tailcar::reschedule(&mut writer, &job("a1").id(), Utc::now() + HOUR).await.unwrap();
    assert_eq!(outbox.drain().await, ["b1"]);

    writer.rollback().await.unwrap();
    outbox.elapse(1).await;

    assert_eq!(outbox.drain().await, ["a1", "a2"]);
}

#[testkit::test(OwnSchema)]
async fn jobs_of_a_destination_that_no_relay_has_are_admitted_so_that_they_can_die(db: PgPool) {
    let outbox = Outbox::new(db, &[], &["a1"]).await;
    admit_unroutable(&outbox.db, &[SYNC.to_owned()]).await.unwrap();
    assert!(outbox.due_events().await.is_empty());

    admit_unroutable(&outbox.db, &["another".to_owned()]).await.unwrap();

    assert_eq!(outbox.due_events().await.len(), 1);
}
