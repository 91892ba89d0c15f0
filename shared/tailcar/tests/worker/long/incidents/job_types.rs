//! Job types that fail, hang or have no handler.

use super::*;

/// Shares its destination with [`Call`].
#[derive(Clone, Serialize, Deserialize)]
struct Reset {}

impl Payload for Reset {
    const TYPE: JobType = JobType::new("<reset>").destination("calls").max_attempts(50);
}

fn with_resets(service: &Arc<Service>, db: &PgPool) -> Worker {
    let calls = service.pipeline();
    let reset = async |_: Job<Reset>| Err::<(), _>(Failure::transient("KeyError: '<name>'\n  in mail.py"));
    Worker::new(pool(db, 4), move || calls().external(reset))
}

fn with_working_resets(db: &PgPool) -> Worker {
    let calls = Service::quick().pipeline();
    Worker::new(pool(db, 4), move || calls().external(async |_: Job<Reset>| anyhow::Ok(())))
}

/// Makes each claim from now on look as if it had been made so many minutes earlier.
async fn backdate_claims(db: &PgPool, minutes: u32) {
    let earlier = format!(
        "select replace(pg_get_functiondef('tailcar_claim_token'::regproc), 'now()', $$now() - interval '{minutes} min'$$)"
    );
    execute(db, &text(db, &earlier).await).await;
}

#[testkit::test(OwnSchema)]
async fn type_that_fails_among_good_ones_is_named_with_its_error_and_fires_the_alarm(db: PgPool) {
    let worker = Running::spawn(with_resets(&Service::quick(), &db));
    add(&db, Call {}, 100).await;
    until_true(&db, ALL_DONE).await;
    throughput::record(&db).await.unwrap();

    add(&db, Reset {}, 5).await;

    let problem = expect_problem(&db, &["failing: <reset> is failing: ", ": \"KeyError: '<name>'\""]).await;
    assert!(!problem.contains("pause the destination") && !problem.contains("mail.py"), "{problem}");
    let metrics = get(&worker.router, "/pipeline/metrics").await;
    for line in [
        "tailcar_failing{destination=\"calls\"} 1\n",
        "tailcar_worker_type_attempts_total{destination=\"calls\",job_type=\"call\",outcome=\"done\"} 100\n",
        "tailcar_worker_attempt_seconds_bucket{destination=\"calls\",job_type=\"call\",le=\"+Inf\"} 100\n",
    ] {
        assert!(metrics.contains(line), "{line} in {metrics}");
    }
    throughput::record(&db).await.unwrap();
    for path in ["/pipeline", "/pipeline/types", "/pipeline/types?job_type=%3Creset%3E&hours=168"] {
        let page = get(&worker.router, path).await;
        assert!(
            page.contains("&lt;reset&gt;") && !page.contains("<reset>") && !page.contains("<name>"),
            "{page}"
        );
    }
    worker.stop().await;
}

#[testkit::test(OwnSchema)]
async fn type_with_long_backoffs_stays_failing_between_its_attempts(db: PgPool) {
    let worker = Running::spawn(with_resets(&Service::quick(), &db));
    add(&db, Reset {}, 5).await;
    until_true(&db, "select bool_and(status = 'RETRY') from jobs").await;
    worker.stop().await;
    execute(&db, "update outbox set next_attempt_at = now() + interval '1 hour'").await;
    execute(&db, "update job_failure set failed_at = failed_at - interval '10 min'").await;
    execute(&db, "truncate tailcar_throughput, tailcar_type_throughput").await;

    throughput::record(&db).await.unwrap();

    let problem =
        expect_problem(&db, &["failing: <reset> is failing in calls", "KeyError", "run the job now"]).await;

    let worker = Running::spawn(with_working_resets(&db));
    act(&db, "run_now", "true").await;
    until_true(&db, ALL_DONE).await;
    expect_cure(&db, "failing", &problem).await;
    worker.stop().await;
}

