//! What people ask when nothing is on fire: whether one mail went out, what is retrying, when a schedule runs next.

use axum::body::Body;
use axum::http::{Request, StatusCode, header};
use serde_json::json;
use sqlx::PgPool;
use tailcar::job::JobStatus;
use tailcar::monitor::throughput::record;
use testkit::jobs::{put_in_state, queued_job};
use testkit::outbox::{fill, vacuum};
use tower::ServiceExt;

use super::{JOB_TABLES, SUCCEED, act, answer, dead, execute, get, read, rows_read};

async fn found(db: &PgPool, query: &str) -> Vec<String> {
    let list = read(db, &format!("/v1/pipeline/jobs?contains={query}")).await;
    list["jobs"].as_array().unwrap().iter().map(|job| job["state"].as_str().unwrap().to_owned()).collect()
}

#[testkit::test(OwnSchema)]
async fn job_in_any_state_is_found_by_any_part_of_its_key_payload_or_error(db: PgPool) {
    dead(&db, "away").await;
    execute(&db, "update job_death set dead_reason = 'CANCELLED', dismissed_at = now()").await;
    queued_job(&db).await;
    execute(&db, "update outbox set enqueued_at = now() + '1 day'").await;
    for status in testkit::jobs::ORDINARY_STATES {
        put_in_state(&db, &queued_job(&db).await, status).await;
    }
    let texts = r#"update job set job_key = '17:Ada@example.com', payload = '{"issue": "50%_off"}';
                   update outbox set last_error = 'got 503';
                   update job_success set last_error = 'got 503';
                   update job_death set last_error = 'got 503'"#;
    execute(&db, texts).await;
    queued_job(&db).await;

    for part in ["ada@EXAMPLE", "50%25_o", "+got+503+"] {
        assert_eq!(
            found(&db, part).await,
            ["dead", "retrying", "running", "queued", "scheduled", "succeeded", "cancelled"]
        );
    }
    assert_eq!(found(&db, "17:").await.len(), 7, "each once, though its key also begins so");
    assert_eq!(found(&db, "ada&state=succeeded").await, ["succeeded"]);
    for query in ["a_a", "%25%25", "%27%5C", "ada&destination=price"] {
        assert_eq!(found(&db, query).await, [""; 0], "{query}");
    }
    for query in ["contains=a&search=a", "contains=%00"] {
        assert_eq!(get(&db, &format!("/v1/pipeline/jobs?{query}")).await.0, StatusCode::BAD_REQUEST);
    }
}

#[testkit::test(OwnSchema)]
async fn dismissed_job_is_found_but_not_listed(db: PgPool) {
    dead(&db, "no mailbox for ada").await;
    execute(&db, "update job_death set dismissed_at = now()").await;

    for (query, states) in [
        ("ada", &["dead"][..]),
        ("ada&state=dead", &["dead"]),
        ("ada&state=cancelled", &[]),
        ("bob", &[]),
        ("", &[]),
    ] {
        assert_eq!(found(&db, query).await, states, "{query}");
    }
}

#[testkit::test(OwnSchema, medium)]
async fn search_stops_at_the_bound_that_it_states_and_a_key_s_beginning_goes_beyond(db: PgPool) {
    fill(&db, "news", "history", 21_000, "{}").await.unwrap();
    let history = format!(
        "select tailcar_enqueue_job('news', key => 'old:ada');
         {SUCCEED};
         update job_success set finished_at = '2020-01-01' where job_id = (select job_id from job where job_key = 'old:ada')"
    );
    execute(&db, &history).await;
    vacuum(&db, &JOB_TABLES).await;

    let rows = rows_read(&db, async |db| assert_eq!(found(db, "ada").await, [""; 0])).await;

    // Each job that is searched has a request and a state.
    assert!(rows < 2 * 20_250, "{rows}");
    assert!(get(&db, "/pipeline/jobs?contains=ada").await.1.contains("Finished jobs were searched back to"));
    assert_eq!(found(&db, "old:a").await, ["succeeded"]);
}

