//! A worker claims any attempt in one statement, and leaves a job for which it lacks something free for other workers.

use serde_json::{Value, json};

use super::fixtures::*;

const CLAIM: &str = "select tailcar_claim_job('calls', job_id, 0, '1 min', true) from outbox";

/// Returns the answer of an exchange for each due job, with its needs.
async fn exchange(db: &PgPool, offer: Value) -> Vec<String> {
    let exchange = "select concat_ws(': ', answer, needs)
                      from tailcar_exchange('calls', '{}', '{}', 10, '1 min', $1, null, 0) order by send_at, sequence";
    sqlx::query_scalar(exchange).bind(offer).fetch_all(db).await.unwrap()
}

async fn enqueue(db: &PgPool, max_attempts: u32) {
    let job =
        format!("select tailcar_enqueue_job('call', destination => 'calls', max_attempts => {max_attempts})");
    execute(db, &job).await;
}

/// Has a worker claim the only job and crash, and waits out the lease and any backoff.
async fn crash(db: &PgPool) {
    assert_eq!(exchange(db, json!({ "granted": "takeover suspect culprit" })).await, ["won"]);
    testkit::elapse(db, Duration::from_hours(1)).await;
}

#[testkit::test(OwnSchema)]
async fn exchange_claims_a_retry_a_last_attempt_and_a_new_job_together(db: PgPool) {
    enqueue(&db, 3).await;
    execute(
        &db,
        &format!("{CLAIM}; select tailcar_fail(job_id, claimed_by, 'transient', 'down', '0') from outbox"),
    )
    .await;
    enqueue(&db, 1).await;
    enqueue(&db, 3).await;

    assert_eq!(exchange(&db, json!({ "granted": "last_attempt" })).await, ["won"; 3]);

    let claims = "select string_agg(attempt_count::text, ' ' order by sequence) from outbox where is_taken and sent_at is null";
    assert_eq!(text(&db, claims).await, "2 1 1");
}

#[testkit::test(OwnSchema)]
async fn job_that_one_worker_has_left_is_unchanged_and_another_claims_it_at_once(db: PgPool) {
    enqueue(&db, 1).await;
    let before = text(&db, "select outbox::text from outbox").await;

    for (offer, needs) in [
        (json!({}), "last_attempt"),
        (json!({ "granted": "last_attempt", "transaction_types": ["call"] }), "last_attempt connection"),
        (json!({ "granted": "last_attempt", "job_types": ["other"] }), "last_attempt handler"),
        (json!({ "granted": "last_attempt", "solo_types": ["call"] }), "last_attempt process"),
    ] {
        assert_eq!(exchange(&db, offer).await, [format!("needs: {needs}")]);
        assert_eq!(text(&db, "select outbox::text from outbox").await, before);
    }
    assert_eq!(exchange(&db, json!({ "granted": "last_attempt" })).await, ["won"]);
}

#[testkit::test(OwnSchema)]
async fn exchange_passes_over_the_jobs_that_its_worker_waits_for_and_says_where_it_has_ended(db: PgPool) {
    for max_attempts in [1; 20].into_iter().chain([3]) {
        enqueue(&db, max_attempts).await;
    }

    assert_eq!(exchange(&db, json!({ "skipped": ["last_attempt"] })).await, ["won", "end"]);
}

#[testkit::test(OwnSchema)]
async fn job_needs_more_with_each_crash_and_looking_at_it_delays_no_takeover(db: PgPool) {
    enqueue(&db, 5).await;

    for needs in ["takeover", "takeover suspect", "takeover suspect culprit"] {
        crash(&db).await;
        for _ in 0..2 {
            assert_eq!(exchange(&db, json!({ "grace": 3 })).await, [format!("needs: {needs}")]);
        }
    }
}

#[testkit::test(OwnSchema)]
async fn culprit_that_has_to_wait_is_read_only_once(db: PgPool) {
    enqueue(&db, 9).await;
    for _ in 0..2 {
        crash(&db).await;
    }
    let any = json!({ "granted": "takeover suspect culprit" });
    assert_eq!(exchange(&db, any.clone()).await, ["won"]);
    testkit::elapse(&db, Duration::from_secs(61)).await;

    assert_eq!(exchange(&db, any.clone()).await, ["held"]);
    assert!(exchange(&db, any.clone()).await.is_empty());

    testkit::elapse(&db, Duration::from_mins(1)).await;
    assert_eq!(exchange(&db, any).await, ["won"]);
}
