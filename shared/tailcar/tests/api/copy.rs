//! Copying a job, with or without a corrected payload.

use serde_json::{Value, json};
use sqlx::PgPool;
use tailcar::job::JobStatus;
use tailcar::{Job, JobId, JobType};
use testkit::jobs::{claimed, put_in_state, queued_job, redrive, row};

use super::delete_and_copy::{admitted, confirmation, count, keyed, limit, report};
use super::{dead, execute};

pub async fn preview(db: &PgPool, id: &JobId) -> Value {
    report(db, &json!({ "action": "copy", "job_ids": [id] })).await
}

fn created(report: &Value) -> JobId {
    serde_json::from_value(report["result"]["created"][0].clone()).unwrap()
}

pub async fn copy(db: &PgPool, id: &JobId) -> JobId {
    created(&report(db, &confirmation(&preview(db, id).await)).await)
}

#[testkit::test(OwnSchema)]
async fn job_in_any_state_stays_as_it_is_and_gets_a_copy_with_all_its_attempts(db: PgPool) {
    for status in testkit::jobs::ORDINARY_STATES {
        let id = queued_job(&db).await;
        put_in_state(&db, &id, status).await;
        let before = row(&db, &id).await;

        let preview = preview(&db, &id).await;
        let copy = created(&report(&db, &confirmation(&preview)).await);

        let warning = match status {
            JobStatus::Succeeded => "a second time",
            JobStatus::Dead => "stays dead",
            _ => "will also run",
        };
        assert!(preview["notes"].to_string().contains(warning), "{preview}");
        assert_eq!(row(&db, &id).await, before);
        assert_eq!(count(&db, &format!("outbox where job_id = '{copy}' and send_at is not null")).await, 1);
        claimed(&db, &copy).await;
        let copy = row(&db, &copy).await;
        assert_eq!((&copy["attempt_count"], &copy["payload"]), (&json!(1), &before["payload"]));
    }
}

#[testkit::test(OwnSchema)]
async fn copy_has_the_corrected_payload_and_a_new_key_and_keeps_the_rest(db: PgPool) {
    let id = keyed(&db, "order:4711", Some("acme")).await;
    let details = "insert into artifact (key, state, sha256, size_bytes, owner) values ('a', 'REFERENCED', repeat('0', 64), 9, 'x');
                   update job set artifact_key = 'a', artifact_offset = 2, artifact_length = 7, destination = 'elsewhere';
                   insert into job_artifact select job_id, artifact_key from job;
                   update outbox set max_attempts = 3, max_age = '1 hour', destination = 'elsewhere', enqueued_at = now() + '1 day'";
    execute(&db, details).await;
    execute(&db, &format!("select tailcar_cancel_job('{id}')")).await;
    let payload = r#"{"n": 1e400, "to": "eve@example.com"}"#;

    let preview = report(&db, &json!({ "action": "copy", "job_ids": [id], "payload": payload })).await;
    let mut confirmation = confirmation(&preview);
    confirmation["payload"] = payload.into();
    let copy = created(&report(&db, &confirmation).await);

    let kept = "(job_type, destination, group_name, max_attempts, max_age, artifact_key, artifact_offset, artifact_length)";
    let same = format!(
        "tailcar_job_detail where job_id = '{copy}' and payload = '{payload}' and job_key = 'order:4711:copy-{}' and enqueued_at > now() + '23 h'
               and job_id = tailcar_id_of_key(job_type, job_key) and {kept} = (select {} from tailcar_job_detail where job_id = '{id}')",
        preview["action_id"],
        kept.trim_matches(['(', ')']),
    );
    assert_eq!(count(&db, &same).await, 1);
    assert_eq!(count(&db, "operator_action as a where a::text ~ 'eve|order:|acme'").await, 0);
}

#[testkit::test(OwnSchema)]
async fn copy_of_a_job_whose_time_has_not_come_waits_for_that_time(db: PgPool) {
    for (key, group) in [("alone", None), ("grouped", Some("acme"))] {
        let id = keyed(&db, key, group).await;
        execute(&db, &format!("select tailcar_reschedule_job('{id}', '2100-01-02 03:04:05Z')")).await;

        let preview = preview(&db, &id).await;
        let copy = created(&report(&db, &confirmation(&preview)).await);

        assert!(
            preview["notes"].to_string().contains("the original's time, 2100-01-02 03:04:05 UTC"),
            "{preview}"
        );
        assert_eq!(super::read(&db, &format!("/v1/pipeline/jobs/{copy}")).await["state"], "scheduled");
    }
}