#[testkit::test(OwnSchema)]
async fn only_job_of_a_type_that_fails_beside_good_types_is_a_problem_after_a_quarter_of_an_hour(db: PgPool) {
    let worker = Running::spawn(with_resets(&Service::quick(), &db));
    add(&db, Call {}, 50).await;
    until_true(&db, ALL_DONE).await;
    add(&db, Reset {}, 1).await;
    let retry_now = "update outbox set next_attempt_at = now(), send_at = now() where status = 'RETRY'";
    until(async || {
        execute(&db, retry_now).await;
        text(&db, "select count(*) >= 6 from job_failure").await == "true"
    })
    .await;
    add(&db, Call {}, 50).await;
    until_true(&db, "select count(*) = 1 from jobs where finished_at is null").await;
    assert_healthy(&db).await;

    execute(&db, HAVE_WAITED).await;
    let problem = expect_problem(&db, &["failing: <reset> is failing in calls", "KeyError"]).await;
    assert!(!problem.contains("pause"), "{problem}");
    assert!(metric(&worker, "longest_wait_seconds").await >= 1_200);
    until(async || metric(&worker, "queue_latency_seconds").await == 0).await;

    execute(&db, "update outbox set max_attempts = attempt_count + 1").await;
    until(async || {
        execute(&db, retry_now).await;
        text(&db, "select bool_or(status = 'DEAD') from jobs").await == "true"
    })
    .await;

    expect_problem(&db, &["dead_jobs: 1 dead job in calls, of type <reset>"]).await;
    worker.stop().await;
}

#[testkit::test(OwnSchema)]
async fn type_without_a_handler_is_a_problem_once_a_deploy_should_be_over(db: PgPool) {
    let worker = Running::spawn(Service::quick().worker(&db));
    add(&db, Reset {}, 2).await;
    until_true(&db, "select bool_and(status = 'RETRY') from jobs").await;
    assert_healthy(&db).await;

    execute(&db, HAVE_WAITED).await;

    let problem = expect_problem(&db, &["no_handler: calls has no handler for type <reset>"]).await;

    let worker = deploy(worker, with_working_resets(&db)).await;
    until_true(&db, ALL_DONE).await;
    expect_cure(&db, "no_handler", &problem).await;
    worker.stop().await;
}

#[testkit::test(OwnSchema)]
async fn jobs_that_a_release_cannot_read_run_after_a_rollback(db: PgPool) {
    #[derive(Serialize, Deserialize)]
    struct ChangedCall {
        number: String,
    }
    impl Payload for ChangedCall {
        const TYPE: JobType = Call::TYPE;
    }
    let changed = || Pipeline::new().external(async |_: Job<ChangedCall>| anyhow::Ok(()));
    let worker = Running::spawn(Worker::new(pool(&db, 4), changed));
    add(&db, Call {}, 2).await;
    until_true(&db, "select bool_and(status = 'RETRY') from jobs").await;
    execute(&db, HAVE_WAITED).await;

    let problem = expect_problem(&db, &["missing field `number`", "older or newer"]).await;

    let worker = deploy(worker, Service::quick().worker(&db)).await;
    until_true(&db, ALL_DONE).await;
    expect_cure(&db, "bad_payload", &problem).await;
    worker.stop().await;
}

#[testkit::test(OwnSchema)]
async fn job_that_runs_far_longer_than_its_type_is_named_with_its_time_and_its_worker(db: PgPool) {
    let service = Service::silent();
    service.answers.add_permits(10);
    let worker = Running::spawn(service.worker(&db).grace(Duration::ZERO));
    add(&db, Call {}, 10).await;
    until_true(&db, ALL_DONE).await;
    assert_healthy(&db).await;

    backdate_claims(&db, 3).await;
    add(&db, Call {}, 1).await;
    until_true(&db, "select job_ids <> '{}' from tailcar_worker").await;

    let id = text(&db, "select job_id from jobs where finished_at is null").await;
    let summary = format!("long_running: The call job {id:.12} has been running for 3 min");
    let process = format!("(process {})", std::process::id());
    let problem = expect_problem(&db, &[&summary, &process, "cancel it", "redrive it by its id"]).await;
    let page = get(&worker.router, &format!("/pipeline/jobs/{id}")).await;
    assert!(page.contains("Attempt 1 started") && page.contains(&process), "{page}");

    act(&db, "cancel", "finished_at is null").await;
    expect_cure(&db, "long_running", &problem).await;
    service.until_over(11).await;
    service.answer();
    act(&db, "redrive", "status = 'DEAD'").await;
    until_true(&db, ALL_DONE).await;
    worker.stop().await;
}

#[testkit::test(OwnSchema)]
async fn jobs_of_an_hour_are_healthy_from_the_first_on(db: PgPool) {
    backdate_claims(&db, 60).await;
    let service = Service::silent();
    let worker = Running::spawn(service.worker(&db).grace(Duration::ZERO));

    for round in 1..=2 {
        add(&db, Call {}, 10).await;
        service.until_called(10 * round).await;
        execute(&db, "update outbox set enqueued_at = now() - interval '1 hour'").await;
        assert_healthy(&db).await;
        service.answers.add_permits(10);
        until_true(&db, ALL_DONE).await;
    }

    assert_eq!(text(&db, "select min(ran_ms) / 60000 from jobs").await, "60");
    worker.stop().await;
}
