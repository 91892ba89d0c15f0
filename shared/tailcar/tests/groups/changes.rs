//! Limits that are added, changed and removed while jobs wait, and a rollback.

use sqlx::PgPool;
use tailcar::Limit;
use tailcar::attempt::answer::Answer;
use tailcar::database::Declarations;
use tailcar::database::holds::Holds;
use tailcar::database::limits::{Declaration, add_missing};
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

    assert_eq!(outbox.send().await, ["1"]);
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
        assert_eq!(
            outbox.text("select count(*) filter (where is_parked) from tailcar_job_detail").await,
            "1196"
        );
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
    let host = |limits: &[Declaration]| Holds::of_whole_pipeline(Declarations::of_limits(limits), HOUR);
    let (old, new) = (host(&none), host(&five));
    let renew_in_full = async |host: &Holds| {
        outbox.execute("update tailcar_host set applied_at = null").await;
        host.renew(db).await.unwrap();
    };
    old.renew(db).await.unwrap();

    add_missing(db, &three).await.unwrap();
    renew_in_full(&old).await;
    assert_eq!(stored().await, "3", "a deploy's first jobs have their limit");
    add_missing(db, &five).await.unwrap();
    assert_eq!(stored().await, "3", "a deploy that may fail changes none");
    outbox.execute("update tailcar_limit set held_until = now()").await;
    renew_in_full(&old).await;
    assert_eq!(stored().await, "", "the deploy has failed");

    add_missing(db, &three).await.unwrap();
    for host in [&new, &old, &host(&[Declaration::new("of another pipeline", Limits::default())])] {
        renew_in_full(host).await;
        assert_eq!(stored().await, "5");
    }
    new.end(db).await.unwrap();
    assert_eq!(stored().await, "", "the code that had it has stopped");
}
