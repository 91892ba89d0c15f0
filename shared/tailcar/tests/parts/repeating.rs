//! What a repeat of a parent's or a part's key does, and what a writer may pass.

use super::fixtures::*;

#[testkit::test(OwnSchema)]
async fn parents_key_conflicts_unless_its_first_parts_are_the_same_in_any_order_and_spelling(db: PgPool) {
    let outbox = Outbox::new(db, &[], &[]).await;
    let enqueue = async |parts: &str| {
        let enqueue = sqlx::query_scalar(
            "select outcome from tailcar_enqueue_parent('sync', key => '0', parts => $1::text::json)",
        );
        enqueue.bind(parts).fetch_one(&outbox.db).await.unwrap_or_else(|error| error.to_string())
    };
    let file = r#"{"job_type": "file", "payload": {"name": "1.0", "scale": 1.50, "rows": 100}}"#;
    let folder = r#"{"job_type": "folder", "key": "f", "parts": [{"job_type": "file"}]}"#;
    assert_eq!(enqueue(&format!("[{file}, {folder}]")).await, "CREATED");
    try_add(&outbox.db, "0", parts(&["1"])).await.unwrap();

    let respelt =
        r#"{"size": 7, "payload": {"rows": 100.0, "scale": 1.5, "name": "1.0"}, "job_type": "file"}"#;
    assert_eq!(enqueue(&format!("[{folder}, {respelt}]")).await, "KNOWN");
    for other in [
        format!("[{file}]"),
        format!("[{file}, {file}, {folder}]"),
        format!("[{}, {folder}]", file.replace(r#""1.0""#, r#""1""#)),
        format!("[{}, {folder}]", file.replace("100", "1")),
        format!("[{}, {folder}]", file.replace("file", "sheet")),
        format!("[{file}, {}]", folder.replace(r#""f""#, r#""g""#)),
        format!("[{file}, {}]", folder.replace("file", "sheet")),
    ] {
        assert!(enqueue(&other).await.contains("already exists with other parts"), "{other}");
    }
    assert_eq!(outbox.status("0").await, "waiting 0/3 0 0 0");
}

#[testkit::test(OwnSchema)]
async fn key_of_a_part_that_a_copy_has_replaced_stays_known_to_that_parent_alone(db: PgPool) {
    let outbox = family(db, &["1"], "hold").await;
    outbox.kill("1").await;
    outbox.copy("1").await;
    outbox.dismiss("1").await;
    outbox.execute("select tailcar_remove_jobs('0', 10)").await;

    assert_eq!(try_add(&outbox.db, "0", parts(&["1"])).await.unwrap(), ["KNOWN"]);

    outbox.delete("0").await;
    let error = try_parent(&outbox.db, "0", parts(&["1"]), "hold").await.unwrap_err();
    assert!(error.to_string().contains("not under this parent"), "{error}");
}

#[testkit::test(OwnSchema)]
async fn part_takes_the_group_of_a_parent_in_its_destination_and_a_repeat_does_not_conflict(db: PgPool) {
    let outbox = Outbox::new(db, &[], &[]).await;
    let elsewhere = with(part("2"), "destination", "other");
    try_parent(
        &outbox.db,
        "a0",
        json!([with(part("1"), "parts", parts(&["4"])), elsewhere, part("b3")]),
        "hold",
    )
    .await
    .unwrap();
    try_add(&outbox.db, "a0", parts(&["5"])).await.unwrap();

    let groups = "select string_agg(job_key || coalesce(group_name, '-'), ' ' order by job_key) from job";
    assert_eq!(outbox.text(groups).await, "1a 2- 4a 5a a0a b3b");
    let repeats = json!([part("5"), with(part("5"), "group", "a")]);
    assert_eq!(try_add(&outbox.db, "a0", repeats).await.unwrap(), ["KNOWN", "KNOWN"]);
}

#[testkit::test(OwnSchema)]
async fn parts_may_be_json_jsonb_or_a_bare_literal_and_a_parent_takes_the_arguments_of_a_job(db: PgPool) {
    let outbox = Outbox::new(db, &[], &[]).await;
    for (number, cast) in ["", "::json", "::jsonb"].into_iter().enumerate() {
        let parts = format!(r#"'[{{"job_type": "sync", "size": 0}}]'{cast}"#);
        let enqueue = format!(
            "tailcar_enqueue_parent('sum', key => '{number}', parts => {parts}, destination => 'sync', max_attempts => 2,
                                    max_age => '1 day', run_at => '2100-01-01Z')"
        );
        let parent = outbox.text(&format!("select job_id from {enqueue}")).await;
        outbox.execute(&format!("select tailcar_add_parts('{parent}', {parts})")).await;
    }

    let parents = "select string_agg(distinct concat_ws(' ', destination, max_attempts, max_age, run_at > '2099-01-01', total, parts -> 'total'), ',')
                     from job_waiting, tailcar_job_status(job_id)";
    assert_eq!(outbox.text(parents).await, "sync 2 24:00:00 t 0 2");
}
