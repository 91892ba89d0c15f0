//! Incidents and healthy days of real workers, and what the verdict says about each. Minutes pass by moving timestamps.

use serde_json::Value;
use tailcar::Limit;
use tailcar::monitor::throughput;

use crate::*;

/// Shares its destination with [`Call`].
#[derive(Clone, Serialize, Deserialize)]
struct Reset {}

impl Payload for Reset {
    const TYPE: JobType = JobType::new("<reset>").destination("calls").max_attempts(50);
}

/// Its ticks are worthless after a second.
#[derive(Clone, Serialize, Deserialize)]
struct Report {}

impl Payload for Report {
    const TYPE: JobType = JobType::new("report").max_age(Duration::from_secs(1));
}

const YEARLY: &str = "0 3 1 7 *";
const A_MINUTE_PASSES: &str = "update tailcar_backlog set measured_at = measured_at - interval '1 min'";
const HAVE_WAITED: &str = "update job set enqueued_at = enqueued_at - interval '20 min'";

async fn json(db: &PgPool, path: &str) -> Value {
    let response = get(&tailcar::api::direct(db.clone()), path).await;
    serde_json::from_str(response.strip_prefix("200 ").expect(&response)).unwrap()
}

/// Each as `kind: summary | advice`.
async fn problems(db: &PgPool) -> Vec<String> {
    let line = |problem: &Value| {
        let [kind, summary, advice] =
            ["kind", "summary", "advice"].map(|field| problem[field].as_str().unwrap());
        format!("{kind}: {summary} | {advice}")
    };
    json(db, "/v1/pipeline").await["problems"].as_array().unwrap().iter().map(line).collect()
}

/// Waits until there is a problem, and asserts that it is the only one and has all `words`.
async fn expect_problem(db: &PgPool, words: &[&str]) -> String {
    println!("waiting for {words:?}");
    let first = std::cell::RefCell::new(Vec::new());
    until(async || {
        first.replace(problems(db).await);
        !first.borrow().is_empty()
    })
    .await;
    let mut problems = first.into_inner();
    assert!(problems.len() == 1 && words.iter().all(|part| problems[0].contains(part)), "{problems:?}");
    problems.remove(0)
}

async fn assert_healthy(db: &PgPool) {
    throughput::record(db).await.unwrap();
    assert_eq!(problems(db).await, [""; 0]);
}

async fn kill(worker: Running) {
    worker.task.abort();
    worker.task.await.unwrap_err();
}

/// Makes each claim from now on look as if it had been made so many minutes earlier.
async fn backdate_claims(db: &PgPool, minutes: u32) {
    let earlier = format!(
        "select replace(pg_get_functiondef('tailcar_claim_token'::regproc), 'now()', $$now() - interval '{minutes} min'$$)"
    );
    execute(db, &text(db, &earlier).await).await;
}

fn with_resets(service: &Arc<Service>, db: &PgPool) -> Worker {
    let calls = service.pipeline();
    let reset = async |_: Job<Reset>| Err::<(), _>(Failure::transient("KeyError: '<name>'\n  in mail.py"));
    Worker::new(pool(db, 4), move || calls().external(reset))
}

#[sqlx::test(migrator = "testkit::MIGRATOR")]
async fn killed_worker_is_named_and_its_jobs_are_not_taken_for_hanging(db: PgPool) {
    add(&db, Call {}, 3).await;
    execute(&db, HAVE_WAITED).await;
    let service = Service::silent();
    let worker = Running::spawn(service.worker(&db).concurrency("calls", 2).lease(LEASE));
    until_true(&db, "select running = 2 from tailcar_worker").await;

    kill(worker).await;
    until_true(
        &db,
        "select max(lease_until) < now() and max(seen_at) < now() - interval '1 s' from job, tailcar_worker",
    )
    .await;

    let process = format!("(process {}), was seen", std::process::id());
    let problem =
        expect_problem(&db, &["no_worker: No worker runs calls, and work has been due", &process]).await;
    assert!(!problem.contains("cancel"), "{problem}");
    assert_eq!(json(&db, "/v1/pipeline").await["destinations"][0]["lease_ended"], 2);
    assert_eq!(json(&db, "/v1/pipeline/jobs?state=running").await["jobs"][0]["lease_ended"], true);
    assert_eq!(json(&db, "/v1/pipeline/workers").await["workers"][0]["state"], "silent");

    service.answer();
    let next = Running::spawn(service.worker(&db).lease(LEASE));
    until_true(&db, ALL_DONE).await;
    assert_healthy(&db).await;
    next.stop().await;
}

