//! Which jobs an operator's filter takes, and pauses. The crossing model has the moves themselves.

use serde_json::{Value, json};
use sqlx::PgPool;
use tailcar::relay::lease;
use tailcar::relay::outbox::{Bounds, Cursor, read_ordered};
use tailcar::repair::operator::answer;
use tailcar::{JobStatus, NewEvent, publish};
use testkit::number::whole;

use crate::repair::fixtures::{DESTINATION, job, job_in, put};

async fn ask(db: &PgPool, mut request: Value) -> Value {
    (request["who"], request["why"]) = (json!("on call"), json!("the outage"));
    answer(db, &request).await.unwrap()
}

#[testkit::test(OwnSchema)]
async fn running_a_destination_now_takes_what_waits_after_a_failure_and_no_scheduled_job(db: PgPool) {
    let scheduled = job(&db, "scheduled").await;
    sqlx::query("update outbox set enqueued_at = 'tomorrow'::date + 1").execute(&db).await.unwrap();
    let retrying = job_in(&db, "retrying", JobStatus::Retry).await;
    sqlx::query("update outbox set next_attempt_at = 'tomorrow'::date + 1").execute(&db).await.unwrap();
    let returned = job(&db, "back from the dead-letter queue").await;
    let postpone = "update outbox set sent_at = null, send_at = 'tomorrow'::date + 1";
    sqlx::query(postpone).execute(&db).await.unwrap();
    job(&db, "on its way").await;
    let woken = async |filter| {
        ask(&db, json!({ "action": "run_now", "filter": filter })).await["result"]["woken"].take()
    };
    let mut delayed = [retrying, returned];
    delayed.sort();

    assert_eq!(woken(json!({ "destination": "another" })).await, json!([]));
    assert_eq!(woken(json!({ "job_type": "another" })).await, json!([]));
    assert_eq!(woken(json!({ "destination": DESTINATION })).await, json!(delayed));
    assert_eq!(woken(json!({})).await, json!([]));
    assert_eq!(woken(json!({ "state": "scheduled" })).await, json!([scheduled]));
}

#[testkit::test(OwnSchema)]
async fn cancel_takes_only_the_jobs_of_its_preview_and_names_those_that_finished_meanwhile(db: PgPool) {
    let (waits, finishes) = (job(&db, "waits").await, job(&db, "finishes").await);
    job_in(&db, "in another state", JobStatus::Retry).await;
    let preview =
        ask(&db, json!({ "action": "cancel", "filter": { "state": "queued" }, "dry_run": true })).await;
    put(&db, &finishes, JobStatus::Succeeded, 0.0).await;
    job(&db, "came later").await;

    let report = ask(&db, json!({ "action": "cancel", "preview": preview["action_id"] })).await;

    assert_eq!(report["result"]["cancelled"], json!([waits]));
    assert_eq!(report["result"]["already_finished"], json!([{ "job_id": finishes, "state": "succeeded" }]));
    assert_eq!(whole(&db, "select count(*) from jobs where finished_at is null").await, 2);
}

#[testkit::test(OwnSchema)]
async fn cancel_scans_no_table_with_the_plan_that_it_made_while_that_was_small(db: PgPool) {
    let set_up = format!(
        "select tailcar_enqueue_job('{DESTINATION}') from generate_series(1, 610);
         analyze;
         alter table operator_action add scanned bigint default pg_stat_get_xact_tuples_returned('job_death'::regclass)"
    );
    sqlx::raw_sql(sqlx::AssertSqlSafe(set_up)).execute(&db).await.unwrap();
    let options = (*db.connect_options()).clone().options([("plan_cache_mode", "force_generic_plan")]);
    let session = tailcar::database::pool::lazy(options, 1);

    for limit in [1, 300, 300] {
        ask(&session, json!({ "action": "cancel", "filter": { "state": "queued" }, "limit": limit })).await;
    }

    assert_eq!(whole(&db, "select count(*) from job_death").await, 601);
    assert!(whole(&db, "select max(scanned) from operator_action").await < 1_000);
}