#[testkit::test(OwnSchema)]
async fn each_schedule_of_a_type_that_runs_has_its_next_tick(db: PgPool) {
    let types = "insert into tailcar_job_type
                 values ('<b>', 'mail', 42, '2 days', '2 s', '1350 s', '{\"CRON_TZ=Asia/Kolkata 0 3 * * *\"}', '', now() + '1 min'),
                        ('gone', 'mail', 8, null, '2 s', '5 min', '{\"CRON_TZ=UTC 0 7 * * *\"}', '', now())";
    execute(&db, types).await;

    let page = get(&db, "/pipeline/types").await.1 + &get(&db, "/pipeline/schedules").await.1;

    for words in ["&lt;b&gt;", ">42<", "22 min", "2 d", " 21:30:00 UTC", "not running", ">0 7 * * *<"] {
        assert!(page.contains(words), "{words}: {page}");
    }
    assert_eq!(page.matches(">in ").count(), 1);
}

#[testkit::test(OwnSchema)]
async fn retrying_jobs_are_grouped_by_cause_and_a_pause_says_why(db: PgPool) {
    for error in ["<503> for user 17", "<503> for user 4", "no such mailbox"] {
        let id = queued_job(&db).await;
        execute(
            &db,
            &format!("update outbox set status = 'RETRY', last_error = '{error}' where job_id = '{id}'"),
        )
        .await;
    }
    execute(
        &db,
        "insert into lane (destination, pause_count, paused_until) values ('news', 1, now() + '1 hour')",
    )
    .await;
    let problem = async || read(&db, "/v1/pipeline").await["problems"][0].clone();

    let (_, page) = get(&db, "/pipeline").await;
    assert_eq!(page.matches("id=\"retrying-").count(), 2);
    assert!(!page.contains("<503>"));
    assert!(
        problem().await["advice"]
            .as_str()
            .unwrap()
            .ends_with("The most common error, from news jobs: \"<503> for user 4\".")
    );

    for why in ["an earlier one", "the provider is down"] {
        act(&db, &json!({ "action": "pause", "destination": "news", "seconds": 3600, "why": why })).await;
    }
    assert!(
        problem().await["advice"]
            .as_str()
            .unwrap()
            .starts_with("Paused by user/ada for \"the provider is down\".")
    );
    assert_eq!(problem().await["link"], "/pipeline/jobs?state=retrying&destination=news");
}

#[testkit::test(OwnSchema)]
async fn redrive_in_the_console_spreads_its_jobs_at_the_rate_if_there_is_one(db: PgPool) {
    let post = async |form: String| {
        let post = Request::post("/pipeline/actions")
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
        answer(&db, post.body(Body::from(form)).unwrap()).await
    };
    let number =
        async |query: &'static str| sqlx::query_scalar::<_, i64>(query).fetch_one(&db).await.unwrap();
    for (rate, seconds) in [("0.5", 4), ("", 0)] {
        execute(&db, "truncate job cascade").await;
        for _ in 0..3 {
            dead(&db, "away").await;
        }
        assert!(post("action=redrive&state=dead".to_owned()).await.1.contains("name=\"rate_per_second\""));
        let confirm = format!(
            "action=redrive&why=back&preview={}",
            number("select max(action_id) from operator_action").await
        );

        assert_eq!(post(format!("{confirm}&rate_per_second=fast")).await.0, StatusCode::BAD_REQUEST);
        assert_eq!(post(format!("{confirm}&rate_per_second={rate}")).await.0, StatusCode::OK);

        let spread = "select extract(epoch from max(enqueued_at) - min(enqueued_at))::bigint from jobs where status = 'PENDING'";
        assert_eq!(number(spread).await, seconds);
    }
}

#[testkit::test(OwnSchema)]
async fn chart_of_a_quarter_hour_has_a_bar_for_each_minute_and_the_time_from_due_to_done(db: PgPool) {
    for (minutes, seconds) in [(2, 1), (2, 2), (3, 12), (20, 600)] {
        let id = queued_job(&db).await;
        let done = format!(
            "{SUCCEED};
             update job_success set finished_at = now() - interval '{minutes} min', enqueued_at = now() - interval '{minutes} min {seconds} s'
              where job_id = '{id}'"
        );
        execute(&db, &done).await;
    }
    execute(&db, "insert into lane values ('news')").await;
    record(&db).await.unwrap();

    let (_, page) = get(&db, "/pipeline?minutes=15").await;

    // The minute may have turned since the recording.
    assert_eq!(page.matches(" succeeded, ").count() + page.matches("not recorded yet</title>").count(), 15);
    assert!(page.contains("Due to done: 5.0 s on average, 12 s at most"), "{page}");
    assert!(get(&db, "/pipeline?hours=1").await.1.contains("10 min at most"));
    assert_eq!(get(&db, "/pipeline?minutes=0").await.0, StatusCode::BAD_REQUEST);
}