#[testkit::test(OwnSchema)]
async fn preview_makes_one_copy_however_often_it_is_confirmed(db: PgPool) {
    let id = dead(&db, "away").await;
    let confirmation = confirmation(&preview(&db, &id).await);
    let mut holder = db.begin().await.unwrap();
    sqlx::query("select from operator_action for update").execute(&mut *holder).await.unwrap();

    let (one, other, ()) = tokio::join!(report(&db, &confirmation), report(&db, &confirmation), async {
        testkit::locks::wait_for_waiting(&db, 2).await;
        holder.rollback().await.unwrap();
    });

    assert_eq!(
        [one, other].iter().filter(|report| report["result"] == json!({ "already_copied": [id] })).count(),
        1
    );
    assert_eq!(count(&db, "job").await, 2);
    execute(&db, "delete from job where job_key is not null").await;
    assert_eq!(report(&db, &confirmation).await["result"], json!({ "already_copied": [id] }));
    assert_ne!(copy(&db, &id).await, copy(&db, &id).await);
}

#[testkit::test(OwnSchema)]
async fn job_that_somebody_has_locked_is_copied_without_waiting(db: PgPool) {
    let id = dead(&db, "away").await;
    let mut holder = db.begin().await.unwrap();
    sqlx::query("select from job, job_death for update").execute(&mut *holder).await.unwrap();

    copy(&db, &id).await;

    assert_eq!(count(&db, "job").await, 2);
}

#[testkit::test(OwnSchema)]
async fn job_that_was_redriven_or_deleted_after_the_preview_is_not_copied(db: PgPool) {
    let id = dead(&db, "away").await;
    let confirmation = confirmation(&preview(&db, &id).await);

    redrive(&db, &id).await;
    assert_eq!(report(&db, &confirmation).await["result"], json!({ "changed": [id] }));
    execute(&db, "delete from job").await;
    assert_eq!(report(&db, &confirmation).await["result"], json!({ "missing": [id] }));

    assert_eq!(count(&db, "job").await, 0);
}

#[testkit::test(OwnSchema)]
async fn copy_keeps_its_window_and_none_is_made_that_could_not_run(db: PgPool) {
    let id = dead(&db, "away").await;
    let window = "insert into collection_window (dataset, window_start, generation, session_date, content_digest, bar_count, corrected_at)
                  values ('us8', '2018-04-04T13:30:00Z', 2, '2018-04-04', repeat('0', 64), 0, now());
                  update job set dataset = 'us8', window_start = '2018-04-04T13:30:00Z', window_generation = 2";
    execute(&db, window).await;
    assert_eq!(row(&db, &copy(&db, &id).await).await["window_generation"], 2);

    for (change, outcome) in
        [("window_generation = 1", "stale"), ("job_type = 'tailcar-event'", "not_copyable")]
    {
        execute(&db, &format!("update job set {change}")).await;
        let report = report(&db, &confirmation(&preview(&db, &id).await)).await;
        assert_eq!((&report["result"], count(&db, "job").await), (&json!({ outcome: [id] }), 2));
    }
}

#[testkit::test(OwnSchema)]
async fn copy_in_an_ordered_group_comes_last_and_the_preview_says_what_holds_it(db: PgPool) {
    limit(&db, true, None).await;
    let first = keyed(&db, "first", Some("acme")).await;
    let second = keyed(&db, "second", Some("acme")).await;
    admitted(&db).await;
    put_in_state(&db, &first, JobStatus::Dead).await;

    let preview = preview(&db, &first).await;
    report(&db, &confirmation(&preview)).await;

    assert!(preview["notes"].to_string().contains("blocks its ordered group"), "{preview}");
    assert_eq!(admitted(&db).await, [""; 0]);
    execute(&db, "update job_death set dismissed_at = now()").await;
    assert_eq!(admitted(&db).await, ["second"]);
    put_in_state(&db, &second, JobStatus::Succeeded).await;
    assert_eq!(admitted(&db).await, [format!("first:copy-{}", preview["action_id"])]);
}

#[testkit::test(OwnSchema)]
async fn copy_of_a_tick_keeps_its_tick_and_replaces_no_real_one_where_only_the_latest_runs(db: PgPool) {
    limit(&db, false, Some("0 s")).await;
    let (old_key, next_key) = ("cron:2026-03-02T03:00:00Z#2", "cron:2026-03-03T03:00:00Z#2");
    let old = keyed(&db, old_key, Some("reports")).await;
    admitted(&db).await;
    put_in_state(&db, &old, JobStatus::Succeeded).await;

    let alone = copy(&db, &old).await;
    admitted(&db).await;
    assert_eq!(
        Job::<Value>::read(&JobType::new("news"), claimed(&db, &alone).await).unwrap().tick(),
        "2026-03-02T03:00:00Z".parse().ok()
    );
    execute(&db, &format!("select tailcar_cancel_job('{alone}')")).await;
    keyed(&db, next_key, Some("reports")).await;
    let beside_a_tick = copy(&db, &alone).await;

    assert_eq!(admitted(&db).await, [next_key]);
    let beside_a_tick = row(&db, &beside_a_tick).await;
    assert_eq!(
        (&beside_a_tick["job_key"], &beside_a_tick["dead_reason"]),
        (&json!("cron:2026-03-02T03:00:00Z#1000003"), &json!("STALE"))
    );
}
