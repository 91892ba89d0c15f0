//! What deleting and copying have in common: the permission, the two steps, and the console.

use axum::body::Body;
use axum::http::{Request, StatusCode, header};
use serde_json::{Value, json};
use sqlx::{AssertSqlSafe, PgPool};
use tailcar::JobId;
use tailcar::repair::operator::{self, Permission};
use testkit::jobs::row;

use super::{act, answer, dead, execute, get, read};

/// A request to a host that has enabled both actions.
pub async fn send(db: &PgPool, request: &Value) -> (StatusCode, Value) {
    let post = Request::post("/v1/pipeline/actions").header(header::CONTENT_TYPE, "application/json");
    let (status, text) =
        answer(db, post.extension(Permission::Granted).body(Body::from(request.to_string())).unwrap()).await;
    (status, serde_json::from_str(&text).unwrap())
}

pub async fn report(db: &PgPool, request: &Value) -> Value {
    let (status, report) = send(db, request).await;
    assert_eq!(status, StatusCode::OK, "{report}");
    report
}

/// The request that carries `preview` out.
pub fn confirmation(preview: &Value) -> Value {
    json!({ "action": preview["action"], "preview": preview["action_id"], "why": "ticket 17" })
}

pub async fn count(db: &PgPool, rows: &str) -> i64 {
    sqlx::query_scalar(AssertSqlSafe(format!("select count(*) from {rows}"))).fetch_one(db).await.unwrap()
}

/// Enqueues a job of the type `news`, whose payload has its key.
pub async fn keyed(db: &PgPool, key: &str, group: Option<&str>) -> JobId {
    let enqueue = match group {
        Some(_) => {
            "select job_id from tailcar_enqueue_in_group($2, 'news', jsonb_build_object('to', $1), key => $1)"
        }
        None => {
            "select job_id from tailcar_enqueue_job('news', jsonb_build_object('to', $1), key => $1) where $2::text is null"
        }
    };
    let id: String = sqlx::query_scalar(enqueue).bind(key).bind(group).fetch_one(db).await.unwrap();
    id.try_into().unwrap()
}

/// Gives each group of `news` a concurrency of one.
pub async fn limit(db: &PgPool, in_order: bool, quiet: Option<&str>) {
    let insert = "insert into tailcar_limit (destination, concurrency, in_order, quiet, at_most, digest, held_until, applied_until,
                                             replaces)
                  values ('news', 1, $1, $2::interval, $2::interval, '', now(), 'infinity', case when $2 is not null then array['news'] end)";
    sqlx::query(insert).bind(in_order).bind(quiet).execute(db).await.unwrap();
}

/// The keys of the jobs that have their turn after an admission.
pub async fn admitted(db: &PgPool) -> Vec<String> {
    execute(db, "select tailcar_admit('news')").await;
    let keys = "select job_key from tailcar_turn join job using (job_id) where state = 'admitted' order by 1";
    sqlx::query_scalar(keys).fetch_all(db).await.unwrap()
}

async fn open(db: &PgPool, path: &str) -> String {
    answer(db, Request::get(path).extension(Permission::Granted).body(Body::empty()).unwrap()).await.1
}

pub async fn submit(db: &PgPool, fields: &[(&str, &str)]) -> String {
    let form = url::form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
    let post =
        Request::post("/pipeline/actions").header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
    answer(db, post.extension(Permission::Granted).body(Body::from(form)).unwrap()).await.1
}

