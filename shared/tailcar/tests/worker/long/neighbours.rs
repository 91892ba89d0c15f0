//! A job that is slow, blocks its thread or kills its process, and what that costs the others.

use std::future::pending;

use sqlx::PgConnection;
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::worker::fixtures::*;

#[derive(Clone, Serialize, Deserialize)]
struct Poison {}

impl Payload for Poison {
    const TYPE: JobType = JobType::new("poison").max_attempts(4);
}

#[testkit::test(OwnSchema)]
async fn stuck_transactions_leave_a_place_to_another_destination_and_their_backlog_to_other_workers(
    db: PgPool,
) {
    add(&db, Call {}, 4).await;
    let service = Service::silent();
    let slow = Arc::clone(&service);
    let jobs = || {
        Pipeline::new()
            .transaction(async move |_: &mut PgConnection, _: Job<Call>| slow.call().await)
            .transaction(async |_: &mut PgConnection, _: Job<Once>| anyhow::Ok(()))
    };
    let worker = Running::spawn(Worker::new(pool(&db, 6), jobs).lease(Duration::from_hours(1)));
    let not_stuck = r#"tailcar_worker_stuck_seconds{destination="calls"} 0"#;
    service.until_called(2).await;
    until(async || !get(&worker.router, "/pipeline/metrics").await.contains(not_stuck)).await;

    add(&db, Call {}, 5).await;
    add(&db, Once {}, 1).await;

    until_true(&db, "select status = 'SUCCEEDED' from jobs where job_type = 'once'").await;
    sleep(LEASE).await;
    assert_eq!(text(&db, "select count(*) from jobs where status = 'PENDING'").await, "7");
    service.answer();
    until_true(&db, ALL_DONE).await;
    worker.stop().await;
}

#[testkit::test(OwnSchema)]
async fn urgent_job_runs_on_its_reserved_connection_while_slow_destinations_hold_all_others(db: PgPool) {
    add(&db, Call {}, 4).await;
    add(&db, Poison {}, 4).await;
    let service = Service::silent();
    let jobs = || {
        let (first, second) = (Arc::clone(&service), Arc::clone(&service));
        || {
            Pipeline::new()
                .transaction(async move |_: &mut PgConnection, _: Job<Call>| first.call().await)
                .transaction(async move |_: &mut PgConnection, _: Job<Poison>| second.call().await)
                .transaction(async |_: &mut PgConnection, _: Job<Once>| anyhow::Ok(()))
                .reserve("once", 1)
        }
    };
    let refused = Worker::new(pool(&db, 3), jobs()).run_until(pending::<()>()).await.unwrap_err();
    assert!(format!("{:#}", anyhow::Error::from(refused)).contains("need 2 connections for transactions"));
    let worker = Running::spawn(Worker::new(pool(&db, 4), jobs()));
    service.until_called(1).await;
    sleep(LEASE).await;

    add(&db, Once {}, 1).await;

    until_true(&db, "select status = 'SUCCEEDED' from jobs where job_type = 'once'").await;
    assert_eq!(service.calls(), 1);
    service.answer();
    until_true(&db, ALL_DONE).await;
    worker.stop().await;
}

#[testkit::test(OwnSchema)]
async fn job_that_kills_its_worker_costs_each_other_two_attempts_at_most_and_is_named(db: PgPool) {
    add(&db, Call {}, 3).await;
    add(&db, Poison {}, 1).await;
    let restart_after_each_crash = async {
        loop {
            let crashed = Arc::new(Notify::new());
            let crash = Arc::clone(&crashed);
            let poison = async move |_: Job<Poison>| {
                sleep(LEASE).await;
                crash.notify_one();
                pending::<anyhow::Result<()>>().await
            };
            let good = async |_: Job<Call>| {
                sleep(3 * LEASE).await;
                anyhow::Ok(())
            };
            let worker = Worker::new(pool(&db, 4), move || Pipeline::new().external(good).external(poison));
            tokio::select! {
                ended = worker.lease(LEASE).run_until(pending::<()>()) => ended.unwrap(),
                () = crashed.notified() => {}
            }
        }
    };
    let all_ended = "select bool_and(finished_at is not null) and bool_or(last_error ~ '^it kills its process') from jobs";

    tokio::select! {
        () = restart_after_each_crash => {}
        () = until_true(&db, all_ended) => {}
    }

    let spared =
        "select count(*) from jobs where job_type = 'call' and status = 'SUCCEEDED' and attempt_count <= 3";
    assert_eq!(text(&db, spared).await, "3");
}

