//! What a job's page says of its failures and failure jobs, and how much it shows of a large payload.

use serde_json::json;
use sqlx::PgPool;
use tailcar::database::job_types::{Declaration, add_missing};
use tailcar::{JobId, JobType, NewJob};
use testkit::jobs::{DESTINATION, new_job, queued, row};

use super::copy::copy;
use super::delete_and_copy::submit;
use super::{dead, execute, get, read};

/// The most that a function may respond with.
const RESPONSE_BYTES_MAX: usize = 6 << 20;

#[testkit::test(OwnSchema)]
async fn dead_job_and_its_failure_job_link_each_other_and_a_copy_is_about_the_same_death(db: PgPool) {
    let declared = |name| Declaration::new(&JobType::new(name), Vec::new());
    let types = [declared(DESTINATION).on_failure(Some("failed".to_owned())), declared("failed")];
    add_missing(&db, &types).await.unwrap();
    let id = dead(&db, "<script>alert(1)</script>").await;

    let listed = &read(&db, &format!("/v1/pipeline/jobs/{id}")).await["failure_jobs"];

    let failure_job: JobId = serde_json::from_value(listed[0]["job_id"].clone()).unwrap();
    assert_eq!(listed, &json!([{ "job_id": failure_job, "state": "queued", "is_undo": false }]));
    for (from, label, to) in [(&id, "Failure job", &failure_job), (&failure_job, "Failure job of", &id)] {
        let (_, page) = get(&db, &format!("/pipeline/jobs/{from}")).await;
        let fact =
            page.split(&format!("<dt>{label}</dt>")).nth(1).and_then(|rest| rest.split("</dd>").next());
        assert!(fact.is_some_and(|fact| fact.contains(&format!("/pipeline/jobs/{to}"))), "{page}");
        assert!(!page.contains("<script>alert"), "{page}");
    }
    let (_, types) = get(&db, &format!("/pipeline/types?job_type={DESTINATION}")).await;
    assert!(types.contains("job_type=failed"), "{types}");
    let copied = copy(&db, &failure_job).await;
    assert_eq!(row(&db, &copied).await["death"]["job_id"], id.as_str());
}

#[testkit::test(OwnSchema, medium)]
async fn no_response_outgrows_lambda_whatever_the_payload_and_the_json_has_all_of_it(db: PgPool) {
    let deep = (0..30).fold(json!(vec![1; 40_000]), |inner, _| json!([inner]));
    for (name, content) in
        [("quotes", json!("\"".repeat(520_000))), ("tags", json!("<".repeat(1_040_000))), ("deep", deep)]
    {
        let job = NewJob { payload: json!({ "content": content }), ..new_job(name) };
        let id = queued(&db, &job).await;

        let page = get(&db, &format!("/pipeline/jobs/{id}")).await.1;
        let json = get(&db, &format!("/v1/pipeline/jobs/{id}")).await.1;
        let list = get(&db, "/pipeline/jobs?state=queued").await.1;
        let copying = submit(&db, &[("action", "copy"), ("job_id", id.as_str())]).await;

        assert!(page.contains("Truncated: the full payload") && list.contains(id.as_str()), "{name}");
        assert!(copying.contains(if name == "deep" { "<textarea" } else { "the same payload" }), "{name}");
        assert!(
            serde_json::from_str::<serde_json::Value>(&json).unwrap()["job"]["payload"] == job.payload,
            "the payload has changed"
        );
        for body in [page, json, list, copying] {
            // Lambda gets the body as a string in JSON.
            assert!(json!(body).to_string().len() < RESPONSE_BYTES_MAX, "{name}");
        }
    }
}

#[testkit::test(OwnSchema)]
async fn equal_failures_in_a_row_are_one_step_that_says_where_each_ran(db: PgPool) {
    let id = queued(&db, &new_job("mail")).await;
    let failures = "insert into job_failure (job_id, redrive_generation, attempt, error, ran_on)
                    select job_id, 0, n, case n when 4 then 'refused' else 'no route' end, '<web-' || n
                      from tailcar_job_detail, generate_series(1, 4) as n";
    execute(&db, failures).await;

    let (_, page) = get(&db, &format!("/pipeline/jobs/{id}")).await;

    assert_eq!(page.matches("<pre>no route</pre>").count(), 1);
    for words in ["Attempts 1 to 3 failed", " on &lt;web-1", "Attempt 3 ran on &lt;web-3", "Attempt 4 failed"]
    {
        assert!(page.contains(words), "{words}: {page}");
    }
}

#[testkit::test(OwnSchema)]
async fn job_whose_handler_named_no_reason_has_its_error_as_the_headline(db: PgPool) {
    let id = dead(&db, "the <card> has expired\nTraceback").await;
    for (reason, headline) in [("REFUSED", "REFUSED"), ("UNNAMED", "the &lt;card&gt; has expired")] {
        execute(&db, &format!("update job_death set dead_reason = '{reason}'")).await;
        let cause = read(&db, "/v1/pipeline").await["causes"][0]["cause"].as_str().unwrap().to_owned();

        for path in [format!("/pipeline/jobs/{id}"), format!("/pipeline/causes/{cause}")] {
            let (_, page) = get(&db, &path).await;
            assert!(page.contains(&format!(">{headline}</strong>")), "{page}");
        }
    }
}

#[testkit::test(OwnSchema)]
async fn message_counts_as_sent_only_if_it_was_published_before_the_job_ran(db: PgPool) {
    let by_message = "tailcar_claim_new_jobs('news', array(select job_id from outbox), '1 h')";
    let by_worker = "tailcar_exchange('news', '{}', '{}', 1, '1 h', '{}', null, 0)";
    for (claim, is_sent) in [(by_message, true), (by_worker, false)] {
        let id = testkit::jobs::queued_job(&db).await;
        execute(
            &db,
            &format!("select tailcar_fail(job_id, claimed_by, 'permanent', 'refused') from {claim}"),
        )
        .await;

        let (_, page) = get(&db, &format!("/pipeline/jobs/{id}")).await;

        assert_eq!(page.contains("Sent to the queue"), is_sent, "{claim}");
    }
}