#[testkit::test(OwnSchema)]
async fn pause_holds_a_fifo_queue_too_and_each_request_is_recorded(db: PgPool) {
    let destination = "audit.fifo";
    let change = async |action| {
        let until_resumed = (action == "pause").then_some(true);
        ask(&db, json!({ "action": action, "destination": destination, "until_resumed": until_resumed }))
            .await["result"]
            .take()
    };
    let bounds = Bounds { events: 10, bytes: 1_000, body_bytes: 1_000 };
    let sendable =
        async || read_ordered(&db, destination, Cursor::START, "", bounds).await.unwrap().events.len();
    let event = NewEvent { destination: destination.into(), body: "hello".into(), ..NewEvent::default() };
    publish(&mut db.acquire().await.unwrap(), &event).await.unwrap();
    assert_eq!(change("pause").await, json!({ "missing": [destination] }));
    lease::declare(&db, &[destination.to_owned()]).await.unwrap();

    assert_eq!(change("pause").await["paused"][0]["destination"], destination);
    assert_eq!(sendable().await, 0);
    assert_eq!(change("resume").await, json!({ "resumed": [destination] }));
    assert_eq!(sendable().await, 1);

    assert_eq!(change("resume").await, json!({ "not_paused": [destination] }));
    assert_eq!(
        whole(&db, "select count(*) from operator_action where who = 'on call' and not dry_run").await,
        4
    );
}

#[testkit::test(OwnSchema)]
async fn preview_neither_waits_for_a_writer_nor_lets_a_redrive_undo_its_cancellation(db: PgPool) {
    let impatient = testkit::pools::crowd(&db, 1).await;
    let (queued, dead) = (job(&db, "queued").await, job_in(&db, "dead", JobStatus::Dead).await);
    let dismissed = job_in(&db, "dismissed", JobStatus::Dead).await;
    ask(&db, json!({ "action": "dismiss", "job_ids": [dismissed] })).await;
    let mut writer = db.begin().await.unwrap();
    for job in [&queued, &dead, &dismissed] {
        tailcar::cancel(&mut writer, job).await.unwrap();
    }
    let mut previews = Vec::new();
    for mut request in [
        json!({ "action": "cancel", "filter": { "state": "queued" } }),
        json!({ "action": "run_now", "job_ids": [queued] }),
        json!({ "action": "dismiss", "filter": {} }),
        json!({ "action": "redrive", "filter": {} }),
        json!({ "action": "redrive", "job_ids": [dead, dismissed] }),
    ] {
        request["dry_run"] = json!(true);
        previews.push(ask(&impatient, request).await);
    }
    writer.commit().await.unwrap();

    for (preview, jobs) in previews[3..].iter().zip([1, 2]) {
        let report = ask(&db, json!({ "action": "redrive", "preview": preview["action_id"] })).await;
        assert_eq!(report["result"]["changed"].as_array().unwrap().len(), jobs, "{report}");
    }
    assert_eq!(whole(&db, "select count(*) from jobs where dead_reason = 'CANCELLED'").await, 3);
}

#[testkit::test(OwnSchema)]
async fn filter_as_of_an_action_leaves_out_jobs_that_came_died_or_were_woken_since(db: PgPool) {
    let (dead, waiting) =
        (job_in(&db, "dead", JobStatus::Dead).await, job_in(&db, "waits", JobStatus::Retry).await);
    let fail_again = async || {
        sqlx::query("update outbox set next_attempt_at = now() + '1 hour'").execute(&db).await.unwrap()
    };
    fail_again().await;
    let start =
        ask(&db, json!({ "action": "redrive", "filter": {}, "dry_run": true })).await["action_id"].take();
    job_in(&db, "died later", JobStatus::Dead).await;
    job_in(&db, "came later", JobStatus::Retry).await;
    let of = async |action, state: Option<&str>| {
        ask(&db, json!({ "action": action, "filter": { "as_of": start, "state": state } })).await["result"]
            .take()
    };

    assert_eq!(of("run_now", None).await["woken"], json!([waiting]));
    fail_again().await;
    assert_eq!(of("run_now", None).await["woken"], json!([]));
    assert_eq!(of("cancel", Some("retrying")).await["cancelled"], json!([waiting]));
    assert_eq!(of("dismiss", None).await["dismissed"], json!([dead]));
}
