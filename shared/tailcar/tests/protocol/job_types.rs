//! What the database knows of the job types, and what a writer in SQL gets from it.

use std::time::Duration;

use sqlx::{AssertSqlSafe, PgPool};
use tailcar::JobType;
use tailcar::database::Declarations;
use tailcar::database::holds::Holds;
use tailcar::database::job_types::{Declaration, add_missing};

const HOUR: Duration = Duration::from_hours(1);
const WELCOME: JobType = JobType::new("welcome").destination("mail").max_attempts(40).max_age(HOUR);

fn declared(job_type: JobType) -> [Declaration; 1] {
    [Declaration::new(&job_type, vec!["0 3 * * *".to_owned()])]
}

async fn text(db: &PgPool, query: &str) -> String {
    sqlx::query_scalar(AssertSqlSafe(query)).fetch_one(db).await.unwrap()
}

/// Enqueues a job; returns its destination, attempts and age.
async fn enqueue(db: &PgPool, arguments: &str) -> String {
    let id = text(db, &format!("select job_id from tailcar_outbox.tailcar_enqueue_job({arguments})")).await;
    let row =
        format!("select concat_ws(' ', destination, max_attempts, max_age) from job where job_id = '{id}'");
    text(db, &row).await
}

#[testkit::test(OwnSchema)]
async fn job_gets_what_it_omits_from_its_type_but_never_dies_sooner_for_it(db: PgPool) {
    add_missing(&db, &declared(WELCOME)).await.unwrap();
    add_missing(&db, &declared(JobType::new("frail").max_attempts(1))).await.unwrap();

    assert_eq!(enqueue(&db, "'welcome'").await, "mail 40");
    assert_eq!(enqueue(&db, "'welcome', destination => 'fax'").await, "fax 40");
    assert_eq!(enqueue(&db, "'welcome', max_attempts => 2").await, "mail 2");
    assert_eq!(enqueue(&db, "'frail'").await, "frail 8");
    assert_eq!(enqueue(&db, "'unknown'").await, "unknown 8");
}

#[testkit::test(OwnSchema)]
async fn key_stays_known_when_its_type_gets_another_destination(db: PgPool) {
    let outcome = async |rest| {
        text(
            &db,
            &format!(
                "select outcome from tailcar_outbox.tailcar_try_enqueue_job('welcome', key => 'k'{rest})"
            ),
        )
        .await
    };
    assert_eq!(outcome("").await, "CREATED");
    add_missing(&db, &declared(WELCOME)).await.unwrap();

    assert_eq!(outcome("").await, "KNOWN");
    assert_eq!(outcome(", destination => 'mail'").await, "CONFLICT");
    assert_eq!(outcome(r#", payload => '{"a": 1}'"#).await, "CONFLICT");
}

mod needs_session {
    use super::*;

    #[testkit::test(OwnSchema)]
    async fn writer_who_may_read_no_table_gets_the_same(db: PgPool) {
        tailcar::migrate(&db).await.unwrap();
        add_missing(&db, &declared(WELCOME)).await.unwrap();
        let role = text(&db, "select tailcar_outbox.tailcar_role('writer')").await;

        let enqueue = format!("set local role {role}; select tailcar_outbox.tailcar_enqueue_job('welcome')");
        sqlx::raw_sql(AssertSqlSafe(enqueue)).execute(&db).await.unwrap();

        assert_eq!(text(&db, "select destination || max_attempts from job").await, "mail40");
    }
}

#[testkit::test(OwnSchema)]
async fn types_follow_the_code_that_runs_and_versions_that_overlap_do_not_take_turns(db: PgPool) {
    let (old, new) = (declared(WELCOME), declared(WELCOME.destination("post")));
    let known =
        async || text(&db, "select destination from tailcar_job_type where job_type = 'welcome'").await;
    let host =
        |types: &[Declaration]| Holds::of_whole_pipeline(Declarations::of_job_types(types.to_vec()), HOUR);
    let (old_host, new_host, other) = (host(&old), host(&new), host(&declared(JobType::new("other"))));
    old_host.renew(&db).await.unwrap();

    add_missing(&db, &new).await.unwrap();
    assert_eq!(known().await, "mail", "the deploy may still fail");
    for host in [&new_host, &old_host, &new_host, &old_host, &other] {
        host.renew(&db).await.unwrap();
        assert_eq!(known().await, "post");
    }
    new_host.end(&db).await.unwrap();
    assert_eq!(known().await, "mail", "after a rollback");
}
