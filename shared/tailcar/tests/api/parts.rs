//! What operators see of a parent and its parts, and what their actions do to both.

use axum::http::{Request, StatusCode, header};
use serde_json::{Value, json};
use sqlx::{AssertSqlSafe, PgPool};
use tailcar::monitor::{Gauges, gauges};
use tailcar::repair::operator::Permission;

use super::delete_and_copy::{preview_in, submit};
use super::{answer, execute, get, read, rows_read};

const RELEASE: &str = "select tailcar_admit('import')";
const SUCCEEDS: &str = "tailcar_complete(array[job_id], array[claimed_by], null)";
const DIES: &str = "tailcar_record_death(outbox, 'BAD_ROW', 'no such country')";

async fn text(db: &PgPool, query: &str) -> String {
    sqlx::query_scalar(AssertSqlSafe(format!("select ({query})::text"))).fetch_one(db).await.unwrap()
}

async fn id(db: &PgPool, key: &str) -> String {
    text(db, &format!("select job_id from job where job_key = '{key}'")).await
}

/// Enqueues the parent `key` with the parts `key:1`, `key:2` and so on, and returns its id.
async fn parent(db: &PgPool, key: &str, parts: u32, dead_parts: &str) -> String {
    let parts = format!(
        "select coalesce(json_agg(json_build_object('job_type', 'row', 'key', '{key}:' || n)), '[]') from generate_series(1, {parts}) n"
    );
    text(
        db,
        &format!("(tailcar_enqueue_parent('import', '{{}}', '{key}', ({parts}), '{dead_parts}')).job_id"),
    )
    .await
}

/// Claims the jobs whose keys match the regular expression `keys`, and ends each with the call `ending`.
async fn end(db: &PgPool, keys: &str, ending: &str) {
    let jobs = format!("from outbox where job_id in (select job_id from job where job_key ~ '^({keys})$')");
    let claim = "tailcar_claim_job(destination, job_id, redrive_generation, '1 hour', true)";
    execute(db, &format!("select count({claim}) {jobs}; select {ending} {jobs}")).await;
}

async fn state(db: &PgPool, key: &str) -> Value {
    read(db, &format!("/v1/pipeline/jobs/{}/status", id(db, key).await)).await["state"].take()
}

async fn keys(db: &PgPool, query: &str) -> Vec<String> {
    let list = read(db, &format!("/v1/pipeline/jobs?{query}")).await;
    let mut keys: Vec<_> =
        list["jobs"].as_array().unwrap().iter().map(|job| job["key"].as_str().unwrap().to_owned()).collect();
    keys.sort();
    keys
}

async fn post(db: &PgPool, request: Value) -> Value {
    let post = Request::post("/v1/pipeline/actions").header(header::CONTENT_TYPE, "application/json");
    let (status, text) =
        answer(db, post.extension(Permission::Granted).body(request.to_string().into()).unwrap()).await;
    assert_eq!(status, StatusCode::OK, "{text}");
    serde_json::from_str(&text).unwrap()
}

async fn preview(db: &PgPool, action: &str, keys: &[&str]) -> Value {
    let mut job_ids = Vec::new();
    for key in keys {
        job_ids.push(id(db, key).await);
    }
    post(db, json!({ "action": action, "job_ids": job_ids })).await
}

async fn confirm(db: &PgPool, preview: &Value) -> Value {
    post(db, json!({ "action": preview["action"], "preview": preview["action_id"], "why": "a test" })).await
}

#[track_caller]
fn assert_notes(report: &Value, words: &str) {
    assert!(report["notes"].to_string().contains(words), "{words}: {report}");
}

