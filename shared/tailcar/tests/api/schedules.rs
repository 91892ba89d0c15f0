//! The list of schedules, and the problems that name one.

use std::time::Duration;

use axum::http::StatusCode;
use chrono::{DateTime, NaiveTime, TimeDelta, Utc};
use serde::Deserialize;
use serde_json::{Value, json};
use sqlx::PgPool;
use sqlx::postgres::PgPoolOptions;
use tailcar::process::time_left::TimeLeft;
use testkit::outbox::{buffers, vacuum};

use super::{begin_for_good, execute, get, read};

const DECLARE: &str = "insert into tailcar_job_type
                       values ('report', 'mail', 8, null, '2 s', '5 min', '{\"CRON_TZ=Asia/Kolkata 0 3 * * *\"}', '', now() + '1 hour')";
const HOSTILE: &str = "<b>o'brien\\\n`\u{202e}\" $1";

async fn store(db: &PgPool, job_type: &str, count: u32) {
    let set = format!(
        "select tailcar_set_schedule('{job_type}', 'Customer-' || n, '0 9 * * MON') from generate_series(1, {count}) as n"
    );
    execute(db, &set).await;
}

async fn store_hostile(db: &PgPool) {
    let set = "select tailcar_set_schedule('report', $1, '0 9 * * *', 'Asia/Tokyo', group_name => $1)";
    sqlx::query(set).bind(HOSTILE).execute(db).await.unwrap();
}

/// Does what a host does when it starts after an outage.
async fn tick_after(db: &PgPool, outage: &str) {
    let since = format!("now() - interval '{outage}'");
    execute(
        db,
        &format!("{DECLARE}; update tailcar_stored_schedule set enqueued_until = {since}, due_at = {since}"),
    )
    .await;
    tailcar::periodic::stored::enqueue(db, TimeDelta::zero(), TimeLeft::lasting(Duration::from_mins(1)))
        .await
        .unwrap();
}

/// Returns the type and key of each schedule on each page of a list.
async fn pages(db: &PgPool, query: &str) -> Vec<Vec<String>> {
    let (mut pages, mut after) = (Vec::new(), String::new());
    loop {
        let list = read(db, &format!("/v1/pipeline/schedules?{query}{after}")).await;
        let name = |each: &Value| {
            format!("{}/{}", each["job_type"].as_str().unwrap(), each["key"].as_str().unwrap_or_default())
        };
        pages.push(list["schedules"].as_array().unwrap().iter().map(name).collect());
        let Some(next) = list["next"].as_str() else { return pages };
        after =
            format!("&after={}", url::form_urlencoded::byte_serialize(next.as_bytes()).collect::<String>());
    }
}

async fn problems(db: &PgPool, kind: &str) -> Vec<Value> {
    let pipeline = read(db, "/v1/pipeline").await;
    pipeline["problems"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|problem| problem["kind"] == kind)
        .cloned()
        .collect()
}

fn statement_in(problem: &Value) -> &str {
    problem["advice"].as_str().unwrap().split('`').find(|part| part.starts_with("select ")).unwrap()
}

#[testkit::test(OwnSchema, medium)]
async fn pages_list_each_schedule_once_with_the_declared_ones_first(db: PgPool) {
    execute(&db, DECLARE).await;
    store(&db, "digest", 130).await;
    store(&db, "report", 70).await;
    store(&db, "sync", 100).await;
    execute(&db, "select tailcar_set_schedule('report', 'Customer-7', '0 8 * * *', 'Europe/Oslo')").await;

    let all = pages(&db, "").await;

    assert_eq!(all.iter().map(Vec::len).collect::<Vec<_>>(), [101, 100, 100]);
    assert!(all[0][0] == "report/" && all.concat()[1..].is_sorted_by(|one, next| one < next), "{all:?}");
    assert_eq!(pages(&db, "job_type=+digest+").await.concat().len(), 130);
    assert_eq!(pages(&db, "job_type=report").await.concat().len(), 71);
    assert_eq!(pages(&db, "contains=customer-100").await, [["digest/Customer-100", "sync/Customer-100"]]);
    assert_eq!(pages(&db, "contains=oslo").await, [["report/Customer-7"]]);
    assert_eq!(pages(&db, "contains=kolkata").await, [["report/"]]);
    for query in ["contains=%25", "job_type=rep", "failing=true"] {
        assert_eq!(pages(&db, query).await, [[""; 0]], "{query}");
    }
    for query in ["after=17", "contains=%00", "after=%5B%22a%22,%22%5Cu0000%22%5D", "key=a"] {
        assert_eq!(
            get(&db, &format!("/v1/pipeline/schedules?{query}")).await.0,
            StatusCode::BAD_REQUEST,
            "{query}"
        );
    }
}

#[testkit::test(OwnSchema)]
async fn list_has_the_last_ticks_outcome_and_shows_text_as_text(db: PgPool) {
    store_hostile(&db).await;
    tick_after(&db, "1 day").await;
    let job_id: String = sqlx::query_scalar("select job_id from job").fetch_one(&db).await.unwrap();
    execute(&db, "select tailcar_record_death(outbox, 'REFUSED', '<b>no mailbox') from outbox").await;

    let listed = &read(&db, "/v1/pipeline/schedules").await["schedules"][1];
    let (_, page) = get(&db, "/pipeline/schedules?contains=%3Cb%3E").await;

    assert_eq!(
        json!([
            listed["key"],
            listed["zone"],
            listed["last_job_id"],
            listed["last_state"],
            listed["last_error"]
        ]),
        json!([HOSTILE, "Asia/Tokyo", job_id, "dead", "<b>no mailbox"])
    );
    let [last, next] =
        ["last_tick", "next_tick"].map(|tick| DateTime::<Utc>::deserialize(&listed[tick]).unwrap());
    assert_eq!((next - last, last.time()), (TimeDelta::days(1), NaiveTime::MIN));
    assert!(
        page.contains(&job_id) && page.contains("&lt;b&gt;no mailbox") && !page.contains("<b>"),
        "{page}"
    );
}

