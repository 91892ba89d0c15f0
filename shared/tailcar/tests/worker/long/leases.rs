//! Jobs that last longer than their lease, and claims that are lost.

use sqlx::PgConnection;
use tailcar::{FinishMode, Handler, Isolation};

use crate::worker::fixtures::*;

const ATTEMPTS: &str = "select attempt_count from jobs";

#[testkit::test(OwnSchema)]
async fn job_that_lasts_many_leases_runs_once_although_its_pool_is_exhausted(db: PgPool) {
    add(&db, Call {}, 1).await;
    let (service, exhausted) = (Service::silent(), pool(&db, 3));
    let first = Running::spawn(Worker::new(exhausted.clone(), service.pipeline()).lease(LEASE));
    service.until_called(1).await;
    let rival = Running::spawn(service.worker(&db).lease(LEASE));
    let taken = futures::future::try_join_all((0..3).map(|_| exhausted.acquire())).await.unwrap();

    until_three_leases_have_passed(&db).await;

    drop(taken);
    service.answer();
    until_true(&db, ALL_DONE).await;
    tokio::join!(first.stop(), rival.stop());
    assert_eq!((service.calls(), text(&db, ATTEMPTS).await), (1, "1".to_owned()));
}

#[testkit::test(OwnSchema)]
async fn lease_is_renewed_while_a_handler_blocks_the_only_thread(db: PgPool) {
    add(&db, Call {}, 1).await;
    let (own, left) = (pool(&db, 1), Arc::new(std::sync::OnceLock::new()));
    let seen = Arc::clone(&left);
    let block = async move |_: Job<Call>| {
        std::thread::sleep(3 * LEASE);
        let query = sqlx::query_scalar::<_, bool>(
            "select lease_until > created_at + interval '3 s' from tailcar_job_detail",
        );
        seen.set(query.fetch_one(&own).await?).unwrap();
        anyhow::Ok(())
    };
    let worker = Running::spawn(Worker::new(pool(&db, 3), || Pipeline::new().external(block)).lease(LEASE));

    until_true(&db, ALL_DONE).await;

    worker.stop().await;
    assert_eq!(left.get(), Some(&true));
}

struct Slow {
    mode: FinishMode,
    preparing: Arc<Service>,
    applying: Arc<Service>,
}

impl Handler for Slow {
    type Payload = Call;
    type Prepared = ();

    fn job_type(&self) -> JobType {
        Call::TYPE
    }

    fn finish_mode(&self) -> FinishMode {
        self.mode
    }

    async fn prepare(&self, _: &Job<Call>) -> Result<(), Failure> {
        self.preparing.call().await?;
        Ok(())
    }

    async fn apply(&self, tx: &mut PgConnection, _: &Job<Call>, (): ()) -> Result<(), Failure> {
        self.applying.call().await?;
        sqlx::query("select pg_sleep(2.5)").execute(tx).await?;
        Ok(())
    }
}

#[testkit::test(OwnSchema)]
async fn transaction_that_lasts_several_leases_runs_once_at_any_isolation(db: PgPool) {
    let own = FinishMode::own_transaction();
    for (mode, default) in [
        (own, "read committed"),
        (own.isolation(Isolation::RepeatableRead), "read committed"),
        (own, "serializable"),
    ] {
        add(&db, Call {}, 1).await;
        let (service, pool) = (Service::quick(), pool(&db, 4));
        pool.set_connect_options(
            (*db.connect_options()).clone().options([("default_transaction_isolation", default)]),
        );
        let slow = Slow { mode, preparing: Service::quick(), applying: Arc::clone(&service) };
        let worker = Running::spawn(Worker::new(pool, || Pipeline::new().handler(slow)).lease(LEASE));

        until_true(&db, ALL_DONE).await;

        worker.stop().await;
        assert_eq!(service.calls(), 1, "{mode:?} {default}");
    }
}

