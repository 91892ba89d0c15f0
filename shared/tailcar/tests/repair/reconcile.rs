//! Which silent jobs have lost their message, and how often the reconciler wakes them.

use std::time::Duration;

use sqlx::{PgExecutor, PgPool};
use tailcar::JobId;
use tailcar::job::JobStatus;
use tailcar::repair::reconciler::{Pace, Position, Requeued};

use crate::repair::fixtures::{job, job_in, message, order, put, read, relay};

const MINUTE: Duration = Duration::from_mins(1);

/// The jobs that the first page wakes.
async fn requeue(db: impl PgExecutor<'_>, pace: &Pace) -> Vec<Requeued> {
    tailcar::repair::reconciler::requeue(db, pace, &Position::default()).await.unwrap().requeued
}

async fn requeued(db: &PgPool) -> Vec<String> {
    requeue(db, &Pace::default()).await.into_iter().map(|requeued| requeued.job_id).collect()
}

async fn execute(db: &PgPool, statement: &'static str, job_id: &JobId) {
    sqlx::query(statement).bind(job_id.as_str()).execute(db).await.unwrap();
}

#[testkit::test(OwnSchema)]
async fn job_in_every_state_is_requeued_exactly_if_it_is_not_terminal(db: PgPool) {
    for status in testkit::jobs::ORDINARY_STATES {
        let job_id = job_in(&db, status.as_str(), status).await;
        testkit::elapse(&db, 6 * MINUTE).await;
        let before = read(&db, &job_id).await;

        let found = requeued(&db).await.contains(&job_id.to_string());

        assert_eq!(found, !status.is_terminal(), "{status}");
        let after = read(&db, &job_id).await;
        assert_eq!(after.requeue_count, i32::from(found), "{status}");
        assert_eq!((after.status, after.attempt_count), (before.status, before.attempt_count), "{status}");
        assert_eq!(message(&db, &job_id).await, found.then_some(("NEW", 1)), "{status}");
    }
}

/// Only one timestamp is recent each time; all others are long ago.
#[testkit::test(OwnSchema)]
async fn anything_that_happened_within_the_safe_delay_keeps_the_job_quiet(db: PgPool) {
    let job_id = job_in(&db, "quiet", JobStatus::Claimed).await;
    for recent in [
        "update outbox set next_attempt_at = now() where job_id = $1",
        "update outbox set last_requeued_at = now() where job_id = $1",
        "update outbox set lease_until = now() where job_id = $1",
        "update outbox set sent_at = now() where job_id = $1",
    ] {
        testkit::elapse(&db, 10 * MINUTE).await;
        execute(&db, recent, &job_id).await;
        assert!(requeued(&db).await.is_empty(), "{recent}");
        testkit::elapse(&db, Duration::from_secs(290)).await;
        assert!(requeued(&db).await.is_empty(), "{recent}");
    }
    testkit::elapse(&db, Duration::from_secs(20)).await;
    assert_eq!(requeued(&db).await, [job_id.to_string()]);
}

#[testkit::test(OwnSchema)]
async fn job_waiting_for_a_late_attempt_or_a_live_lease_is_not_requeued(db: PgPool) {
    let late = job_in(&db, "late", JobStatus::Retry).await;
    let held = job(&db, "held").await;
    testkit::elapse(&db, 10 * MINUTE).await;
    execute(&db, "update outbox set next_attempt_at = now() + interval '1 hour' where job_id = $1", &late)
        .await;
    put(&db, &held, JobStatus::Claimed, 3600.0).await;

    assert!(requeued(&db).await.is_empty());
}

#[testkit::test(OwnSchema)]
async fn event_the_relay_still_has_to_send_is_not_requeued(db: PgPool) {
    let unsent = job(&db, "unsent").await;
    let redriven = job_in(&db, "redriven", JobStatus::Dead).await;
    tailcar::repair::operator::redrive::redrive(&db, &order(&[&redriven]), None).await.unwrap();
    execute(&db, "update outbox set send_at = now(), sent_at = null where job_id = $1", &unsent).await;
    testkit::elapse(&db, 10 * MINUTE).await;

    assert!(requeued(&db).await.is_empty());

    relay(&db).await;
    testkit::elapse(&db, 10 * MINUTE).await;
    assert_eq!(requeued(&db).await.len(), 2);
    assert_eq!(message(&db, &redriven).await, Some(("NEW", 2)));
}

