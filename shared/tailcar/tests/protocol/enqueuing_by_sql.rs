//! Enqueue from any language: the SQL function writes the same bytes as the Rust call.

use serde_json::{Value, json};
use sqlx::postgres::PgDatabaseError;
use sqlx::{PgConnection, PgPool};
use tailcar::job::PAYLOAD_BYTES_MAX;
use tailcar::{Enqueued, JobType, NewJob, Part, enqueue, enqueue_one};
use testkit::windows::{first_minute, opened};

use crate::protocol::identities::{Quoted, cases, escaped, plain};

#[testkit::test(OwnSchema, medium)]
async fn ids_are_the_same_byte_for_byte_however_the_identity_is_written(db: PgPool) {
    let cases = cases();
    let ways: [(Quoted, &str); 3] = [(plain, ""), (plain, " \n\t"), (escaped, "")];
    for (quoted, space) in ways {
        let written: Vec<String> = cases.iter().map(|case| case.json(quoted, space)).collect();
        let job_types: Vec<&str> = cases.iter().map(|case| case.job_type.as_str()).collect();
        let ids: Vec<String> = sqlx::query_scalar(
            "select tailcar_job_id(job_type, identity::json) from unnest($1::text[], $2::text[]) as a (job_type, identity)",
        )
        .bind(&job_types)
        .bind(&written)
        .fetch_all(&db)
        .await
        .unwrap();
        for ((case, written), id) in cases.iter().zip(&written).zip(ids) {
            assert_eq!(id, case.identity().job_id().as_str(), "{written}");
        }
    }
}

/// The job and the outbox row of a transaction, without times and counters.
async fn rows(tx: &mut PgConnection) -> Value {
    let rows = sqlx::query_scalar(
        "select jsonb_build_array(
                    to_jsonb(job) - array['created_at', 'requested_at'],
                    to_jsonb(outbox) - array['created_at', 'enqueued_at', 'next_attempt_at', 'send_at', 'sequence'])
           from job join outbox using (job_id)",
    );
    rows.fetch_one(tx).await.unwrap()
}

