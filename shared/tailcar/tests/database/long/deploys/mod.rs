//! Whose declarations are in force during deploys, rollbacks and outages. Time passes by moving timestamps back.

mod history;
mod release;

use std::time::Duration;

use chrono::TimeDelta;
use sqlx::PgPool;
use tailcar::database::holds::Holds;
use tailcar::database::{Declarations, limits};
use tailcar::process::time_left::TimeLeft;
use tailcar::repair::janitor::{self, Retention};
use testkit::number::whole;

use self::release::{Declared, Release, STACK_HOLDS, WORKER_HOLDS};
use crate::database::fixtures::{execute, texts};

const PLAIN: Declared = Declared { concurrency: 1, max_attempts: 8, failure_job: None, tick: None };
const ONE: Release = Release([Some(PLAIN), None]);
const TWO: Release = Release([
    Some(Declared { concurrency: 2, failure_job: Some("mail-failed"), tick: Some(0), ..PLAIN }),
    None,
]);

async fn worker(db: &PgPool, release: Release, destinations: &[&str]) -> Holds {
    let holds =
        Holds::of_worker(release.declarations(), destinations, WORKER_HOLDS, Duration::from_hours(90 * 24));
    holds.renew(db).await.unwrap();
    holds
}

/// Unlike `testkit::elapse`, this keeps the time at which each release began, which the hosts also have in memory.
async fn pass(db: &PgPool, time: &str) {
    let back = |column| format!("{column} = {column} - interval '{time}'");
    let [held, seen, contact, applied] = ["held_until", "seen_at", "contact_since", "applied_at"].map(back);
    let all = format!(
        "update tailcar_host set {held}, {seen}, {contact}, {applied};
         update tailcar_limit set {held}; update tailcar_job_type set {held}"
    );
    execute(db, &all).await;
}

async fn stored_limit(db: &PgPool, destination: &str) -> u32 {
    let limit = format!("select concurrency::bigint from tailcar_limit where destination = '{destination}'");
    sqlx::query_scalar::<_, i64>(sqlx::AssertSqlSafe(limit)).fetch_one(db).await.unwrap().try_into().unwrap()
}

#[testkit::test(OwnSchema)]
async fn fleet_counts_the_workers_that_run_the_destination_now(db: PgPool) {
    let first = worker(&db, ONE, &["mail"]).await;
    let second = worker(&db, TWO, &["mail"]).await;
    worker(&db, ONE, &[]).await;
    assert_eq!(first.renew(&db).await.unwrap().fleet_size, 2);

    second.end(&db).await.unwrap();

    assert_eq!(first.renew(&db).await.unwrap().fleet_size, 1);
}

#[testkit::test(OwnSchema)]
async fn host_that_does_not_run_a_destination_leaves_its_limit_and_failure_job(db: PgPool) {
    worker(&db, TWO, &["mail"]).await.end(&db).await.unwrap();

    worker(&db, ONE, &[]).await;

    let failure_job = "select failure_job_type from tailcar_job_type where job_type = 'mail'";
    assert_eq!(texts(&db, failure_job).await, ["mail-failed"]);
    assert_eq!(stored_limit(&db, "mail").await, 2);
}

#[testkit::test(OwnSchema)]
async fn schedule_is_forgotten_only_once_its_destination_is_run_by_releases_without_it(db: PgPool) {
    let rows = "select count(*) from tailcar_schedule";
    worker(&db, TWO, &["mail"]).await.end(&db).await.unwrap();
    execute(&db, "insert into tailcar_schedule values ('mail', now() - interval '5 min')").await;
    worker(&db, ONE, &[]).await;
    worker(&db, Release([None, Some(PLAIN)]), &["video"]).await;
    assert_eq!(whole(&db, rows).await, 1, "while its fleet restarts");

    let scheduler = worker(&db, TWO, &["mail"]).await;
    let canary = worker(&db, ONE, &["mail"]).await;
    assert_eq!(whole(&db, rows).await, 1, "beside a canary");

    scheduler.end(&db).await.unwrap();
    canary.renew(&db).await.unwrap();
    assert_eq!(whole(&db, rows).await, 0);
}

