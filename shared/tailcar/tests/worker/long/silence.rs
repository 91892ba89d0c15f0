//! One connection goes silent, while the others and new ones work. Behind a proxy that acknowledges its bytes, TCP never ends it.

use crate::worker::fixtures::*;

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
