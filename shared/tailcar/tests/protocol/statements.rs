//! A typed job as a statement for any driver, and the test kit's view of what was enqueued.

use std::assert_matches;
use std::time::{Duration, SystemTime};

use futures::FutureExt;
use serde::{Deserialize, Serialize};
use sqlx::PgPool;
use tailcar::{Error, JobRequest, JobType, Payload};
use testkit::{assert_enqueued, enqueued};

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Note {
    text: String,
}

impl Payload for Note {
    const TYPE: JobType =
        JobType::new("note").destination("notes").max_attempts(3).max_age(Duration::from_hours(1));
}

fn note(text: &str) -> Note {
    Note { text: text.to_owned() }
}

async fn run(db: &PgPool, job: &JobRequest) -> sqlx::Result<(String, bool)> {
    let statement = job.statement().unwrap();
    sqlx::query_as(statement.sql).bind(statement.parameter).fetch_one(db).await
}

#[testkit::test(OwnSchema)]
async fn statement_writes_the_rows_that_enqueue_writes(db: PgPool) {
    let job = note("'; $1 \" ü")
        .key("it's")
        .tenant("acme")
        .run_at(SystemTime::UNIX_EPOCH + Duration::from_secs(4_000_000_000));
    let take_rows = async || {
        let rows = "select (to_jsonb(job) - 'created_at' - 'requested_delay') || (to_jsonb(outbox) - 'created_at' - 'sequence')
                      from job, outbox";
        let rows: serde_json::Value = sqlx::query_scalar(rows).fetch_one(&db).await.unwrap();
        sqlx::query("delete from job").execute(&db).await.unwrap();
        rows
    };
    job.clone().enqueue(&mut db.acquire().await.unwrap()).await.unwrap();
    let expected = take_rows().await;

    assert_eq!(run(&db, &job).await.unwrap(), (job.id().to_string(), true));
    assert_eq!(take_rows().await, expected);
}

#[testkit::test(OwnSchema)]
async fn statement_of_a_known_key_does_nothing_and_fails_only_for_a_conflict(db: PgPool) {
    run(&db, &note("one").key("k")).await.unwrap();

    assert!(!run(&db, &note("one").key("k")).await.unwrap().1);
    assert!(!run(&db, &note("two").key("k").ignore_conflict()).await.unwrap().1);
    let conflict = run(&db, &note("two").key("k")).await.unwrap_err();
    assert!(conflict.as_database_error().unwrap().is_unique_violation(), "{conflict}");
    assert_matches!(note("\0").key("k").statement(), Err(Error::Payload(_)));
    assert_eq!(enqueued::<Note>(&db).await, [note("one")]);
}

#[testkit::test(OwnSchema)]
async fn kit_accepts_exactly_one_committed_job_that_is_not_cancelled(db: PgPool) {
    for job in [note("once").into(), note("twice").into(), note("twice").into(), note("cancelled").key("k")] {
        run(&db, &job).await.unwrap();
    }
    Note::cancel(&mut db.acquire().await.unwrap(), "k").await.unwrap();

    for (text, holds) in [("once", true), ("twice", false), ("cancelled", false), ("never", false)] {
        let asserted = std::panic::AssertUnwindSafe(assert_enqueued(&db, note(text))).catch_unwind().await;
        assert_eq!(asserted.is_ok(), holds, "{text}");
    }
}
