//! Finding and erasing integration events.

use axum::http::StatusCode;
use serde_json::{Value, json};
use sqlx::PgPool;
use sqlx::postgres::PgPoolOptions;
use tailcar::{NewEvent, publish_traced};

use super::delete_and_copy::{confirmation, count, keyed, report, submit};
use super::{UNKNOWN, begin_for_good, execute, get, read};

const SEND: &str = "update integration_event set status = 'PUBLISHED', published_at = now()";

fn event(body: &str) -> NewEvent {
    NewEvent { destination: "crm".to_owned(), body: body.to_owned(), ..NewEvent::default() }
}

async fn publish(db: &PgPool, body: &str) -> String {
    tailcar::publish(&mut db.acquire().await.unwrap(), &event(body)).await.unwrap()
}

/// Returns the bodies on all pages of a list, and the number of pages.
async fn bodies(db: &PgPool, query: &str) -> (Vec<Value>, u32) {
    let (mut bodies, mut pages, mut next) = (Vec::new(), 0, Some(i64::MAX));
    while let Some(before) = next {
        let page = read(db, &format!("/v1/pipeline/events?{query}&before={before}")).await;
        bodies.extend(page["events"].as_array().unwrap().iter().map(|event| event["body"].clone()));
        (pages, next) = (pages + 1, page["next"].as_i64());
    }
    (bodies, pages)
}

#[testkit::test(OwnSchema)]
async fn event_says_whether_it_was_sent_and_its_text_stays_text(db: PgPool) {
    let id = publish(&db, "<script>alert(1)</script>").await;
    let path = format!("/v1/pipeline/events/{id}");
    assert_eq!(read(&db, &path).await["state"], "waiting");

    execute(&db, SEND).await;

    let sent = read(&db, &path).await;
    assert!(sent["state"] == "sent" && sent["sent_at"].is_string(), "{sent}");
    for rest in [String::new(), format!("/{id}"), format!("?contains={id}&destination=")] {
        let (_, page) = get(&db, &format!("/pipeline/events{rest}")).await;
        assert!(page.contains("&lt;script&gt;alert(1)") && !page.contains("<script>"), "{page}");
    }
    assert_eq!(read(&db, "/v1/pipeline/jobs").await["jobs"], json!([]));
    assert_eq!(get(&db, &format!("/v1/pipeline/events/{UNKNOWN}")).await.0, StatusCode::NOT_FOUND);
    assert_eq!(get(&db, "/v1/pipeline/events?contains=%00").await.0, StatusCode::BAD_REQUEST);
}

