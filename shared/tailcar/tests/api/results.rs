//! How a job's page and its JSON show its steps, its checkpoint and its result.

use serde_json::{Value, json};
use sqlx::PgPool;
use testkit::jobs::queued_job;

use super::{execute, get, read};

/// Claims the only job, and commits `output` as its result or its next step.
async fn commit(db: &PgPool, output: &str) {
    execute(db, "select tailcar_claim_job(destination, job_id, 0, '1 hour', true) from outbox").await;
    let complete =
        sqlx::query("select tailcar_complete_with(job_id, claimed_by, 1, $1::text::jsonb) from outbox");
    complete.bind(output).execute(db).await.unwrap();
}

#[testkit::test(OwnSchema, medium)]
async fn steps_and_result_are_shown_exactly_and_as_text(db: PgPool) {
    let id = queued_job(&db).await;
    let (path, hostile) = (format!("/pipeline/jobs/{id}"), "</pre><script>alert(1)</script>");
    assert!(!get(&db, &path).await.1.contains("Progress"));
    commit(&db, r#"{"checkpoint": 1, "done": 7}"#).await;
    assert!(get(&db, &path).await.1.contains("7 done"));

    commit(&db, &json!({ "checkpoint": hostile, "done": 3_200, "total": 5_000 }).to_string()).await;

    let (seen, (_, page)) = (read(&db, &format!("/v1{path}")).await, get(&db, &path).await);
    assert_eq!((&seen["step"]["number"], &seen["step"]["checkpoint"]), (&json!(2), &json!(hostile)));
    for words in
        ["3,200 of 5,000", "Step 2 committed", "<h2>Checkpoint</h2><pre>&quot;&lt;/pre&gt;&lt;script&gt;"]
    {
        assert!(page.contains(words) && !page.contains("<script>"), "{words}: {page}");
    }

    let number = "123456789012345678901234567890.10";
    commit(&db, &format!(r#"{{"result": [{number}, "{hostile}"]}}"#)).await;

    for path in [format!("/v1{path}/status"), format!("/v1{path}"), path.clone()] {
        assert!(get(&db, &path).await.1.contains(number), "{path}");
    }
    assert!(!get(&db, &path).await.1.contains("<script>"));
}

#[testkit::test(OwnSchema, medium)]
async fn largest_and_deepest_values_fit_on_a_page(db: PgPool) {
    let wide = (0..30).fold(json!(vec![1; 32_000]), |inner, _| json!([inner])).to_string();
    for value in [Value::from("<".repeat(65_534)).to_string(), wide, "[".repeat(500) + &"]".repeat(500)] {
        execute(&db, "delete from job").await;
        let id = queued_job(&db).await;
        for name in ["checkpoint", "result"] {
            commit(&db, &format!(r#"{{"{name}": {value}}}"#)).await;
        }

        let (status, page) = get(&db, &format!("/pipeline/jobs/{id}")).await;

        assert!(
            status.is_success() && page.contains("<h2>Result</h2>") && page.len() < 2 << 20,
            "{}",
            page.len()
        );
    }
}
