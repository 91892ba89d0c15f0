//! Indexes are built beside writers and other migrators, and an interrupted build is repaired.

use sqlx::migrate::{Migrate, Migration, MigrationType, Migrator};
use sqlx::{PgPool, Postgres, SqlSafeStr, Transaction};
use tailcar::database::migrate::migrate_own;
use tailcar::database::pool;
use tailcar::lambda::telemetry::Chain;
use tailcar::migrate;
use testkit::releases::{FIRST, WITH_PARTS, restore};
use tokio::task::JoinHandle;

use crate::database::fixtures::{execute, session, texts};

const INVALID: &str = "select indexrelid::regclass::text from pg_index where not indisvalid order by 1";
/// Ten times the lock timeout of [`impatient`].
const BUILD_WAITS: &str =
    "query ~ 'concurrently' and wait_event = 'virtualxid' and now() - query_start > '1 s'";
const SECOND_ASKS_FOR_LOCK: &str = "application_name = 'second' and query = 'rollback'";

fn impatient(db: &PgPool, name: &str) -> PgPool {
    pool::lazy((*db.connect_options()).clone().application_name(name).options([("lock_timeout", "100ms")]), 1)
}

fn migrator(db: &PgPool, name: &str) -> JoinHandle<Result<Vec<String>, tailcar::Error>> {
    let db = impatient(db, name);
    tokio::spawn(async move { Ok(migrate(&db).await?.applied) })
}

fn own(sql: &'static str) -> Migrator {
    Migrator::with_migrations(vec![Migration::new(
        1,
        "own".into(),
        MigrationType::Simple,
        sql.into_sql_str(),
        true,
    )])
}

/// A database that lacks an index, and in which a transaction that writes jobs is open.
async fn busy_database(db: &PgPool) -> Transaction<'static, Postgres> {
    execute(db, "drop index job_by_key; delete from _sqlx_migrations where version = 13").await;
    db.begin_with("begin; lock table job in row exclusive mode").await.unwrap()
}

#[testkit::test(OwnSchema)]
async fn build_outwaits_a_long_transaction_beside_writers_and_a_second_migrator(db: PgPool) {
    let open = busy_database(&db).await;
    let first = migrator(&db, "first");
    session(&db, BUILD_WAITS).await;
    let second = migrator(&db, "second");
    session(&db, SECOND_ASKS_FOR_LOCK).await;

    testkit::outbox::fill(&impatient(&db, "writer"), "mail", "meanwhile", 1, "{}").await.unwrap();
    open.commit().await.unwrap();

    assert_eq!(first.await.unwrap().unwrap()[0], "0013 job key index");
    assert_eq!(second.await.unwrap().unwrap(), [""; 0]);
    assert_eq!(texts(&db, INVALID).await, [""; 0]);
}

/// The last release's workers stop with the upgrade's transaction, and the new ones start only when the migrator has returned.
#[testkit::test(Empty)]
async fn report_delays_an_upgrade_only_while_the_last_release_is_still_installed(db: PgPool) {
    let revision = "select tailcar_outbox.tailcar_revision() ->> 'number'";
    let report = async || db.begin_with("begin isolation level repeatable read; select 1").await.unwrap();
    restore(&db, WITH_PARTS).await;
    let (installed, first_report) = (texts(&db, revision).await, report().await);
    // Keeps the upgrade's transaction from beginning, but not the build from ending.
    let gate =
        db.begin_with("begin; lock table tailcar_outbox.tailcar_limit in access share mode").await.unwrap();
    let upgrade = migrator(&db, "first");

    session(&db, BUILD_WAITS).await;
    assert_eq!(texts(&db, revision).await, installed);
    first_report.commit().await.unwrap();
    session(&db, "wait_event = 'relation'").await;
    let _second_report = report().await;
    gate.commit().await.unwrap();

    upgrade.await.unwrap().unwrap();
    tailcar::database::migrate::require(&db).await.unwrap();
}

#[testkit::test(OwnSchema)]
async fn migrator_waits_for_the_lock_of_an_earlier_release(db: PgPool) {
    let mut earlier = db.acquire().await.unwrap();
    earlier.lock().await.unwrap();

    let second = migrator(&db, "second");
    session(&db, &format!("{SECOND_ASKS_FOR_LOCK} and query_start - backend_start > '1 s'")).await;
    assert!(!second.is_finished());

    earlier.unlock().await.unwrap();
    second.await.unwrap().unwrap();
}

#[testkit::test(OwnSchema)]
async fn build_that_was_killed_is_done_again(db: PgPool) {
    let open = busy_database(&db).await;
    let killed = migrator(&db, "first");
    execute(&db, &format!("select pg_terminate_backend({})", session(&db, BUILD_WAITS).await)).await;
    killed.await.unwrap().unwrap_err();
    open.commit().await.unwrap();
    assert_eq!(texts(&db, INVALID).await, ["job_by_key"]);

    migrate(&db).await.unwrap();

    assert_eq!(texts(&db, INVALID).await, [""; 0]);
    execute(&db, "select 'job_by_key'::regclass").await;
}

#[testkit::test(OwnSchema)]
async fn build_that_finished_unrecorded_is_kept(db: PgPool) {
    let index = "select 'job_by_key'::regclass::oid::text";
    let before = texts(&db, index).await;
    execute(&db, "delete from _sqlx_migrations where version = 13").await;

    assert_eq!(migrate(&db).await.unwrap().applied, ["0013 job key index"]);
    assert_eq!(texts(&db, index).await, before);
}

