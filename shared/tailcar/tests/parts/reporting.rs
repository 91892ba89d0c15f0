//! What the top of a family says about its parts.

use super::fixtures::*;

#[testkit::test(OwnSchema)]
async fn status_has_the_error_of_a_dead_part_at_any_depth_until_that_is_dealt_with(db: PgPool) {
    let outbox = Outbox::new(db, &[], &[]).await;
    let nested = json!([with(part("1"), "parts", json!([with(part("2"), "parts", parts(&["3"]))]))]);
    try_parent(&outbox.db, "0", nested, "hold").await.unwrap();
    let error = async || outbox.text("select error from tailcar_job_status('sync', '0')").await;

    outbox.kill("3").await;

    assert_eq!(
        error().await,
        format!("its sync part {:.12} is dead of NO: no", outbox.id("3").await.as_str())
    );
    outbox.try_revive("3").await.unwrap();
    assert_eq!(error().await, "");
}

#[testkit::test(OwnSchema)]
async fn pages_list_each_part_once_with_its_state_error_and_result_also_for_a_copy_of_the_parent(db: PgPool) {
    let outbox = family(db, &["1", "2", "3"], "count").await;
    try_add(&outbox.db, "0", vec![json!({"job_type": "other"}); 120].into()).await.unwrap();
    try_step(&outbox.db, &outbox.start("1").await, json!({"result": 17})).await.unwrap();
    outbox.kill("2").await;
    outbox.execute("select tailcar_cancel(job_id, false) from outbox").await;
    outbox.admit().await;

    for parent in [outbox.id("0").await, outbox.id(&outbox.copy("0").await).await] {
        let (mut listed, mut pages) = (Vec::<tailcar::ListedPart>::new(), Vec::new());
        while pages.last() != Some(&0) {
            let page = tailcar::list_parts(&outbox.db, &parent, listed.last().map(|part| &part.status.id))
                .await
                .unwrap();
            pages.push(page.len());
            listed.extend(page);
        }

        assert_eq!(pages, [100, 23, 0]);
        let told = |key| {
            let status = &listed.iter().find(|part| part.key.as_deref() == Some(key)).unwrap().status;
            (status.state.as_str(), status.error.as_deref(), status.result_as::<u8>().unwrap())
        };
        assert_eq!(
            ["1", "2", "3"].map(told),
            [("succeeded", None, Some(17)), ("dead", Some("no"), None), ("cancelled", None, None)]
        );
    }
}

#[testkit::test(OwnSchema)]
async fn job_keeps_ageing_through_steps_that_change_neither_checkpoint_nor_progress(db: PgPool) {
    let outbox = Outbox::new(db, &[], &["1"]).await;
    for (step, is_old) in [
        (json!({"checkpoint": 1}), false),
        (json!({"checkpoint": 1}), true),
        (json!({"checkpoint": 1, "done": 5}), false),
        (json!({"checkpoint": 1, "done": 5}), true),
        (json!({"checkpoint": 2, "done": 5}), false),
    ] {
        outbox.elapse(10).await;

        try_step(&outbox.db, &outbox.start("1").await, step.clone()).await.unwrap();

        assert_eq!(
            outbox.text("select enqueued_at < now() - interval '5 min' from outbox").await,
            is_old.to_string(),
            "{step}"
        );
    }
}
