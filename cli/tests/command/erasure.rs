//! The manual's procedure for erasing a customer's data.

use serde_json::Value;
use sqlx::PgPool;
use testkit::outbox::tables_with;

use crate::{assert_says, tailcar, url_after};

const ADDRESS: &str = "ada@example.com";

/// The address is in one place of each job, whose key names that place.
const TRACES: &str = r#"
    select tailcar_enqueue_job('mail', key => place) from unnest('{result, checkpoint, signal, error, other}'::text[]) as place;
    select tailcar_enqueue_job('mail', jsonb_build_object('pad', repeat('x', 9000), 'to', 'ada@example.com'), 'payload');
    select tailcar_enqueue_parent('import', '{"for": "ada@example.com"}', 'parent',
                                  '[{"job_type": "page", "parts": [{"job_type": "row"}, {"job_type": "row"}]}]');
    select tailcar_signal('mail', 'signal', 'answer', '"ada@example.com"');
    select tailcar_claim_job('mail', job_id, 0, '1 hour', true) from outbox where job_type = 'mail';
    select case job_key when 'result' then tailcar_finish_alone(job_id, claimed_by, '{"result": "ada@example.com"}')::text
                        when 'checkpoint' then tailcar_finish_alone(job_id, claimed_by, '{"checkpoint": "ada@example.com"}')::text
                        when 'error' then tailcar_fail(job_id, claimed_by, 'transient', 'ada@example.com is full')::text
                        else tailcar_finish_alone(job_id, claimed_by)::text
           end
      from tailcar_job_detail
     where job_type = 'mail';
    update outbox set last_error = 'a later error' where last_error is not null;
    select tailcar_set_schedule('mail', 'weekly', '* * * * *', payload => '{"to": "ada@example.com"}'),
           tailcar_set_schedule('fax', 'weekly', '* * * * *');
    insert into quarantined_message (message_id, queue, body, attributes, reason, detail)
    values ('m-1', '', 'for ada@example.com', '{}', 'NOT_A_MESSAGE', ''), ('m-2', '', 'for bob', '{}', 'NOT_A_MESSAGE', '');
"#;

/// Returns `field` of each entry in the `list` that a search prints.
fn found(url: &str, search: &str, list: &str, field: &str) -> Vec<String> {
    let (_, said) = tailcar(url, search);
    let printed: Value = serde_json::Deserializer::from_str(&said).into_iter().next().unwrap().unwrap();
    let mut found: Vec<_> = printed[list]
        .as_array()
        .unwrap()
        .iter()
        .map(|each| each[field].as_str().unwrap().to_owned())
        .collect();
    found.sort();
    found
}

#[testkit::test(OwnSchema)]
async fn erasure_finds_an_address_wherever_it_is_stored_and_leaves_it_in_no_table(db: PgPool) {
    let url = url_after(&db, TRACES).await;
    // The schedule now owes a tick.
    testkit::elapse(&db, std::time::Duration::from_mins(2)).await;

    assert_eq!(found(&url, &format!("schedules {ADDRESS} --all"), "schedules", "job_type"), ["mail"]);
    assert_says(tailcar(&url, "unschedule weekly --why erasure --yes"), 2, "add --type");
    let (_, preview) = tailcar(&url, "unschedule weekly --type mail --dry-run");
    assert!(preview.contains("no further tick") && !preview.contains("frees a job's key"), "{preview}");
    assert_says(
        tailcar(&url, "unschedule weekly --type mail --why erasure --yes"),
        0,
        "Stored schedules among these: 1",
    );

    assert_says(tailcar(&url, "delete payload --dry-run"), 0, "frees a job's key");
    let keys = found(&url, &format!("jobs --contains {ADDRESS} --all"), "jobs", "key").join(" ");
    assert_eq!(keys, "checkpoint error parent payload result signal");
    assert_says(tailcar(&url, "delete parent --dry-run"), 1, "Cancel it first");
    assert_says(tailcar(&url, "cancel checkpoint error parent --why erasure --yes"), 0, "cancelled");
    assert_says(
        tailcar(&url, "delete parent --dry-run"),
        0,
        "deleted with their parents, at any depth and with their failure jobs: 3",
    );
    let row: String = sqlx::query_scalar("select min(job_id) from job where job_type = 'row'")
        .fetch_one(&db)
        .await
        .unwrap();
    let messages = found(&url, &format!("quarantine --contains {ADDRESS}"), "messages", "id").join(" ");
    assert_says(tailcar(&url, &format!("delete {keys} {messages} --why erasure --yes")), 0, "deleted");

    assert_eq!(tables_with(&db, ADDRESS).await, [""; 0]);
    assert_eq!(tables_with(&db, "weekly").await, ["tailcar_stored_schedule"]);
    assert_eq!(found(&url, "jobs --all", "jobs", "key"), ["other"]);
    assert_eq!(found(&url, "quarantine", "messages", "message_id"), ["m-2"]);
    let late_message =
        sqlx::query_scalar::<_, String>("select answer from tailcar_claim_job('row', $1, 0, '1 min', true)");
    assert_eq!(late_message.bind(row).fetch_one(&db).await.unwrap(), "finished");
}
