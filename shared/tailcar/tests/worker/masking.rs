//! The cases of `tests/masking.toml`, in a worker and in the consumer that Lambda and a local run use.

use std::collections::BTreeMap;

use super::fixtures::*;
use super::log::LOG;

#[derive(Deserialize)]
struct Case {
    error: String,
    masked: Option<String>,
}

#[derive(Clone, Serialize, Deserialize)]
struct Failing {
    error: String,
    how: u8,
}

impl Payload for Failing {
    const TYPE: JobType = JobType::new("masking").max_attempts(1);
}

fn pipeline() -> Pipeline {
    Pipeline::new().external(async |job: Job<Failing>| {
        let Failing { error, how } = job.payload;
        match how {
            0 => Err(anyhow::anyhow!(error).context("the call failed")),
            1 => Err(Failure::permanent("REFUSED", error).into()),
            _ => panic!("{error}"),
        }
    })
}

/// Fails a job in each way with each case's error, and compares what is stored and logged.
async fn check(db: &PgPool) {
    let log = Arc::clone(&LOG);
    let cases: BTreeMap<String, Case> =
        toml::from_str(include_str!("../../../../tests/masking.toml")).unwrap();
    let jobs = cases.values().flat_map(|case| (0..3).map(|how| Failing { error: case.error.clone(), how }));
    tailcar::enqueue_all(&mut db.acquire().await.unwrap(), jobs).await.unwrap();
    until_true(db, "select bool_and(status = 'DEAD') from jobs").await;

    for (name, Case { error, masked }) in &cases {
        let masked = masked.as_ref().unwrap_or(error);
        let stored = sqlx::query_as("select job_id, last_error from jobs where payload ->> 'error' = $1");
        let stored: Vec<(String, String)> = stored.bind(error).fetch_all(db).await.unwrap();
        assert_eq!(stored.len(), 3, "{name}");
        for (id, stored) in stored {
            assert!(stored.ends_with(masked), "{name}: {stored}");
            let is_masked = |record: &serde_json::Value| {
                record["error"].as_str().is_some_and(|text| text.ends_with(masked))
            };
            until(async || log.records_with(&[&id]).iter().any(is_masked)).await;
            assert_eq!(log.records_with(&[&id, "SECRET"]).first(), None, "{name}");
        }
    }
}

#[testkit::test(OwnSchema, medium)]
async fn worker_masks_the_urls_of_an_error_before_it_stores_or_logs_it(db: PgPool) {
    let worker = Running::spawn(Worker::new(pool(&db, 3), pipeline));
    check(&db).await;
    worker.stop().await;
}

#[testkit::test(OwnSchema, medium)]
async fn consumer_masks_the_urls_of_an_error_before_it_stores_or_logs_it(db: PgPool) {
    pipeline().run_until(&db, Box::pin(check(&db))).await.unwrap();
}

#[testkit::test(OwnSchema)]
async fn error_text_that_postgresql_refuses_does_not_keep_the_claim_open(db: PgPool) {
    add(&db, Call {}, 1).await;
    let fail =
        async |_: Job<Call>| Err::<(), _>(Failure::transient(format!("nul \0 and {}", "ü".repeat(100_000))));

    let is_recorded = until_true(&db, "select last_error like 'nul  and ü%' from jobs");
    Pipeline::new().external(fail).run_until(&db, is_recorded).await.unwrap();
}
