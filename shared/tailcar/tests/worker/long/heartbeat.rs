//! The row that each worker keeps.

use crate::worker::fixtures::*;

#[testkit::test(OwnSchema)]
async fn row_describes_its_worker_until_a_week_after_its_stop(db: PgPool) {
    add(&db, Call {}, 1).await;
    let service = Service::silent();
    let worker =
        Running::spawn(service.worker(&db).concurrency("calls", 7).lease(LEASE).grace(Duration::ZERO));

    until_true(&db, "select job_ids[1] = job_id and not has_stopped from tailcar_worker, job").await;
    worker.stop().await;

    until_true(&db, "select has_stopped and job_ids = '{}' from tailcar_worker").await;
    assert_eq!(
        text(
            &db,
            "select concat_ws(' ', pid, version, destinations, lease) from tailcar_worker where host <> ''"
        )
        .await,
        format!(r#"{} {} {{"calls": 7}} 00:00:01"#, std::process::id(), env!("CARGO_PKG_VERSION"))
    );
    testkit::elapse(&db, Duration::from_hours(8 * 24)).await;
    let next = Running::spawn(Service::quick().worker(&db));
    until_true(&db, "select bool_and(not has_stopped) from tailcar_worker").await;
    next.stop().await;
}

#[testkit::test(OwnSchema)]
async fn row_that_is_locked_and_removed_costs_no_lease_and_comes_back(db: PgPool) {
    add(&db, Call {}, 1).await;
    let service = Service::silent();
    let worker = Running::spawn(service.worker(&db).lease(LEASE));
    until_true(&db, "select job_ids <> '{}' from tailcar_worker").await;

    let removal = db.begin_with("begin; delete from tailcar_worker").await.unwrap();
    until_three_leases_have_passed(&db).await;
    removal.commit().await.unwrap();

    until_true(&db, "select started_at < seen_at - interval '2 s' from tailcar_worker").await;
    service.answer();
    worker.stop().await;
    assert_eq!(text(&db, "select (status, attempt_count) from jobs").await, "(SUCCEEDED,1)");
}