/// A job with attempts to spare, in the destination of [`Once`].
#[derive(serde::Serialize, serde::Deserialize)]
struct Ordinary {}

impl tailcar::Payload for Ordinary {
    const TYPE: tailcar::JobType = tailcar::JobType::new("ordinary").destination("once");
}

#[testkit::test(OwnSchema)]
async fn suspect_holds_back_a_last_attempt_for_ten_leases_another_suspect_for_longer_and_no_other_job(
    db: PgPool,
) {
    add(&db, Call {}, 2).await;
    let crash = "update outbox set status = 'CLAIMED', attempt_count = attempt_count + 1, claimed_by = gen_random_uuid(),
                                lease_until = now();";
    execute(&db, &crash.repeat(2)).await;
    let service = Service::silent();
    let calls = service.pipeline();
    let jobs = || {
        calls()
            .external(async |_: Job<Once>| anyhow::Ok(()))
            .external(async |_: Job<Ordinary>| anyhow::Ok(()))
    };
    let worker = Running::spawn(Worker::new(pool(&db, 4), jobs).lease(LEASE).grace(Duration::ZERO));
    service.until_called(1).await;

    add(&db, Once {}, 10).await;
    execute(&db, "select tailcar_enqueue_job('ordinary', key => 'ordinary', destination => 'once')").await;

    until_true(&db, "select bool_and(status = 'SUCCEEDED') from jobs where job_type = 'once'").await;
    worker.stop().await;
    let unhindered = "select job_key from jobs where finished_at < (select max(failed_at) + interval '10 s' from job_failure)";
    assert_eq!((text(&db, unhindered).await.as_str(), service.calls()), ("ordinary", 1));
}

#[testkit::test(OwnSchema)]
async fn job_that_waits_behind_a_blocking_handler_is_not_taken_over(db: PgPool) {
    add(&db, Call {}, 2).await;
    let (other, (blocks, has_begun)) = (Service::quick(), std::sync::mpsc::channel());
    let ((stop, stopping), options, jobs) =
        (oneshot::channel::<()>(), db.connect_options(), other.pipeline());
    let rival = std::thread::spawn(move || {
        has_begun.recv().unwrap();
        tokio::runtime::Runtime::new().unwrap().block_on(async {
            Worker::new(PgPool::connect_lazy_with((*options).clone()), jobs)
                .lease(2 * LEASE)
                .run_until(stopping)
                .await
        })
    });
    let block = async move |_: Job<Call>| {
        blocks.send(())?;
        std::thread::sleep(5 * LEASE);
        anyhow::Ok(())
    };
    let worker =
        Running::spawn(Worker::new(pool(&db, 3), || Pipeline::new().external(block)).lease(2 * LEASE));

    until_true(&db, ALL_DONE).await;

    worker.stop().await;
    drop(stop);
    rival.join().unwrap().unwrap();
    assert_eq!(other.calls(), 0);
}

#[testkit::test(OwnSchema)]
async fn apply_that_never_gets_its_lock_is_given_back(db: PgPool) {
    struct Locked;
    impl tailcar::Handler for Locked {
        type Payload = Call;
        type Prepared = ();

        fn job_type(&self) -> JobType {
            Call::TYPE
        }

        async fn prepare(&self, _: &Job<Call>) -> Result<(), Failure> {
            Ok(())
        }

        async fn apply(&self, tx: &mut PgConnection, _: &Job<Call>, (): ()) -> Result<(), Failure> {
            Ok(sqlx::query("do 'begin raise lock_not_available; end'").execute(tx).await.map(drop)?)
        }
    }
    add(&db, Call {}, 1).await;
    let worker = Running::spawn(Worker::new(pool(&db, 3), || Pipeline::new().handler(Locked)).lease(LEASE));

    until_true(&db, "select blocked_count > 0 from tailcar_job_detail").await;

    worker.stop().await;
    assert_eq!(text(&db, "select attempt_count from jobs").await, "0");
}
