//! Which ticks of a schedule get a job: after outages, changes, a wrong clock and a panic.

use std::time::Duration;

use chrono::{Datelike, TimeDelta, Timelike, Utc};
use futures::future::join_all;
use serde::{Deserialize, Serialize};
use sqlx::PgPool;
use tailcar::periodic::PeriodicJobs;
use tailcar::{JobType, Payload};
use testkit::number::whole;

#[derive(Serialize, Deserialize)]
struct Reminder;

impl Payload for Reminder {
    const TYPE: JobType = JobType::new("reminder");
}

const EACH_MINUTE: &str = "* * * * *";
const JOBS: &str = "select count(*) from job";

/// One run of a pipeline with these schedules.
async fn run(db: &PgPool, schedules: &[&str]) {
    let mut periodic = PeriodicJobs::default();
    for schedule in schedules {
        periodic.add(schedule.parse().unwrap(), |_| Reminder);
    }
    periodic.enqueue(db, TimeDelta::zero()).await.unwrap();
}

#[testkit::test(OwnSchema)]
async fn only_a_schedule_that_stayed_catches_up_after_weeks(db: PgPool) {
    // No tick falls into the moment of a run.
    let hour = (Utc::now().hour() + 12) % 24;
    let schedules = ["MON", "THU"].map(|day| format!("0 {hour} * * {day}"));
    let both = schedules.each_ref().map(String::as_str);
    let (first, other) = both.split_at(1);
    for (then, ticks) in [(other, 0), (&both[..], 10)] {
        run(&db, first).await;
        testkit::elapse(&db, Duration::from_hours(70 * 24)).await;

        run(&db, then).await;

        assert_eq!(whole(&db, JOBS).await, ticks, "{then:?}");
    }
}

#[testkit::test(OwnSchema)]
async fn long_outage_leaves_the_ticks_of_the_last_hour_and_a_hundred_before_and_reports_the_rest(db: PgPool) {
    run(&db, &[EACH_MINUTE]).await;
    testkit::elapse(&db, Duration::from_hours(30 * 24)).await;

    run(&db, &[EACH_MINUTE]).await;

    assert_eq!(whole(&db, JOBS).await, 160);
    let gap = "select extract(epoch from (select min(substr(job_key, 6)::timestamptz) from job) - skipped_tick)::bigint from tailcar_schedule";
    assert_eq!(whole(&db, gap).await, 60);
}

#[testkit::test(OwnSchema)]
async fn schedule_goes_on_after_the_clock_was_a_year_ahead(db: PgPool) {
    run(&db, &[EACH_MINUTE]).await;
    let ahead = "update tailcar_schedule set enqueued_until = enqueued_until + interval '1 year'";
    sqlx::query(ahead).execute(&db).await.unwrap();
    let mut periodic = PeriodicJobs::default();
    periodic.add(EACH_MINUTE.parse().unwrap(), |_| Reminder);

    periodic.enqueue(&db, TimeDelta::minutes(2)).await.unwrap();

    assert_eq!(whole(&db, JOBS).await, 2);
}

#[testkit::test(OwnSchema)]
async fn missed_tick_that_is_older_than_max_age_gets_no_job(db: PgPool) {
    run(&db, &[EACH_MINUTE]).await;
    testkit::elapse(&db, Duration::from_mins(30)).await;
    let mut periodic = PeriodicJobs::default();
    periodic.add(EACH_MINUTE.parse().unwrap(), |_| crate::protocol::scheduling::Reminder);

    periodic.enqueue(&db, TimeDelta::zero()).await.unwrap();

    assert_eq!(whole(&db, JOBS).await, 1, "its max_age is a minute");
}

#[testkit::test(OwnSchema)]
async fn panic_costs_only_its_own_schedule_which_catches_up_once_it_is_fixed(db: PgPool) {
    let mut periodic = PeriodicJobs::default();
    periodic
        .add(EACH_MINUTE.parse().unwrap(), |tick| tick.with_day(32).map(|_| Reminder).expect("no such day"));
    periodic.add(EACH_MINUTE.parse().unwrap(), |_| Reminder);
    let balance = "select count(*) filter (where job_key like '%#2') - count(*) filter (where job_key like '%Z') from job";
    sqlx::query("insert into tailcar_schedule values ('reminder', now() - interval '5 min', array['CRON_TZ=UTC * * * * *'])")
        .execute(&db)
        .await
        .unwrap();

    let error = periodic.enqueue(&db, TimeDelta::zero()).await.unwrap_err();

    assert!(error.to_string().ends_with(": no such day"), "{error}");
    assert!(whole(&db, balance).await >= 5);
    run(&db, &[EACH_MINUTE; 2]).await;
    assert_eq!(whole(&db, balance).await, 0);
}

#[testkit::test(OwnSchema)]
async fn each_tick_gets_one_job_however_many_runs_overlap_and_none_again_once_it_is_removed(db: PgPool) {
    let mut periodic = PeriodicJobs::default();
    for _ in 0..2 {
        periodic.add("* * * * *".parse().unwrap(), |_| Reminder);
    }
    sqlx::query(
        "insert into tailcar_schedule values ('reminder', date_trunc('minute', now()) - interval '10 min', array['CRON_TZ=UTC * * * * *'])",
    )
    .execute(&db)
    .await
    .unwrap();
    let minute = "select floor(extract(epoch from enqueued_until) / 60)::bigint from tailcar_schedule";
    let before = whole(&db, minute).await;

    let runs = join_all((30..38).map(|ahead| periodic.enqueue(&db, TimeDelta::minutes(ahead)))).await;

    runs.into_iter().for_each(Result::unwrap);
    let ticks = whole(&db, minute).await - before;
    assert!(ticks >= 40);
    assert_eq!(
        whole(&db, "with gone as (delete from job returning 1) select count(*) from gone").await,
        2 * ticks
    );
    for ahead in [0, 20] {
        periodic.enqueue(&db, TimeDelta::minutes(ahead)).await.unwrap();
    }
    assert_eq!(whole(&db, "select count(*) from job").await, 0);
}
