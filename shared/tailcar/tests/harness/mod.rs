//! A database that the tests' harness uses again leaks nothing into the next test.

mod template;

use sqlx::{ConnectOptions, PgPool};
use testkit::harness::{Database, Layout};
use testkit::jobs::queued_job;
use testkit::number::whole;

const OID: &str = "select oid::bigint from pg_database where datname = current_database()";

/// The size of each table and the position of each sequence.
async fn contents(db: &PgPool) -> Vec<String> {
    let query = "select relid::regclass || ' ' || pg_relation_size(relid) from pg_stat_user_tables
                 union all select concat(sequencename, ' ', last_value) from pg_sequences order by 1";
    sqlx::query_scalar(query).fetch_all(db).await.unwrap()
}

#[tokio::test]
async fn database_in_which_only_rows_were_written_is_used_again_as_it_was_at_first() {
    for layout in [Layout::OwnSchema, Layout::Market] {
        let (database, db) = Database::create(layout).await;
        let (oid, at_first) = (whole(&db, OID).await, contents(&db).await);
        queued_job(&db).await;
        assert_ne!(contents(&db).await, at_first);

        let (_, db) = database.reset().await;

        assert_eq!((whole(&db, OID).await, contents(&db).await), (oid, at_first));
    }
}

#[tokio::test]
async fn client_of_the_last_test_loses_its_locks_and_cannot_connect_again() {
    let (database, db) = Database::create(Layout::OwnSchema).await;
    let open = db.begin_with("begin; lock table job").await.unwrap();

    let (_, next) = database.reset().await;

    queued_job(&next).await;
    assert!(open.commit().await.is_err());
    assert!(db.connect_options().connect().await.is_err());
}

#[tokio::test]
async fn database_in_which_anything_else_was_changed_is_replaced() {
    let (mut database, mut db) = Database::create(Layout::OwnSchema).await;
    for change in [
        "create table effect ()",
        "create type mood as enum ()",
        "create schema service",
        "drop table job_failure cascade",
        "alter table outbox rename last_error to first_error",
        "alter table job set (fillfactor = 10)",
        "alter table job disable trigger user",
        "alter function tailcar_enqueue_job set work_mem = '1MB'",
        "grant select on job to public",
        "alter default privileges grant all on tables to public",
        "analyze job",
        "update _sqlx_migrations set success = false where version = 1",
        "do $$ begin execute format('alter database %I set work_mem = 64', current_database()); end $$",
    ] {
        let oid = whole(&db, OID).await;
        sqlx::raw_sql(change).execute(&db).await.unwrap();

        (database, db) = database.reset().await;

        assert_ne!(whole(&db, OID).await, oid, "{change}");
    }
}