#[testkit::test(OwnSchema, medium)]
async fn failing_schedule_is_named_and_the_statement_in_its_advice_removes_only_that_one(db: PgPool) {
    store_hostile(&db).await;
    store(&db, "report", 3).await;
    assert_eq!(problems(&db, "failing_schedule").await.len(), 0);
    let fail = "update tailcar_stored_schedule set error = 'it is broken', failed_at = now() where key <> 'Customer-3'";
    execute(&db, fail).await;

    for (named, others, listed) in
        [(HOSTILE, ", like 2 more", 3), ("Customer-1", ", like 1 more", 2), ("Customer-2", "", 1)]
    {
        let [problem] = &problems(&db, "failing_schedule").await[..] else { panic!("{named}") };
        assert_eq!(
            problem["summary"],
            format!("The schedule \"{named}\" of report cannot enqueue its jobs{others}")
        );
        assert_eq!(
            get(&db, problem["link"].as_str().unwrap()).await.1.matches("it is broken").count(),
            listed
        );
        execute(&db, statement_in(problem)).await;
    }

    assert_eq!(problems(&db, "failing_schedule").await.len(), 0);
    assert_eq!(pages(&db, "").await, [["report/Customer-3"]]);
}

#[testkit::test(OwnSchema)]
async fn schedule_of_an_undeclared_type_is_a_problem_until_a_pipeline_declares_it(db: PgPool) {
    store(&db, "report", 1).await;
    tailcar::periodic::stored::enqueue(&db, TimeDelta::zero(), TimeLeft::lasting(Duration::from_mins(1)))
        .await
        .unwrap();

    let advice = problems(&db, "failing_schedule").await[0]["advice"].to_string();

    assert!(advice.contains("has declared the job type") && advice.contains("start or deploy"), "{advice}");
    tick_after(&db, "1 min").await;
    assert_eq!(problems(&db, "failing_schedule").await.len(), 0);
}

#[testkit::test(OwnSchema)]
async fn overdue_schedule_is_named_and_its_advice_finds_the_transaction_that_holds_it(db: PgPool) {
    store(&db, "report", 1).await;
    assert_eq!(problems(&db, "overdue_schedule").await.len(), 0);
    testkit::elapse(&db, Duration::from_mins(6)).await;
    let mut open = db.begin().await.unwrap();
    let edit = "select pg_backend_pid() from tailcar_set_schedule('report', 'Customer-1', '0 8 * * *')";
    let holder: i32 = sqlx::query_scalar(edit).fetch_one(&mut *open).await.unwrap();

    let problem = &problems(&db, "overdue_schedule").await[0];

    assert_eq!(problem["summary"], "The schedule \"Customer-1\" of report has been overdue for 6 min");
    let found: i32 =
        sqlx::query_scalar(sqlx::AssertSqlSafe(statement_in(problem))).fetch_one(&db).await.unwrap();
    assert_eq!(found, holder);
}

#[testkit::test(OwnSchema)]
async fn skipped_tick_of_a_stored_schedule_is_a_problem_until_a_later_one_has_a_job(db: PgPool) {
    store(&db, "report", 1).await;
    execute(&db, "update tailcar_stored_schedule set skipped_tick = '2020-01-06 09:00Z', skipped_at = now() - interval '1 hour'").await;

    let problem = &problems(&db, "skipped_tick").await[0];

    assert_eq!(
        problem["summary"],
        "The schedule \"Customer-1\" of report skipped its tick at 2020-01-06 09:00:00 UTC"
    );
    assert!(get(&db, problem["link"].as_str().unwrap()).await.1.contains(">skipped<"));
    tick_after(&db, "7 days").await;
    assert_eq!(problems(&db, "skipped_tick").await.len(), 0);
}

mod long {
    use super::*;

    #[testkit::test(OwnSchema)]
    async fn no_page_but_a_search_reads_all_schedules(db: PgPool) {
        let tables = ["tailcar_stored_schedule"];
        store(&db, "digest", 20_000).await;
        store(&db, "report", 1).await;
        store(&db, "sync", 20_000).await;
        vacuum(&db, &tables).await;
        let one = PgPoolOptions::new()
            .max_connections(1)
            .connect_with((*db.connect_options()).clone())
            .await
            .unwrap();
        begin_for_good(&one).await;

        // PostgreSQL considers a generic plan from the sixth execution on.
        for _ in 0..3 {
            for path in [
                "",
                "/schedules",
                "/schedules?job_type=report",
                "/schedules?after=%5B%22sync%22,%22Customer-5%22%5D",
            ] {
                let before = buffers(&one, &tables).await.unwrap();
                let (status, _) = get(&one, &format!("/pipeline{path}")).await;
                let buffers = buffers(&one, &tables).await.unwrap() - before;
                execute(&one, "commit and chain").await;
                assert!(
                    status == StatusCode::OK && (1..=600).contains(&buffers),
                    "{buffers} buffers for {path}"
                );
            }
        }
        one.close().await;
    }
}
