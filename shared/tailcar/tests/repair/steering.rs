//! Which jobs an operator's filter takes, and pauses. The model test has the moves themselves.

use serde_json::{Value, json};
use sqlx::PgPool;
use tailcar::relay::lease;
use tailcar::relay::outbox::{Bounds, read_ordered};
use tailcar::repair::operator::answer;
use tailcar::{JobStatus, NewEvent, publish};
use testkit::number::whole;

use crate::fixtures::{DESTINATION, job, job_in, put};

async fn ask(db: &PgPool, mut request: Value) -> Value {
    (request["who"], request["why"]) = (json!("on call"), json!("the outage"));
    answer(db, &request).await.unwrap()
}

#[sqlx::test(migrator = "testkit::MIGRATOR")]
async fn running_a_destination_now_takes_what_waits_after_a_failure_and_no_scheduled_job(db: PgPool) {
    let scheduled = job(&db, "scheduled").await;
    sqlx::query("update job set enqueued_at = 'tomorrow'::date + 1").execute(&db).await.unwrap();
    let retrying = job_in(&db, "retrying", JobStatus::Retry).await;
    sqlx::query("update job set next_attempt_at = 'tomorrow'::date + 1").execute(&db).await.unwrap();
    let returned = job(&db, "back from the dead-letter queue").await;
    let postpone =
        "update outbox_event set status = 'NEW', published_at = null, next_attempt_at = 'tomorrow'::date + 1";
    sqlx::query(postpone).execute(&db).await.unwrap();
    job(&db, "on its way").await;
    let woken = async |filter| {
        ask(&db, json!({ "action": "run_now", "filter": filter })).await["result"]["woken"].take()
    };
    let mut delayed = [retrying, returned];
    delayed.sort();

    assert_eq!(woken(json!({ "destination": "another" })).await, json!([]));
    assert_eq!(woken(json!({ "job_type": "another" })).await, json!([]));
    assert_eq!(woken(json!({ "destination": DESTINATION })).await, json!(delayed));
    assert_eq!(woken(json!({})).await, json!([]));
    assert_eq!(woken(json!({ "state": "scheduled" })).await, json!([scheduled]));
}

#[sqlx::test(migrator = "testkit::MIGRATOR")]
async fn cancel_takes_only_the_jobs_of_its_preview_and_names_those_that_finished_meanwhile(db: PgPool) {
    let (waits, finishes) = (job(&db, "waits").await, job(&db, "finishes").await);
    job_in(&db, "in another state", JobStatus::Retry).await;
    let preview =
        ask(&db, json!({ "action": "cancel", "filter": { "state": "queued" }, "dry_run": true })).await;
    put(&db, &finishes, JobStatus::Succeeded, 0.0).await;
    job(&db, "came later").await;

    let report = ask(&db, json!({ "action": "cancel", "preview": preview["action_id"] })).await;

    assert_eq!(report["result"]["cancelled"], json!([waits]));
    assert_eq!(report["result"]["already_finished"], json!([{ "job_id": finishes, "state": "succeeded" }]));
    assert_eq!(whole(&db, "select count(*) from job where finished_at is null").await, 2);
}

#[sqlx::test(migrator = "testkit::MIGRATOR")]
async fn pause_holds_a_fifo_queue_too_and_each_request_is_recorded(db: PgPool) {
    let destination = "audit.fifo";
    let change = async |action| {
        ask(&db, json!({ "action": action, "destination": destination })).await["result"].take()
    };
    let bounds = Bounds { events: 10, bytes: 1_000, body_bytes: 1_000 };
    let sendable = async || read_ordered(&db, destination, "", bounds).await.unwrap().events.len();
    let event = NewEvent { destination: destination.into(), body: "hello".into(), ..NewEvent::default() };
    publish(&mut db.acquire().await.unwrap(), &event).await.unwrap();
    assert_eq!(change("pause").await, json!({ "missing": [destination] }));
    lease::declare(&db, &[destination.to_owned()]).await.unwrap();

    assert_eq!(change("pause").await["paused"][0]["destination"], destination);
    assert_eq!(sendable().await, 0);
    assert_eq!(change("resume").await, json!({ "resumed": [destination] }));
    assert_eq!(sendable().await, 1);

    assert_eq!(change("resume").await, json!({ "not_paused": [destination] }));
    assert_eq!(
        whole(&db, "select count(*) from operator_action where who = 'on call' and not dry_run").await,
        4
    );
}
