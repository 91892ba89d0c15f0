//! A writer keeps jobs locked, or somebody locks their table. That holds up those jobs, and nothing else.

use sqlx::PgConnection;
use tailcar::Handler;
use tokio::time::timeout;

use crate::worker::fixtures::*;

const CANCEL_ALL: &str = "begin; select tailcar_cancel_job(job_id) from job";
const WAITING: &str =
    "select count(*) from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'";

/// Each job without a key fails its first attempt, once `service` has answered.
fn failing(service: &Arc<Service>) -> impl FnOnce() -> Pipeline + Send + use<> {
    let service = Arc::clone(service);
    move || {
        Pipeline::new().external(async move |job: Job<Call>| {
            service.call().await?;
            if job.key().is_none() && job.attempt() == 1 { Err(Failure::transient("503")) } else { Ok(()) }
        })
    }
}

#[testkit::test(OwnSchema)]
async fn locked_jobs_that_fail_keep_neither_connections_nor_slots_and_are_recorded_afterwards(db: PgPool) {
    add(&db, Call {}, 200).await;
    let (service, (network, pool)) = (Service::silent(), behind_network(&db).await);
    let worker = Running::spawn(Worker::new(pool, failing(&service)).concurrency("calls", 200));
    service.until_called(200).await;
    let writer = db.begin_with(CANCEL_ALL).await.unwrap();

    service.answer();
    execute(&db, "select tailcar_enqueue_job('call', key => 'next', destination => 'calls')").await;

    until_true(&db, "select status = 'SUCCEEDED' from jobs where job_key = 'next'").await;
    let statements = statements_a_second(&network).await;
    assert!(statements <= 20 + POLLS_AFTER_A_JOB, "{statements}");
    assert_eq!(text(&db, WAITING).await, "0");
    writer.rollback().await.unwrap();
    until_true(&db, ALL_DONE).await;
    worker.stop().await;
    assert_eq!(text(&db, "select count(*) from job_failure where error = '503'").await, "200");
}

#[testkit::test(OwnSchema)]
async fn due_jobs_that_are_locked_take_few_statements_and_run_after_a_rollback(db: PgPool) {
    add(&db, Call {}, 1_500).await;
    let writer = db.begin_with(CANCEL_ALL).await.unwrap();
    let (service, (network, pool)) = (Service::quick(), behind_network(&db).await);
    let worker = Running::spawn(Worker::new(pool, service.pipeline()));
    add(&db, Call {}, 1).await;
    service.until_called(1).await;

    let (until_next_job, statements) = (network.round_trips() / 3, statements_a_second(&network).await);

    // Taking the locked jobs ten at a time would need 150 exchanges, and their claims.
    assert!(until_next_job < 150 && statements <= 20 + POLLS_AFTER_A_JOB, "{until_next_job} {statements}");
    writer.rollback().await.unwrap();
    until_true(&db, ALL_DONE).await;
    worker.stop().await;
    assert_eq!(service.calls(), 1_501);
}

#[testkit::test(OwnSchema)]
async fn lease_that_ends_under_a_lock_stays_with_its_holder(db: PgPool) {
    add(&db, Call {}, 1).await;
    let (service, (network, pool), lease) = (Service::silent(), behind_network(&db).await, 6 * LEASE);
    let holder = Running::spawn(Worker::new(pool, service.pipeline()).lease(lease));
    service.until_called(1).await;
    let rival = Running::spawn(service.worker(&db).lease(lease));
    let writer = db.begin_with(CANCEL_ALL).await.unwrap();
    until_true(&db, "select lease_until < now() - interval '3 s' from tailcar_job_detail").await;

    network.go_down();
    writer.rollback().await.unwrap();
    until_true(&db, "select lease_until > now() - interval '3 s' from tailcar_job_detail").await;
    network.come_up();

    service.answer();
    until_true(&db, ALL_DONE).await;
    tokio::join!(holder.stop(), rival.stop());
    assert_eq!(text(&db, "select attempt_count from jobs").await, "1");
}

