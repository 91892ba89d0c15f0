//! A type's timeout, and the signal that stops a handler's thread.

use sqlx::PgConnection;

use super::fixtures::*;

const BRIEF: Duration = Duration::from_millis(200);
const ERROR: &str = "it was stopped at its type's timeout of 200ms";

/// Computes on a thread until it is told to stop.
fn computing(service: &Arc<Service>) -> impl FnOnce() -> Pipeline + Send + use<> {
    let service = Arc::clone(service);
    let compute = async move |job: Job<Call>| -> anyhow::Result<()> {
        let (stop, (done, thread)) = (job.stop_signal(), oneshot::channel());
        std::thread::spawn(move || {
            service.begun.fetch_add(1, Ordering::SeqCst);
            while !stop.is_set() {
                std::thread::sleep(Duration::from_millis(10));
            }
            service.over.fetch_add(1, Ordering::SeqCst);
            done.send(())
        });
        thread.await?;
        anyhow::bail!("stopped")
    };
    || Pipeline::new().external(compute)
}

#[testkit::test(OwnSchema)]
async fn timeout_costs_an_attempt_stops_a_thread_and_keeps_no_rows_in_a_worker_or_a_batch(db: PgPool) {
    execute(&db, "create table effect ()").await;
    let hang = async |tx: &mut PgConnection, _: Job<Once>| {
        sqlx::query("insert into effect default values").execute(tx).await?;
        std::future::pending::<anyhow::Result<()>>().await
    };
    for is_worker in [false, true] {
        execute(&db, "delete from job; delete from job_failure").await;
        add(&db, Call {}, 1).await;
        add(&db, Once {}, 1).await;
        let service = Service::silent();
        let calls = computing(&service);
        let jobs = move || calls().transaction(hang).timeout("call", BRIEF).timeout("once", BRIEF);
        let failed = until_true(&db, "select count(distinct job_id) = 2 from job_failure");

        if is_worker {
            Worker::new(pool(&db, 4), jobs).run_until(failed).await.unwrap();
        } else {
            Box::pin(jobs().run_until(&pool(&db, 4), failed)).await.unwrap();
        }

        service.until_over(1).await;
        assert_eq!(text(&db, "select distinct error from job_failure").await, ERROR);
        assert_eq!(text(&db, "select count(*) from effect").await, "0");
    }
}

#[testkit::test(OwnSchema)]
async fn timeout_stops_a_deferred_trigger_too(db: PgPool) {
    create_effect_with_slow_trigger(&db, 600).await;
    add(&db, Call {}, 1).await;
    let jobs = || Pipeline::new().transaction(write_effect).timeout("call", BRIEF);

    let failed = until_true(&db, "select exists (select from job_failure)");
    Worker::new(pool(&db, 4), jobs).grace(Duration::ZERO).run_until(failed).await.unwrap();

    assert_eq!(text(&db, "select distinct error from job_failure").await, ERROR);
    assert_eq!(text(&db, "select count(*) from effect").await, "0");
}

#[testkit::test(OwnSchema, medium)]
async fn timeout_of_the_type_applies_unless_the_pipeline_overrides_it(db: PgPool) {
    #[derive(Clone, serde::Serialize, serde::Deserialize)]
    struct Brief {}

    impl tailcar::Payload for Brief {
        const TYPE: tailcar::JobType = tailcar::JobType::new("brief").max_attempts(1).timeout(BRIEF);
    }

    let hang = async |_: Job<Brief>| std::future::pending::<anyhow::Result<()>>().await;
    for (overriding, error) in [(None, ERROR.to_owned()), (Some(2 * BRIEF), ERROR.replace("200", "400"))] {
        execute(&db, "delete from job; delete from job_failure").await;
        add(&db, Brief {}, 1).await;
        let jobs = move || {
            overriding
                .into_iter()
                .fold(Pipeline::new().external(hang), |jobs, timeout| jobs.timeout("brief", timeout))
        };

        let failed = until_true(&db, "select exists (select from job_failure)");
        Worker::new(pool(&db, 4), jobs).run_until(failed).await.unwrap();

        assert_eq!(text(&db, "select distinct error from job_failure").await, error);
    }
}

#[testkit::test(OwnSchema, medium)]
async fn cancellation_and_shutdown_each_stop_a_thread_and_a_shutdown_costs_no_attempt(db: PgPool) {
    add(&db, Call {}, 2).await;
    let service = Service::silent();
    let worker = Running::spawn(Worker::new(pool(&db, 3), computing(&service)).grace(2 * PATIENCE));
    service.until_called(2).await;

    execute(&db, "select tailcar_cancel_job(min(job_id)) from job").await;
    service.until_over(1).await;
    worker.stop().await;

    assert_eq!(
        text(&db, "select status || attempt_count from jobs where finished_at is null").await,
        "RETRY0"
    );
}

