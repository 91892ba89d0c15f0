//! Enqueue: the second time does nothing, and a conflict affects no other job.

use std::assert_matches;

use serde_json::json;
use sqlx::PgPool;
use tailcar::relay::outbox::{Bounds, Cursor, read_due};
use tailcar::{Enqueued, NewJob, Part, enqueue, enqueue_one};
use testkit::jobs::{new_job, queued, row};
use testkit::windows::{first_minute, opened};

async fn enqueued(db: &PgPool, jobs: &[NewJob]) -> Vec<Enqueued> {
    let mut tx = db.begin().await.unwrap();
    let outcomes = enqueue(&mut tx, jobs).await.unwrap();
    tx.commit().await.unwrap();
    outcomes
}

/// The ids and bodies that the relay would send now.
async fn due(db: &PgPool) -> Vec<(String, String)> {
    let bounds = Bounds { events: 10, bytes: 10_000, body_bytes: 1_000 };
    let events = read_due(db, "news", Cursor::START, bounds).await.unwrap().events;
    events.into_iter().map(|event| (event.key.event_id, event.body.unwrap())).collect()
}

#[testkit::test(OwnSchema)]
async fn new_job_has_one_event_that_wakes_it_up(db: PgPool) {
    let job = new_job("a");

    assert_eq!(enqueued(&db, std::slice::from_ref(&job)).await, [Enqueued::Created]);

    let id = job.identity.job_id();
    let body = tailcar::job::Message::new("news", id.clone(), 0).to_body();
    assert_eq!(due(&db).await, [(id.to_string(), body)]);
}

#[testkit::test(OwnSchema)]
async fn same_job_again_is_a_silent_no_op(db: PgPool) {
    let window = opened(&db, first_minute()).await;
    let job = NewJob { window: Some(window), ..new_job("a") };
    let id = queued(&db, &job).await;
    let before = row(&db, &id).await;

    let again = NewJob { payload: json!({"revision": "1", "item_id": "a"}), ..job };
    assert_eq!(enqueued(&db, &[again]).await, [Enqueued::Known]);

    assert_eq!(row(&db, &id).await, before);
    assert_eq!(due(&db).await.len(), 1);
}

#[testkit::test(OwnSchema)]
async fn known_job_whose_message_was_sent_gets_no_new_one(db: PgPool) {
    let job = new_job("a");
    queued(&db, &job).await;
    sqlx::query("update outbox set send_at = null, sent_at = now()").execute(&db).await.unwrap();

    assert_eq!(enqueued(&db, &[job]).await, [Enqueued::Known]);

    assert_eq!(due(&db).await, []);
}

#[testkit::test(OwnSchema)]
async fn conflict_leaves_its_neighbours_alone(db: PgPool) {
    let known = new_job("b");
    let changed = NewJob { payload: json!({"other": true}), ..known.clone() };
    queued(&db, &known).await;
    let before = row(&db, &known.identity.job_id()).await;

    let outcomes = enqueued(&db, &[new_job("a"), changed, new_job("c"), known.clone()]).await;

    assert_eq!(outcomes, [Enqueued::Created, Enqueued::Conflict, Enqueued::Created, Enqueued::Known]);
    assert_eq!(row(&db, &known.identity.job_id()).await, before);
}

#[testkit::test(OwnSchema)]
async fn every_logical_field_is_content_and_the_artifact_is_not(db: PgPool) {
    let window = opened(&db, first_minute()).await;
    testkit::artifacts::referenced(&db, "k").await;
    let job = NewJob { window: Some(window.clone()), ..new_job("a") };
    queued(&db, &job).await;

    let later = tailcar::WindowRef { generation: 2, ..window };
    let conflicts = [
        NewJob { job_type: "other".to_owned(), ..job.clone() },
        NewJob { destination: "other".to_owned(), ..job.clone() },
        NewJob { payload: json!({}), ..job.clone() },
        NewJob { window: None, ..job.clone() },
        NewJob { window: Some(later), ..job.clone() },
    ];
    assert_eq!(enqueued(&db, &conflicts).await, [Enqueued::Conflict; 5]);
    let same = [
        NewJob { artifact: Some(Part { key: "k".to_owned(), offset: 0, length: 1 }), ..job.clone() },
        NewJob { max_attempts: 3, trace_header: Some("t".to_owned()), ..job },
    ];
    assert_eq!(enqueued(&db, &same).await, [Enqueued::Known; 2]);
}

#[testkit::test(OwnSchema)]
async fn first_of_two_in_one_call_is_created(db: PgPool) {
    let job = new_job("a");
    let other = NewJob { payload: json!({}), ..job.clone() };
    let jobs = [job.clone(), new_job("b"), job.clone(), other];

    let outcomes = enqueued(&db, &jobs).await;

    assert_eq!(outcomes, [Enqueued::Created, Enqueued::Created, Enqueued::Known, Enqueued::Conflict]);
    assert_eq!(due(&db).await.len(), 2);
    assert_eq!(row(&db, &job.identity.job_id()).await["payload"], job.payload);
}

#[testkit::test(OwnSchema)]
async fn conflict_of_a_single_job_is_an_error_that_names_it(db: PgPool) {
    let mut tx = db.begin().await.unwrap();
    let job = new_job("a");
    assert_eq!(enqueue_one(&mut tx, &job).await.unwrap(), Enqueued::Created);
    assert_eq!(enqueue_one(&mut tx, &job).await.unwrap(), Enqueued::Known);

    let other = NewJob { payload: json!({ "other": 1 }), ..job.clone() };
    let error = enqueue_one(&mut tx, &other).await.unwrap_err();

    assert_matches!(&error, tailcar::Error::Conflict(conflict) if conflict.id == job.id());
    tx.rollback().await.unwrap();
}

#[testkit::test(OwnSchema)]
async fn nothing_to_enqueue_is_no_statement(db: PgPool) {
    let mut tx = db.begin().await.unwrap();
    assert_eq!(enqueue(&mut tx, &[]).await.unwrap(), []);
    tx.rollback().await.unwrap();
}

#[testkit::test(OwnSchema)]
async fn transaction_that_rolls_back_leaves_neither_job_nor_event(db: PgPool) {
    let mut tx = db.begin().await.unwrap();
    enqueue(&mut tx, &[new_job("a")]).await.unwrap();
    tx.rollback().await.unwrap();

    let left: i64 = sqlx::query_scalar("select (select count(*) from job) + (select count(*) from outbox)")
        .fetch_one(&db)
        .await
        .unwrap();
    assert_eq!(left, 0);
}

/// Two transactions enqueue the same jobs in opposite order: both finish, and only one creates them.
#[testkit::test(OwnSchema)]
async fn overlapping_calls_in_opposite_order_do_not_deadlock(db: PgPool) {
    for round in 0..10 {
        let forth: Vec<NewJob> = (0..40).map(|n| new_job(&format!("{round} {n}"))).collect();
        let back: Vec<NewJob> = forth.iter().rev().cloned().collect();

        let (one, mut other) = futures::join!(enqueued(&db, &forth), enqueued(&db, &back));

        other.reverse();
        for pair in one.into_iter().zip(other) {
            assert_matches!(
                pair,
                (Enqueued::Created, Enqueued::Known) | (Enqueued::Known, Enqueued::Created)
            );
        }
    }
}
