//! The server goes silent, becomes a reader, or is away for longer than a lease. No worker dies.

use sqlx::PgConnection;
use tailcar::Limit;
use tokio::time::sleep;

use crate::worker::fixtures::*;

#[testkit::test(OwnSchema)]
async fn transactions_whose_server_goes_silent_run_again_and_keep_their_attempts(db: PgPool) {
    execute(&db, "create table pause as select 600 as seconds; create table effect ()").await;
    add(&db, Call {}, 3).await;
    let apply = async |tx: &mut PgConnection, _: Job<Call>| {
        sqlx::query("insert into effect select from pause, pg_sleep(seconds)").execute(tx).await.map(drop)
    };
    let (network, pool) = behind_network(&db).await;
    let worker = Running::spawn(Worker::new(pool, move || Pipeline::new().transaction(apply)));
    until_true(&db, &sleepers(3)).await;
    execute(&db, "update pause set seconds = 0").await;

    network.swallow();

    until_true(&db, ALL_DONE).await;
    worker.stop().await;
    assert_eq!(
        text(&db, "select (max(attempt_count), (select count(*) from effect)) from jobs").await,
        "(1,3)"
    );
}

#[testkit::test(OwnSchema)]
async fn handler_that_hangs_until_the_server_ends_its_transaction_loses_an_attempt(db: PgPool) {
    add(&db, Once {}, 1).await;
    let apply = async |tx: &mut PgConnection, _: Job<Once>| {
        sqlx::query("set local idle_in_transaction_session_timeout = 10").execute(tx).await?;
        std::future::pending::<anyhow::Result<()>>().await
    };
    let worker = Running::spawn(Worker::new(pool(&db, 3), move || Pipeline::new().transaction(apply)));

    until_true(&db, "select last_error is not null from jobs").await;

    worker.stop().await;
    assert_eq!(
        text(&db, "select (dead_reason, last_error ~ 'idle-in-transaction') from jobs").await,
        "(IDLE_TRANSACTION,t)"
    );
}

#[testkit::test(OwnSchema)]
async fn calls_that_end_in_an_outage_longer_than_the_lease_succeed_although_a_rival_is_back_first(
    db: PgPool,
) {
    let (service, lease) = (Service::silent(), 12 * LEASE);
    let worker = async || {
        let ((network, pool), service) = (behind_network(&db).await, Arc::clone(&service));
        let jobs = || Pipeline::new().external(async move |_: Job<Once>| service.call().await);
        let worker = Running::spawn(Worker::new(pool, jobs).lease(lease));
        worker.until_health("200").await;
        (network, worker)
    };
    record_ended_leases(&db).await;
    add(&db, Once {}, 3).await;
    let (of_holder, holder) = worker().await;
    service.until_called(3).await;
    let (of_rival, rival) = worker().await;
    sleep(lease / 2).await;
    of_holder.go_down();
    of_rival.go_down();
    service.answer();
    until_true(&db, "select bool_and(lease_until < now() - interval '4 s') from tailcar_job_detail").await;

    of_rival.come_up();
    until_true(&db, ALL_LEASES_FOUND_ENDED).await;
    of_holder.come_up();

    until_true(&db, "select bool_and(finished_at is not null) from jobs").await;
    tokio::join!(holder.stop(), rival.stop());
    assert_eq!((text(&db, ALL_DONE).await.as_str(), service.calls()), ("true", 3));
}

#[testkit::test(OwnSchema)]
async fn limit_of_a_deploy_holds_before_its_first_job_and_ends_with_its_last_worker(db: PgPool) {
    const IN_ORDER: &str = "select in_order from tailcar_limit";
    let service = Service::quick();
    let old = Running::spawn(service.worker(&db));
    old.until_health("200").await;

    for calls in [service.pipeline(), service.pipeline()] {
        let new = Running::spawn(Worker::new(pool(&db, 3), || calls().limit("calls", Limit::in_order())));
        new.until_health("200").await;
        assert_eq!(text(&db, IN_ORDER).await, "true");
        new.stop().await;
        until_true(&db, &format!("select not ({IN_ORDER})")).await;
    }
    old.stop().await;
}