#[sqlx::test(migrator = "testkit::MIGRATOR")]
async fn stopped_worker_is_missed_only_once_a_tick_is_due(db: PgPool) {
    let calls = Service::quick().pipeline();
    let worker = Running::spawn(Worker::new(pool(&db, 3), || calls().every(YEARLY, Call {})).lease(LEASE));
    until_true(&db, "select expressions is not null from tailcar_schedule, tailcar_worker").await;
    worker.stop().await;
    until_true(&db, "select has_stopped from tailcar_worker").await;
    assert_healthy(&db).await;

    execute(&db, "update tailcar_schedule set enqueued_until = now() - interval '367 days'").await;

    expect_problem(&db, &["no_worker: No worker runs calls, and a tick of call has been due", "), stopped "])
        .await;
    assert!(get(&tailcar::api::direct(db.clone()), "/pipeline/types").await.contains("not enqueued yet"));
}

#[sqlx::test(migrator = "testkit::MIGRATOR")]
async fn rolling_deploy_and_a_successor_without_a_row_leave_no_worker_missing(db: PgPool) {
    let service = Service::silent();
    let old = Running::spawn(service.worker(&db).lease(LEASE).grace(Duration::ZERO));
    let new = Running::spawn(service.worker(&db).concurrency("calls", 1).lease(Duration::from_secs(30)));
    until_true(&db, "select count(*) = 2 from tailcar_worker").await;
    old.stop().await;
    add(&db, Call {}, 5).await;
    execute(&db, "update job set enqueued_at = enqueued_at - interval '2 min'").await;
    service.until_called(1).await;
    assert_healthy(&db).await;

    // A worker of 0.1.2 writes no row.
    let no_row = "create function no_row() returns trigger language plpgsql as 'begin return null; end';
                  create trigger no_row before insert on tailcar_worker for each row execute function no_row();
                  delete from tailcar_worker where not has_stopped";
    execute(&db, no_row).await;
    assert_healthy(&db).await;
    service.answer();
    new.stop().await;
}

#[sqlx::test(migrator = "testkit::MIGRATOR")]
async fn type_that_fails_among_good_ones_is_named_with_its_error_and_fires_the_alarm(db: PgPool) {
    let worker = Running::spawn(with_resets(&Service::quick(), &db));
    add(&db, Call {}, 100).await;
    until_true(&db, ALL_DONE).await;
    throughput::record(&db).await.unwrap();

    add(&db, Reset {}, 5).await;

    let problem = expect_problem(&db, &["failing: <reset> is failing: ", "ago: KeyError: '<name>'"]).await;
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

#[sqlx::test(migrator = "testkit::MIGRATOR")]
async fn type_with_long_backoffs_stays_failing_between_its_attempts(db: PgPool) {
    let worker = Running::spawn(with_resets(&Service::quick(), &db));
    add(&db, Reset {}, 5).await;
    until_true(&db, "select bool_and(status = 'RETRY') from job").await;
    worker.stop().await;
    execute(&db, "update job set next_attempt_at = now() + interval '1 hour'").await;
    execute(&db, "update job_failure set failed_at = failed_at - interval '10 min'").await;
    execute(&db, "truncate tailcar_throughput, tailcar_type_throughput").await;

    throughput::record(&db).await.unwrap();

    expect_problem(&db, &["failing: <reset> is failing: ", "The most common error: KeyError"]).await;
}

#[sqlx::test(migrator = "testkit::MIGRATOR")]
async fn one_bad_job_among_good_ones_is_a_problem_only_once_it_is_dead(db: PgPool) {
    let worker = Running::spawn(with_resets(&Service::quick(), &db));
    add(&db, Call {}, 50).await;
    until_true(&db, ALL_DONE).await;
    add(&db, Reset {}, 1).await;
    execute(&db, HAVE_WAITED).await;
    let retry_now = "update job set next_attempt_at = now() where status = 'RETRY';
                     update outbox_event set next_attempt_at = now() where status = 'NEW'";
    until(async || {
        execute(&db, retry_now).await;
        text(&db, "select count(*) >= 6 from job_failure").await == "true"
    })
    .await;
    add(&db, Call {}, 50).await;
    until_true(&db, "select count(*) = 1 from job where finished_at is null").await;
    assert_healthy(&db).await;

    execute(&db, "update job set max_attempts = attempt_count + 1 where finished_at is null").await;
    until(async || {
        execute(&db, retry_now).await;
        text(&db, "select bool_or(status = 'DEAD') from job").await == "true"
    })
    .await;

    expect_problem(&db, &["dead_jobs: 1 dead job in calls, of the type <reset>"]).await;
    worker.stop().await;
}

#[sqlx::test(migrator = "testkit::MIGRATOR")]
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

    let id = text(&db, "select job_id from job where finished_at is null").await;
    let summary = format!("long_running: The call job {id:.12} has run for 3 min on ");
    let process = format!("(process {})", std::process::id());
    expect_problem(&db, &[&summary, &process]).await;
    let page = get(&worker.router, &format!("/pipeline/jobs/{id}")).await;
    assert!(page.contains("Attempt 1 started") && page.contains(&process), "{page}");
    worker.stop().await;
}