#[testkit::test(OwnSchema)]
async fn only_a_page_that_the_database_has_failed_reloads_itself(db: PgPool) {
    let router = tailcar::api::direct(db.clone());
    db.close().await;
    for (path, status, reloads) in
        [("/pipeline", 503, true), ("/v1/pipeline", 503, false), ("/other", 404, false)]
    {
        let response = router.clone().oneshot(Request::get(path).body(String::new()).unwrap()).await.unwrap();
        assert_eq!(
            (response.status().as_u16(), response.headers().contains_key("refresh")),
            (status, reloads)
        );
    }
}

#[testkit::test(OwnSchema)]
async fn search_shows_what_it_found_in_a_payload_as_text(db: PgPool) {
    queued_job(&db).await;
    let payload =
        "update job set payload = jsonb_build_object('a', repeat('x', 99), 'to', '<b>Nada@example.com')";
    execute(&db, payload).await;

    for (part, shown) in
        [("ada@", "&lt;b&gt;Nada@example.com&quot;}</code>"), ("ada@", "<code>…x"), ("%22a%22", "x…</code>")]
    {
        let (_, page) = get(&db, &format!("/pipeline/jobs?contains={part}")).await;
        assert!(page.contains(shown), "{shown}: {page}");
    }
    assert!(!get(&db, "/pipeline/jobs").await.1.contains("Nada"));
}

#[testkit::test(OwnSchema)]
async fn quotes_and_backslashes_are_found_with_or_without_their_escapes(db: PgPool) {
    queued_job(&db).await;
    execute(&db, r#"update job set payload = jsonb_build_object('a', 'say "Hi" C:\x')"#).await;

    for part in ["say+%22hi%22", "say+%5C%22hi", "c:%5Cx", "c:%5C%5Cx", "%22a%22:+%22say"] {
        let list = read(&db, &format!("/v1/pipeline/jobs?contains={part}")).await;
        assert_eq!(list["jobs"][0]["excerpt"], r#"{"a": "say \"Hi\" C:\\x"}"#, "{part}");
    }
    assert_eq!(found(&db, "s%5Cay").await, [""; 0]);
    assert_eq!(read(&db, "/v1/pipeline/jobs").await["jobs"][0].get("excerpt"), None);

    execute(&db, r#"update job set payload = '{"a": "two\nlines"}'"#).await;
    assert_eq!(found(&db, "two%0Alines").await, ["queued"]);
}

#[testkit::test(OwnSchema)]
async fn search_that_is_only_cut_by_its_limit_names_no_bound(db: PgPool) {
    fill(&db, "news", "mail", 3, "{}").await.unwrap();
    execute(&db, "update outbox set last_error = 'no mailbox for ada'").await;

    let (_, page) = get(&db, "/pipeline/jobs?contains=ada&limit=2").await;

    assert!(page.contains("Show more") && !page.contains("were searched"), "{page}");
}

#[testkit::test(OwnSchema)]
async fn retry_whose_time_has_passed_is_called_due(db: PgPool) {
    let job = queued_job(&db).await;
    put_in_state(&db, &job, JobStatus::Retry).await;
    let id: String = sqlx::query_scalar("select job_id from job").fetch_one(&db).await.unwrap();

    for (wait, is_due) in [("1 hour", false), ("-1 minute", true)] {
        execute(&db, &format!("update outbox set next_attempt_at = now() + interval '{wait}'")).await;
        for (path, words) in
            [("", "was due"), ("/jobs", "retry due"), (&format!("/jobs/{id}"), "attempt was due")]
        {
            assert_eq!(
                get(&db, &format!("/pipeline{path}")).await.1.contains(words),
                is_due,
                "{path} {wait}"
            );
        }
    }
}
