//! Ticks that nobody enqueues, or that come too late.

use std::sync::LazyLock;

use chrono::{Datelike, Months, Utc};

use super::*;

/// Its ticks are worthless after a second.
#[derive(Clone, Serialize, Deserialize)]
struct Report {}

impl Payload for Report {
    const TYPE: JobType = JobType::new("report").max_age(Duration::from_secs(1));
}

/// Its tick is half a year away, so that none comes during a test.
static YEARLY: LazyLock<String> =
    LazyLock::new(|| format!("0 3 1 {} *", (Utc::now() + Months::new(6)).month()));

#[testkit::test(OwnSchema)]
async fn stopped_worker_is_missed_only_once_a_tick_is_due(db: PgPool) {
    let calls = Service::quick().pipeline();
    let worker = Running::spawn(Worker::new(pool(&db, 3), || calls().every(&YEARLY, Call {})).lease(LEASE));
    until_true(&db, "select enqueued_until > now() from tailcar_schedule, tailcar_worker").await;
    worker.stop().await;
    until_true(&db, "select has_stopped from tailcar_worker").await;
    assert_healthy(&db).await;

    execute(&db, "update tailcar_schedule set enqueued_until = now() - interval '367 days'").await;

    expect_problem(&db, &["no_worker: No worker runs calls, and a tick of call has been due", "), stopped "])
        .await;
    assert!(get(&tailcar::api::direct(db.clone()), "/pipeline/schedules").await.contains("not enqueued yet"));
}

#[testkit::test(OwnSchema)]
async fn skipped_tick_and_expired_tick_each_name_their_schedule(db: PgPool) {
    execute(&db, &format!("insert into tailcar_schedule values ('report', now() - interval '367 days', array['CRON_TZ=UTC {}'])", *YEARLY)).await;
    let jobs = || Pipeline::new().external(async |_: Job<Report>| anyhow::Ok(())).every(&YEARLY, Report {});
    let worker = Running::spawn(Worker::new(pool(&db, 3), jobs));

    let skipped = format!("skipped_tick: The schedule `{}` of report skipped its tick at ", *YEARLY);
    let problem = expect_problem(&db, &[&skipped, "-01 03:00:00", "after a day at most"]).await;
    assert!(get(&worker.router, "/pipeline/schedules").await.contains(">skipped<"));
    execute(&db, "update tailcar_schedule set skipped_at = skipped_at - interval '1 day'").await;
    expect_cure(&db, "skipped_tick", &problem).await;

    let late = "select tailcar_enqueue_job('report', key => 'cron:2020-07-01T03:00:00Z');
                update outbox set max_age = '1 s', enqueued_at = now() - interval '1 min'";
    execute(&db, late).await;
    let expired = format!("A tick of the schedule `{}` of report has expired.", *YEARLY);
    expect_problem(&db, &["dead_jobs: ", &expired]).await;
    worker.stop().await;
}

#[testkit::test(OwnSchema)]
async fn stored_schedule_of_an_undeclared_type_fails_until_a_worker_handles_it(db: PgPool) {
    execute(&db, &format!("select tailcar_set_schedule('report', 'acme', '{}')", *YEARLY)).await;
    let other = Running::spawn(Service::quick().worker(&db));

    let problem = expect_problem(&db, &["\"acme\" of report", "start or deploy a pipeline"]).await;

    let jobs = || Pipeline::new().external(async |_: Job<Report>| anyhow::Ok(()));
    let worker = Running::spawn(Worker::new(pool(&db, 3), jobs));
    expect_cure(&db, "failing_schedule", &problem).await;
    worker.stop().await;
    other.stop().await;
}

#[testkit::test(OwnSchema)]
async fn stored_schedule_is_overdue_until_a_worker_starts(db: PgPool) {
    execute(&db, &format!("select tailcar_set_schedule('call', 'acme', '{}')", *YEARLY)).await;
    testkit::elapse(&db, Duration::from_mins(6)).await;

    let problem = expect_problem(&db, &["\"acme\" of call has been overdue", "Start a worker"]).await;

    let worker = Running::spawn(Service::quick().worker(&db));
    expect_cure(&db, "overdue_schedule", &problem).await;
    worker.stop().await;
}