#[testkit::test(OwnSchema)]
async fn isolated_transaction_runs_once_although_its_job_was_locked_when_it_was_to_begin(db: PgPool) {
    add(&db, Call {}, 1).await;
    let (preparing, applying) = (Service::silent(), Service::quick());
    let mode = FinishMode::own_transaction().isolation(Isolation::RepeatableRead);
    let slow = Slow { mode, preparing: Arc::clone(&preparing), applying: Arc::clone(&applying) };
    let worker = Running::spawn(Worker::new(pool(&db, 4), || Pipeline::new().handler(slow)).lease(LEASE));
    preparing.until_called(1).await;
    let mut holder = db.begin().await.unwrap();
    sqlx::query("select from outbox for no key update").execute(&mut *holder).await.unwrap();

    preparing.answer();
    tokio::time::sleep(LEASE / 3).await;
    holder.rollback().await.unwrap();

    until_true(&db, ALL_DONE).await;
    worker.stop().await;
    assert_eq!(applying.calls(), 1);
}

#[testkit::test(OwnSchema)]
async fn cancellation_and_takeover_each_stop_the_handler(db: PgPool) {
    let service = Service::silent();
    let worker = Running::spawn(service.worker(&db));
    let losses = [
        "select tailcar_cancel_job(job_id) from job",
        "update outbox set claimed_by = gen_random_uuid(), lease_until = now() + interval '1 h' where status = 'CLAIMED'",
    ];
    for (number, loss) in (1..).zip(losses) {
        add(&db, Call {}, 1).await;
        service.until_called(number).await;

        execute(&db, loss).await;

        service.until_over(number).await;
    }
    worker.stop().await;
    assert_eq!(text(&db, "select string_agg(status, ' ' order by status) from jobs").await, "CLAIMED DEAD");
}

#[testkit::test(OwnSchema)]
async fn jobs_of_a_worker_that_has_vanished_all_run_again_side_by_side(db: PgPool) {
    add(&db, Call {}, 5).await;
    let (service, other) = (Service::silent(), Service::silent());
    let first = Running::spawn(service.worker(&db).lease(LEASE));
    service.until_called(5).await;
    let second = Running::spawn(other.worker(&db).lease(LEASE));

    first.task.abort();

    other.until_called(5).await;
    other.answer();
    until_true(&db, ALL_DONE).await;
    second.stop().await;
    assert_eq!(text(&db, "select bool_and(attempt_count = 2) from jobs").await, "true");
}

#[testkit::test(OwnSchema)]
async fn jobs_of_a_worker_that_has_vanished_overtake_a_backlog(db: PgPool) {
    add(&db, Call {}, 2_000).await;
    let service = Service::silent();
    let first = Running::spawn(service.worker(&db).lease(LEASE));
    service.until_called(10).await;
    first.task.abort();

    let slow = async |_: Job<Call>| {
        tokio::time::sleep(LEASE / 5).await;
        anyhow::Ok(())
    };
    let second =
        Running::spawn(Worker::new(pool(&db, 4), move || Pipeline::new().external(slow)).lease(LEASE));

    until_true(&db, "select count(*) >= 10 from jobs where attempt_count = 2").await;
    second.stop().await;
    assert_eq!(text(&db, "select count(*) > 500 from jobs where status = 'PENDING'").await, "true");
}

#[testkit::test(OwnSchema)]
async fn new_worker_shares_its_slots_between_crashed_jobs_and_a_backlog_of_long_ones(db: PgPool) {
    add(&db, Call {}, 100).await;
    let (service, other) = (Service::silent(), Service::silent());
    let first = Running::spawn(service.worker(&db).lease(LEASE));
    service.until_called(10).await;
    first.task.abort();
    until_true(&db, "select max(lease_until) < now() - interval '1 s' from outbox").await;

    let second = Running::spawn(other.worker(&db).lease(8 * LEASE));

    other.until_called(10).await;
    assert_eq!(text(&db, "select count(*) from jobs where attempt_count = 2").await, "5");
    other.answer();
    second.stop().await;
}