#[testkit::test(OwnSchema)]
async fn tick_between_a_canarys_crash_and_the_end_of_its_hold_gets_its_job(db: PgPool) {
    execute(&db, "insert into tailcar_schedule values ('mail', now() - interval '1 min', '{moved}')").await;

    TWO.periodic().enqueue(&db, TimeDelta::zero()).await.unwrap();

    assert_ne!(whole(&db, "select count(*) from job").await, 0);
}

#[testkit::test(OwnSchema)]
async fn other_fleet_enqueues_ticks_only_while_nobody_runs_them(db: PgPool) {
    let (other_fleet, runner) = (worker(&db, TWO, &[]).await, worker(&db, TWO, &["mail"]).await);
    assert!(other_fleet.renew(&db).await.unwrap().scheduled.is_empty());

    runner.end(&db).await.unwrap();

    assert_eq!(other_fleet.renew(&db).await.unwrap().scheduled, ["mail"]);
}

#[testkit::test(OwnSchema)]
async fn worker_that_was_taken_for_dead_returns_to_its_place_among_the_releases(db: PgPool) {
    let (old, new) = (worker(&db, ONE, &["mail"]).await, worker(&db, TWO, &["mail"]).await);
    for (stalled, other) in [(&old, &new), (&new, &old)] {
        for _ in 0..7 {
            pass(&db, "5 s").await;
            other.renew(&db).await.unwrap();
        }
        assert_eq!(whole(&db, "select count(*) from tailcar_host").await, 1);

        stalled.renew(&db).await.unwrap();

        assert_eq!(stored_limit(&db, "mail").await, 2);
    }
}

#[testkit::test(OwnSchema)]
async fn renewal_of_a_fleet_writes_nothing_but_the_rows_of_its_hosts(db: PgPool) {
    let versions = "select (xmin, xmax)::text from tailcar_job_type union all select (xmin, xmax)::text from tailcar_limit
                    union all select (xmin, xmax)::text from tailcar_hold";
    let fleet = [(); 3].map(|()| Holds::of_whole_pipeline(TWO.declarations(), STACK_HOLDS));
    let renew =
        async || futures::future::try_join_all(fleet.iter().map(|holds| holds.renew(&db))).await.unwrap();
    // Hosts that start at the same moment agree on their hold's beginning at their first renewal.
    renew().await;
    renew().await;
    let before = texts(&db, versions).await;
    execute(&db, "update tailcar_host set applied_at = null").await;

    renew().await;

    assert_eq!(texts(&db, versions).await, before);
}

#[testkit::test(OwnSchema)]
async fn audit_log_has_the_limit_of_a_migrator_and_the_retention_of_a_stack(db: PgPool) {
    Declarations::of_job_types(ONE.declarations().job_types).add_missing(&db).await.unwrap();
    limits::add_missing(&db, &TWO.declarations().limits).await.unwrap();
    for days in [35, 35, 20, 20] {
        let retention = Retention { age: Duration::from_hours(days * 24), ..Retention::default() };
        janitor::run(&db, &retention, TimeLeft::lasting(STACK_HOLDS)).await.unwrap();
    }

    let log = texts(&db, "select who || ': ' || why from operator_action order by action_id").await;
    assert!(log[0].starts_with("the database user") && log[0].ends_with(r#"to "concurrency 2""#), "{log:?}");
    assert!(log.len() == 2 && log[1].ends_with("from 35 to 20 days"), "{log:?}");
}

#[testkit::test(OwnSchema)]
async fn stack_keeps_jobs_for_the_longer_retention_of_workers_until_it_runs_their_destinations(db: PgPool) {
    let clean_up =
        async || janitor::run(&db, &Retention::default(), TimeLeft::lasting(STACK_HOLDS)).await.unwrap().jobs;
    execute(&db, "select tailcar_enqueue_job('mail')").await;
    testkit::jobs::succeed_where(&db, "true").await;
    testkit::elapse(&db, Duration::from_hours(60 * 24)).await;
    worker(&db, ONE, &["mail"]).await.end(&db).await.unwrap();
    assert_eq!(clean_up().await, 0);

    execute(&db, "insert into lane (destination, relayed_at) values ('mail', now())").await;
    Holds::of_whole_pipeline(ONE.declarations(), STACK_HOLDS).renew(&db).await.unwrap();

    assert_eq!(clean_up().await, 1);
}