#[testkit::test(OwnSchema)]
async fn reconcilers_at_the_same_moment_wake_a_job_once(db: PgPool) {
    for name in 0..40 {
        job(&db, &name.to_string()).await;
    }
    testkit::elapse(&db, 6 * MINUTE).await;

    let (a, b, c) = tokio::join!(requeued(&db), requeued(&db), requeued(&db));

    assert_eq!(a.len() + b.len() + c.len(), 40);
    let rounds: i64 =
        sqlx::query_scalar("select sum(send_round)::bigint from outbox").fetch_one(&db).await.unwrap();
    assert_eq!(rounds, 40);
}

/// The second reconciler reads before the first commits, and continues after it.
#[testkit::test(OwnSchema)]
async fn reconciler_that_meets_an_uncommitted_wake_up_leaves_it_alone(db: PgPool) {
    job(&db, "contended").await;
    testkit::elapse(&db, 6 * MINUTE).await;

    let mut first = db.begin().await.unwrap();
    assert_eq!(requeue(&mut *first, &Pace::default()).await.len(), 1);
    assert!(requeued(&db).await.is_empty(), "skipped while it is locked");
    first.commit().await.unwrap();

    assert!(requeued(&db).await.is_empty());
}

#[testkit::test(OwnSchema, medium)]
async fn consumers_down_for_a_day_get_few_messages_a_job(db: PgPool) {
    for name in 0..3 {
        job(&db, &name.to_string()).await;
    }
    for _ in 0..24 * 60 / 5 {
        testkit::elapse(&db, 5 * MINUTE).await;
        requeued(&db).await;
        relay(&db).await;
    }

    let most: i32 = sqlx::query_scalar("select max(requeue_count) from outbox").fetch_one(&db).await.unwrap();
    assert!((7..=10).contains(&most), "{most} wake-ups");
}

#[testkit::test(OwnSchema)]
async fn pages_lead_past_every_unfinished_job_oldest_first_and_wake_each_lost_one(db: PgPool) {
    let mut lost = Vec::new();
    for name in 0..5 {
        lost.push(job(&db, &name.to_string()).await.to_string());
        job(&db, &format!("waits {name}")).await;
        testkit::elapse(&db, 6 * MINUTE).await;
    }
    sqlx::query("update outbox set last_requeued_at = now() where job_id <> all ($1)")
        .bind(&lost)
        .execute(&db)
        .await
        .unwrap();
    let pace = Pace { limit: 2, ..Pace::default() };

    let (mut requeued, mut pages, mut next) = (Vec::new(), 0, Some(Position::default()));
    while let Some(position) = next {
        let page = tailcar::repair::reconciler::requeue(&db, &pace, &position).await.unwrap();
        requeued.extend(page.requeued.into_iter().map(|job| job.job_id));
        (pages, next) = (pages + 1, page.next);
    }

    assert_eq!(
        (requeued, pages),
        (lost, 7),
        "five full pages, the end of the destination, and the end of all"
    );
}

async fn buffers_to_wake_ten(db: &PgPool) -> i64 {
    let mut db = db.acquire().await.unwrap();
    let pace = Pace { limit: 10, ..Pace::default() };
    let (requeued, buffers) =
        testkit::outbox::buffers_in(&mut db, &["job", "outbox"], async |db| requeue(&mut *db, &pace).await)
            .await
            .unwrap();
    assert_eq!(requeued.len(), 10);
    buffers
}

mod long {
    use super::*;

    #[testkit::test(OwnSchema)]
    async fn interval_doubles_with_each_wake_up_up_to_six_hours(db: PgPool) {
        let job_id = job(&db, "nobody comes").await;
        let mut intervals = Vec::new();
        for _ in 0..9 {
            let mut minutes = 0;
            while requeued(&db).await.is_empty() {
                testkit::elapse(&db, MINUTE).await;
                minutes += 1;
            }
            relay(&db).await;
            intervals.push(minutes);
        }

        assert_eq!(intervals, [5, 10, 20, 40, 80, 160, 320, 360, 360]);
        assert_eq!(read(&db, &job_id).await.requeue_count, 9);
    }

    /// However many jobs wait, a statement reads only its page.
    #[testkit::test(OwnSchema)]
    async fn backlog_costs_a_page_what_the_page_holds(db: PgPool) {
        testkit::outbox::fill(&db, "news", "waits", 20_000, "{}").await.unwrap();
        sqlx::query("update outbox set send_at = null, sent_at = now() - interval '1 day'")
            .execute(&db)
            .await
            .unwrap();
        sqlx::query("update outbox set next_attempt_at = now() - interval '1 day'")
            .execute(&db)
            .await
            .unwrap();
        testkit::outbox::vacuum(&db, &["job", "outbox"]).await;

        let buffers = buffers_to_wake_ten(&db).await;

        assert!(buffers < 1_000, "{buffers} buffers for 10 of 20,000 lost jobs");
    }

