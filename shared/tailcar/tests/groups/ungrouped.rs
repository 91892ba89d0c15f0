//! Under a limit, the jobs without a group form one group.

use std::time::Duration;

use sqlx::PgPool;
use tailcar::attempt::answer::Answer;
use tailcar::database::job_types::{Declaration, add_missing};
use tailcar::{Limit, Payload};
use testkit::consumer::claim_new_first;

use crate::groups::outbox::{HOUR, Index, NONE, Outbox, SYNC, Sync, job, jobs};

#[testkit::test(OwnSchema, medium)]
async fn each_limit_counts_them_together_and_apart_from_any_group(db: PgPool) {
    let outbox = Outbox::new(db, &[], &[]).await;
    let latest = Limit::latest(Duration::ZERO, Duration::ZERO);
    for limit in [Limit::concurrency(1), Limit::in_order(), Limit::group_rate(1, HOUR), latest] {
        outbox.execute("truncate job, tailcar_admission cascade").await;
        outbox.limit(&[limit]).await;
        outbox.add(&["1", "a1"]).await;
        outbox.execute("select tailcar_enqueue_job('sync', key => '2')").await;

        assert_eq!(outbox.send().await, ["1", "a1"], "{limit:?}");
        outbox.succeed("1").await;
        outbox.elapse(62).await;
        assert_eq!(outbox.send().await, ["2"], "{limit:?}");
    }
}

#[testkit::test(OwnSchema)]
async fn handler_sees_no_group_and_a_repeat_is_known(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::in_order()], &["1"]).await;
    outbox.send().await;

    outbox.add(&["1"]).await;

    let claim = "select concat(action, current_setting('tailcar.job')::json ->> 'group')
                   from job, tailcar_claim('sync', tailcar_message(1, 'sync', job.job_id, 0), '1 minute')";
    assert_eq!(outbox.text(claim).await, "RUN");
}

#[testkit::test(OwnSchema)]
async fn latest_neither_delays_nor_replaces_them(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::latest(HOUR, HOUR)], &["1", "2", "3"]).await;
    assert_eq!(outbox.drain().await, ["1", "2", "3"]);
    outbox.assert_tidy().await;
}

#[testkit::test(OwnSchema)]
async fn new_limit_applies_to_those_that_were_sent_or_not_yet_committed(db: PgPool) {
    let outbox = Outbox::new(db, &[], &["1", "2"]).await;
    assert_eq!(outbox.send().await, ["1", "2"]);
    let mut slow = outbox.db.begin().await.unwrap();
    let late = job("3").enqueue(&mut slow).await.unwrap().id;
    outbox.limit(&[Limit::in_order()]).await;
    assert_eq!(outbox.send().await, ["1"]);
    slow.commit().await.unwrap();

    let asked = [testkit::jobs::asked(&outbox.db, &late).await];
    assert_eq!(claim_new_first(&outbox.db, SYNC, &asked, HOUR).await.unwrap()[0].answer, Answer::InOutbox);
    assert_eq!(outbox.ask("2").await.answer, Answer::InOutbox);

    outbox.succeed("1").await;
    assert_eq!(outbox.drain().await, ["2", "3"]);
}

#[testkit::test(OwnSchema)]
async fn failure_job_passes_the_dead_job_that_blocks_them_but_not_the_destinations_rate(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::in_order(), Limit::destination_rate(1, HOUR)], &["1", "2"]).await;
    let reported = Declaration::new(&Sync::TYPE, Vec::new()).on_failure(Some(Index::TYPE.name.to_owned()));
    add_missing(&outbox.db, &[reported, Declaration::new(&Index::TYPE, Vec::new())]).await.unwrap();
    outbox.send().await;
    outbox.kill("1").await;
    assert_eq!(outbox.send().await, NONE);

    outbox.elapse(62).await;
    assert_eq!(outbox.drain().await, [format!("failure:{}", job("1").id())]);
    outbox.elapse(62).await;
    assert_eq!(outbox.send().await, NONE);
}

#[testkit::test(OwnSchema)]
async fn batch_that_is_too_large_for_one_statement_keeps_its_order(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::in_order()], &[]).await;
    let mut tx = outbox.db.begin().await.unwrap();
    tailcar::enqueue_all(&mut tx, jobs("", 1..=2_001)).await.unwrap();
    tx.commit().await.unwrap();

    for key in ["1", "2", "3"] {
        assert_eq!(outbox.send().await, [key]);
        outbox.succeed(key).await;
    }
}
