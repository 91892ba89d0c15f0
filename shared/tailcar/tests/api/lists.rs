//! Lists of jobs, by state and by search.

use axum::body::Body;
use axum::http::{Request, StatusCode, header};
use serde_json::json;
use sqlx::PgPool;
use testkit::jobs::{put_in_state, queued_job};
use testkit::outbox::{fill, vacuum};

use super::{JOB_TABLES, SUCCEED, act, answer, dead, execute, get, read, rows_read};

async fn listed(db: &PgPool, query: &str, field: &str) -> Vec<String> {
    let list = read(db, &format!("/v1/pipeline/jobs?{query}")).await;
    list["jobs"].as_array().unwrap().iter().map(|job| job[field].as_str().unwrap().to_owned()).collect()
}

#[testkit::test(OwnSchema)]
async fn each_job_is_in_the_list_of_its_state_and_in_no_other(db: PgPool) {
    dead(&db, "away").await;
    execute(&db, "update job_death set dead_reason = 'CANCELLED', dismissed_at = now()").await;
    queued_job(&db).await;
    execute(&db, "update outbox set enqueued_at = now() + '1 day'").await;
    for status in testkit::jobs::ORDINARY_STATES {
        put_in_state(&db, &queued_job(&db).await, status).await;
    }

    let states = ["dead", "retrying", "running", "queued", "scheduled", "succeeded", "cancelled"];
    assert_eq!(listed(&db, "state=&destination=&search=", "state").await, states);
    for state in states {
        assert_eq!(listed(&db, &format!("state={state}&destination=news"), "state").await, [state]);
    }
    assert!(listed(&db, "destination=price", "state").await.is_empty());
    for (limit, more) in [(6, true), (7, false)] {
        assert_eq!(read(&db, &format!("/v1/pipeline/jobs?limit={limit}")).await["more"], more);
    }
    assert_eq!(read(&db, "/v1/pipeline").await["destinations"][0]["scheduled"], 1);
}

#[testkit::test(OwnSchema)]
async fn search_takes_its_text_literally_as_the_beginning_of_a_key_or_id(db: PgPool) {
    let long = "k".repeat(256);
    for key in ["user:1", "user:12", "user:2", "user%🚃", &long] {
        let id = queued_job(&db).await;
        execute(&db, &format!("update job set job_key = '{key}' where job_id = '{id}'")).await;
        assert_eq!(listed(&db, &format!("search={}+", id.as_str()[..8].to_uppercase()), "key").await, [key]);
    }

    assert_eq!(listed(&db, "search=user:1", "key").await, ["user:1", "user:12"]);
    assert_eq!(listed(&db, "search=user%25", "key").await, ["user%🚃"]);
    assert_eq!(listed(&db, &format!("search={long}-and-its-end"), "key").await, [long]);
    for query in ["search=user_", "search=ser", "search=%27%5C", "search=user&state=dead"] {
        assert!(listed(&db, query, "key").await.is_empty(), "{query}");
    }
}

