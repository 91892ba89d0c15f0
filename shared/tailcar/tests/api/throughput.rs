//! The minutes behind the charts.

use chrono::DateTime;
use sqlx::PgPool;
use tailcar::job::JobStatus;
use tailcar::monitor::throughput::{record, since};
use testkit::jobs::{put_in_state, queued_job};
use testkit::outbox::fill;

use super::{execute, get, rows_read};

async fn totals(db: &PgPool, destination: &str) -> (u64, u64) {
    let minutes = since(db, DateTime::UNIX_EPOCH).await.unwrap();
    minutes.iter().fold((0, 0), |sum, minute| {
        (sum.0 + minute.succeeded(destination), sum.1 + minute.failed(destination))
    })
}

#[sqlx::test(migrator = "testkit::MIGRATOR")]
async fn each_success_and_failure_counts_once_whether_runs_are_missed_repeated_or_overlap(db: PgPool) {
    for status in JobStatus::ALL {
        put_in_state(&db, &queued_job(&db).await, status).await;
    }
    let earlier = "update job set finished_at = date_trunc('minute', finished_at) - interval '40 minutes';
                   select tailcar_publish('billing', 'hello');
                   update outbox_event set status = 'PUBLISHED', published_at = now()";
    execute(&db, earlier).await;

    for _ in 0..2 {
        tokio::try_join!(record(&db), record(&db)).unwrap();
    }

    assert_eq!((totals(&db, "news").await, totals(&db, "billing").await), ((1, 2), (1, 0)));
    for hours in [1, 3, 24] {
        let (_, page) = get(&db, &format!("/pipeline?hours={hours}")).await;
        assert!(page.contains(">1 succeeded<") && page.contains(">2 failed attempts<"), "{page}");
    }
}

#[sqlx::test(migrator = "testkit::MIGRATOR")]
async fn job_that_commits_after_its_minute_was_counted_is_counted(db: PgPool) {
    queued_job(&db).await;
    record(&db).await.unwrap();
    let late = "update job set status = 'SUCCEEDED', attempt_count = 1,
                               finished_at = (select max(counted_at) from tailcar_throughput) - interval '59 seconds'";
    execute(&db, late).await;

    record(&db).await.unwrap();

    assert_eq!(totals(&db, "news").await, (1, 0));
}

#[sqlx::test(migrator = "testkit::MIGRATOR")]
async fn recording_neither_reads_nor_keeps_what_is_older_than_a_day(db: PgPool) {
    fill(&db, "news", "history", 10_000, "{}").await.unwrap();
    let history = r#"update job set status = 'SUCCEEDED', attempt_count = 1, finished_at = now() - interval '25 hours';
                     insert into job_failure select job_id, 0, 1, 'x', finished_at from job;
                     insert into tailcar_throughput values (now() - interval '25 hours', '{"news": 10000}', '{}');
                     analyze"#;
    execute(&db, history).await;

    let rows = rows_read(&db, async |db| record(db).await.unwrap()).await;

    assert_eq!((rows, totals(&db, "news").await), (0, (0, 0)));
}
