//! Admission reads on from bookmarks. Whatever lies behind one, or happens to it, the rules stay the same.

use sqlx::{PgPool, Postgres, Transaction};
use tailcar::Limit;

use super::outbox::{HOUR, NONE, Outbox, job, jobs};

const BOOKMARKS: &str =
    "(select count(*) from tailcar_bookmark) + (select count(*) from tailcar_group_bookmark)";

async fn with_bookmarks(db: PgPool, rule: Limit) -> Outbox {
    let outbox = Outbox::new(db, &[rule], &[]).await;
    outbox.take_bookmarks_if("true").await;
    outbox
}

/// The job has its place, its turn and its note, but nobody sees them yet.
async fn uncommitted(outbox: &Outbox, key: &str) -> Transaction<'static, Postgres> {
    let mut writer = outbox.db.begin().await.unwrap();
    job(key).enqueue(&mut writer).await.unwrap();
    sqlx::raw_sql("set constraints all immediate").execute(&mut *writer).await.unwrap();
    writer
}

#[testkit::test(OwnSchema)]
async fn job_that_commits_behind_the_bookmarks_is_next_in_its_order(db: PgPool) {
    let outbox = with_bookmarks(db, Limit::in_order()).await;
    let (first, only) = (uncommitted(&outbox, "a1").await, uncommitted(&outbox, "b1").await);
    outbox.add(&["a2", "a3"]).await;
    assert_eq!(outbox.drain().await, ["a2", "a3"]);
    outbox.add(&["a4", "a5"]).await;
    assert_eq!(outbox.send().await, ["a4"]);

    first.commit().await.unwrap();
    only.commit().await.unwrap();

    assert_eq!(outbox.text("tailcar_due_destinations('{sync}', '0')").await, "{sync}");
    assert_eq!(outbox.send().await, ["b1"]);
    outbox.succeed("a4").await;
    assert_eq!(outbox.drain().await, ["a1", "a5"]);
}

#[testkit::test(OwnSchema)]
async fn old_bookmark_sees_a_job_hold_its_group_in_every_state(db: PgPool) {
    let outbox = with_bookmarks(db, Limit::in_order()).await;
    outbox.enqueue(jobs("a", 1..=3)).await;
    assert_eq!(outbox.send().await, ["a1"]);
    outbox.take_bookmarks_if("false").await;
    outbox.succeed("a1").await;
    assert_eq!(outbox.send().await, ["a2"]);

    outbox.add(&["a4"]).await;
    assert_eq!(outbox.send().await, NONE, "it is admitted");
    outbox.fail("a2", HOUR).await;
    assert_eq!(outbox.send().await, NONE, "it is retrying");
    outbox.elapse(61).await;
    assert_eq!(outbox.send().await, ["a2"]);
    outbox.throttle("a2").await;
    assert_eq!(outbox.send().await, NONE, "it is pausing");
    outbox.elapse(90).await;
    assert_eq!(outbox.send().await, ["a2"]);
    outbox.kill("a2").await;
    assert_eq!(outbox.send().await, NONE, "it is dead");

    assert_eq!(outbox.text(BOOKMARKS).await, "3");
}

#[testkit::test(OwnSchema)]
async fn job_that_expires_before_its_late_commit_ends_although_its_group_is_full(db: PgPool) {
    let outbox = with_bookmarks(db, Limit::concurrency(1)).await;
    let mut writer = outbox.db.begin().await.unwrap();
    let expired = "select tailcar_enqueue_in_group('a', 'sync', key => 'a1', max_age => '1 minute');
                   update outbox set enqueued_at = now() - interval '1 hour', next_attempt_at = next_attempt_at";
    sqlx::raw_sql(expired).execute(&mut *writer).await.unwrap();
    outbox.add(&["a2"]).await;
    assert_eq!(outbox.send().await, ["a2"]);
    outbox.take_bookmarks_if("false").await;

    writer.commit().await.unwrap();
    outbox.admit().await;
    outbox.admit().await;

    assert_eq!(outbox.state("a1").await, "EXPIRED");
}

#[testkit::test(OwnSchema, medium)]
async fn bookmark_that_is_lost_or_wrong_breaks_no_limit_and_hides_no_job(db: PgPool) {
    let outbox = with_bookmarks(db, Limit::concurrency(1)).await;
    outbox.limit(&[Limit::concurrency(1), Limit::group_rate(2, HOUR)]).await;
    let damages = [
        ("a", "delete from tailcar_group_bookmark"),
        ("b", "delete from tailcar_bookmark"),
        ("c", "update tailcar_group_bookmark set admitted = '{}', waiting = '{}', bookmark_id = default"),
        (
            "d",
            "update tailcar_bookmark set notes_seen = '9000000000000:9000000000000:', looks_from = 'infinity'",
        ),
    ];
    for (group, damage) in damages {
        let key = |number| format!("{group}{number}");
        outbox.enqueue(jobs(group, 1..=2)).await;
        assert_eq!(outbox.send().await, [key(1)]);
        outbox.admit().await;

        outbox.execute(damage).await;
        outbox.enqueue(jobs(group, 3..=3)).await;

        assert_eq!(outbox.send().await, NONE, "{damage}");
        outbox.succeed(&key(1)).await;
        assert_eq!(outbox.drain().await, [key(2)], "{damage}");
    }
}

#[testkit::test(OwnSchema)]
async fn bookmarks_go_after_a_quiet_minute_without_dead_rows(db: PgPool) {
    let outbox = with_bookmarks(db, Limit::in_order()).await;
    outbox.add(&["a1"]).await;
    outbox.drain().await;
    outbox.take_bookmarks_if("false").await;
    outbox.admit().await;
    assert_eq!(outbox.text(BOOKMARKS).await, "3");

    let earlier = "update tailcar_bookmark set taken_at = taken_at - interval '1 minute', taken_by = default";
    outbox.execute(earlier).await;
    outbox.admit().await;

    assert_eq!(outbox.text(BOOKMARKS).await, "0");
}
