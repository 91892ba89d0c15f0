//! One connection goes silent, while the others and new ones work. Behind a proxy that acknowledges its bytes, TCP never ends it.

use sqlx::PgConnection;
use testkit::network::silence_each_round_trip;
use tokio::time::sleep;

use crate::worker::fixtures::*;

const POOL_SIZE: u32 = 6;

#[derive(Clone, Serialize, Deserialize)]
struct Write {}

impl Payload for Write {
    const TYPE: JobType = JobType::new("write");
}

async fn until_next_heartbeat(db: &PgPool) {
    let now = text(db, "select now()").await;
    until_true(db, &format!("select max(seen_at) > '{now}' from tailcar_worker")).await;
}

#[testkit::test(OwnSchema)]
async fn leases_are_renewed_again_after_the_connection_went_silent_on_its_way_back_to_the_pool(db: PgPool) {
    add(&db, Call {}, 1).await;
    let ((network, pool), service) = (behind_network(&db).await, Service::silent());
    let worker = Running::spawn(Worker::new(pool, service.pipeline()).lease(LEASE));
    service.until_called(1).await;

    network.swallow_at("ping after heartbeat::write");
    until(async || network.has_swallowed()).await;

    until_three_leases_have_passed(&db).await;
    service.answer();
    until_true(&db, ALL_DONE).await;
    worker.stop().await;
    assert_eq!(service.calls(), 1);
}

#[testkit::test(OwnSchema)]
async fn job_whose_lease_is_not_renewed_goes_to_another_worker_and_its_own_is_unhealthy(db: PgPool) {
    add(&db, Call {}, 1).await;
    let ((network, pool), stuck, other) = (behind_network(&db).await, Service::silent(), Service::quick());
    drop(futures::future::try_join_all((0..10).map(|_| pool.acquire())).await.unwrap());
    let holder = Running::spawn(Worker::new(pool, stuck.pipeline()).lease(LEASE).concurrency("calls", 1));
    stuck.until_called(1).await;
    let rival = Running::spawn(other.worker(&db).lease(LEASE));
    until_three_leases_have_passed(&db).await;
    holder.until_health("200 running").await;
    assert_eq!(other.calls(), 0);

    // The pool's open connections go on working, but the silent one cannot be replaced.
    network.turn_away(100_000, "53300");
    network.swallow_at("leases::renew");

    until_true(&db, ALL_DONE).await;
    holder.until_health("503 cannot renew leases").await;
    network.turn_away(0, "53300");
    stuck.until_over(1).await;
    holder.until_health("200 running").await;
    tokio::join!(holder.stop(), rival.stop());
    assert_eq!((stuck.calls(), other.calls()), (1, 1));
}

/// Runs a worker with jobs of each kind. It must close the silent connection, and then do all its work again.
async fn work_through_silence(db: &PgPool, network: &Network) {
    execute(db, "create table effect (job_id text)").await;
    let pool = PgPoolOptions::new().max_connections(POOL_SIZE).connect_lazy_with(network.options.clone());
    let write = async |tx: &mut PgConnection, job: Job<Write>| {
        sqlx::query("insert into effect values ($1)").bind(job.id().as_str()).execute(tx).await?;
        // This is long enough for the lease to be renewed.
        sleep(LEASE).await;
        if job.attempt() == 1 { Err(Failure::transient("the first attempt fails")) } else { Ok(()) }
    };
    let jobs = move || {
        Pipeline::new()
            .transaction(write)
            .external(async |_: Job<Call>| anyhow::Ok(()))
            .event_queue("audit.fifo")
    };
    let sqs = tailcar::lambda::aws::sqs(&tailcar::lambda::aws::load().await);
    let queue = sqs.create_queue().queue_name(format!("{}.fifo", uuid::Uuid::new_v4()));
    let queue = queue.attributes("FifoQueue".into(), "true").send().await.unwrap().queue_url.unwrap();
    let worker = Running::spawn(Worker::new(pool, jobs).send_to("audit.fifo", queue).lease(3 * LEASE));
    let work = async || {
        tokio::join!(add(db, Write {}, 1), add(db, Call {}, 1));
        execute(db, "select tailcar_publish('audit.fifo', 'x', ordering_key => 'a')").await;
        worker.until_health("200 running").await;
        until_true(db, ALL_DONE).await;
        until_true(
            db,
            "select bool_and(status = 'PUBLISHED') from integration_event where destination ~ 'audit'",
        )
        .await;
    };

    Box::pin(work()).await;

    if network.has_swallowed() {
        until(async || network.silent_connections() == 0).await;
        Box::pin(work()).await;
        until_next_heartbeat(db).await;
    }
    worker.stop().await;
    let once_each = "select array(select job_id from job where job_type = 'write' order by 1)
                          = array(select job_id collate \"C\" from effect order by 1)";
    assert_eq!(text(db, once_each).await, "true");
}

#[test]
fn worker_recovers_from_silence_at_each_round_trip() {
    let recovered = silence_each_round_trip(work_through_silence);

    for name in ["login", "migrate::applied", "leases::renew", "ping after heartbeat::write", "commit::send"]
    {
        assert!(recovered.contains(name), "{name}");
    }
}
