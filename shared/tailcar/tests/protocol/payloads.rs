//! A handler gets what the writer gave, and Rust and SQL refuse the same.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sqlx::PgPool;
use tailcar::attempt::answer::Answer;
use tailcar::{Error, Failure, Job, JobType, NewJob, PAYLOAD_BYTES_MAX, Payload, enqueue_one};
use testkit::consumer::claim_new_first;
use testkit::jobs::{DESTINATION, LEASE, age, asked, claimed, new_job, queued};
use testkit::number::whole;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Prices {
    prices: Vec<f64>,
    note: Value,
}

impl Payload for Prices {
    const TYPE: JobType = JobType::new("prices").destination(DESTINATION);
}

fn prices(prices: &[f64]) -> Prices {
    Prices { prices: prices.to_vec(), note: json!(prices) }
}

/// The error of each of the two SQL functions, if any.
async fn by_sql(db: &PgPool, payload: &str) -> [Option<String>; 2] {
    let one = sqlx::query("select tailcar_outbox.tailcar_enqueue_job('a', $1::jsonb)")
        .bind(payload)
        .execute(db)
        .await;
    let many = "select tailcar_outbox.tailcar_enqueue(json_build_array(json_build_object(
                    'job_type', 'a', 'destination', 'a', 'identity', json_build_object('key', gen_random_uuid()), 'payload', $1::json)))";
    [one, sqlx::query(many).bind(payload).execute(db).await]
        .map(|done| done.err().map(|error| error.to_string()))
}

#[testkit::test(OwnSchema)]
async fn floats_arrive_with_every_digit(db: PgPool) {
    let computed = (0..500).map(|cents| f64::from(cents) * 0.01 * 1.19 + 150.0);
    let given = prices(&computed.chain([f64::MAX, -f64::MAX, 5e-324, 1e16, 1e23, 2.0]).collect::<Vec<_>>());

    let id = given.clone().enqueue(&mut db.acquire().await.unwrap()).await.unwrap().id;

    assert_eq!(Job::<Prices>::read(&Prices::TYPE, claimed(&db, &id).await).unwrap().payload, given);
}

#[testkit::test(OwnSchema)]
async fn refusal_has_its_reason_leaves_the_transaction_usable_and_is_permanent(db: PgPool) {
    let mut tx = db.begin().await.unwrap();
    for (job, reason) in [
        (prices(&[f64::NAN]).key("a"), "contains NaN"),
        (Prices { note: json!("\0"), ..prices(&[]) }.key("a"), "NUL"),
        (prices(&[]).key("a").tenant("\0"), "NUL"),
        (NewJob { payload: json!({ "\0": 1 }), ..new_job("a") }.into(), "NUL"),
        (NewJob { payload: json!([]), ..new_job("a") }.into(), "not a JSON object"),
        (prices(&vec![1e300; 4_000]).key("a"), "over 2 MiB as text without exponents"),
        (
            Prices { note: json!("x".repeat(2_000_000)), ..prices(&[]) }.key("a"),
            "(2000023 bytes); store the data",
        ),
    ] {
        let id = job.id();

        let error = job.enqueue(&mut tx).await.unwrap_err();

        assert!(
            matches!(&error, Error::Payload(job) if job.id == id && job.reason.contains(reason))
                && error.to_string().contains(reason),
            "{error}"
        );
        assert!(
            matches!(Failure::from(error), Failure::Permanent { reason, .. } if reason.as_str() == "BAD_PAYLOAD")
        );
    }
    prices(&[1.0]).enqueue(&mut tx).await.unwrap();
}

#[testkit::test(OwnSchema, medium)]
async fn rust_and_sql_accept_the_same_sizes(db: PgPool) {
    let padded = |content: &Value, bytes: usize| {
        let length = json!({ "content": content, "pad": "" }).to_string().len();
        json!({ "content": content, "pad": "x".repeat(bytes - length) })
    };
    let texts = vec!["a, \"b\": \\ ü\n 1000000000000000000000000"; 500];
    for (content, is_exact) in [
        (json!(null), true),
        (json!(vec![1; 30_000]), true),
        (json!(texts), true),
        (json!(vec![json!({ "a": [0.5, -1_000_000, u64::MAX, 0.000_01] }); 1_000]), true),
        // SQL does not see how their exponents were spelled, and assumes the shortest.
        (json!(vec![[1e300, -1.5e-300, 1e16, 1.5e16, 1e-6]; 50]), false),
    ] {
        for (bytes, fits) in
            [(PAYLOAD_BYTES_MAX, true), (PAYLOAD_BYTES_MAX + if is_exact { 1 } else { 1_000 }, false)]
        {
            let payload = padded(&content, bytes);
            let job = NewJob { payload: payload.clone(), ..new_job(&uuid::Uuid::new_v4().to_string()) };

            let in_rust = enqueue_one(&mut db.acquire().await.unwrap(), &job).await;

            assert_eq!(in_rust.is_ok(), fits, "{in_rust:?}");
            let spaced = serde_json::to_string_pretty(&payload).unwrap();
            for error in by_sql(&db, &spaced).await {
                assert_eq!(
                    error.as_ref().map(|error| error.contains("longer than 1 MiB")),
                    (!fits).then_some(true),
                    "{error:?}"
                );
            }
        }
    }
}

