//! The reconciler goes through all unfinished jobs, and reports what it did.

use std::sync::Mutex;
use std::time::Duration;

use serde_json::json;
use sqlx::PgPool;
use tailcar::lambda::time_left::TimeLeft;
use tailcar::repair::reconciler::{self, Pace, Position};

use super::{job, move_to};

#[testkit::test(OwnSchema)]
async fn run_that_has_no_time_left_is_continued_by_the_next_and_both_say_what_they_did(db: PgPool) {
    for name in ["a", "b"] {
        job(&db, name).await;
    }
    let price = job(&db, "c").await;
    move_to(&db, "price", &price).await;
    let pace = Pace { limit: 1, ..Pace::default() };
    let from = Mutex::default();
    let run = async |time| reconciler::run(&db, &pace, TimeLeft::lasting(time), &from).await.unwrap();

    let without_time = run(Duration::ZERO).await;
    let with_time = run(Duration::from_mins(1)).await;

    assert_eq!(
        serde_json::to_value(without_time).unwrap(),
        json!({ "requeued": 1, "by_destination": { "news": 1 }, "requeue_count_max": 1, "limit_reached": true })
    );
    assert_eq!(
        serde_json::to_value(with_time).unwrap(),
        json!({ "requeued": 2, "by_destination": { "news": 1, "price": 1 }, "requeue_count_max": 1, "limit_reached": false })
    );
}

#[testkit::test(OwnSchema)]
async fn page_that_fails_is_tried_first_by_the_next_run_and_then_no_longer_holds_up_the_others(db: PgPool) {
    job(&db, "a").await;
    let price = job(&db, "b").await;
    move_to(&db, "price", &price).await;
    let refuse_price = "alter table outbox add check (destination <> 'price' or requeue_count = 0)";
    sqlx::query(refuse_price).execute(&db).await.unwrap();
    let (pace, from) = (Pace { limit: 1, ..Pace::default() }, Mutex::<Position>::default());

    let mut starts_over = Vec::new();
    for _ in 0..2 {
        reconciler::run(&db, &pace, TimeLeft::lasting(Duration::from_mins(1)), &from).await.unwrap_err();
        starts_over.push(*from.lock().unwrap() == Position::default());
        // PostgreSQL reports an error before it releases the statement's locks, and the next run would skip a locked row.
        sqlx::query("select from outbox for update").execute(&db).await.unwrap();
    }

    assert_eq!(starts_over, [false, true]);
}
