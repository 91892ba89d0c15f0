//! Maintenance that has stopped, or that something holds back.

use super::*;

#[testkit::test(OwnSchema)]
async fn reconciler_that_is_silent_reports_again_once_a_worker_runs(db: PgPool) {
    execute(
        &db,
        "insert into tailcar_throughput values (now() - interval '1 h', '{}', '{}', now() - interval '1 h')",
    )
    .await;

    let problem =
        expect_problem(&db, &["The reconciler has not reported", "Check that a worker is running"]).await;

    let worker = Running::spawn(Service::quick().worker(&db));
    until(async || problems(&db).await.is_empty()).await;
    expect_cure(&db, "reconciler", &problem).await;
    worker.stop().await;
}

#[testkit::test(OwnSchema)]
async fn janitor_that_is_behind_catches_up_once_a_worker_runs(db: PgPool) {
    execute(&db, "insert into tailcar_retention (caught_up_at) values (now() - interval '4 h')").await;

    let problem =
        expect_problem(&db, &["The janitor has not caught up for 4 h", "that a worker is running"]).await;

    let worker = Running::spawn(Service::quick().worker(&db));
    expect_cure(&db, "retention", &problem).await;
    worker.stop().await;
}

#[testkit::test(OwnSchema)]
async fn quarantined_message_is_a_warning_for_as_long_as_the_advice_says(db: PgPool) {
    execute(
        &db,
        "insert into quarantined_message values ('m', 'q', null, '{}', 1, 'NOT_A_MESSAGE', 'not JSON', '2020-01-01')",
    )
    .await;

    let problem = expect_problem(&db, &["1 quarantined message", "clears 12 hours after"]).await;

    testkit::elapse(&db, Duration::from_hours(12)).await;
    expect_cure(&db, "quarantine", &problem).await;
}

#[testkit::test(OwnSchema)]
async fn sequence_that_is_behind_is_raised_by_migrating(db: PgPool) {
    let worker = Running::spawn(Service::quick().worker(&db));
    add(&db, Call {}, 3).await;
    until_true(&db, ALL_DONE).await;
    // Only an unfinished job has a number.
    execute(&db, "select tailcar_enqueue_job('call', destination => 'calls', run_at => now() + '1 day')")
        .await;
    execute(&db, "select setval('tailcar_order_seq', 1, false)").await;

    let problem = expect_problem(&db, &["A sequence is behind its rows"]).await;

    assert_eq!(printed(&problem), "tailcar migrate");
    tailcar::migrate(&db).await.unwrap();
    expect_cure(&db, "sequence", &problem).await;
    worker.stop().await;
}

mod needs_session {
    use super::*;

    #[testkit::test(OwnSchema)]
    async fn old_snapshot_is_a_problem_until_its_transaction_ends(db: PgPool) {
        let mut report = db.begin_with("begin isolation level repeatable read").await.unwrap();
        sqlx::query("select from job").execute(&mut *report).await.unwrap();
        let busy_hours = r#"insert into tailcar_throughput values (now() - interval '2 h', '{"calls": 20000}', '{}', now() - interval '2 h')"#;
        // The first transaction after the snapshot would have the very id that the snapshot begins at.
        execute(&db, "select pg_current_xact_id()").await;
        execute(&db, busy_hours).await;
        throughput::record(&db).await.unwrap();

        let problem =
            expect_problem(&db, &["Vacuum has been held back for at least 2 h", "how to release it"]).await;

        report.rollback().await.unwrap();
        expect_cure(&db, "old_snapshot", &problem).await;
    }
}