#[testkit::test(OwnSchema)]
async fn type_narrows_the_list_its_links_and_the_action_on_all_that_match(db: PgPool) {
    execute(
        &db,
        "select tailcar_enqueue_job(name, destination => 'news') from unnest('{mail,fax}'::text[]) as name",
    )
    .await;

    assert_eq!(listed(&db, "job_type=fax", "job_type").await, ["fax"]);
    let (_, page) = get(&db, "/pipeline/jobs?state=queued&job_type=fax").await;
    assert!(page.contains("?state=dead&amp;job_type=fax"), "{page}");
    let (_, buttons) = page.split_once("All matching jobs").unwrap();
    assert!(buttons.contains(r#"name="job_type" value="fax""#), "{page}");
    let post =
        Request::post("/pipeline/actions").header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
    let (_, preview) =
        answer(&db, post.body(Body::from("action=cancel&state=queued&job_type=fax")).unwrap()).await;
    assert!(preview.contains("Cancel 1 job?"), "{preview}");
}

#[testkit::test(OwnSchema)]
async fn preview_describes_the_first_jobs_that_it_would_change(db: PgPool) {
    let id = dead(&db, "away").await;
    fill(&db, "news", "backlog", 30, "{}").await.unwrap();

    let (_, redrive) =
        act(&db, &json!({ "action": "redrive", "job_ids": [id, queued_job(&db).await] })).await;
    let (_, cancel) = act(&db, &json!({ "action": "cancel", "filter": { "state": "queued" } })).await;

    assert_eq!(redrive["jobs"], read(&db, "/v1/pipeline/jobs?state=dead").await["jobs"]);
    let count = |jobs: &serde_json::Value| jobs.as_array().unwrap().len();
    assert_eq!((count(&cancel["jobs"]), count(&cancel["result"]["cancelled"])), (20, 31));
}

#[testkit::test(OwnSchema)]
async fn search_for_a_whole_key_reads_no_backlog(db: PgPool) {
    fill(&db, "news", "backlog", 5_000, "{}").await.unwrap();
    execute(&db, "select tailcar_enqueue_job('news', key => 'user:1')").await;
    vacuum(&db, &JOB_TABLES).await;

    let rows =
        rows_read(&db, async |db| assert_eq!(listed(db, "search=user:1", "key").await, ["user:1"])).await;

    assert!(rows < 100, "{rows} rows");
}

#[testkit::test(OwnSchema)]
async fn wrong_filter_is_refused_with_its_reason(db: PgPool) {
    for (query, reason) in [
        ("state=done", "succeeded"),
        ("limit=0", "between 1 and 1000"),
        ("limit=1001", "between 1 and 1000"),
        ("search=%00", "NUL"),
        ("job_type=%00", "NUL"),
        ("status=dead", "unknown field"),
    ] {
        let (status, text) = get(&db, &format!("/v1/pipeline/jobs?{query}")).await;
        assert!(status == StatusCode::BAD_REQUEST && text.contains(reason), "{query}: {text}");
    }
}

mod long {
    use super::*;

    #[testkit::test(OwnSchema)]
    async fn list_reads_a_bounded_part_of_a_backlog_and_says_if_that_was_not_enough(db: PgPool) {
        fill(&db, "news", "backlog", 40_000, "{}").await.unwrap();
        // Each half has one time, so a list that broke ties would read all of it.
        let halves = "update job set job_key = 'k' || job_id;
                  update outbox set enqueued_at = now() + (job_id < '8')::int * interval '1 day'";
        execute(&db, halves).await;
        vacuum(&db, &JOB_TABLES).await;

        for (query, partial) in [
            ("state=scheduled", false),
            ("state=queued", false),
            ("search=k", false),
            ("state=running", true),
        ] {
            let path = format!("/v1/pipeline/jobs?{query}");
            let rows =
                rows_read(&db, async |db| assert_eq!(read(db, &path).await["partial"], partial, "{query}"))
                    .await;
            assert!(rows < if partial { 10_000 } else { 5_000 }, "{rows} rows for {query}");
        }
    }
}

#[testkit::test(OwnSchema)]
async fn job_whose_payload_rust_cannot_parse_still_has_its_page(db: PgPool) {
    let id = dead(&db, "away").await;
    execute(&db, "update job set payload = (repeat('[', 200) || repeat(']', 200))::jsonb").await;

    let (status, page) = get(&db, &format!("/pipeline/jobs/{id}")).await;

    assert!(status == StatusCode::OK && page.contains("Redrive…") && page.contains("[[[["), "{page}");
}

#[testkit::test(OwnSchema, medium)]
async fn list_does_not_read_all_cancelled_jobs_when_the_planner_expects_few(db: PgPool) {
    execute(&db, "alter table job_death set (autovacuum_enabled = off)").await;
    fill(&db, "news", "history", 20_000, "{}").await.unwrap();
    let cancel = "select tailcar_cancel_job(job_id) from outbox where job_id <";
    execute(&db, &format!("{cancel} '2'")).await;
    vacuum(&db, &JOB_TABLES).await;
    execute(&db, &format!("{cancel} '8'; {SUCCEED}")).await;
    vacuum(&db, &["outbox", "job_success"]).await;

    let rows =
        rows_read(&db, async |db| assert_eq!(listed(db, "state=cancelled", "state").await.len(), 50)).await;

    assert!(rows < 3_000, "{rows} rows");
}

#[testkit::test(OwnSchema)]
async fn page_of_a_job_has_its_history_and_its_exact_payload_even_if_rust_cannot_read_that(db: PgPool) {
    let id = dead(&db, "away").await;
    execute(&db, r#"update job set payload = '{"a": 1e400, "b": 12345678901234567.89}'"#).await;

    let (_, page) = get(&db, &format!("/pipeline/jobs/{id}")).await;

    assert!(page.contains("Enqueued"), "{page}");
    assert_eq!(page.matches(": 12345678901234567.89").count(), 2, "as the payload and in the rows");
}