#[sqlx::test(migrator = "testkit::MIGRATOR")]
async fn jobs_of_an_hour_are_healthy_from_the_first_on(db: PgPool) {
    backdate_claims(&db, 60).await;
    let service = Service::silent();
    let worker = Running::spawn(service.worker(&db).grace(Duration::ZERO));

    for round in 1..=2 {
        add(&db, Call {}, 10).await;
        service.until_called(10 * round).await;
        execute(&db, "update job set enqueued_at = now() - interval '1 hour'").await;
        assert_healthy(&db).await;
        service.answers.add_permits(10);
        until_true(&db, ALL_DONE).await;
    }

    assert_eq!(text(&db, "select min(ran_ms) / 60000 from job").await, "60");
    worker.stop().await;
}

#[sqlx::test(migrator = "testkit::MIGRATOR")]
async fn backlog_is_a_problem_while_it_keeps_growing_and_none_while_it_drains(db: PgPool) {
    let service = Service::silent();
    let calls = service.pipeline();
    let jobs = || calls().limit("calls", Limit::concurrency(2));
    let worker = Running::spawn(Worker::new(pool(&db, 4), jobs).grace(Duration::ZERO));
    worker.until_health("200").await;
    let flood = "select count(tailcar_enqueue_in_group('<acme>', 'call')) from generate_series(1, 900);
                 select count(tailcar_enqueue_in_group('globex', 'call')) from generate_series(1, 100)";
    for _ in 0..4 {
        assert_eq!(problems(&db).await, [""; 0]);
        execute(&db, &format!("{flood}; {A_MINUTE_PASSES}")).await;
        throughput::record(&db).await.unwrap();
        until_true(&db, "select count(*) = 4 from job where status = 'CLAIMED'").await;
    }

    let summary = "growing: calls has a backlog of 4,000 jobs, growing by ";
    expect_problem(&db, &[summary, "100 % of its jobs are of the type call", "in the group \"<acme>\""])
        .await;
    let destination = json(&db, "/v1/pipeline").await["destinations"][0].take();
    assert!(destination["capped"].as_array().unwrap().contains(&"unfinished".into()), "{destination}");
    assert!(
        get(&worker.router, "/pipeline/metrics")
            .await
            .contains("tailcar_backlog_jobs{destination=\"calls\"} 4000\n")
    );
    assert!(!get(&worker.router, "/pipeline").await.contains("<acme>"));
    worker.stop().await;
}

