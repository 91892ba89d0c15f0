//! Which job a command acts on, when a name could be an id, the start of one, or a key.

use sqlx::PgPool;

use crate::{assert_says, tailcar, url_after};

#[testkit::test(OwnSchema)]
async fn start_of_an_id_names_its_job_in_either_case_as_in_a_search(db: PgPool) {
    let url = url_after(&db, "select tailcar_outbox.tailcar_enqueue_job('mail', key => 'first')").await;
    let id = tailcar::Identity::new("mail").text("key", "first").job_id().to_string().to_uppercase();

    for (length, code, words) in [(7, 2, "no job has"), (8, 0, "first"), (32, 0, "first"), (64, 0, "first")] {
        assert_says(tailcar(&url, &format!("show {}", &id[..length])), code, words);
    }
}

#[testkit::test(OwnSchema)]
async fn key_that_looks_like_an_id_names_its_job_unless_a_job_has_that_id(db: PgPool) {
    let id = |job_type, key| tailcar::Identity::new(job_type).text("key", key).job_id().to_string();
    let (digest, first) = (tailcar::job::identity::sha256_hex(b"content"), id("mail", "first"));
    let enqueue = format!(
        "select tailcar_outbox.tailcar_enqueue_job('mail', key => key) from unnest('{{{digest}, first, {first}}}'::text[]) as key"
    );
    let url = url_after(&db, &enqueue).await;

    assert_says(tailcar(&url, &format!("show {digest}")), 0, &id("mail", &digest));
    assert_says(tailcar(&url, &format!("cancel {digest} --why unwanted --yes")), 0, &id("mail", &digest));
    assert_says(tailcar(&url, &format!("redrive {digest} --why wanted --yes")), 0, &id("mail", &digest));
    assert_says(tailcar(&url, &format!("show {first}")), 0, r#""job_key": "first""#);
    assert_says(tailcar(&url, &format!("cancel {} --why unwanted --yes", "0".repeat(64))), 1, "missing");
}

#[testkit::test(OwnSchema)]
async fn repeated_deletion_spares_the_job_whose_key_is_the_deleted_id(db: PgPool) {
    let id = |key: &str| tailcar::Identity::new("mail").text("key", key).job_id().to_string();
    let first = id("first");
    let follow_up = id(&first);
    let enqueue = format!(
        "select tailcar_outbox.tailcar_enqueue_job('mail', key => key) from unnest('{{first, {first}}}'::text[]) as key"
    );
    let url = url_after(&db, &enqueue).await;
    assert_says(tailcar(&url, &format!("cancel {first} {follow_up} --why unwanted --yes")), 0, &first);
    let delete = |name: &str| tailcar(&url, &format!("delete {name} --why erasure --yes"));

    assert_says(delete(&first), 0, "deleted");
    assert_says(delete(&first), 1, &format!("It is the key of {follow_up}"));

    assert_says(delete(&follow_up[..32]), 0, &follow_up);
}

#[testkit::test(OwnSchema)]
async fn deletion_does_not_guess_between_a_key_and_an_id_in_capitals_or_cut_in_half(db: PgPool) {
    let first = tailcar::Identity::new("mail").text("key", "first").job_id().to_string();
    let (half, capitals) = (&first[..32], "AB".repeat(16));
    let enqueue = format!(
        "select tailcar_outbox.tailcar_enqueue_job('mail', key => key) from unnest('{{first, {half}, {capitals}}}'::text[]) as key"
    );
    let url = url_after(&db, &enqueue).await;

    assert_says(tailcar(&url, &format!("delete {half} --dry-run")), 2, "matches several jobs");
    assert_says(tailcar(&url, &format!("delete {capitals} --dry-run")), 1, "It is the key of");
}
