//! The signal to stop.

use sqlx::PgConnection;

use super::fixtures::*;

#[testkit::test(OwnSchema)]
async fn running_job_is_finished_and_no_other_is_begun(db: PgPool) {
    add(&db, Call {}, 3).await;
    let service = Service::silent();
    let Running { router, signal, task } =
        Running::spawn(service.worker(&db).concurrency("calls", 1).grace(PATIENCE));
    service.until_called(1).await;

    drop(signal);
    until(async || get(&router, "/pipeline/health").await == "503 stopping").await;
    service.answer();

    task.await.unwrap().unwrap();
    assert_eq!(
        text(&db, "select string_agg(status, ' ' order by status) from jobs").await,
        "PENDING PENDING SUCCEEDED"
    );
    assert_eq!(get(&router, "/pipeline/health").await, "503 stopped");
}

#[testkit::test(OwnSchema)]
async fn job_that_outlasts_the_grace_time_is_given_back_without_its_rows_and_keeps_its_attempt(db: PgPool) {
    execute(&db, "create table effect ()").await;
    add(&db, Call {}, 1).await;
    let worker = |service: Arc<Service>| {
        let apply = async move |tx: &mut PgConnection, _: Job<Call>| {
            sqlx::query("insert into effect default values").execute(tx).await?;
            service.call().await
        };
        let worker = Worker::new(pool(&db, 3), || Pipeline::new().transaction(apply));
        Running::spawn(worker.grace(Duration::ZERO).lease(Duration::from_hours(1)))
    };
    let service = Service::silent();
    let old = worker(Arc::clone(&service));
    service.until_called(1).await;

    old.stop().await;

    assert_eq!(text(&db, "select status || attempt_count from jobs").await, "RETRY0");
    let new = worker(Service::quick());
    until_true(&db, ALL_DONE).await;
    new.stop().await;
    assert_eq!(text(&db, "select count(*) from effect").await, "1");
}

#[testkit::test(OwnSchema, medium)]
async fn statement_of_a_job_that_is_cancelled_or_given_back_ends_too(db: PgPool) {
    let apply = async |tx: &mut PgConnection, _: Job<Call>| {
        sqlx::query("select pg_sleep(600)").execute(tx).await.map(drop)
    };
    add(&db, Call {}, 2).await;
    let worker = Running::spawn(
        Worker::new(pool(&db, 4), move || Pipeline::new().transaction(apply)).grace(Duration::ZERO),
    );
    until_true(&db, &sleepers(2)).await;

    execute(&db, "select tailcar_outbox.tailcar_cancel_job(min(job_id)) from job").await;
    until_true(&db, &sleepers(1)).await;
    worker.stop().await;
    until_true(&db, &sleepers(0)).await;
}

#[testkit::test(OwnSchema, medium)]
async fn deferred_trigger_of_a_job_that_is_cancelled_or_given_back_ends_too(db: PgPool) {
    create_effect_with_slow_trigger(&db, 600).await;
    add(&db, Call {}, 2).await;
    let worker = Worker::new(pool(&db, 4), || Pipeline::new().transaction(write_effect));
    let worker = Running::spawn(worker.grace(Duration::ZERO));
    until_true(&db, &sleepers(2)).await;

    execute(&db, "select tailcar_outbox.tailcar_cancel_job(min(job_id)) from job").await;
    until_true(&db, &sleepers(1)).await;
    worker.stop().await;

    until_true(&db, &sleepers(0)).await;
    assert_eq!(
        text(&db, "select status || attempt_count from jobs where finished_at is null").await,
        "RETRY0"
    );
    assert_eq!(text(&db, "select count(*) from effect").await, "0");
}

#[testkit::test(OwnSchema)]
async fn call_that_is_stopped_never_starts_again_if_it_has_one_attempt(db: PgPool) {
    add(&db, Once {}, 1).await;
    add(&db, Call {}, 1).await;
    let service = Service::silent();
    let (calls, once) = (service.pipeline(), Arc::clone(&service));
    let pipeline = || calls().external(async move |_: Job<Once>| once.call().await);
    let worker = Running::spawn(Worker::new(pool(&db, 3), pipeline).grace(Duration::ZERO));
    service.until_called(2).await;

    worker.stop().await;

    let ends = "select string_agg(concat_ws(' ', job_type, status, attempt_count), ', ' order by job_type) from jobs";
    assert_eq!(text(&db, ends).await, "call RETRY 0, once DEAD 1");
}

#[tokio::test]
async fn worker_waits_for_its_database_until_it_is_stopped() {
    let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let nowhere = PgPoolOptions::new().acquire_timeout(Duration::from_millis(50));
    let nowhere = nowhere.connect_lazy(&format!("postgres://{closed}/none")).unwrap();

    let worker = Running::spawn(Worker::new(nowhere, Service::quick().pipeline()));

    worker.until_health("503 starting: ").await;
    assert!(get(&worker.router, "/pipeline/metrics").await.contains("tailcar_worker_up 0"));
    worker.stop().await;
}
