//! Every way to put a job into a group, and the names of groups.

use std::assert_matches;

use sqlx::PgPool;
use tailcar::repair::reconciler::{Pace, Position, requeue};
use tailcar::{Error, Limit, NewJob, Payload};

use crate::groups::outbox::{Outbox, Sync, job};

const IN_SQL: &str = "select outcome from tailcar_outbox.tailcar_enqueue_in_group($1, 'sync', key => $2)";
const IN_BULK: &str = "select outcome from tailcar_outbox.tailcar_enqueue(json_build_array(json_build_object(
    'job_type', 'sync', 'destination', 'sync', 'payload', json '{}', 'identity', json_build_object('key', $2), 'group', $1)))";

async fn by_sql(db: &PgPool, sql: &'static str, group: Option<&str>, key: &str) -> Result<String, String> {
    sqlx::query_scalar(sql).bind(group).bind(key).fetch_one(db).await.map_err(|error| error.to_string())
}

#[testkit::test(OwnSchema, medium)]
async fn every_way_to_enqueue_joins_the_same_group_whatever_its_name(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::in_order()], &[]).await;
    for name in ["acme", " ", "'; drop table job; --", "{\"a\",NULL}\\\n<b>", &"🚃".repeat(256)] {
        outbox.execute("delete from job").await;
        outbox.enqueue([Sync {}.key("4").group(name)]).await;
        by_sql(&outbox.db, IN_SQL, Some(name), "3").await.unwrap();
        let statement = Sync {}.key("2").group(name).statement().unwrap();
        sqlx::query(statement.sql).bind(statement.parameter).execute(&outbox.db).await.unwrap();
        by_sql(&outbox.db, IN_BULK, Some(name), "1").await.unwrap();

        assert_eq!(outbox.text("select distinct group_name from job").await, name);
        assert_eq!(outbox.drain().await, ["4", "3", "2", "1"]);
    }
}

#[testkit::test(OwnSchema)]
async fn new_job_is_stored_with_its_group_key_and_time(db: PgPool) {
    let mut connection = db.acquire().await.unwrap();
    let plain = NewJob::new(&Sync::TYPE, Sync::TYPE.identity().integer("page", 1), serde_json::json!({}));
    let job = NewJob {
        group: Some("acme".to_owned()),
        key: Some("page 1".to_owned()),
        run_at: Some("2100-01-01T00:00:00Z".parse().unwrap()),
        ..plain.clone()
    };

    let refused =
        tailcar::enqueue_one(&mut connection, &NewJob { group: Some(String::new()), ..plain }).await;
    tailcar::enqueue_one(&mut connection, &job).await.unwrap();

    assert_matches!(refused, Err(Error::Payload(invalid)) if invalid.id == job.id());
    let stored = "select concat_ws(', ', group_name, job_key, extract(year from enqueued_at at time zone 'UTC')) from jobs";
    assert_eq!(Outbox { db }.text(stored).await, "acme, page 1, 2100");
}

#[testkit::test(OwnSchema)]
async fn name_that_is_empty_or_too_long_is_refused_and_null_is_no_group(db: PgPool) {
    let mut connection = db.acquire().await.unwrap();
    for name in ["", &"x".repeat(257), "a\0b"] {
        let error = Sync {}.group(name).enqueue(&mut connection).await.unwrap_err();
        assert!(
            matches!(error, Error::Payload(_)) && error.to_string().contains("1 to 256 characters"),
            "{error}"
        );
    }
    for (sql, key) in [(IN_SQL, "1"), (IN_BULK, "2")] {
        for name in ["", &"x".repeat(257)] {
            assert!(by_sql(&db, sql, Some(name), key).await.unwrap_err().contains("1 to 256 characters"));
        }
        assert_eq!(by_sql(&db, sql, None, key).await.unwrap(), "CREATED");
    }
    assert_eq!(Outbox { db }.due_events().await.len(), 2);
}

#[testkit::test(OwnSchema)]
async fn open_transactions_that_enqueue_into_one_group_wait_for_nobody_and_hold_nobody_up(db: PgPool) {
    let outbox = Outbox::new(testkit::pools::crowd(&db, 4).await, &[Limit::in_order()], &["a1"]).await;
    let mut open = Vec::new();
    for key in ["a2", "a3"] {
        let mut tx = outbox.db.begin().await.unwrap();
        // So that what happens at the commit holds its locks too.
        sqlx::query("set constraints all immediate").execute(&mut *tx).await.unwrap();
        job(key).enqueue(&mut tx).await.unwrap();
        open.push(tx);
    }
    assert_eq!(outbox.drain().await, ["a1"]);

    while let Some(tx) = open.pop() {
        tx.commit().await.unwrap();
    }

    assert_eq!(outbox.drain().await, ["a2", "a3"]);
}

#[testkit::test(OwnSchema)]
async fn job_that_is_cancelled_or_deleted_before_its_commit_holds_nothing(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::in_order()], &[]).await;
    let mut tx = outbox.db.begin().await.unwrap();
    tailcar::enqueue_all(&mut tx, ["a1", "a2", "a3"].map(job)).await.unwrap();
    Sync::cancel(&mut tx, "a1").await.unwrap();
    sqlx::query("delete from job where job_key = 'a2'").execute(&mut *tx).await.unwrap();
    tx.commit().await.unwrap();

    assert_eq!(outbox.drain().await, ["a3"]);
}

#[testkit::test(OwnSchema)]
async fn serializable_writers_of_different_groups_all_commit(db: PgPool) {
    let mut open = Vec::new();
    for _ in 0..2 {
        open.push(db.begin_with("begin isolation level serializable").await.unwrap());
    }
    for (writer, group) in [(0, "a"), (1, "b"), (0, "c")] {
        sqlx::query(IN_SQL).bind(group).bind(group).execute(&mut *open[writer]).await.unwrap();
    }

    for tx in open {
        tx.commit().await.unwrap();
    }

    assert_eq!(Outbox { db }.drain().await, ["a", "b", "c"]);
}

#[testkit::test(OwnSchema)]
async fn reconciler_lines_up_jobs_that_were_written_while_triggers_were_off(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::in_order()], &[]).await;
    outbox
        .execute(
            "set local session_replication_role = replica;
             select tailcar_enqueue_in_group('a', 'sync', key => 'a' || n) from generate_series(1, 3) as n",
        )
        .await;
    outbox.add(&["a4"]).await;
    outbox.elapse(6).await;

    let page = requeue(&outbox.db, &Pace::default(), &Position::default()).await.unwrap();

    assert_eq!(page.requeued.len(), 3);
    assert_eq!(outbox.drain().await, ["a1", "a2", "a3", "a4"]);
}
