//! An operator cancels integration events that are not sent yet.

use std::time::Duration;

use serde_json::{Value, json};
use sqlx::PgPool;
use tailcar::monitor::Gauges;
use tailcar::repair::operator::answer;

use crate::relay::events::{ORDERED, bodies, drain, relay, tell};
use crate::relay::fixtures::{execute, number};
use crate::worker::fixtures::get;

async fn order(db: &PgPool, action: &str, mut request: Value) -> Value {
    for (field, value) in [("action", action), ("who", "ada"), ("why", "the subscriber is gone")] {
        request[field] = value.into();
    }
    answer(db, &request).await.unwrap()
}

#[testkit::test(OwnSchema)]
async fn cancelled_event_is_not_sent_until_it_is_redriven_and_can_then_be_cancelled_again(db: PgPool) {
    let (relay, ids) = (relay(&db), tell(&db, &["a1", "a2"]).await);
    let first = json!({"job_ids": [ids[0]], "dry_run": false});

    for action in ["cancel", "redrive", "cancel"] {
        order(&db, action, first.clone()).await;
    }
    drain(&relay).await;
    assert_eq!(bodies(&relay), ["a2"]);

    for dry_run in [true, false] {
        let again = order(&db, "cancel", json!({"job_ids": ids, "dry_run": dry_run})).await;
        assert_eq!(again["result"]["already_finished"].as_array().unwrap().len(), 2, "{again}");
    }
    order(&db, "redrive", first).await;
    drain(&relay).await;
    assert_eq!(bodies(&relay), ["a2", "a1"]);
}

#[testkit::test(OwnSchema)]
async fn advice_for_a_retired_queue_drops_the_previewed_events_and_ends_the_problem(db: PgPool) {
    let ids = tell(&db, &["a1", "a2", "b1"]).await;
    testkit::elapse(&db, Duration::from_hours(40 * 24)).await;
    let status = async || get(&tailcar::api::direct(db.clone()), "/v1/pipeline").await;
    assert!(status().await.contains("`tailcar cancel --state queued --destination bookings.fifo`"));
    execute(&db, "select tailcar_publish('audit', 'kept')").await;
    let unsent = "select count(*) from integration_event where status = 'NEW'";

    order(&db, "cancel", json!({"filter": {"state": "queued"}, "dry_run": false})).await;
    let filter = json!({"state": "queued", "destination": ORDERED});
    let preview = order(&db, "cancel", json!({"filter": filter, "dry_run": true})).await;
    assert_eq!((&preview["result"]["cancelled"], number(&db, unsent).await), (&json!(ids), 4));
    tell(&db, &["c1"]).await;
    order(&db, "cancel", json!({"preview": preview["action_id"], "dry_run": false})).await;

    assert_eq!(number(&db, unsent).await, 2);
    let audited = "select count(*) from operator_action where who = 'ada' and not dry_run and jsonb_array_length(result -> 'cancelled') = 3";
    assert_eq!(number(&db, audited).await, 1);
    assert!(status().await.contains(r#""problems":[]"#));
    assert!(Gauges::read(&db, Vec::new(), [].into()).await.unwrap().dead_events.is_empty());
}

#[testkit::test(OwnSchema)]
async fn service_cannot_cancel_an_event(db: PgPool) {
    tell(&db, &["a1"]).await;

    let unknown =
        "select count(*) from integration_event, tailcar_cancel_job(event_id) where outcome = 'UNKNOWN'";

    assert_eq!(number(&db, unknown).await, 1);
    assert_eq!(drain(&relay(&db)).await.published, 1);
}