#[testkit::test(OwnSchema)]
async fn waiting_parent_says_how_far_its_parts_have_come_and_links_to_them(db: PgPool) {
    let parent = parent(&db, "big", 6, "hold").await;
    end(&db, "big:[123]", SUCCEEDS).await;
    end(&db, "big:4", DIES).await;
    execute(&db, "select tailcar_cancel_job('row', 'big:5')").await;

    let seen = read(&db, &format!("/v1/pipeline/jobs/{parent}")).await;
    let (_, page) = get(&db, &format!("/pipeline/jobs/{parent}")).await;

    assert_eq!((&seen["state"], &seen["progress"]), (&json!("waiting"), &json!({ "done": 3, "total": 6 })));
    let summary = seen["reason"]["summary"].as_str().unwrap();
    assert!(summary.starts_with("It is waiting for its parts: 3 of 6 done, 1 dead (BAD_ROW), 1 cancelled."));
    assert!(summary.ends_with(" is dead of BAD_ROW: no such country."), "{summary}");
    assert!(
        page.contains(r#"<progress value="3" max="6""#)
            && !page.contains("Run now")
            && !page.contains("Copy…"),
        "{page}"
    );
    for (state, expected) in [
        ("succeeded", &["big:1", "big:2", "big:3"][..]),
        ("dead", &["big:4"]),
        ("cancelled", &["big:5"]),
        ("queued", &["big:6"]),
        ("running", &[]),
    ] {
        assert!(page.contains(&format!("/pipeline/jobs?state={state}&amp;parent={parent}")), "{state}");
        assert_eq!(keys(&db, &format!("state={state}&parent={parent}")).await, expected, "{state}");
    }
    let (_, of_part) = get(&db, &format!("/pipeline/jobs/{}", id(&db, "big:4").await)).await;
    assert!(
        of_part.contains(&format!("/pipeline/jobs/{parent}")) && of_part.contains("Redrive…"),
        "{of_part}"
    );
}

#[testkit::test(OwnSchema)]
async fn list_of_parts_takes_a_key_or_an_id_and_has_no_other_jobs(db: PgPool) {
    let one = parent(&db, "one", 2, "hold").await;
    parent(&db, "one more", 2, "hold").await;
    end(&db, ".*:1", DIES).await;

    for name in ["one", &one, &one[..8]] {
        assert_eq!(keys(&db, &format!("parent={name}")).await, ["one:1", "one:2"], "{name}");
    }
    assert_eq!(keys(&db, "parent=one&contains=country").await, ["one:1"]);
    assert_eq!(keys(&db, "parent=one&after=0").await, ["one:1", "one:2"]);
    for (query, status) in [
        ("parent=one:1", StatusCode::NOT_FOUND),
        ("parent=%00", StatusCode::BAD_REQUEST),
        ("parent=one&before=2030-01-01", StatusCode::BAD_REQUEST),
    ] {
        assert_eq!(get(&db, &format!("/pipeline/jobs?{query}")).await.0, status, "{query}");
    }
}

#[testkit::test(OwnSchema, medium)]
async fn waiting_parent_is_listed_and_counted_but_is_never_old(db: PgPool) {
    parent(&db, "big", 1, "hold").await;
    let long_ago = "update job_waiting set waiting_since = now() - interval '9 days', run_at = now() - interval '9 days';
                    update job_part_note set noted_at = now() - interval '9 days'";
    execute(&db, long_ago).await;

    let now = read(&db, "/v1/pipeline").await;

    let import = &now["destinations"][0];
    assert_eq!([&import["waiting"], &import["unfinished"], &import["oldest_seconds"]], [1, 0, 0], "{import}");
    assert_eq!(now["problems"], json!([]));
    assert!(gauges::unfinished(&db).await.unwrap().iter().all(|jobs| jobs.job_type == "row"));
    for query in ["state=waiting", "destination=import", "job_type=import", "contains=big&job_type=import"] {
        assert_eq!(keys(&db, query).await, ["big"], "{query}");
    }
    assert!(get(&db, "/pipeline").await.1.contains("1 waiting"));
}

#[testkit::test(OwnSchema)]
async fn waiting_parent_can_only_be_cancelled_and_comes_back_with_its_parts(db: PgPool) {
    let parent = parent(&db, "big", 3, "hold").await;
    end(&db, "big:1", SUCCEEDS).await;
    for (action, outcome) in [
        ("run_now", "waits_for_parts"),
        ("redrive", "not_dead"),
        ("dismiss", "not_dead"),
        ("delete", "not_finished"),
        ("copy", "not_copyable"),
    ] {
        let report = preview(&db, action, &["big"]).await;
        assert!(report["result"][outcome].to_string().contains(&parent), "{report}");
    }
    let by = |filter: Value| post(&db, json!({ "action": "cancel", "filter": filter }));
    assert_eq!(
        by(json!({ "state": "queued", "destination": "import" })).await["result"]["cancelled"],
        json!([])
    );
    assert_eq!(by(json!({ "state": "waiting", "job_type": "row" })).await["result"]["cancelled"], json!([]));

    let cancellation = by(json!({ "state": "waiting", "job_type": "import" })).await;
    assert_notes(&cancellation, "also cancels its 2 parts");
    confirm(&db, &cancellation).await;

    let refused = preview(&db, "redrive", &["big:2"]).await;
    assert_eq!(refused["result"]["parent_cancelled"], json!([id(&db, "big:2").await]));
    assert_notes(&refused, "Redrive the parent");
    let restoration = preview(&db, "redrive", &["big"]).await;
    assert_notes(&restoration, "are restored");
    confirm(&db, &restoration).await;
    assert_eq!([state(&db, "big").await, state(&db, "big:2").await], ["waiting", "queued"]);
}

#[testkit::test(OwnSchema)]
async fn preview_of_a_cancellation_counts_parts_at_any_depth(db: PgPool) {
    let nested = r#"[{"job_type": "import", "parts": [{"job_type": "row"}, {"job_type": "row"}]}, {"job_type": "row"}]"#;
    execute(&db, &format!("select tailcar_enqueue_parent('import', key => 'big', parts => '{nested}')"))
        .await;

    assert_notes(&preview(&db, "cancel", &["big"]).await, "also cancels its 4 parts");
}

#[testkit::test(OwnSchema)]
async fn parts_that_are_cancelled_in_one_action_with_their_parent_are_restored_with_it(db: PgPool) {
    parent(&db, "big", 9, "hold").await;
    let all = keys(&db, "").await;

    let report =
        confirm(&db, &preview(&db, "cancel", &all.iter().map(String::as_str).collect::<Vec<_>>()).await)
            .await;
    confirm(&db, &preview(&db, "redrive", &["big"]).await).await;

    assert_eq!(report["result"]["cancelled"].as_array().unwrap().len(), 10, "{report}");
    assert_eq!(keys(&db, "state=queued").await.len(), 9);
}

#[testkit::test(OwnSchema, medium)]
async fn preview_says_exactly_when_an_action_releases_a_parent(db: PgPool) {
    for action in ["dismiss", "cancel", "delete"] {
        parent(&db, action, 2, "hold").await;
        end(&db, &format!("{action}:."), DIES).await;
        for (part, words, after) in
            [(1, "It still waits for 1 more", "waiting"), (2, "This releases the import job", "queued")]
        {
            let preview = preview(&db, action, &[&format!("{action}:{part}")]).await;
            assert_notes(&preview, words);

            confirm(&db, &preview).await;
            execute(&db, RELEASE).await;

            assert_eq!(state(&db, action).await, after, "{action}");
        }
    }
    parent(&db, "lenient", 2, "count").await;
    end(&db, "lenient:1", DIES).await;
    assert_eq!(preview(&db, "dismiss", &["lenient:1"]).await["notes"], Value::Null);
    assert_notes(&preview(&db, "cancel", &["lenient:2"]).await, "This releases");
}

#[testkit::test(OwnSchema)]
async fn copy_of_a_dead_part_says_that_it_replaces_it_and_the_parent_waits_for_the_copy(db: PgPool) {
    let parent = parent(&db, "big", 1, "hold").await;
    end(&db, "big:1", DIES).await;
    execute(
        &db,
        "insert into job_step select job_id, 2, '20', null, null, now(), gen_random_uuid() from job_death",
    )
    .await;

    let copying = preview(&db, "copy", &["big:1"]).await;
    confirm(&db, &copying).await;
    execute(&db, RELEASE).await;

    assert_notes(&copying, "repeats the original's committed steps (2)");
    assert_notes(&copying, &format!("replaces the original as a part of job {parent:.12}"));
    assert_eq!(state(&db, "big").await, "waiting");
    assert_eq!(keys(&db, "parent=big").await, [format!("big:1:copy-{}", copying["action_id"])]);
}

#[testkit::test(OwnSchema)]
async fn action_on_a_parents_parts_leaves_the_parent_and_other_parts_alone(db: PgPool) {
    let one = parent(&db, "one", 4, "hold").await;
    parent(&db, "other", 3, "hold").await;
    let more =
        r#"[{"job_type": "row", "key": "one:nested", "parts": []}, {"job_type": "row", "key": "one:later"}]"#;
    execute(&db, &format!("select tailcar_add_parts('{one}', '{more}')")).await;
    execute(&db, "select tailcar_reschedule_job('row', 'one:later', now() + interval '1 day')").await;
    end(&db, ".*:[12]", DIES).await;
    let (_, list) = get(&db, "/pipeline/jobs?state=dead&parent=one").await;
    assert!(list.contains(&format!(r#"type="hidden" name="parent" value="{one}""#)), "{list}");

    for (action, words) in [("redrive", "2 jobs redriven"), ("cancel", "6 jobs cancelled")] {
        let page = submit(&db, &[("action", action), ("parent", &one)]).await;
        let result =
            submit(&db, &[("action", action), ("preview", preview_in(&page)), ("why", "a test")]).await;
        assert!(result.contains(words), "{result}");
    }

    execute(&db, RELEASE).await;
    assert_eq!(keys(&db, "state=dead").await, ["other:1", "other:2"]);
    assert_eq!(keys(&db, "state=queued").await, ["one", "other:3"]);
}

#[testkit::test(OwnSchema)]
async fn part_of_a_released_parent_is_not_redriven_and_nothing_advises_that(db: PgPool) {
    parent(&db, "big", 1, "count").await;
    end(&db, "big:1", DIES).await;
    let (part, too_early) = (id(&db, "big:1").await, preview(&db, "redrive", &["big:1"]).await);
    execute(&db, RELEASE).await;

    let report = confirm(&db, &too_early).await;

    assert_eq!(
        (&report["result"]["parent_released"], state(&db, "big:1").await),
        (&json!([part]), json!("dead"))
    );
    assert_notes(&report, "copy it");
    let cause = read(&db, "/v1/pipeline").await["causes"][0]["cause"].take();
    for path in [format!("/pipeline/jobs/{part}"), format!("/pipeline/causes/{}", cause.as_str().unwrap())] {
        let (_, page) = get(&db, &path).await;
        assert!(page.contains("cannot be redriven") && !page.contains("Redrive…"), "{page}");
    }

    execute(&db, "select tailcar_enqueue_job('row', key => 'single')").await;
    end(&db, "single", DIES).await;
    let first = post(&db, json!({ "action": "redrive", "filter": { "cause": cause }, "limit": 1 })).await;
    assert_eq!(
        first["result"]["redriven"][0]["job_id"],
        id(&db, "single").await,
        "the part does not use up the limit"
    );
    assert!(read(&db, "/v1/pipeline").await["problems"].to_string().contains("That skips the parts"));
}

#[testkit::test(OwnSchema)]
async fn parent_is_not_released_while_a_redrive_of_its_part_is_under_way(db: PgPool) {
    parent(&db, "big", 1, "count").await;
    end(&db, "big:1", DIES).await;
    let redrive = preview(&db, "redrive", &["big:1"]).await;
    let obstacle = db.begin_with("begin; select from job where job_key = 'big:1' for update").await.unwrap();

    let (report, ()) = tokio::join!(confirm(&db, &redrive), async {
        let is_blocked = "select count(*) > 0 from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'";
        while text(&db, is_blocked).await != "true" {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
        execute(&db, RELEASE).await;
        obstacle.rollback().await.unwrap();
    });

    assert_eq!(report["result"]["redriven"].as_array().unwrap().len(), 1, "{report}");
    execute(&db, RELEASE).await;
    assert_eq!(state(&db, "big").await, "waiting");
}

mod needs_session {
    use super::*;

    #[testkit::test(OwnSchema, medium)]
    async fn roles_of_a_stack_may_read_a_parent_and_act_on_its_parts(db: PgPool) {
        let login = async |role| PgPool::connect_with(testkit::pools::login(&db, role).await).await.unwrap();
        let (api, operator, monitor) = (login("api").await, login("operator").await, login("monitor").await);
        let parent = parent(&db, "big", 2, "hold").await;
        end(&db, "big:1", DIES).await;

        for path in [
            "/pipeline".to_owned(),
            "/pipeline/jobs?parent=big".to_owned(),
            format!("/pipeline/jobs/{parent}"),
        ] {
            assert!(get(&api, &path).await.1.contains(&parent), "{path}");
        }
        assert_eq!(read(&api, &format!("/v1/pipeline/jobs/{parent}/status")).await["state"], "waiting");
        assert_eq!(Gauges::read(&monitor, vec![], [].into()).await.unwrap().waiting["import"], 1);
        for request in [
            json!({ "action": "redrive", "filter": { "parent": parent } }),
            json!({ "action": "cancel", "job_ids": [parent] }),
            json!({ "action": "redrive", "job_ids": [parent] }),
            json!({ "action": "cancel", "filter": { "parent": parent } }),
        ] {
            confirm(&operator, &post(&operator, request).await).await;
        }
        assert_eq!(keys(&api, "state=cancelled").await, ["big:1", "big:2"]);
    }
}

mod long {
    use super::*;

    #[testkit::test(OwnSchema)]
    async fn reading_a_parent_and_its_dead_parts_reads_no_more_rows_for_ten_times_the_parts(db: PgPool) {
        let mut rows = Vec::new();
        for (key, parts) in [("small", 6_000), ("large", 60_000)] {
            let parent = parent(&db, key, parts, "hold").await;
            end(&db, &format!("{key}:1"), DIES).await;
            execute(&db, &format!("{RELEASE}; analyze")).await;
            let read_all = async |db: &PgPool| {
                assert!(get(db, &format!("/pipeline/jobs/{parent}")).await.1.contains("1 dead (BAD_ROW)"));
                assert_eq!(read(db, &format!("/v1/pipeline/jobs/{parent}")).await["parts"]["total"], parts);
            };
            let list = async |db: &PgPool| {
                assert_eq!(keys(db, &format!("parent={key}&state=dead")).await, [format!("{key}:1")]);
            };
            rows.push([rows_read(&db, read_all).await, rows_read(&db, list).await]);
        }
        assert!(rows[0][0] < 200 && rows[1][0] < 200 && rows[1][1] < 2 * rows[0][1], "{rows:?}");
    }
}