mod needs_session {
    use super::*;

    /// Shadows the function by which a worker tells servers apart.
    const SERVER: &str = "
        create table public.server as select now() - interval '1 day' as started_at;
        create function public.pg_postmaster_start_time() returns timestamptz language sql as 'table public.server'";

    #[testkit::test(OwnSchema)]
    async fn new_server_stops_only_handlers_that_took_the_finish_statement_before_and_still_run_three_leases_later(
        db: PgPool,
    ) {
        execute(&db, SERVER).await;
        let (service, shadowed) = (Service::silent(), pool(&db, 4));
        shadowed.set_connect_options(
            (*db.connect_options()).clone().options([("search_path", "public,pg_catalog")]),
        );
        let (slow, own) = (Arc::clone(&service), pool(&db, 2));
        let handler = async move |job: Job<Call>| {
            let finish = (job.key() != Some("plain")).then(|| job.finish_statement()).transpose()?;
            slow.call().await?;
            if let Some(finish) = finish {
                sqlx::query(finish.sql).bind(finish.parameter).execute(&own).await?;
            }
            anyhow::Ok(())
        };
        let worker = Running::spawn(Worker::new(shadowed, || Pipeline::new().external(handler)).lease(LEASE));
        let enqueue = async |key, attempts| {
            let arguments = format!("key => '{key}', destination => 'calls', max_attempts => {attempts}");
            execute(&db, &format!("select tailcar_enqueue_job('call', {arguments})")).await;
        };
        tokio::join!(enqueue("hangs", 8), enqueue("plain", 8), enqueue("only", 1));
        service.until_called(3).await;

        execute(&db, "update server set started_at = now()").await;
        until_true(&db, "select seen_at > server.started_at + interval '1 s' from tailcar_worker, server")
            .await;
        enqueue("later", 8).await;

        service.until_called(5).await;
        let stopped = "select (job_key, attempt_count, next_attempt_at > started_at + interval '4 s')
                         from tailcar_job_detail, server where blocked_count > 0";
        let stopped = text(&db, stopped).await;
        service.answer();
        until_true(&db, ALL_DONE).await;
        worker.stop().await;
        assert_eq!((stopped.as_str(), service.calls()), ("(hangs,1,t)", 5));
    }

    #[testkit::test(OwnSchema)]
    async fn worker_leaves_a_server_that_has_become_a_reader(db: PgPool) {
        let (service, shared) = (Service::quick(), pool(&db, 10));
        let worker = Running::spawn(Worker::new(shared.clone(), service.pipeline()));
        worker.until_health("200").await;
        for mut connection in futures::future::try_join_all((0..10).map(|_| shared.acquire())).await.unwrap()
        {
            sqlx::query("set default_transaction_read_only = on").execute(&mut *connection).await.unwrap();
        }

        add(&db, Call {}, 20).await;

        until_true(&db, ALL_DONE).await;
        worker.stop().await;
        assert_eq!(service.calls(), 20);
    }
}

#[testkit::test(OwnSchema)]
async fn events_are_sent_again_after_the_server_has_gone_silent(db: PgPool) {
    let sqs = tailcar::lambda::aws::sqs(&tailcar::lambda::aws::load().await);
    let queue =
        sqs.create_queue().queue_name(format!("failover-{}", uuid::Uuid::new_v4())).send().await.unwrap();
    let (network, pool) = behind_network(&db).await;
    let worker = Worker::new(pool, || Pipeline::new().event_queue("audit"));
    let worker = Running::spawn(worker.send_to("audit", queue.queue_url.unwrap()));
    worker.until_health("200 running").await;
    // The lock keeps one of the sender's statements in flight at the moment when its connection goes silent.
    let mut lock = db.begin().await.unwrap();
    sqlx::query("select from lane for update").execute(&mut *lock).await.unwrap();
    execute(&db, "select tailcar_publish('audit', 'x')").await;
    until_true(&db, "select count(*) = 1 from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'").await;

    network.swallow();
    drop(lock);

    until_true(&db, "select status = 'PUBLISHED' from integration_event").await;
    worker.stop().await;
}
