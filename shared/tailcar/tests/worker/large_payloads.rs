//! A worker holds only so many bytes of large payloads, whatever its concurrency.

use super::fixtures::*;

#[testkit::test(OwnSchema, medium)]
async fn large_jobs_beyond_the_bytes_stay_unclaimed_and_hold_up_no_small_job(db: PgPool) {
    // Fifteen numbers of this length take little time to enqueue, and 1,965,000 bytes in a consumer.
    let large = "select tailcar_enqueue_job('call', jsonb_build_object('numbers', array_fill(1e131000, '{15}')), destination => 'calls')
                   from generate_series(1, 20)";
    execute(&db, large).await;
    let service = Service::silent();
    let worker = Running::spawn(service.worker(&db).concurrency("calls", 1_000));
    service.until_called(17).await;

    add(&db, Call {}, 1).await;
    service.until_called(18).await;

    let claimed =
        "select count(payload_bytes) || ' of ' || count(*) from tailcar_job_detail where status = 'CLAIMED'";
    until_true(&db, "select status = 'CLAIMED' from tailcar_job_detail where payload_bytes is null").await;
    assert_eq!(text(&db, claimed).await, "17 of 18");
    service.answer();
    until_true(&db, ALL_DONE).await;
    assert_eq!(service.calls(), 21);
    worker.stop().await;
}