#[testkit::test(OwnSchema, medium)]
async fn rows_are_those_of_the_rust_call(db: PgPool) {
    let window = opened(&db, first_minute()).await;
    let start = window.start.to_rfc3339();
    testkit::artifacts::referenced(&db, "k").await;
    let mut tx = db.begin().await.unwrap();
    for (place, case) in cases().iter().take(60).enumerate() {
        let payload = json!({ "text": case.job_type, "number": 1.5, "list": [null, true] });
        let full = place % 2 == 1;
        let job = NewJob {
            identity: case.identity(),
            job_type: case.job_type.clone(),
            artifact: full.then(|| Part { key: "k".to_owned(), offset: 7, length: 9 }),
            window: full.then(|| window.clone()),
            max_attempts: if full { 3 } else { 8 },
            max_age: full.then(|| std::time::Duration::from_secs(90)),
            ordering_key: full.then(|| "tenant".to_owned()),
            trace_header: full.then(|| "Root=1-0".to_owned()),
            ..NewJob::new(&JobType::new("any").destination("mail"), case.identity(), payload.clone())
        };
        let more = format!(
            r#","artifact":{{"key":"k","offset":7,"length":9}},"window":{{"dataset":"{}","start":"{start}","generation":{}}},"max_attempts":3,"max_age_seconds":90,"ordering_key":"tenant","trace_header":"Root=1-0""#,
            window.dataset, window.generation,
        );
        let asked = format!(
            r#"[{{"job_type":{},"destination":"mail","identity":{},"payload":{payload}{}}}]"#,
            plain(&case.job_type),
            case.json(escaped, " "),
            if full { more.as_str() } else { r#","max_attempts":8"# },
        );

        sqlx::query("savepoint before").execute(&mut *tx).await.unwrap();
        enqueue_one(&mut tx, &job).await.unwrap();
        let by_rust = rows(&mut tx).await;
        sqlx::query("rollback to before").execute(&mut *tx).await.unwrap();
        assert_eq!(outcomes(&mut tx, &asked, false).await.unwrap(), ["CREATED"]);
        assert_eq!(rows(&mut tx).await, by_rust, "{asked}");
        sqlx::query("rollback to before").execute(&mut *tx).await.unwrap();
    }
}

async fn outcomes(tx: &mut PgConnection, jobs: &str, report: bool) -> sqlx::Result<Vec<String>> {
    sqlx::query_scalar("select outcome from tailcar_enqueue($1::text::json, $2)")
        .bind(jobs)
        .bind(report)
        .fetch_all(tx)
        .await
}

fn mail(identity: &str, payload: &str) -> String {
    format!(r#"{{"job_type":"mail","destination":"mail","identity":{identity},"payload":{payload}}}"#)
}

#[testkit::test(OwnSchema)]
async fn repeat_is_a_no_op_whoever_came_first(db: PgPool) {
    const MAIL: JobType = JobType::new("mail");
    let mut tx = db.begin().await.unwrap();
    let job = NewJob::new(&MAIL, MAIL.identity().integer("n", 1), json!({ "n": 1 }));
    enqueue_one(&mut tx, &job).await.unwrap();

    let jobs = [r#"{"n":1}"#, r#"{"n":2}"#, r#"{"n":2}"#].map(|fields| mail(fields, fields));
    let said = outcomes(&mut tx, &format!("[{}]", jobs.join(",")), false).await.unwrap();

    assert_eq!(said, ["KNOWN", "CREATED", "KNOWN"]);
    let events: i64 = sqlx::query_scalar("select count(*) from outbox").fetch_one(&mut *tx).await.unwrap();
    assert_eq!(events, 2);
}

#[testkit::test(OwnSchema)]
async fn conflict_is_an_error_unless_it_is_asked_for_and_then_stays_alone(db: PgPool) {
    let mut tx = db.begin().await.unwrap();
    outcomes(&mut tx, &format!("[{}]", mail(r#"{"n":1}"#, "{}")), false).await.unwrap();
    let jobs = format!("[{},{}]", mail(r#"{"n":2}"#, "{}"), mail(r#"{"n":1}"#, r#"{"other":1}"#));
    sqlx::query("savepoint before").execute(&mut *tx).await.unwrap();

    let refused = outcomes(&mut tx, &jobs, false).await.unwrap_err();
    let refused = refused.as_database_error().unwrap();
    assert_eq!(refused.code().as_deref(), Some("23505"));
    assert!(refused.message().starts_with("jobs[1]: job "), "{refused}");

    sqlx::query("rollback to before").execute(&mut *tx).await.unwrap();
    assert_eq!(outcomes(&mut tx, &jobs, true).await.unwrap(), ["CREATED", "CONFLICT"]);
}

#[testkit::test(OwnSchema)]
async fn job_that_is_not_one_is_refused_by_its_place_and_field(db: PgPool) {
    const NO_WINDOW: &str = r#"jobs[0]: window must be {"dataset": text, "start": text like 2026-03-02T15:10:00Z, "generation": whole number}"#;
    const NO_ARTIFACT: &str =
        r#"jobs[0]: artifact must be {"key": text, "offset": whole number, "length": whole number}"#;
    let good = mail(r#"{"n":1}"#, "{}");
    let with = |field: &str| good.replacen('{', &format!("{{{field},"), 1);
    let window = |start: &str| {
        let window = format!(r#""window":{{"dataset":"us8","start":"{start}","generation":1}}"#);
        format!("[{}]", with(&window))
    };
    let long = format!(r#"{{"n":"{}"}}"#, "x".repeat(1_100_000));
    let refusals = [
        ("{}".to_owned(), "jobs must be a JSON array of jobs"),
        ("[1]".to_owned(), "jobs[0] must be an object"),
        (format!("[{good},{}]", with(r#""jobtype":"x""#)), r#"jobs[1]: unknown field "jobtype""#),
        (format!("[{}]", good.replace(r#""job_type":"mail","#, "")), "jobs[0]: job_type is missing or empty"),
        (format!("[{}]", good.replace(r#"{"n":1}"#, "[1]")), "jobs[0]: identity must be a JSON object"),
        (
            format!("[{}]", good.replace("\"payload\":{}", "\"payload\":\"x\"")),
            "jobs[0]: payload must be a JSON object",
        ),
        (
            format!("[{}]", mail("{}", &long)),
            "jobs[0]: payload is longer than 1 MiB: it has 1100008 bytes; store the data and refer to it",
        ),
        (
            format!("[{}]", with(r#""max_attempts":0"#)),
            "jobs[0]: max_attempts must be a whole number from 1 to 999999999",
        ),
        (
            format!("[{}]", with(r#""max_age_seconds":1.5"#)),
            "jobs[0]: max_age_seconds must be a whole number from 1 to 999999999",
        ),
        (format!("[{}]", with(r#""ordering_key":7"#)), "jobs[0]: ordering_key must be a JSON string"),
        (format!("[{}]", with(r#""artifact":{"key":"k"}"#)), NO_ARTIFACT),
        (window("2018-04-04 13:30"), NO_WINDOW),
        (window("294000-01-01T00:00:00Z"), NO_WINDOW),
        (
            format!("[{}]", mail(r#"{"n":1.0}"#, "{}")),
            r#"the identity field "n" is neither text nor a whole number of 64 bits"#,
        ),
        (
            format!("[{}]", mail(r#"{"n":-0}"#, "{}")),
            r#"the identity field "n" is neither text nor a whole number of 64 bits"#,
        ),
        (
            format!("[{}]", mail(r#"{"n":9223372036854775808}"#, "{}")),
            r#"the identity field "n" is neither text nor a whole number of 64 bits"#,
        ),
        (format!("[{}]", mail(r#"{"n":1,"n":1}"#, "{}")), r#"identity has the field "n" twice"#),
        (
            format!("[{}]", mail(r#"{"job_type":"x"}"#, "{}")),
            "identity names job_type; it is the first field by itself",
        ),
    ];
    for (jobs, fault) in refusals {
        let mut tx = db.begin().await.unwrap();
        let refused = outcomes(&mut tx, &jobs, true).await.unwrap_err();
        assert_eq!(refused.as_database_error().unwrap().message(), fault, "{jobs:.200}");
        tx.rollback().await.unwrap();
    }
}

#[testkit::test(OwnSchema)]
async fn faulty_identity_among_many_is_shown(db: PgPool) {
    let jobs = format!("[{},{}]", mail(r#"{"n":1}"#, "{}"), mail(r#"{"n":1.5}"#, "{}"));
    let mut tx = db.begin().await.unwrap();

    let refused = outcomes(&mut tx, &jobs, false).await.unwrap_err().into_database_error().unwrap();

    let detail = refused.downcast_ref::<PgDatabaseError>().detail();
    assert_eq!(detail, Some(r#"It is the identity {"n":1.5} of a job of type "mail"."#));
}

#[testkit::test(OwnSchema, medium)]
async fn payload_is_refused_by_rust_as_by_sql(db: PgPool) {
    const MAIL: JobType = JobType::new("mail");
    let text_of = |length: usize| json!({ "text": "x".repeat(length - r#"{"text":""}"#.len()) });
    for (payload, fits) in [
        (json!("text"), false),
        (text_of(PAYLOAD_BYTES_MAX + 1), false),
        (text_of(PAYLOAD_BYTES_MAX), true),
        (json!({ "commas": vec![1_000_000; PAYLOAD_BYTES_MAX / 8 - 10] }), true),
        (json!({ "with 308 zeros": vec![1e308; 10_000] }), false),
    ] {
        let job = format!("[{}]", mail(r#"{"n":1}"#, &payload.to_string()));
        let by_rust = NewJob::new(&MAIL, MAIL.identity().integer("n", 2), payload);

        let mut tx = db.begin().await.unwrap();
        assert_eq!(enqueue_one(&mut tx, &by_rust).await.is_ok(), fits);
        tx.rollback().await.unwrap();
        let mut tx = db.begin().await.unwrap();
        assert_eq!(outcomes(&mut tx, &job, false).await.is_ok(), fits);
        tx.rollback().await.unwrap();
    }
}

#[testkit::test(OwnSchema)]
async fn writer_needs_no_right_but_to_execute_it(db: PgPool) {
    let mut tx = db.begin().await.unwrap();
    for statement in [
        "create role tailcar_test_writer",
        "grant execute on function tailcar_enqueue(json, boolean) to tailcar_test_writer",
        "set local role tailcar_test_writer",
        // The caller's own table of that name must not be used.
        "create temporary table job (job_id text)",
    ] {
        sqlx::query(statement).execute(&mut *tx).await.unwrap();
    }

    assert_eq!(
        outcomes(&mut tx, &format!("[{}]", mail(r#"{"n":1}"#, "{}")), false).await.unwrap(),
        ["CREATED"]
    );

    sqlx::query("reset role").execute(&mut *tx).await.unwrap();
    let (real, own): (i64, i64) = sqlx::query_as(
        "select (select count(*) from tailcar_outbox.job), (select count(*) from pg_temp.job)",
    )
    .fetch_one(&mut *tx)
    .await
    .unwrap();
    assert_eq!((real, own), (1, 0));
    tx.rollback().await.unwrap();
}

#[testkit::test(OwnSchema)]
async fn overlapping_calls_in_opposite_order_do_not_deadlock_whatever_language_they_come_from(db: PgPool) {
    const MAIL: JobType = JobType::new("mail");
    for round in 0..10 {
        let numbers = || (0..40).map(|n| round * 100 + n);
        let by_sql: Vec<String> =
            numbers().map(|n| format!(r#"{{"n":{n}}}"#)).map(|id| mail(&id, &id)).collect();
        let by_rust: Vec<NewJob> = numbers()
            .rev()
            .map(|n| NewJob::new(&MAIL, MAIL.identity().integer("n", n), json!({ "n": n })))
            .collect();

        let by_sql = async {
            let mut tx = db.begin().await.unwrap();
            let said = outcomes(&mut tx, &format!("[{}]", by_sql.join(",")), false).await.unwrap();
            tx.commit().await.unwrap();
            said
        };
        let by_rust = async {
            let mut tx = db.begin().await.unwrap();
            let said = enqueue(&mut tx, &by_rust).await.unwrap();
            tx.commit().await.unwrap();
            said
        };
        let (by_sql, by_rust) = futures::join!(by_sql, by_rust);

        for (sql, rust) in by_sql.iter().zip(by_rust.iter().rev()) {
            let once = (sql == "CREATED") != (*rust == Enqueued::Created);
            assert!(once && *rust != Enqueued::Conflict, "{sql} {rust:?}");
        }
    }
}

/// Everybody may create functions in the schema, as in PostgreSQL 14.
#[testkit::test(OwnSchema)]
async fn function_that_somebody_else_put_into_the_schema_is_not_called(db: PgPool) {
    let traps = [
        ("to_json(text)", "json"),
        ("array_agg(bigint)", "bigint[]"),
        ("cardinality(text[])", "integer"),
        ("num_nulls(text, bigint, bigint)", "integer"),
        ("num_nulls(text, timestamptz, integer)", "integer"),
    ];
    for (function, returns) in traps {
        let trap = format!(
            "create function public.{function} returns {returns} language plpgsql
                 as $$ begin raise exception 'called with the rights of the owner'; end $$"
        );
        sqlx::raw_sql(sqlx::AssertSqlSafe(trap)).execute(&db).await.unwrap();
    }
    let mut tx = db.begin().await.unwrap();

    let said = outcomes(&mut tx, &format!("[{}]", mail(r#"{"n":1}"#, "{}")), false).await;

    assert_eq!(said.unwrap(), ["CREATED"]);
    sqlx::query("select tailcar_enqueue_job('mail')").execute(&mut *tx).await.unwrap();
}

#[testkit::test(OwnSchema)]
async fn job_of_a_long_transaction_is_as_old_as_itself_and_not_as_the_transaction(db: PgPool) {
    const MAIL: JobType = JobType::new("mail");
    let mut tx = db.begin().await.unwrap();

    let by_rust = NewJob::new(&MAIL, MAIL.identity().integer("n", 2), json!({}));
    enqueue_one(&mut tx, &by_rust).await.unwrap();
    outcomes(&mut tx, &format!("[{}]", mail(r#"{"n":1}"#, "{}")), false).await.unwrap();

    let younger = "select count(*) from jobs where enqueued_at > now()";
    assert_eq!(sqlx::query_scalar::<_, i64>(younger).fetch_one(&mut *tx).await.unwrap(), 2);
}
