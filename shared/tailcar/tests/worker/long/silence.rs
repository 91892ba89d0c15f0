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
