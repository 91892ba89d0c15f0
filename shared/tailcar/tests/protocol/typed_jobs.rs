//! A job's key means the same in Rust and in SQL.

use std::assert_matches;
use std::collections::{HashMap, HashSet};

use serde::{Deserialize, Serialize};
use sqlx::{AssertSqlSafe, PgPool};
use tailcar::{Error, JobType, Payload, enqueue_all};
use testkit::number::whole;

#[derive(Serialize, Deserialize)]
struct Invoice {
    tenant: String,
    number: i64,
}

impl Payload for Invoice {
    const TYPE: JobType = JobType::new("invoice");
}

fn invoice(number: i64) -> Invoice {
    Invoice { tenant: "acme".to_owned(), number }
}

async fn by_sql(db: &PgPool, arguments: &str) -> Result<(String, String), String> {
    let call = format!("select * from tailcar_outbox.tailcar_enqueue_job({arguments})");
    sqlx::query_as(AssertSqlSafe(call)).fetch_one(db).await.map_err(|error| error.to_string())
}

#[test]
fn id_of_a_key_never_changes() {
    let expected = tailcar::job::identity::sha256_hex(br#"{"job_type":"invoice","key":"acme:17"}"#);
    assert_eq!(invoice(17).key("acme:17").id().as_str(), expected);
}

#[testkit::test(OwnSchema)]
async fn any_key_gives_the_same_job_in_rust_and_in_sql_whatever_the_order_of_the_payload(db: PgPool) {
    for key in ["17", " ", "it's \"quoted\" \\ /\n\t\u{1}\u{7f}\u{2028}", "주문 🧾", &"long".repeat(10_000)]
    {
        let job = invoice(17).key(key).enqueue(&mut db.acquire().await.unwrap()).await.unwrap();

        let again =
            by_sql(&db, &format!(r#"'invoice', '{{"number": 17, "tenant": "acme"}}', $key${key}$key$"#))
                .await;

        assert!(job.is_new);
        assert_eq!(again, Ok((job.id.to_string(), "KNOWN".to_owned())));
    }
}

#[testkit::test(OwnSchema)]
async fn key_is_known_again_whatever_its_collation(db: PgPool) {
    for outcome in ["CREATED", "KNOWN"] {
        assert_eq!(by_sql(&db, r#"'invoice', key => 'a@b' collate "POSIX""#).await.unwrap().1, outcome);
    }
}

#[testkit::test(OwnSchema)]
async fn job_without_a_key_is_always_new(db: PgPool) {
    enqueue_all(&mut db.acquire().await.unwrap(), [invoice(1), invoice(1)]).await.unwrap();
    for _ in 0..2 {
        by_sql(&db, "'invoice'").await.unwrap();
    }
    assert_eq!(whole(&db, "select count(*) from job join outbox using (job_id)").await, 4);
}

#[testkit::test(OwnSchema)]
async fn key_with_another_payload_is_an_error_and_no_second_job(db: PgPool) {
    let mut tx = db.acquire().await.unwrap();
    let jobs = enqueue_all(&mut tx, [invoice(17).key("17"), invoice(17).key("17")]).await.unwrap();
    assert_eq!([jobs[0].is_new, jobs[1].is_new], [true, false]);

    let in_rust = enqueue_all(&mut tx, [invoice(18).key("17")]).await;
    let as_text = by_sql(&db, r#"'invoice', '{"tenant": "acme", "number": "17"}', '17'"#).await.unwrap_err();

    assert_matches!(in_rust, Err(Error::Conflict(_)));
    assert!(as_text.contains(r#"the "invoice" job with the key "17" already exists"#), "{as_text}");
    assert_eq!(whole(&db, "select count(*) from job").await, 1);
}

#[testkit::test(OwnSchema)]
async fn sql_stores_its_arguments_or_names_the_wrong_one(db: PgPool) {
    for (arguments, words) in [
        ("null", "job_type is missing"),
        ("'a', null", "payload is missing or not an object"),
        (r#"'a', '"{}"'"#, "payload is missing or not an object"),
        ("'a', jsonb_build_object('text', repeat('x', 1048576))", "it has 1048587 bytes"),
        ("'a', destination => ''", "destination is empty"),
        ("'a', max_attempts => 0", "max_attempts must be at least 1"),
        ("'a', max_age => '-1 day'", "max_age must be greater than zero"),
    ] {
        let error = by_sql(&db, arguments).await.unwrap_err();
        assert!(error.contains(words), "{arguments}: {error}");
    }
    by_sql(&db, "'a', destination => 'b', max_attempts => 3, max_age => '90 minutes'").await.unwrap();

    let stored = sqlx::query_scalar::<_, String>(
        "select (job_type, destination, max_attempts, max_age)::text from outbox",
    );
    assert_eq!(stored.fetch_all(&db).await.unwrap(), ["(a,b,3,01:30:00)"]);
}

#[testkit::test(OwnSchema)]
async fn payload_that_json_cannot_hold_is_refused(db: PgPool) {
    #[derive(Serialize, Deserialize)]
    struct Grid(HashMap<(u8, u8), u8>);
    impl Payload for Grid {
        const TYPE: JobType = JobType::new("grid");
    }

    let refused = Grid([((1, 2), 3)].into()).enqueue(&mut db.acquire().await.unwrap()).await;

    assert_matches!(refused, Err(Error::Payload(_)));
}

#[testkit::test(OwnSchema)]
async fn ids_without_a_key_begin_with_the_quarter_of_an_hour_whoever_makes_them(db: PgPool) {
    let quarter = || format!("{:03x}", chrono::Utc::now().timestamp() / 900 % 0x1000);
    let (first, mut tx) = (quarter(), db.begin().await.unwrap());

    let mut ids =
        vec![by_sql(&db, "'invoice'").await.unwrap().0, invoice(1).enqueue(&mut tx).await.unwrap().id.into()];
    ids.extend(
        enqueue_all(&mut tx, [invoice(1), invoice(1)]).await.unwrap().into_iter().map(|job| job.id.into()),
    );
    ids.push(
        sqlx::query_scalar("select tailcar_outbox.tailcar_publish('mail', 'x')")
            .fetch_one(&mut *tx)
            .await
            .unwrap(),
    );

    let quarters = [first, quarter()];
    assert!(ids.iter().all(|id| id.len() == 32 && quarters.contains(&id[..3].to_owned())), "{ids:?}");
    assert_eq!(ids.iter().collect::<HashSet<_>>().len(), 5);
}