    #[testkit::test(OwnSchema)]
    async fn pass_over_jobs_of_one_time_is_linear_and_finds_each_lost_one(db: PgPool) {
        let mut costs = Vec::new();
        for (name, more, lost) in [("few", 500, 50), ("many", 3_500, 400)] {
            testkit::outbox::fill(&db, "news", name, more, "{}").await.unwrap();
            let campaign = "update outbox set enqueued_at = now() - interval '1 day', next_attempt_at = now(), last_requeued_at = null;
                            update outbox set next_attempt_at = enqueued_at
                             where job_id in (select job_id from job order by md5(job_id) limit (select count(*) / 10 from job));
                            update outbox set send_at = null, sent_at = now() - interval '1 day'";
            sqlx::raw_sql(campaign).execute(&db).await.unwrap();
            let whole_pass = async |db: &mut sqlx::PgConnection| {
                let (pace, mut next, mut found) =
                    (Pace { limit: 20, ..Pace::default() }, Some(Position::default()), 0);
                while let Some(position) = next {
                    let page =
                        tailcar::repair::reconciler::requeue(&mut *db, &pace, &position).await.unwrap();
                    assert!(page.requeued.len() <= 20);
                    (next, found) = (page.next, found + page.requeued.len());
                }
                found
            };

            let (found, buffers) =
                testkit::outbox::buffers_in(&mut db.acquire().await.unwrap(), &["job", "outbox"], whole_pass)
                    .await
                    .unwrap();

            assert_eq!(found, lost);
            costs.push(buffers);
        }
        assert!(costs[1] < 16 * costs[0], "{costs:?} buffers, for eight times the jobs");
    }

    /// In an outage the statistics are still those of a healthy day, when no job was unfinished.
    #[testkit::test(OwnSchema)]
    async fn backlog_that_the_statistics_do_not_know_costs_a_page_no_more(db: PgPool) {
        let run = async |statements: &'static str| sqlx::raw_sql(statements).execute(&db).await.unwrap();
        run("alter table outbox set (autovacuum_enabled = off)").await;
        testkit::outbox::fill(&db, "price", "done", 5_000, "{}").await.unwrap();
        testkit::jobs::succeed_where(&db, "true").await;
        testkit::outbox::vacuum(&db, &["job", "outbox"]).await;
        testkit::outbox::fill(&db, "news", "waits", 10_000, "{}").await.unwrap();
        run("update outbox set send_at = null, sent_at = now() - interval '1 day';
             update outbox set next_attempt_at = now() - interval '1 day', enqueued_at = clock_timestamp() - interval '1 day'")
        .await;

        let buffers = buffers_to_wake_ten(&db).await;

        assert!(buffers < 1_000, "{buffers} buffers for 10 of 10,000 lost jobs");
    }
}

#[testkit::test(OwnSchema, medium)]
async fn message_in_a_long_backlog_is_sent_again_only_after_a_purge_and_then_within_minutes(db: PgPool) {
    let mut waiting = Vec::new();
    for number in 0..50 {
        waiting.push(job(&db, &format!("old {number}")).await);
        testkit::elapse(&db, Duration::from_millis(500)).await;
    }
    // The newest go first, since SQS keeps no order.
    for _ in 0..45 {
        put(&db, &waiting.pop().unwrap(), JobStatus::Succeeded, 0.0).await;
        testkit::elapse(&db, 4 * MINUTE).await;
        assert_eq!(requeued(&db).await, [""; 0]);
    }

    testkit::elapse(&db, 2 * MINUTE).await;
    job_in(&db, "sent after the purge", JobStatus::Succeeded).await;

    assert_eq!(requeued(&db).await.len(), 5);
}

#[testkit::test(OwnSchema)]
async fn one_later_message_proves_no_loss_but_no_message_waits_beyond_the_longest_delay(db: PgPool) {
    let (waiting, first, second) =
        (job(&db, "waiting").await, job(&db, "first").await, job(&db, "second").await);
    for (done, expected) in [(first, vec![]), (second, vec![waiting.to_string()])] {
        testkit::elapse(&db, 190 * MINUTE).await;
        put(&db, &done, JobStatus::Succeeded, 0.0).await;
        job_in(&db, &format!("after {done}"), JobStatus::Succeeded).await;

        assert_eq!(requeued(&db).await, expected);
    }
}