#[testkit::test(OwnSchema)]
async fn large_job_is_neither_claimed_nor_ended_in_a_batch_and_arrives_whole_when_claimed_alone(db: PgPool) {
    // PostgreSQL writes 12 bytes around the text.
    let job = |name, bytes: usize| NewJob {
        payload: json!({ "text": "x".repeat(bytes - 12) }),
        max_age: Some(LEASE),
        ..new_job(name)
    };
    let (medium, large) = (job("medium", 128 * 1024), job("large", 128 * 1024 + 1));
    let largest = job("largest", PAYLOAD_BYTES_MAX + 1);
    let mut ids = vec![queued(&db, &medium).await, queued(&db, &large).await];
    let together = [job("other", 128 * 1024), job("expired", 200_000), largest.clone()];
    tailcar::enqueue(&mut db.acquire().await.unwrap(), &together).await.unwrap();
    ids.extend(together.iter().map(NewJob::id));
    age(&db, &ids[3]).await;
    let messages = futures::future::join_all(ids.iter().map(|id| asked(&db, id))).await;

    let answers = claim_new_first(&db, DESTINATION, &messages, LEASE).await.unwrap();

    let answers: Vec<_> = answers.into_iter().map(|answered| answered.answer).collect();
    assert_eq!(answers, [Answer::Won, Answer::Suspect, Answer::Won, Answer::Suspect, Answer::Suspect]);
    let arrived: Value = serde_json::from_str(&claimed(&db, &ids[4]).await.payload).unwrap();
    assert!(arrived == largest.payload, "the payload has changed");
}

#[testkit::test(OwnSchema, medium)]
async fn many_large_payloads_are_written_in_several_statements(db: PgPool) {
    let count_statements = "create table statement ();
                            create function count_statement() returns trigger language plpgsql set search_path from current
                                as 'begin insert into statement default values; return null; end';
                            create trigger counted after insert on job execute function count_statement()";
    sqlx::raw_sql(count_statements).execute(&db).await.unwrap();
    let job = |number: i32| NewJob {
        payload: json!({ "text": "x".repeat(1_000_000) }),
        ..new_job(&number.to_string())
    };
    let mut tx = db.begin().await.unwrap();

    tailcar::enqueue(&mut tx, &(0..17).map(job).collect::<Vec<_>>()).await.unwrap();

    tx.commit().await.unwrap();
    let counts = ["select count(*) from job", "select count(*) from statement"];
    assert_eq!((whole(&db, counts[0]).await, whole(&db, counts[1]).await), (17, 2));
}

#[testkit::test(OwnSchema)]
async fn numbers_that_no_text_could_hold_are_refused_for_their_length(db: PgPool) {
    // Written out, these exceed the gigabyte that PostgreSQL can allocate, so a measurement of that text would fail.
    let huge = format!(r#"{{"a": [{}1]}}"#, "1e131071,".repeat(9_000));
    for payload in [huge, format!(r#"{{"a": [{}1]}}"#, "0e-16383,".repeat(3_000))] {
        for error in by_sql(&db, &payload).await {
            assert!(error.as_ref().is_some_and(|error| error.contains("longer than")), "{error:?}");
        }
    }
    assert_eq!(by_sql(&db, r#"{"a": 1e60000}"#).await, [None, None]);
}

#[testkit::test(OwnSchema)]
async fn writer_can_let_the_key_alone_decide(db: PgPool) {
    let mut tx = db.acquire().await.unwrap();
    let job = |price| prices(&[price]).key("a").ignore_conflict();

    let jobs = tailcar::enqueue_all(&mut tx, [job(1.0), job(2.0)]).await.unwrap();
    let third = job(3.0).enqueue(&mut tx).await.unwrap();
    let by_sql = sqlx::query_scalar(
        "select outcome from tailcar_outbox.tailcar_try_enqueue_job('prices', key => 'a')",
    );
    let by_sql: String = by_sql.fetch_one(&db).await.unwrap();

    assert_eq!(
        ([jobs[0].is_new, jobs[1].is_new, third.is_new], by_sql.as_str()),
        ([true, false, false], "CONFLICT")
    );
    assert_eq!(whole(&db, "select sum((payload #>> '{prices, 0}')::numeric)::bigint from job").await, 1);
}
