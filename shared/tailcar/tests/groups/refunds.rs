//! A rate is spent only by jobs that start.

use std::time::Duration;

use sqlx::PgPool;
use tailcar::attempt::answer::Answer;
use tailcar::{Limit, Payload};
use testkit::give_back;

use crate::groups::outbox::{HOUR, Index, NONE, Outbox, jobs};

/// Ways for `a1` to lose its admission.
const LOSSES: [&str; 4] = [
    "select tailcar_cancel_job('sync', 'a1')",
    "select tailcar_reschedule_job('sync', 'a1', now() + interval '1 day')",
    "delete from job where job_key = 'a1'",
    "select tailcar_reschedule_job('sync', 'a1', now() + interval '1 day'), tailcar_cancel_job('sync', 'a1');
     delete from job where job_key = 'a1'",
];

fn both_rates(jobs: u32) -> [Limit; 2] {
    [Limit::group_rate(jobs, 24 * HOUR), Limit::destination_rate(jobs, 48 * HOUR)]
}

#[testkit::test(OwnSchema, medium)]
async fn lost_admission_is_given_back_once_unless_its_job_has_started(db: PgPool) {
    let outbox = Outbox::new(db, &both_rates(2), &[]).await;
    for loss in LOSSES {
        for (has_started, next) in [(false, &["a3"][..]), (true, &[])] {
            outbox.execute("truncate job, tailcar_admission cascade").await;
            outbox.add(&["a1", "a2", "a3", "a4"]).await;
            assert_eq!(outbox.send().await, ["a1", "a2"]);
            if has_started {
                let _ = outbox.start("a1").await;
            }

            outbox.execute(loss).await;
            outbox.succeed("a2").await;

            assert_eq!(outbox.drain().await, next, "{loss}");
        }
    }
}

#[testkit::test(OwnSchema)]
async fn job_that_expires_in_the_queue_or_is_skipped_by_its_batch_spends_nothing(db: PgPool) {
    let outbox = Outbox::new(db, &both_rates(1), &[]).await;
    outbox.enqueue([Index {}.key("old").group("a")]).await;
    outbox.add(&["a1", "a2", "a3"]).await;
    assert_eq!(outbox.send().await, ["old"]);

    outbox.elapse(11 * 60).await;
    assert_eq!(outbox.ask("old").await.answer, Answer::Expired);
    assert_eq!(outbox.send().await, ["a1"]);
    let _ = give_back::skip(&outbox.db, &outbox.start("a1").await, HOUR, "paused").await.unwrap();

    assert_eq!(outbox.drain().await, ["a2"]);
}

#[testkit::test(OwnSchema)]
async fn admission_of_an_earlier_period_adds_nothing_to_this_one(db: PgPool) {
    let outbox = Outbox::new(db, &both_rates(2), &["a1"]).await;
    outbox.send().await;
    outbox.elapse(50 * 60).await;
    outbox.add(&["a2", "a3", "a4"]).await;
    assert_eq!(outbox.drain().await, ["a2", "a3"]);

    outbox.execute(LOSSES[0]).await;

    assert_eq!(outbox.send().await, NONE);
}

#[testkit::test(OwnSchema)]
async fn throttled_group_spends_only_its_calls(db: PgPool) {
    let outbox = Outbox::new(db, &both_rates(5), &[]).await;
    outbox.enqueue(jobs("a", 1..=9)).await;
    assert_eq!(outbox.send().await.len(), 5);

    outbox.throttle("a1").await;
    outbox.add(&["b1"]).await;

    assert_eq!(outbox.drain().await, ["b1"]);
    outbox.elapse(61).await;
    assert_eq!(outbox.drain().await, ["a1", "a2", "a3"]);
}

#[testkit::test(OwnSchema)]
async fn changed_limit_counts_only_the_jobs_that_have_started(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::destination_rate(4, HOUR)], &["a1", "a2", "a3", "a4"]).await;
    outbox.send().await;
    outbox.succeed("a1").await;

    outbox.limit(&[Limit::destination_rate(5, 2 * HOUR), Limit::latest(Duration::ZERO, HOUR)]).await;

    assert_eq!(outbox.drain().await, ["a4"], "two admitted jobs are merged into it");
    outbox.enqueue(jobs("", 1..=9)).await;
    assert_eq!(outbox.drain().await.len(), 3);
}