#[testkit::test(OwnSchema)]
async fn signal_wakes_a_task_that_has_outlived_its_attempt(db: PgPool) {
    add(&db, Call {}, 1).await;
    let service = Service::quick();
    let woken = Arc::clone(&service);
    let detach = async move |job: Job<Call>| {
        let stop = job.stop_signal();
        anyhow::ensure!(!stop.is_set());
        tokio::spawn(async move { (stop.wait().await, woken.call().await) });
        Ok(())
    };

    Worker::new(pool(&db, 3), || Pipeline::new().external(detach))
        .run_until(service.until_called(1))
        .await
        .unwrap();

    assert_eq!(text(&db, ALL_DONE).await, "true");
}

#[testkit::test(OwnSchema)]
async fn hung_handler_dies_at_the_default_timeout_and_frees_its_slot_unless_its_type_states_none(db: PgPool) {
    #[derive(Clone, Serialize, Deserialize)]
    struct Long {}

    impl Payload for Long {
        const TYPE: JobType = JobType::new("long").no_timeout();
    }

    add(&db, Call {}, 2).await;
    add(&db, Once {}, 1).await;
    add(&db, Long {}, 1).await;
    let (calls, slow) = (Service::silent().pipeline(), Service::silent());
    let long = Arc::clone(&slow);
    let hang = async |_: &mut PgConnection, _: Job<Once>| std::future::pending::<anyhow::Result<()>>().await;
    let jobs = move || calls().transaction(hang).external(async move |_: Job<Long>| long.call().await);
    let worker =
        Running::spawn(Worker::new(pool(&db, 4), jobs).concurrency("calls", 1).default_timeout(BRIEF));

    slow.until_called(1).await;
    until_true(&db, "select count(*) = 3 from jobs where dead_reason = 'TIMEOUT' and attempt_count = 1")
        .await;
    slow.answer();
    until_true(&db, "select status = 'SUCCEEDED' and attempt_count = 1 from jobs where job_type = 'long'")
        .await;
    worker.stop().await;

    let error = text(&db, "select distinct last_error from jobs where status = 'DEAD'").await;
    assert!(error.contains("default timeout of 200ms: state a timeout"), "{error}");
}

#[testkit::test(OwnSchema)]
async fn handler_that_leaves_its_loop_at_a_shutdown_commits_nothing_and_keeps_its_attempt(db: PgPool) {
    execute(&db, "create table exported ()").await;
    add(&db, Call {}, 1).await;
    let service = Service::quick();
    let began = Arc::clone(&service);
    let export = async move |tx: &mut PgConnection, job: Job<Call>| {
        sqlx::query("insert into exported default values").execute(tx).await?;
        began.call().await?;
        job.stop_signal().wait().await;
        anyhow::Ok(())
    };
    let worker = Worker::new(pool(&db, 3), || Pipeline::new().transaction(export)).grace(PATIENCE);

    worker.run_until(service.until_called(1)).await.unwrap();

    assert_eq!(text(&db, "select status || attempt_count from jobs").await, "RETRY0");
    assert_eq!(text(&db, "select count(*) from exported").await, "0");
}

#[testkit::test(OwnSchema, medium)]
async fn late_handler_succeeds_unless_it_has_seen_its_stop_signal_in_a_worker_or_a_batch(db: PgPool) {
    // It blocks its thread, so that it is not dropped at its timeout.
    let late = async |job: Job<Once>| {
        let stop = job.stop_signal();
        std::thread::sleep(2 * BRIEF);
        anyhow::ensure!(job.key() == Some("complete") || stop.is_set());
        Ok(())
    };
    for is_worker in [false, true] {
        execute(&db, "delete from job; select tailcar_enqueue_job('once', '{}', unnest(array['complete', 'gives up']))").await;
        let jobs = move || Pipeline::new().external(late).timeout("once", BRIEF);
        let finished = until_true(&db, "select bool_and(finished_at is not null) from jobs");

        if is_worker {
            Worker::new(pool(&db, 4), jobs).run_until(finished).await.unwrap();
        } else {
            Box::pin(jobs().run_until(&pool(&db, 4), finished)).await.unwrap();
        }

        let ends = "select string_agg(concat_ws(' ', status, last_error), ', ' order by job_key) from jobs";
        assert_eq!(text(&db, ends).await, format!("SUCCEEDED, DEAD {ERROR}"));
    }
}