pub fn preview_in(page: &str) -> &str {
    page.split_once(r#"name="preview" value=""#).expect(page).1.split('"').next().unwrap()
}

#[testkit::test(OwnSchema)]
async fn host_without_the_setting_neither_offers_nor_accepts_either_action_even_as_the_owner(db: PgPool) {
    let id = dead(&db, "away").await;
    for action in ["delete", "copy"] {
        let preview = report(&db, &json!({ "action": action, "job_ids": [id] })).await;

        for request in [json!({ "action": action, "job_ids": [id] }), confirmation(&preview)] {
            let (status, problem) = act(&db, &request).await;
            assert_eq!(status, StatusCode::BAD_REQUEST);
            assert!(
                problem["detail"].as_str().unwrap().contains("TAILCAR_DELETE_AND_COPY=enabled"),
                "{problem}"
            );
        }
        let mut direct = confirmation(&preview);
        direct["who"] = "ada".into();
        assert!(operator::answer(&db, &direct).await.unwrap_err().to_string().contains("disabled"));
    }

    assert_eq!((count(&db, "job").await, count(&db, "operator_action").await), (1, 2));
    for path in [format!("/pipeline/jobs/{id}"), "/pipeline/jobs?contains=away".to_owned()] {
        assert!(!get(&db, &path).await.1.contains("Delete…"));
        assert!(open(&db, &path).await.contains("Delete…"));
    }
}

#[testkit::test(OwnSchema, medium)]
async fn wrong_request_says_why_and_changes_nothing(db: PgPool) {
    let id = dead(&db, "away").await;
    let (_, redrive) = act(&db, &json!({ "action": "redrive", "job_ids": [id] })).await;
    let copy = report(&db, &json!({ "action": "copy", "job_ids": [id], "payload": "{\"a\": 1}" })).await;
    let with = |payload: String| json!({ "action": "copy", "job_ids": [id], "payload": payload });

    for (request, reason) in [
        (json!({ "action": "delete" }), "either job_ids or preview"),
        (json!({ "action": "delete", "filter": {} }), "accept only job_ids"),
        (json!({ "action": "delete", "job_ids": vec![&id; 1_001] }), "1 to 1000"),
        (json!({ "action": "delete", "job_ids": [id], "who": "eve" }), "omit who"),
        (json!({ "action": "delete", "job_ids": [id], "payload": "{}" }), "only to copy"),
        (
            json!({ "action": "delete", "preview": redrive["action_id"], "why": "x" }),
            "preview of this action",
        ),
        (json!({ "action": "delete", "preview": copy["action_id"], "why": "x" }), "preview of this action"),
        (json!({ "action": "copy", "preview": copy["action_id"], "payload": "{\"a\": 1}" }), "why must be"),
        (json!({ "action": "copy", "preview": copy["action_id"], "why": "x" }), "not that of preview"),
        (
            json!({ "action": "copy", "preview": copy["action_id"], "why": "x", "payload": "{}" }),
            "not that of preview",
        ),
        (json!({ "action": "copy", "job_ids": [id, id] }), "one for copy"),
        (json!({ "action": "copy", "job_ids": [id], "payload": {} }), "expected a string"),
        (with("{\"a\": }".to_owned()), "line 1 column 7"),
        (with(String::new()), "not valid JSON"),
        (with("null".to_owned()), "not an object"),
        (with(r#"{"a": "\u0000"}"#.to_owned()), "Unicode escape"),
        (with(r#"{"a": 1e999999}"#.to_owned()), "overflows"),
        (with(json!({ "a": "x".repeat(1_100_000) }).to_string()), "1100008 bytes"),
        (with("[".repeat(300_000) + &"]".repeat(300_000)), "stack depth"),
    ] {
        let (status, problem) = send(&db, &request).await;
        assert!(
            status == StatusCode::BAD_REQUEST && problem["detail"].as_str().unwrap().contains(reason),
            "{reason}: {problem}"
        );
    }
    assert_eq!((count(&db, "job").await, count(&db, "operator_action").await), (1, 2));
}

#[testkit::test(OwnSchema)]
async fn console_copies_with_the_typed_payload_and_keeps_one_that_it_refuses(db: PgPool) {
    let id = keyed(&db, "</textarea><b>", None).await;
    let original = [("action", "copy"), ("job_id", id.as_str())];
    let (wrong, right) = ("{\"to\": <b>ada", "{\r\n  \"to\": \"<b>\", \"n\": 12345678901234567890.10\r\n}");
    assert!(open(&db, &format!("/pipeline/jobs/{id}")).await.contains("Copy…"));

    let editor = submit(&db, &original).await;
    let refused = submit(&db, &[original[0], original[1], ("payload", wrong)]).await;
    let preview = submit(&db, &[original[0], original[1], ("payload", right)]).await;
    let done =
        submit(&db, &[original[0], ("preview", preview_in(&preview)), ("payload", right), ("why", "<b>")])
            .await;

    assert!(editor.contains("&lt;/textarea&gt;&lt;b&gt;&quot;\n}</textarea>"), "{editor}");
    assert!(refused.contains("not valid JSON") && refused.contains("&lt;b&gt;ada</textarea>"), "{refused}");
    assert!(preview.contains("Copy 1 job?") && preview.contains(r#"name="payload""#), "{preview}");
    assert!(done.contains("1 job copied"), "{done}");
    assert_eq!(
        count(&db, "job where payload::text = '{\"n\": 12345678901234567890.10, \"to\": \"<b>\"}'").await,
        1
    );
    let (audit, timeline) =
        (open(&db, "/pipeline/actions").await, open(&db, &format!("/pipeline/jobs/{id}")).await);
    assert!(
        audit.contains("1 copied, 1 created") && timeline.contains("Copy requested by user/ada"),
        "{audit}"
    );
    assert!(![editor, refused, preview, done, audit, timeline].concat().contains("<b>"));
}

#[testkit::test(OwnSchema)]
async fn console_deletes_the_finished_jobs_of_a_search_and_no_others(db: PgPool) {
    let (found, other) = (dead(&db, "no mailbox for eve").await, dead(&db, "away").await);
    let waiting = keyed(&db, "eve", None).await;

    let list = open(&db, "/pipeline/jobs?contains=eve").await;
    let form = list.split_once("have finished:").unwrap().1.split_once("</form>").unwrap().0;
    let preview =
        submit(&db, &[("action", "delete"), ("job_id", found.as_str()), ("job_id", waiting.as_str())]).await;
    let done =
        submit(&db, &[("action", "delete"), ("preview", preview_in(&preview)), ("why", "erasure")]).await;

    assert!(form.contains(found.as_str()) && form.matches("job_id").count() == 1, "{form}");
    for words in [
        "Delete 1 job?",
        "Artifacts, logs and the audit log are kept",
        "Skipped: not finished",
        "Cancel it first",
    ] {
        assert!(preview.contains(words), "{words}: {preview}");
    }
    assert!(done.contains("1 job deleted"), "{done}");
    assert_eq!((count(&db, "job").await, &row(&db, &other).await["status"]), (2, &json!("DEAD")));
    assert_eq!(read(&db, "/v1/pipeline/actions").await[0]["job_ids"], json!([found]));
}

#[testkit::test(OwnSchema)]
async fn button_that_deletes_a_search_s_jobs_says_if_more_match(db: PgPool) {
    for _ in 0..2 {
        dead(&db, "no mailbox for eve").await;
    }

    for limit in [1, 2] {
        let list = open(&db, &format!("/pipeline/jobs?contains=eve&limit={limit}")).await;
        assert_eq!(list.contains("have finished, though more match"), limit == 1);
    }
}
