//! The schema refuses rows that no correct program could write.

use serde_json::json;
use sqlx::PgPool;

/// A change to a valid row, and the constraint that refuses it.
type Bad = (&'static str, &'static str);

const WINDOW: &[Bad] = &[
    ("update collection_window set window_start = '294000-01-01Z'", "collection_window_start_is_readable"),
    (
        "update collection_window set window_start = window_start + interval '1 second'",
        "collection_window_on_the_minute",
    ),
    ("update collection_window set generation = 0", "collection_window_generation_positive"),
    ("update collection_window set generation = 2", "collection_window_corrected_after_first"),
    ("update collection_window set corrected_at = now()", "collection_window_corrected_after_first"),
    ("update collection_window set content_digest = 'x'", "collection_window_digest_is_hex"),
    ("update collection_window set bar_count = 1", "collection_window_bars_have_artifact"),
    ("update collection_window set artifact_key = 'key'", "collection_window_bars_have_artifact"),
    ("update collection_window set bar_count = -1", "collection_window_bar_count_not_negative"),
    (
        "update collection_window set bar_count = 1, artifact_key = 'nowhere'",
        "collection_window_artifact_fkey",
    ),
];

const ARTIFACT: &[Bad] = &[
    ("update artifact set key = ''", "artifact_key_fits_s3"),
    ("update artifact set key = repeat('k', 1025)", "artifact_key_fits_s3"),
    ("update artifact set state = 'LOST'", "artifact_state_is_known"),
    ("update artifact set sha256 = null", "artifact_referenced_is_measured"),
    ("update artifact set size_bytes = null", "artifact_referenced_is_measured"),
    ("update artifact set sha256 = upper(sha256)", "artifact_sha256_is_hex"),
    ("update artifact set size_bytes = -1", "artifact_size_not_negative"),
    ("update artifact set state = 'RECLAIMED'", "artifact_reclaimed_is_deleted"),
    ("update artifact set deleted_at = now()", "artifact_deleted_was_reclaimed"),
];

const LANE: &[Bad] = &[
    ("update lane set lease_token = gen_random_uuid()", "lane_lease_is_whole"),
    ("update lane set lease_until = now()", "lane_lease_is_whole"),
    ("update lane set failure_count = -1, retry_at = now()", "lane_failure_count_not_negative"),
    ("update lane set failure_count = 1", "lane_backs_off_after_failure"),
    ("update lane set retry_at = now()", "lane_backs_off_after_failure"),
    ("update lane set pause_count = 1", "lane_pause_has_end"),
    ("update lane set paused_until = now()", "lane_pause_has_end"),
];

async fn one_row_of_each(db: &PgPool) {
    testkit::windows::opened(db, testkit::windows::first_minute()).await;
    testkit::artifacts::referenced(db, "key").await;
    sqlx::query("insert into lane (destination) values ('news') on conflict do nothing")
        .execute(db)
        .await
        .unwrap();
}

#[testkit::test(OwnSchema)]
async fn impossible_rows_are_refused_by_the_constraint_that_says_so(db: PgPool) {
    one_row_of_each(&db).await;
    for (change, constraint) in [WINDOW, ARTIFACT, LANE].concat() {
        let error = sqlx::query(change).execute(&db).await.expect_err(change);
        let refusal = error.as_database_error().unwrap();
        assert_eq!(refusal.constraint(), Some(constraint), "{change}: {refusal}");
    }
}

/// Every check constraint of the protocol's tables has a row above that violates it.
#[testkit::test(OwnSchema)]
async fn every_check_has_met_a_row_it_refuses(db: PgPool) {
    let checks: Vec<String> = sqlx::query_scalar(
        "select conname::text from pg_constraint
          where contype = 'c'
            and conrelid = any('{job, outbox, job_success, job_death, integration_event, collection_window, artifact, lane}'::regclass[])",
    )
    .fetch_all(&db)
    .await
    .unwrap();
    let tried = [WINDOW, ARTIFACT, LANE].concat();
    let untried: Vec<_> =
        checks.iter().filter(|check| tried.iter().all(|(_, constraint)| constraint != check)).collect();
    assert!(untried.is_empty(), "no row above violates {untried:?}");
}

#[testkit::test(OwnSchema)]
async fn indexed_ids_of_the_protocol_compare_byte_by_byte(db: PgPool) {
    let by_language: Vec<String> = sqlx::query_scalar(
        r#"select distinct table_of_it.relname || '.' || field.attname
             from pg_index
             join pg_class as table_of_it on table_of_it.oid = pg_index.indrelid
             join pg_attribute as field on field.attrelid = table_of_it.oid and field.attnum = any (pg_index.indkey)
            where table_of_it.relname in ('artifact', 'integration_event', 'job', 'job_artifact', 'job_death', 'job_success', 'lane', 'outbox',
                                          'quarantined_message')
              and field.atttypid = 'text'::regtype
              and field.attcollation <> '"C"'::regcollation"#,
    )
    .fetch_all(&db)
    .await
    .unwrap();

    assert_eq!(by_language, Vec::<String>::new());
}

#[testkit::test(OwnSchema)]
async fn job_that_no_consumer_could_run_is_refused_when_it_is_written(db: PgPool) {
    testkit::artifacts::referenced(&db, "key").await;
    let good = json!({ "job_id": "a".repeat(64), "job_type": "news", "destination": "news", "payload": {} });
    let many = "select from tailcar_insert_jobs(json_build_array($1))";
    let one = "select tailcar_write_job($1 ->> 'job_id', $1 ->> 'job_type', $1 ->> 'destination', '{}', ($1 ->> 'max_attempts')::integer,
                                        ($1 ->> 'max_age_seconds')::interval, null, null, null, null, null, null)";
    for (field, value, writers) in [
        ("job_id", json!("x"), &[one, many][..]),
        ("job_id", json!("a".repeat(33)), &[one, many]),
        ("job_id", json!("A".repeat(64)), &[one, many]),
        ("job_type", json!(""), &[one, many]),
        ("destination", json!(""), &[one, many]),
        ("destination", json!("news.fifo"), &[one, many]),
        ("max_attempts", json!(0), &[one, many]),
        ("max_age_seconds", json!(0), &[one, many]),
        ("artifact", json!({ "key": "key", "offset": 0, "length": 0 }), &[many]),
        ("window", json!({ "dataset": "us8", "start": "294000-01-01Z", "generation": 1 }), &[many]),
    ] {
        let mut job = good.clone();
        job[field] = value;
        for &writer in writers {
            let error = sqlx::query(writer).bind(&job).execute(&db).await.expect_err(field);
            let constraint = error.as_database_error().unwrap().constraint();
            assert_eq!(constraint, Some("tailcar_bad_payload"), "{job}: {error}");
        }
    }
    sqlx::query(one).bind(&good).execute(&db).await.unwrap();
}

/// Logical replication needs one to replicate updates and deletes.
#[testkit::test(OwnSchema)]
async fn every_table_has_a_primary_key(db: PgPool) {
    let without = "select relname::text from pg_class
                    where relnamespace = 'tailcar_outbox'::regnamespace and relkind = 'r'
                      and not exists (select from pg_constraint where conrelid = pg_class.oid and contype = 'p')";

    assert_eq!(sqlx::query_scalar::<_, String>(without).fetch_all(&db).await.unwrap(), [""; 0]);
}
