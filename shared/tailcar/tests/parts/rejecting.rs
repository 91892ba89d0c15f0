//! Requests that cannot be applied fail with their cause, and write nothing.

use tailcar::JobType;
use tailcar::database::Declarations;
use tailcar::database::job_types::Declaration;

use super::fixtures::*;

fn nested(levels: u32) -> Value {
    (1..levels)
        .fold(json!([]), |inner, level| json!([with(part(&format!("{}", 100 + level)), "parts", inner)]))
}

#[testkit::test(OwnSchema)]
async fn invalid_parts_are_refused_with_their_place(db: PgPool) {
    let outbox = Outbox::new(db, &[], &["7"]).await;
    try_parent(&outbox.db, "8", parts(&["9"]), "hold").await.unwrap();
    let second = |name, value: Value| json!([part("1"), with(part("2"), name, value)]);

    for (parts, message) in [
        (json!({}), "parts must be a JSON array"),
        (json!([1]), "parts[0] must be an object"),
        (json!([{}]), "parts[0]: job_type is missing"),
        (second("paylod", json!({})), "parts[1]: unknown field \"paylod\""),
        (second("payload", json!([])), "parts[1]: payload must be a JSON object"),
        (second("size", json!(-1)), "parts[1]: size must be a whole number from 0"),
        (second("max_attempts", json!(9_999_999_999_u64)), "parts[1]: max_attempts must be a whole number"),
        (second("parts", json!([{"job_type": "sync", "key": ""}])), "parts[1].parts[0]: key is empty"),
        (second("dead_parts", json!("count")), "only to a job with parts"),
        (second("dead_parts", json!("skip")), "must be 'hold' or 'count'"),
        (parts(&["1", "7"]), "key \"7\" already exists, but not under this parent"),
        (parts(&["1", "9"]), "key \"9\" already exists, but not under this parent"),
        (parts(&["0"]), "key \"0\" already exists, but not under this parent"),
        (nested(11), "nested more than 10 levels"),
    ] {
        let error = try_parent(&outbox.db, "0", parts, "hold").await.unwrap_err().to_string();
        assert!(error.contains(message), "{error}");
    }
    let error = try_parent(&outbox.db, "7", json!([]), "hold").await.unwrap_err().to_string();
    assert!(error.contains("already exists with other parts, or with none"), "{error}");
    assert_eq!(outbox.text("select count(*) from job").await, "3");

    let ignored = json!([with(part("7"), "ignore_conflict", true)]);
    assert_eq!(try_add(&outbox.db, "8", ignored).await.unwrap(), ["CONFLICT"]);
    assert_eq!(try_parent(&outbox.db, "0", nested(10), "hold").await.unwrap(), "CREATED");
}

#[testkit::test(OwnSchema)]
async fn parts_are_refused_for_a_job_that_does_not_wait_for_any(db: PgPool) {
    let outbox = Outbox::new(db, &[], &["1"]).await;
    for key in ["2", "3"] {
        try_parent(&outbox.db, key, json!([]), "hold").await.unwrap();
    }
    outbox.cancel("2").await;
    outbox.admit().await;

    for (key, message) in
        [("0", "no such job"), ("1", "not enqueued with parts"), ("2", "cancelled"), ("3", "released")]
    {
        let error = try_add(&outbox.db, key, parts(&["9"])).await.unwrap_err().to_string();
        assert!(error.contains(message), "{error}");
    }
}

#[testkit::test(OwnSchema)]
async fn dead_parts_cannot_be_counted_in_an_ordered_destination(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::in_order()], &[]).await;

    let error = try_parent(&outbox.db, "0", parts(&["a1"]), "count").await.unwrap_err();

    assert!(error.to_string().contains("run in order"), "{error}");
}

#[testkit::test(OwnSchema)]
async fn result_and_checkpoint_may_have_64_kib_as_compact_json_and_a_longer_one_leaves_the_claim(db: PgPool) {
    let outbox = Outbox::new(db, &[], &["1"]).await;
    let of_bytes = |bytes: usize| json!([vec![0; 10_000], "x".repeat(bytes - 20_006)]);
    assert_eq!(of_bytes(65_536).to_string().len(), 65_536);

    for name in ["checkpoint", "result"] {
        let claim = outbox.start("1").await;
        let error = try_step(&outbox.db, &claim, json!({name: of_bytes(65_537)})).await.unwrap_err();
        assert!(error.to_string().contains(&format!("the {name} is longer than 64 KiB")), "{error}");
        try_step(&outbox.db, &claim, json!({name: of_bytes(65_536)})).await.unwrap();
    }
    assert_eq!(
        outbox.text("select length(result ->> 1) from tailcar_job_status('sync', '1')").await,
        "45530"
    );
}

#[testkit::test(OwnSchema)]
async fn repeated_parent_is_known_although_its_type_has_got_a_destination_since(db: PgPool) {
    let enqueue = || {
        sqlx::query_scalar::<_, String>("select outcome from tailcar_enqueue_parent('summary', key => 'a')")
    };
    assert_eq!(enqueue().fetch_one(&db).await.unwrap(), "CREATED");
    let declared = Declaration::new(&JobType::new("summary").destination("reports"), Vec::new());
    Declarations::of_job_types(vec![declared]).apply_once(&db).await.unwrap();

    assert_eq!(enqueue().fetch_one(&db).await.unwrap(), "KNOWN");
}
