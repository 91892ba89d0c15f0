//! Limits that are added, changed and removed while jobs wait, and a rollback.

use std::time::Duration;

use sqlx::PgPool;
use tailcar::Limit;
use tailcar::attempt::answer::Answer;
use tailcar::database::limits::{Declaration, add_missing, keep};
use tailcar::job::limit::Limits;

use crate::groups::outbox::{HOUR, NONE, Outbox, declared, job};

#[testkit::test(OwnSchema)]
async fn wider_or_removed_limit_frees_the_jobs_that_wait(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::latest(HOUR, HOUR)], &["a1", "a2", "a3", "a4"]).await;
    assert_eq!(outbox.send().await, NONE);

    outbox.limit(&[Limit::concurrency(2)]).await;
    assert_eq!(outbox.send().await, ["a1", "a2"]);
    outbox.limit(&[]).await;
    assert_eq!(outbox.send().await, ["a3", "a4"]);
}

#[testkit::test(OwnSchema)]
async fn new_limit_holds_back_jobs_whose_messages_are_on_their_way(db: PgPool) {
    let outbox = Outbox::new(db, &[], &["a1", "a2", "a3", "1"]).await;
    outbox.send().await;
    let running = outbox.start("a1").await;

    outbox.limit(&[Limit::concurrency(1)]).await;

    assert_eq!(outbox.send().await, NONE);
    assert_eq!(outbox.ask("a3").await.answer, Answer::InOutbox);
    outbox.succeed("1").await;
    outbox.complete(&running).await;
    assert_eq!(outbox.send().await, ["a2"]);
}

mod long {
    use super::*;

    #[testkit::test(OwnSchema)]
    async fn new_rate_holds_back_a_backlog_of_many_pages(db: PgPool) {
        let outbox = Outbox::new(db, &[], &["1"]).await;
        outbox.send().await;
        outbox.enqueue((2..1_200).map(|number| job(&number.to_string()))).await;

        outbox.limit(&[Limit::destination_rate(3, HOUR)]).await;

        assert_eq!(outbox.send().await.len(), 3);
        assert_eq!(outbox.text("select count(ready_at) from job").await, "1196");
    }
}

#[testkit::test(OwnSchema)]
async fn shorter_period_does_not_wait_out_the_longer_one(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::group_rate(1, 5_000 * HOUR)], &["a1", "a2"]).await;
    assert_eq!(outbox.drain().await, ["a1"]);

    outbox.limit(&[Limit::group_rate(1, HOUR / 60)]).await;
    outbox.elapse(2).await;

    assert_eq!(outbox.drain().await, ["a2"]);
}

#[testkit::test(OwnSchema)]
async fn limits_follow_the_code_that_runs_and_versions_that_overlap_do_not_take_turns(db: PgPool) {
    let outbox = Outbox { db };
    let (db, stored) = (&outbox.db, async || {
        outbox.text("select concurrency from tailcar_limit where destination = 'sync'").await
    });
    let [none, three, five] = [&[][..], &[Limit::concurrency(3)], &[Limit::concurrency(5)]].map(declared);
    keep(db, &none, HOUR).await.unwrap();

    add_missing(db, &three).await.unwrap();
    keep(db, &none, HOUR).await.unwrap();
    assert_eq!(stored().await, "3", "a deploy's first jobs have their limit");
    add_missing(db, &five).await.unwrap();
    assert_eq!(stored().await, "3", "a deploy that may fail changes none");
    keep(db, &five, HOUR).await.unwrap();
    keep(db, &three, HOUR).await.unwrap();
    keep(db, &[Declaration::new("of another pipeline", Limits::default())], HOUR).await.unwrap();
    assert_eq!(stored().await, "5");

    keep(db, &five, Duration::ZERO).await.unwrap();
    keep(db, &none, HOUR).await.unwrap();
    assert_eq!(stored().await, "", "the code that had it has stopped");
}

#[testkit::test(OwnSchema)]
async fn after_forgetting_groups_no_job_needs_an_admission_ever_again(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::in_order()], &["a1", "a2", "b1", "b2", "c1", "c2"]).await;
    outbox.send().await;
    outbox.kill("a1").await;
    outbox.fail("b1", HOUR).await;
    let running = outbox.start("c1").await;

    assert_eq!(outbox.text("select tailcar_outbox.tailcar_forget_groups()").await, "4");

    assert_eq!(outbox.due_events().await.len(), 3);
    let _ = tailcar::attempt::give_back::retry(&outbox.db, &running, HOUR, "down").await.unwrap();
    testkit::jobs::redrive(&outbox.db, &outbox.id("a1").await).await;
    outbox.elapse(61).await;
    assert_eq!(outbox.due_events().await.len(), 6);
    outbox.assert_tidy().await;
}