#[sqlx::test(migrator = "testkit::MIGRATOR")]
async fn campaign_is_healthy_while_it_drains_and_behind_once_it_does_not(db: PgPool) {
    add(&db, Call {}, 200).await;
    execute(&db, HAVE_WAITED).await;
    let service = Service::silent();
    let worker = Running::spawn(service.worker(&db).grace(Duration::ZERO));
    let minute = async |jobs: usize, left: u32| {
        service.answers.add_permits(jobs);
        until_true(&db, &format!("select count(*) = {left} from job where finished_at is null")).await;
        execute(&db, A_MINUTE_PASSES).await;
        throughput::record(&db).await.unwrap();
    };

    for left in [180, 160, 140, 120] {
        minute(20, left).await;
    }
    assert_healthy(&db).await;
    assert!(get(&worker.router, "/pipeline").await.contains("a minute, and done in about "));

    minute(0, 120).await;
    expect_problem(&db, &["behind: calls is behind", "The backlog has 120 jobs"]).await;
    worker.stop().await;
}

#[sqlx::test(migrator = "testkit::MIGRATOR")]
async fn jobs_that_pile_up_behind_a_rate_are_healthy(db: PgPool) {
    let calls = Service::quick().pipeline();
    let jobs = || calls().limit("calls", Limit::destination_rate(5, Duration::from_hours(1)));
    let worker = Running::spawn(Worker::new(pool(&db, 4), jobs));
    worker.until_health("200").await;

    for _ in 0..6 {
        add(&db, Call {}, 100).await;
        until_true(&db, "select count(*) = 0 from job where finished_at is null and ready_at is null").await;
        execute(&db, &format!("{HAVE_WAITED}; {A_MINUTE_PASSES}")).await;
        assert_healthy(&db).await;
    }
    worker.stop().await;
}

#[sqlx::test(migrator = "testkit::MIGRATOR")]
async fn wait_behind_the_suspects_of_a_crash_is_shown_with_its_bound(db: PgPool) {
    add(&db, Call {}, 2).await;
    let crashed_twice = "update job set status = 'CLAIMED', attempt_count = 2, claimed_by = gen_random_uuid(), lease_until = now()";
    execute(&db, crashed_twice).await;
    let service = Service::silent();
    let worker = Running::spawn(service.worker(&db).lease(LEASE));
    until_true(&db, "select suspect_id is not null from tailcar_worker").await;

    let id = text(&db, "select left(job_id, 12) from job where attempt_count = 3").await;
    expect_problem(&db, &["suspects: Jobs on ", &id, "for at most 1 min"]).await;

    service.answer();
    until_true(&db, &format!("select ({ALL_DONE}) and suspect_id is null from tailcar_worker")).await;
    assert_healthy(&db).await;
    worker.stop().await;
}

#[sqlx::test(migrator = "testkit::MIGRATOR")]
async fn skipped_tick_and_expired_tick_each_name_their_schedule(db: PgPool) {
    execute(&db, "insert into tailcar_schedule values ('report', now() - interval '367 days')").await;
    let jobs = || Pipeline::new().external(async |_: Job<Report>| anyhow::Ok(())).every(YEARLY, Report {});
    let worker = Running::spawn(Worker::new(pool(&db, 3), jobs));

    expect_problem(
        &db,
        &["skipped_tick: The schedule `0 3 1 7 *` of report skipped its tick of ", "-07-01 03:00:00"],
    )
    .await;
    assert!(get(&worker.router, "/pipeline/types").await.contains(">skipped<"));
    execute(&db, "update tailcar_schedule set skipped_at = skipped_at - interval '1 day'").await;
    assert_healthy(&db).await;

    let late = "select tailcar_enqueue_job('report', key => 'cron:2020-07-01T03:00:00Z');
                update job set max_age = '1 s', enqueued_at = now() - interval '1 min'";
    execute(&db, late).await;
    expect_problem(&db, &["dead_jobs: ", "A tick of the schedule `0 3 1 7 *` of report has expired."]).await;
    worker.stop().await;
}

#[sqlx::test(migrator = "testkit::MIGRATOR")]
async fn migration_that_waits_for_its_lock_is_named_with_the_transaction_that_it_waits_for(db: PgPool) {
    let mut forgotten = db.begin_with("begin; select from job").await.unwrap();
    let pid: i32 = sqlx::query_scalar("select pg_backend_pid()").fetch_one(&mut *forgotten).await.unwrap();

    tokio::join!(execute(&db, "begin; lock job; commit"), async {
        until_true(&db, "select count(*) = 1 from pg_locks where relation = 'job'::regclass and not granted")
            .await;
        let response = get(&tailcar::api::direct(pool(&db, 2)), "/v1/pipeline").await;
        assert!(
            response.contains(&format!("wants to lock the table job and waits for process {pid} ")),
            "{response}"
        );
        forgotten.rollback().await.unwrap();
    });
}

