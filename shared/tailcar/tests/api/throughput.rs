//! The minutes behind the charts.

use std::time::Duration;

use chrono::DateTime;
use sqlx::PgPool;
use tailcar::monitor::throughput::{record, since};
use testkit::jobs::{put_in_state, queued_job};
use testkit::outbox::{fill, vacuum};

use super::{JOB_TABLES, SUCCEED, execute, get, read, rows_read};

async fn totals(db: &PgPool, destination: &str) -> (u64, u64) {
    let minutes = since(db, DateTime::UNIX_EPOCH).await.unwrap();
    minutes.iter().fold((0, 0), |sum, minute| {
        (sum.0 + minute.succeeded(destination), sum.1 + minute.failed(destination))
    })
}

#[testkit::test(OwnSchema, medium)]
async fn each_success_and_failure_counts_once_whether_runs_are_missed_repeated_or_overlap(db: PgPool) {
    for status in testkit::jobs::ORDINARY_STATES {
        put_in_state(&db, &queued_job(&db).await, status).await;
    }
    let earlier = "update job_success set finished_at = date_trunc('minute', finished_at) - interval '40 minutes';
                   update job_death set finished_at = date_trunc('minute', finished_at) - interval '40 minutes';
                   select tailcar_publish('billing', 'hello');
                   update integration_event set status = 'PUBLISHED', published_at = now()";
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

#[testkit::test(OwnSchema)]
async fn job_that_commits_after_its_minute_was_counted_is_counted(db: PgPool) {
    queued_job(&db).await;
    record(&db).await.unwrap();
    execute(&db, SUCCEED).await;
    let late = "update job_success set
                               finished_at = (select max(counted_at) from tailcar_throughput) - interval '59 seconds'";
    execute(&db, late).await;

    record(&db).await.unwrap();

    assert_eq!(totals(&db, "news").await, (1, 0));
}

#[testkit::test(OwnSchema, medium)]
async fn recording_neither_reads_nor_keeps_what_is_older_than_a_day(db: PgPool) {
    fill(&db, "news", "history", 10_000, "{}").await.unwrap();
    execute(&db, SUCCEED).await;
    let history = r#"update job_success set finished_at = now() - interval '25 hours';
                     insert into job_failure select job_id, 0, 1, 'x', finished_at from jobs;
                     insert into tailcar_throughput values (now() - interval '25 hours', '{"news": 10000}', '{}')"#;
    execute(&db, history).await;
    vacuum(&db, &JOB_TABLES).await;

    let rows = rows_read(&db, async |db| record(db).await.unwrap()).await;

    assert_eq!((rows, totals(&db, "news").await), (0, (0, 0)));
}

#[testkit::test(OwnSchema, medium)]
async fn type_has_its_waits_and_run_times_apart_also_after_its_minutes_became_hours(db: PgPool) {
    for (minutes, ran_ms) in [(2, "1000"), (3, "3000"), (3, "null")] {
        let id = queued_job(&db).await;
        let done = format!(
            "{SUCCEED};
             update job_success set finished_at = now() - interval '{minutes} min',
                            enqueued_at = now() - interval '{minutes} min 7 s', ran_ms = {ran_ms}
              where job_id = '{id}';
             insert into job_failure values ('{id}', 0, 1, 'away', now() - interval '5 min')"
        );
        execute(&db, &done).await;
    }
    let shows_all = async |hours: u8| {
        let (_, page) = get(&db, &format!("/pipeline/types?job_type=news&hours={hours}")).await;
        [
            ">3 succeeded<",
            ">3 failed attempts<",
            "Waiting: 5.0 s on average, 6.0 s at",
            "Running: 2.0 s on average, 3.0 s at",
        ]
        .iter()
        .all(|words| page.contains(words))
    };
    let rows = async || -> i64 {
        sqlx::query_scalar("select count(*) from tailcar_type_throughput").fetch_one(&db).await.unwrap()
    };
    tokio::try_join!(record(&db), record(&db)).unwrap();
    assert!(shows_all(1).await);
    assert!(get(&db, "/pipeline/types").await.1.contains(">2.0 s<"));

    execute(&db, "delete from job; update tailcar_type_throughput set start = start - interval '3 days'")
        .await;
    for _ in 0..2 {
        tokio::try_join!(record(&db), record(&db)).unwrap();
    }
    assert!(shows_all(168).await && !shows_all(24).await);
    assert!((1..=2).contains(&rows().await));

    execute(&db, "update tailcar_type_throughput set start = start - interval '6 days'").await;
    record(&db).await.unwrap();
    assert_eq!(rows().await, 0);
}

#[testkit::test(OwnSchema)]
async fn backlog_beyond_the_cap_is_measured_without_its_scheduled_jobs(db: PgPool) {
    fill(&db, "news", "flood", 2_500, "{}").await.unwrap();
    execute(&db, "select tailcar_enqueue_job('news', run_at => now() + '1 day')").await;
    assert!(get(&db, "/pipeline").await.1.contains(">2,000+</a>"));

    record(&db).await.unwrap();

    let news = read(&db, "/v1/pipeline").await["destinations"][0].take();
    assert_eq!((&news["unfinished"], &news["backlog"]["jobs"]), (&2_000.into(), &2_500.into()));
    assert_eq!(news["capped"], serde_json::json!(["unsent", "unfinished", "running", "retrying", "parked"]));
    assert!(get(&db, "/pipeline").await.1.contains(">2,500</a>"));
}

#[testkit::test(OwnSchema, medium)]
async fn outdated_measurement_is_given_with_its_age_and_never_as_the_present_size(db: PgPool) {
    fill(&db, "news", "flood", 2_000, "{}").await.unwrap();
    // Most of its jobs were cancelled since.
    testkit::elapse(&db, Duration::from_mins(10)).await;
    execute(&db, "insert into tailcar_backlog (destination, jobs) values ('news', 9000)").await;
    testkit::elapse(&db, Duration::from_mins(10)).await;

    let (page, now) = (get(&db, "/pipeline").await.1, read(&db, "/v1/pipeline").await);

    assert!(page.contains(">2,000+</a>") && !page.contains("9,000+"), "{page}");
    assert!(page.contains("No worker or reconciler has measured it since"), "{page}");
    let advice = now["problems"][0]["advice"].as_str().unwrap();
    assert!(
        advice.ends_with("The backlog had 9,000 jobs when it was last measured, 10 min ago."),
        "{advice}"
    );
    assert_eq!(now["destinations"][0]["backlog"]["is_outdated"], true);

    // The count says more than a small measurement from before the flood.
    execute(&db, "update tailcar_backlog set jobs = 30").await;
    assert!(!get(&db, "/pipeline").await.1.contains("30+ jobs"));
    assert!(read(&db, "/v1/pipeline").await["destinations"][0]["backlog"].is_null());
}
