//! Which errors count as one cause, and which as two.

use sqlx::PgPool;

async fn causes(db: &PgPool, template: &str, parts: &[&str]) -> usize {
    let errors: Vec<_> = parts.iter().map(|part| template.replace("{}", part)).collect();
    let count =
        "select count(distinct tailcar_cause('mail', 'REFUSED', error)) from unnest($1::text[]) as error";
    sqlx::query_scalar::<_, i64>(count).bind(errors).fetch_one(db).await.unwrap().try_into().unwrap()
}

#[testkit::test(OwnSchema)]
async fn one_fault_is_one_cause_whatever_its_ids_urls_and_paths(db: PgPool) {
    let long = format!("403 for {{}}: {}", "access was denied. ".repeat(40));
    for (template, parts) in [
        ("No such customer: 'cus_{}'", &["NffrFeUfNV2Hib", "QXgTmzKpLwRbYa", "9s6XKzkNRiz8i3"][..]),
        ("Request req_{}: declined", &["a8Kq0ZtYw1LmNp", "5f1c0e9a77d2b3c4", "17"]),
        (
            "order {} is gone",
            &[
                "01ARZ3NDEKTSV4RRFFQ69G5FAV",
                "V1StGXR8_Z5jdHi6B-myT",
                "4a53d64",
                "dGFp+bGNhcjEyMzQ1Njc4OQ==",
                "7",
            ],
        ),
        ("404 Not Found for url: {}", &["https://a.example/users/ada?full=yes", "http://b.example:8080/"]),
        (
            "No such file: {}",
            &["'/tmp/tmpabc/My Report.pdf'", "'/var/x.pdf'", "/etc/hosts", "uploads/ada/a.png"],
        ),
        ("no response after {}ms from <Pool at 0x7f593d0c2e50>", &["5", "30000"]),
        (&long, &["https://a.example/", "https://a.example/a/much/longer/path"]),
    ] {
        assert_eq!(causes(&db, template, parts).await, 1, "{template}");
    }
}

#[testkit::test(OwnSchema)]
async fn different_faults_stay_apart(db: PgPool) {
    for (template, parts) in [
        ("Request failed (response code: {})", &["404", "500"][..]),
        ("HTTP {} from https://a.example/", &["401", "503"]),
        ("https://a.example/users/7 {}", &["timed out", "was refused"]),
        (
            "{}: failed after 3s",
            &[
                "S3UploadFailedError",
                "S3DownloadFailedError",
                "psycopg2.OperationalError",
                "psycopg2.DataError",
            ],
        ),
        (
            "KeyError: '{}' after 3s",
            &["address1", "phone2", "STRIPE_PUBLISHABLE_KEY", "STRIPE_RESTRICTED_KEY"],
        ),
        ("violates {}", &["orders_2024_pkey", "users_2024_pkey", "fk_OrderCustomer", "fk_OrderProduct"]),
        ("no such object: {}_NffrFeUfNV2Hib", &["cus", "sub"]),
    ] {
        assert_eq!(causes(&db, template, parts).await, parts.len(), "{template}");
    }
}

#[testkit::test(OwnSchema, medium)]
async fn causes_are_read_without_jit_from_a_pool_that_has_it(db: PgPool) {
    crate::api::dead(&db, "refused").await;
    let setting = "create or replace function tailcar_outbox.tailcar_cause(destination text, dead_reason text, error text)
                   returns text return current_setting('jit')";
    crate::api::execute(&db, setting).await;
    let services = tailcar::database::pool::lazy((*db.connect_options()).clone().options([("jit", "on")]), 2);

    assert_eq!(crate::api::read(&services, "/v1/pipeline").await["causes"][0]["cause"], "off");
}