#[testkit::test(OwnSchema, medium)]
async fn event_is_found_by_any_of_its_ids_without_reading_the_others(db: PgPool) {
    execute(
        &db,
        "select tailcar_publish(name, name, id => 'Order 17') from unnest(array['crm', 'erp']) as name",
    )
    .await;
    let id: String = sqlx::query_scalar("select min(event_id) from integration_event where body = 'crm'")
        .fetch_one(&db)
        .await
        .unwrap();
    execute(
        &db,
        "select tailcar_publish('q' || n % 3, 'x', id => n::text) from generate_series(1, 5000) as n",
    )
    .await;
    let one =
        PgPoolOptions::new().max_connections(1).connect_with((*db.connect_options()).clone()).await.unwrap();
    // The counters are exact only within a transaction.
    begin_for_good(&one).await;
    let rows_read = async || -> i64 {
        let read = "select sum(pg_stat_get_xact_tuples_returned(oid))::bigint from pg_class left join pg_index on indexrelid = oid
                     where coalesce(indrelid, oid) = 'integration_event'::regclass";
        sqlx::query_scalar(read).fetch_one(&one).await.unwrap()
    };

    for (query, expected) in [
        (format!("search={id}"), json!(["crm"])),
        (format!("search={}", id[..12].to_uppercase()), json!(["crm"])),
        ("search=Order+17".to_owned(), json!(["erp", "crm"])),
        ("search=Order+17&destination=crm".to_owned(), json!(["crm"])),
        ("search=Order".to_owned(), json!([])),
        ("search=%00".to_owned(), json!([])),
    ] {
        let before = rows_read().await;
        let found = read(&one, &format!("/v1/pipeline/events?{query}")).await;

        let bodies = found["events"].as_array().unwrap().iter().map(|event| event["body"].clone());
        assert_eq!((bodies.collect::<Value>(), &found["next"]), (expected, &Value::Null), "{query}");
        assert!(rows_read().await - before < 30, "{query}");
    }
    execute(&one, "commit").await;
    for (page, shown) in [("events", "/pipeline/events/"), ("jobs", "Found 1 integration event with this id")]
    {
        let (_, html) = get(&db, &format!("/pipeline/{page}?contains={id:.12}")).await;
        assert!(html.contains(shown), "{html}");
    }
    assert!(get(&db, "/pipeline").await.1.contains(r#"href="/pipeline/events?destination=crm""#));
}

#[testkit::test(OwnSchema, medium)]
async fn search_reaches_every_event_in_requests_of_a_bounded_size(db: PgPool) {
    keyed(&db, "ada@", None).await;
    publish(&db, &("x".repeat(900_000) + "Ada@")).await;
    execute(&db, "select tailcar_publish('large', repeat('x', 1000000)) from generate_series(1, 35)").await;
    execute(&db, "select tailcar_publish('small', n::text) from generate_series(1, 250) as n").await;

    assert_eq!(bodies(&db, "contains=ada@").await, (vec![json!("x".repeat(200))], 2));
    let newest_first: Vec<_> = (1..=250).rev().map(|number| json!(number.to_string())).collect();
    assert_eq!(bodies(&db, "destination=small").await.0, newest_first);
}

#[testkit::test(OwnSchema)]
async fn event_can_be_deleted_only_once_it_is_sent(db: PgPool) {
    let sent = publish(&db, "sent").await;
    execute(&db, SEND).await;
    let waiting = publish(&db, "waiting").await;
    assert!(
        submit(&db, &[("action", "delete"), ("job_id", &sent)]).await.contains("Nothing has happened yet")
    );

    let preview = report(&db, &json!({ "action": "delete", "job_ids": [sent, waiting] })).await;
    assert_eq!(count(&db, "integration_event").await, 2);
    report(&db, &confirmation(&preview)).await;

    assert_eq!(preview["result"], json!({ "deleted": [sent], "not_sent": [waiting] }));
    assert_eq!(bodies(&db, "destination=crm").await.0, ["waiting"]);
}

#[testkit::test(OwnSchema)]
async fn trace_belongs_only_to_the_event_that_was_published_with_it(db: PgPool) {
    let mut tx = db.begin().await.unwrap();
    let mut published = Vec::new();
    for trace in [Some("00-a-b-01"), None] {
        published.push((publish_traced(&mut tx, &event("x"), trace).await.unwrap(), trace));
    }
    tx.commit().await.unwrap();

    for (id, trace) in published {
        assert_eq!(read(&db, &format!("/v1/pipeline/events/{id}")).await["trace_header"], json!(trace));
    }
}

#[testkit::test(OwnSchema)]
async fn text_is_found_whether_or_not_its_writer_has_escaped_it(db: PgPool) {
    let written = [
        r#"{"name": "José 😀"}"#,
        r#"{"name": "Jos\u00e9 \ud83d\ude00"}"#,
        r#"{"name": "JOS\u00C9 \uD83D\uDE00"}"#,
    ];
    for body in written.into_iter().chain([r#"{"name": "Jos\u00e8"}"#]) {
        publish(&db, body).await;
        // This is how a received message is stored.
        let enqueue = sqlx::query("select tailcar_enqueue_job('news', jsonb_build_object('body', $1))");
        enqueue.bind(body).execute(&db).await.unwrap();
    }

    let query = "contains=Jos%C3%A9%20%F0%9F%98%80";

    assert_eq!(bodies(&db, query).await.0.len(), 3);
    assert_eq!(read(&db, &format!("/v1/pipeline/jobs?{query}")).await["jobs"].as_array().unwrap().len(), 3);
}