/// With more jobs, a busy machine could use up the time that a shutdown has.
#[testkit::test(OwnSchema)]
async fn shutdown_releases_many_jobs_in_a_few_statements(db: PgPool) {
    add(&db, Call {}, 100).await;
    let service = Service::silent();
    let worker = Running::spawn(service.worker(&db).concurrency("calls", 100).grace(Duration::ZERO));
    service.until_called(100).await;

    worker.stop().await;

    let released = "select (count(*), count(distinct xmin::text) <= 20) from outbox where (status, attempt_count) = ('RETRY', 0)";
    assert_eq!(text(&db, released).await, "(100,t)");
}

/// Makes its call, and then writes in the job's transaction.
struct Payout(Arc<Service>);

impl Handler for Payout {
    type Payload = Once;
    type Prepared = ();

    fn job_type(&self) -> JobType {
        Once::TYPE
    }

    async fn prepare(&self, _: &Job<Once>) -> Result<(), Failure> {
        self.0.call().await
    }

    async fn apply(&self, tx: &mut PgConnection, _: &Job<Once>, (): ()) -> Result<(), Failure> {
        Ok(sqlx::query("insert into effect default values").execute(tx).await.map(drop)?)
    }
}

mod needs_session {
    use super::*;

    #[testkit::test(OwnSchema)]
    async fn locked_table_leaves_the_service_its_pool_and_costs_no_job_an_attempt(db: PgPool) {
        execute(&db, "create table effect ()").await;
        add(&db, Call {}, 30).await;
        add(&db, Once {}, 1).await;
        let (service, shared) = (Service::silent(), pool(&db, 10));
        let (calls, payout) = (failing(&service), Payout(Arc::clone(&service)));
        let worker = Worker::new(shared.clone(), || calls().handler(payout));
        let worker = Running::spawn(worker.concurrency("calls", 30).lease(6 * LEASE));
        service.until_called(31).await;
        let lock = db.begin_with("begin; lock job").await.unwrap();

        service.answer();
        for path in ["/pipeline/metrics", "/pipeline/jobs"].repeat(6) {
            assert!(timeout(LEASE, get(&worker.router, path)).await.is_err(), "{path}");
            // Three statements of the worker, a renewal, a page and the payout's transaction.
            let waiting: u32 = text(&db, WAITING).await.parse().unwrap();
            assert!(waiting <= 6, "{waiting}");
            execute(&shared, "select").await;
        }

        lock.rollback().await.unwrap();
        until_true(&db, ALL_DONE).await;
        worker.stop().await;
        assert_eq!((service.calls(), text(&db, "select count(*) from effect").await.as_str()), (61, "1"));
    }
}

#[testkit::test(OwnSchema)]
async fn finish_statement_of_an_only_attempt_waits_for_a_lock_but_never_deadlocks_its_holder(db: PgPool) {
    execute(&db, "create table account as select 0 as paid").await;
    let (service, own) = (Service::silent(), pool(&db, 1));
    let slow = Arc::clone(&service);
    let pay = async move |job: Job<Once>| {
        let (finish, mut tx) = (job.finish_statement()?, own.begin().await?);
        sqlx::query("update account set paid = paid + 1").execute(&mut *tx).await?;
        slow.call().await?;
        sqlx::query(finish.sql).bind(finish.parameter).execute(&mut *tx).await?;
        anyhow::Ok(tx.commit().await?)
    };
    let worker = Running::spawn(Worker::new(pool(&db, 4), || Pipeline::new().external(pay)));
    let has_waited = "select count(*) = 1 from pg_stat_activity
                       where datname = current_database() and state = 'active' and query like 'select set_config%tailcar_finish%'
                         and query_start < now() - interval '500 ms'";

    for (round, holder_writes, end) in
        [(1, "select", "SUCCEEDED"), (2, "update account set paid = paid", "DEAD")]
    {
        execute(&db, "delete from job").await;
        add(&db, Once {}, 1).await;
        service.until_called(round).await;
        let mut holder = db.begin_with("begin; select from outbox for update").await.unwrap();
        service.answers.add_permits(1);
        until_true(&db, has_waited).await;
        sqlx::raw_sql(holder_writes).execute(&mut *holder).await.unwrap();
        holder.commit().await.unwrap();

        until_true(&db, &format!("select status = '{end}' from jobs")).await;
    }

    assert_eq!(text(&db, "select paid from account").await, "1");
    worker.stop().await;
}
