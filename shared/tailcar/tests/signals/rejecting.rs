//! Bad signals and waits get an error that names the cause, and change nothing.

use super::fixtures::*;

#[testkit::test(OwnSchema)]
async fn wait_without_an_end_or_with_two_is_rejected_and_the_claim_stays(db: PgPool) {
    let outbox = Outbox::new(db, &[], &["1"]).await;
    let claim = outbox.start("1").await;

    for (wait, cause) in [
        (json!({"wait_for": "go"}), "needs either a timeout or a sleep"),
        (json!({"wait_for": "go", "sleep": 1, "timeout": 1}), "needs either a timeout or a sleep"),
        (json!({"timeout": 1}), "needs a signal"),
        (json!({"sleep": -1}), "from 0 to 1000 years"),
        (json!({"sleep": 1e30}), "from 0 to 1000 years"),
        (json!({"wait_for": "", "timeout": 1}), "1 to 400 characters"),
    ] {
        let error = try_step(&outbox.db, &claim, with(wait, "checkpoint", 1)).await.unwrap_err();
        assert!(error.to_string().contains(cause), "{error}");
    }

    outbox.complete(&claim).await;
}

#[testkit::test(OwnSchema)]
async fn signal_past_a_limit_is_rejected_and_the_others_are_kept(db: PgPool) {
    let outbox = Outbox::new(db, &[], &["1"]).await;
    let error = async |name, value| try_signal(&outbox.db, "1", name, value).await.unwrap_err().to_string();
    assert!(error("go", "x".repeat(65_535).into()).await.contains("longer than 64 KiB"));
    assert!(error("", 1.into()).await.contains("1 to 400 characters"));
    let longest_name = "\u{1F600}".repeat(400);
    try_signal(&outbox.db, "1", &longest_name, "x".repeat(65_534).into()).await.unwrap();
    outbox
        .execute("select tailcar_signal('sync', '1', 'n' || n, 'null') from generate_series(2, 100) as n")
        .await;

    assert!(error("go", 1.into()).await.contains("has 100 signals already"));

    assert_eq!(try_signal(&outbox.db, "1", "n2", Value::Null).await.unwrap(), "KNOWN");
    assert_eq!(outbox.resume("1").await["sent"].as_object().unwrap().len(), 100);
}

#[testkit::test(OwnSchema)]
async fn consumer_that_reads_no_signals_cannot_run_a_job_that_has_one(db: PgPool) {
    let outbox = Outbox::new(db, &[], &["1"]).await;
    outbox.signal("1", 1).await;
    let claim = async |supports: &str| {
        let message = format!("tailcar_message(1, 'sync', {}, 0)", id("1"));
        outbox
            .text(&format!(
                "select action from tailcar_claim('sync', {message}, '1 hour', supports => '{supports}')"
            ))
            .await
    };

    assert_ne!(claim("{}").await, "RUN");
    let refusal = outbox.text("select attempt_count || ' ' || last_error from outbox").await;
    assert_eq!(refusal, "0 the job has a signal, but this release supports none");
    outbox.elapse(10).await;
    assert_eq!(claim("{signals}").await, "RUN");
}
