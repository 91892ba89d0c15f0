//! Migrations run once and in order, and a changed one is refused.

use std::assert_matches;

use sqlx::migrate::{Migration, MigrationType, Migrator};
use sqlx::{PgPool, SqlSafeStr};
use tailcar::Error;
use tailcar::database::migrate::migrate_own;
use tailcar::migrate;

#[testkit::test(Empty, medium)]
async fn empty_database_gets_every_migration_once(db: PgPool) {
    let applied = migrate(&db).await.unwrap().applied;

    assert_eq!(applied.first().map(String::as_str), Some("0001 base"));
    assert_eq!(migrate(&db).await.unwrap().applied, Vec::<String>::new());
}

#[testkit::test(Empty, medium)]
async fn two_migrators_at_once_apply_each_migration_once(db: PgPool) {
    let (one, other) = futures::join!(migrate(&db), migrate(&db));

    let (one, other) = (one.unwrap().applied, other.unwrap().applied);
    assert_ne!(one.is_empty(), other.is_empty(), "{one:?} {other:?}");
}

#[testkit::test(OwnSchema)]
async fn edited_migration_is_refused_and_leaves_no_lock_behind(db: PgPool) {
    let own = |sql| {
        Migrator::with_migrations(vec![Migration::new(1, "own".into(), MigrationType::Simple, sql, false)])
    };
    migrate_own(&db, &own("select 1".into_sql_str())).await.unwrap();

    for _ in 0..2 {
        let error = migrate_own(&db, &own("select 2".into_sql_str())).await.unwrap_err();
        assert_matches!(error, Error::Migration(_));
        assert!(!error.is_transient());
    }
}

#[testkit::test(OwnSchema, medium)]
async fn migration_of_a_newer_release_is_passed_over(db: PgPool) {
    migrate(&db).await.unwrap();
    sqlx::query(
        "insert into _sqlx_migrations (version, description, success, checksum, execution_time)
         values (9999, 'newer', true, '\\x00', 0)",
    )
    .execute(&db)
    .await
    .unwrap();

    assert_eq!(migrate(&db).await.unwrap().applied, Vec::<String>::new());
}

#[testkit::test(OwnSchema)]
async fn own_migrations_may_have_any_number_and_refer_to_the_tables_of_the_protocol(db: PgPool) {
    let statement = "create table receipt (job_id text not null references job (job_id))".into_sql_str();
    let first = Migration::new(1, "receipts".into(), MigrationType::Simple, statement, false);
    let own = Migrator::with_migrations(vec![first]);
    migrate(&db).await.unwrap();

    assert_eq!(migrate_own(&db, &own).await.unwrap(), ["0001 receipts"]);
    assert_eq!(migrate_own(&db, &own).await.unwrap(), Vec::<String>::new());
    assert_eq!(migrate(&db).await.unwrap().applied, Vec::<String>::new());
}