#[testkit::test(OwnSchema)]
async fn invalid_index_of_an_applied_migration_is_rebuilt_and_that_of_a_user_is_left(db: PgPool) {
    let open = busy_database(&db).await;
    for interrupted in [
        "create index concurrently job_by_key on job (job_key)",
        "reindex index concurrently job_by_key",
        "create index concurrently job_of_a_user on job (job_type)",
    ] {
        sqlx::raw_sql(interrupted).execute(&impatient(&db, "user")).await.unwrap_err();
    }
    open.commit().await.unwrap();
    // As sqlx's own migrator does, which takes the invalid index for a finished one.
    execute(&db, "insert into _sqlx_migrations values (13, 'job key index', now(), true, '', 0)").await;
    assert_eq!(texts(&db, INVALID).await, ["job_by_key", "job_by_key_ccnew", "job_of_a_user"]);

    migrate(&db).await.unwrap();

    assert_eq!(texts(&db, INVALID).await, ["job_of_a_user"]);
    execute(&db, "select 'job_by_key'::regclass").await;
}

#[testkit::test(OwnSchema)]
async fn failed_build_of_a_pipeline_succeeds_once_its_cause_is_gone(db: PgPool) {
    for sql in [
        "create unique index concurrently Once on shop.\"Order\"(n)",
        "-- create index concurrently a on b\r\nCREATE UNIQUE INDEX /* x */ CONCURRENTLY IF NOT EXISTS\n\
         \"o; \"\"n\" ON ONLY Shop.\"Order\" USING btree (n);",
    ] {
        execute(&db, r#"create schema shop; create table shop."Order" (n) as values (1), (1)"#).await;
        migrate_own(&db, &own(sql)).await.unwrap_err();
        assert_eq!(texts(&db, INVALID).await.len(), 1);
        execute(&db, r#"delete from shop."Order""#).await;

        assert_eq!(migrate_own(&db, &own(sql)).await.unwrap(), ["0001 own"]);
        assert_eq!(texts(&db, INVALID).await, [""; 0]);
        execute(&db, "drop schema shop cascade; drop table public._sqlx_migrations").await;
    }
}

#[testkit::test(OwnSchema)]
async fn migration_that_would_block_writers_keeps_the_lock_timeout(db: PgPool) {
    let _open = busy_database(&db).await;
    let blocking = own("-- not: create index concurrently a on job\ncreate index a on job (job_type)");

    let error = migrate_own(&impatient(&db, "first"), &blocking).await.unwrap_err();

    assert!(Chain(&error).to_string().contains("lock timeout"), "{error:?}");
}

#[testkit::test(Empty)]
async fn upgrade_that_times_out_behind_a_backup_names_it_and_succeeds_afterwards(db: PgPool) {
    restore(&db, FIRST).await;
    let options = (*db.connect_options()).clone().application_name("pg_dump");
    let mut backup = PgPool::connect_lazy_with(options).begin().await.unwrap();
    let locks = "lock table job, outbox_event, lane in access share mode; select pg_backend_pid()";
    let pid: i32 = sqlx::Row::get(&sqlx::raw_sql(locks).fetch_one(&mut *backup).await.unwrap(), 0);

    let error = migrate(&db).await.unwrap_err();

    let said = Chain(&error).to_string();
    let words = [
        &format!("Process {pid} ("),
        r#"application "pg_dump""#,
        "has locked the table job",
        "If that is a backup",
    ];
    assert!(words.iter().all(|part| said.contains(part)), "{said}");
    backup.commit().await.unwrap();
    migrate(&db).await.unwrap();
}

#[testkit::test(OwnSchema)]
async fn drop_outwaits_a_long_transaction_too(db: PgPool) {
    execute(&db, "create table item (id int); create index item_by_id on item (id)").await;
    let open = db.begin_with("begin; select from item").await.unwrap();
    let migrations = own("-- no-transaction\ndrop index concurrently item_by_id");
    let commit = async {
        session(&db, BUILD_WAITS).await;
        open.commit().await.unwrap();
    };

    let pool = impatient(&db, "first");
    let (applied, ()) = tokio::join!(migrate_own(&pool, &migrations), commit);

    assert_eq!(applied.unwrap().len(), 1);
}

/// Only PostgreSQL 17 and later have `transaction_timeout`.
#[testkit::test(OwnSchema)]
async fn upgrade_and_build_outlast_the_timeouts_of_the_database(db: PgPool) {
    let known =
        "select name from pg_settings where name in ('statement_timeout', 'transaction_timeout') order by 1";
    let timeouts = texts(&db, known).await;
    let hurried = |timeouts: &[String]| {
        let options = (*db.connect_options()).clone().options(timeouts.iter().map(|name| (name, "500ms")));
        pool::lazy(options, 1)
    };
    let script_waits = "wait_event = 'advisory' and now() - query_start > '1 s'";
    let hold_script = async || {
        db.begin_with("begin; select pg_advisory_xact_lock(hashtext('tailcar_outbox'), 0)").await.unwrap()
    };
    let (writer, rival, migrator) = (busy_database(&db).await, hold_script().await, hurried(&timeouts));

    let migrated = tokio::spawn(async move { migrate(&migrator).await });
    session(&db, BUILD_WAITS).await;
    writer.commit().await.unwrap();
    session(&db, script_waits).await;
    rival.commit().await.unwrap();
    assert_eq!(migrated.await.unwrap().unwrap().applied[0], "0013 job key index");

    // No statement can lift its own statement_timeout.
    let (rival, tool) = (hold_script().await, hurried(&timeouts[1..]));
    let printed = tokio::spawn(async move { execute(&tool, &tailcar::migration_sql()).await });
    session(&db, script_waits).await;
    rival.commit().await.unwrap();
    printed.await.unwrap();
}