#[sqlx::test(migrator = "testkit::MIGRATOR")]
async fn workers_that_die_one_after_another_are_a_problem_while_the_next_one_runs(db: PgPool) {
    let service = Service::quick();
    for killed in 1..=3 {
        assert_eq!(problems(&db).await, [""; 0]);
        let worker = Running::spawn(service.worker(&db).lease(LEASE));
        until_true(&db, &format!("select count(*) = {killed} from tailcar_worker")).await;
        kill(worker).await;
        until_true(&db, "select max(seen_at) < now() - interval '1 s' from tailcar_worker").await;
    }
    let next = Running::spawn(service.worker(&db));

    expect_problem(&db, &["crashing: 3 workers have started and died"]).await;

    execute(&db, "update tailcar_worker set started_at = started_at - interval '15 min'").await;
    assert_healthy(&db).await;
    next.stop().await;
}

#[sqlx::test(migrator = "testkit::MIGRATOR")]
async fn type_without_a_handler_is_a_problem_once_a_deploy_should_be_over(db: PgPool) {
    let worker = Running::spawn(Service::quick().worker(&db));
    add(&db, Reset {}, 2).await;
    until_true(&db, "select bool_and(status = 'RETRY') from job").await;
    assert_healthy(&db).await;

    execute(&db, HAVE_WAITED).await;

    expect_problem(&db, &["no_handler: calls has no handler for the type <reset>"]).await;
    worker.stop().await;
}

/// A pooler would have no connection left beside those that wait for the lock, and would keep sessions that may write.
mod needs_session {
    use super::*;

    #[sqlx::test(migrator = "testkit::MIGRATOR")]
    async fn holder_of_a_lock_on_the_outbox_is_named_although_the_pool_is_waiting_for_it(db: PgPool) {
        let service_pool = pool(&db, 3);
        let worker = Running::spawn(Worker::new(service_pool.clone(), Service::quick().pipeline()));
        worker.until_health("200").await;
        let mut holder = db.begin_with("begin; set local application_name = '<vacuum>'").await.unwrap();
        let pid: i32 = sqlx::query_scalar("select pg_backend_pid()").fetch_one(&mut *holder).await.unwrap();
        let named = format!("pg_terminate_backend({pid})");

        sqlx::raw_sql("lock job in share mode").execute(&mut *holder).await.unwrap();
        expect_problem(&db, &["locked: The outbox is locked", "\"<vacuum>\"", "the table job", &named]).await;

        // Asking for more while the worker waits would be a deadlock.
        sqlx::raw_sql("commit; begin; lock job").execute(&mut *holder).await.unwrap();
        let requests = futures::future::join_all([(); 3].map(|()| add(&service_pool, Call {}, 1)));
        tokio::join!(requests, async {
            for path in ["/pipeline", "/pipeline/jobs", "/v1/pipeline"] {
                let response = get(&worker.router, path).await;
                assert!(response.starts_with("503 ") && response.contains(&named), "{response}");
            }
            holder.rollback().await.unwrap();
        });

        until_true(&db, ALL_DONE).await;
        assert_healthy(&db).await;
        worker.stop().await;
    }

    #[sqlx::test(migrator = "testkit::MIGRATOR")]
    async fn read_only_database_is_named_in_place_of_its_silent_worker(db: PgPool) {
        add(&db, Call {}, 2).await;
        execute(&db, HAVE_WAITED).await;
        let worker = Running::spawn(Service::silent().worker(&db).concurrency("calls", 1).lease(LEASE));
        until_true(&db, "select running = 1 from tailcar_worker").await;
        kill(worker).await;
        until_true(&db, "select seen_at < now() - interval '1 s' from tailcar_worker").await;

        let name = text(&db, "select quote_ident(current_database())").await;
        execute(&db, &format!("alter database {name} set default_transaction_read_only = on")).await;

        expect_problem(&pool(&db, 2), &["database: The database is read-only"]).await;
    }
}
