//! What the gauges count, and that history costs them nothing. Measured in buffers, never in time.

use std::time::Duration;

use sqlx::PgPool;
use tailcar::job::JobStatus;
use tailcar::monitor::gauges::{self, COUNT_MAX, Dead};
use testkit::jobs::{put_in_state, queued_job, succeed_where};
use testkit::outbox::{buffers_in, fill, vacuum};

/// For all statements together, whatever the history: one descent in each index and a few rows.
const BUFFERS_MAX: i64 = 120;

const TABLES: [&str; 5] = ["job", "outbox", "job_success", "job_death", "integration_event"];

async fn execute(db: &PgPool, sql: &'static str) {
    sqlx::query(sql).execute(db).await.unwrap();
}

/// Many SUCCEEDED jobs, as after a long time in production.
async fn history(db: &PgPool) {
    fill(db, "news", "history", 30_000, "{}").await.unwrap();
    succeed_where(db, "true").await;
    vacuum(db, &TABLES).await;
}

#[testkit::test(OwnSchema)]
async fn newest_window_is_found_at_the_end_of_its_index(db: PgPool) {
    execute(
        &db,
        "insert into collection_window (dataset, window_start, session_date, content_digest, bar_count)
         select 'us8', start, start::date, repeat('0', 64), 0
           from generate_series('2018-01-01 00:00Z'::timestamptz, '2018-01-20', '1 minute') as start",
    )
    .await;
    vacuum(&db, &["collection_window"]).await;
    let mut db = db.acquire().await.unwrap();

    let names = ["us8".to_owned(), "never".to_owned()];
    let (windows, buffers) = buffers_in(&mut db, &["collection_window"], async |db| {
        tailcar::window::newest_windows(db, &names).await.unwrap()
    })
    .await
    .unwrap();

    let newest: Vec<_> = windows.iter().map(|window| (window.dataset.as_str(), window.start)).collect();
    assert_eq!(newest, [("never", None), ("us8", Some("2018-01-20T00:00:00Z".parse().unwrap()))]);
    assert!(buffers <= 10, "{buffers}");
}

#[testkit::test(OwnSchema)]
async fn every_state_is_counted_by_destination_and_reason(db: PgPool) {
    for status in testkit::jobs::ORDINARY_STATES {
        let id = queued_job(&db).await;
        put_in_state(&db, &id, status).await;
    }
    let dismissed = queued_job(&db).await;
    put_in_state(&db, &dismissed, JobStatus::Dead).await;
    sqlx::query("update job_death set dismissed_at = now() where job_id = $1")
        .bind(dismissed.as_str())
        .execute(&db)
        .await
        .unwrap();

    let unfinished = gauges::unfinished(&db).await.unwrap();
    let dead = gauges::dead(&db).await.unwrap();
    let new = gauges::new_events(&db).await.unwrap();

    let counts: Vec<_> = unfinished.iter().map(|job| (job.status.as_str(), job.count)).collect();
    assert_eq!(counts, [("CLAIMED", 1), ("PENDING", 1), ("RETRY", 1)]);
    let unreadable = |dismissed| Dead {
        destination: "news".to_owned(),
        reason: "UNREADABLE".to_owned(),
        dismissed,
        count: 1,
    };
    assert_eq!(dead, [unreadable(false), unreadable(true)]);
    assert_eq!((new[0].destination.as_str(), new[0].count), ("news", 1));
    assert_eq!(gauges::estimated_succeeded(&db).await.unwrap(), 1, "counted before the first vacuum");
    assert!(gauges::dead_events(&db).await.unwrap().is_empty());
    assert_eq!(gauges::quarantined(&db).await.unwrap(), 0);
    assert!(gauges::lanes(&db).await.unwrap().is_empty());
}

mod long {
    use super::*;

    #[testkit::test(OwnSchema)]
    async fn history_costs_the_gauges_nothing(db: PgPool) {
        history(&db).await;
        fill(&db, "price", "open", 10, "{}").await.unwrap();
        let mut db = db.acquire().await.unwrap();

        let (estimate, buffers) = buffers_in(&mut db, &TABLES, async |db| {
            gauges::unfinished(&mut *db).await.unwrap();
            gauges::dead(&mut *db).await.unwrap();
            gauges::new_events(&mut *db).await.unwrap();
            gauges::dead_events(&mut *db).await.unwrap();
            gauges::estimated_succeeded(db).await.unwrap()
        })
        .await
        .unwrap();

        assert!(buffers <= BUFFERS_MAX, "{buffers} buffers beside 30,000 finished jobs");
        assert!((29_000..=31_000).contains(&estimate), "{estimate}");
    }

    /// The statistics of a healthy day say that nothing is unfinished or new.
    #[testkit::test(OwnSchema)]
    async fn backlog_costs_the_gauges_the_same_whatever_its_size(db: PgPool) {
        execute(&db, "alter table job set (autovacuum_enabled = off)").await;
        execute(&db, "alter table outbox set (autovacuum_enabled = off)").await;
        history(&db).await;
        let mut connection = db.acquire().await.unwrap();
        let mut buffers_after = async |label, jobs| {
            fill(&db, "price", label, jobs, "{}").await.unwrap();
            let read = buffers_in(&mut connection, &TABLES, async |db| {
                gauges::unfinished(&mut *db).await.unwrap();
                gauges::new_events(db).await.unwrap();
            });
            read.await.unwrap().1
        };

        let small = buffers_after("small", COUNT_MAX).await;
        let large = buffers_after("large", 9 * COUNT_MAX).await;

        assert!(large < 2 * small, "{small} buffers, and {large} for ten times the backlog");
    }

    #[testkit::test(OwnSchema)]
    async fn backlog_is_counted_up_to_a_bound_and_hides_no_other_destination(db: PgPool) {
        let max = u64::try_from(COUNT_MAX).unwrap();
        fill(&db, "news", "many", COUNT_MAX + 10, "{}").await.unwrap();
        fill(&db, "price", "few", 3, "{}").await.unwrap();

        let unfinished = gauges::unfinished(&db).await.unwrap();
        let new = gauges::new_events(&db).await.unwrap();
        execute(&db, "select tailcar_record_death(outbox, 'DLQ', null) from outbox").await;
        let dead = gauges::dead(&db).await.unwrap();

        let expected = [("news", max), ("price", 3)];
        assert_eq!(unfinished.iter().map(|of| (&*of.destination, of.count)).collect::<Vec<_>>(), expected);
        assert_eq!(new.iter().map(|of| (&*of.destination, of.count)).collect::<Vec<_>>(), expected);
        assert_eq!(dead.iter().map(|of| (&*of.destination, of.count)).collect::<Vec<_>>(), expected);
    }
}

#[testkit::test(OwnSchema)]
async fn stale_jobs_hide_no_dead_one(db: PgPool) {
    fill(&db, "news", "stale", COUNT_MAX + 10, "{}").await.unwrap();
    execute(&db, "select tailcar_record_death(outbox, 'STALE', null) from outbox").await;
    let dead = queued_job(&db).await;
    put_in_state(&db, &dead, JobStatus::Dead).await;
    testkit::elapse(&db, Duration::from_hours(24)).await;

    let found = gauges::dead(&db).await.unwrap();

    let waiting: Vec<_> = found.iter().filter(|dead| dead.needs_somebody()).map(|dead| dead.count).collect();
    assert_eq!(waiting, [1]);
}

#[testkit::test(OwnSchema)]
async fn event_for_others_that_is_not_sent_shows_its_age(db: PgPool) {
    fill(&db, "news", "a", 1, "{}").await.unwrap();
    execute(&db, "select tailcar_publish('mail', 'x')").await;
    testkit::elapse(&db, Duration::from_hours(1)).await;

    let waiting = gauges::new_events(&db).await.unwrap();

    let ages =
        waiting.iter().map(|events| (events.destination.as_str(), events.oldest_for_others.as_secs() / 60));
    assert_eq!(ages.collect::<Vec<_>>(), [("mail", 60), ("news", 0)]);
}
