//! An outbox that 0.1 has installed beside the service's tables moves to its own schema, and everybody keeps their access.

use sqlx::migrate::{Migration, MigrationType, Migrator};
use sqlx::{PgPool, SqlStr};
use tailcar::database::migrate::{migrate_own, require};
use tailcar::database::roles::create_logins;
use tailcar::{migrate, migration_sql};
use testkit::number::whole;
use testkit::releases::{FIRST, restore, restore_schema};
use testkit::server::Server;

use super::guest::{DEFAULT_GRANTS, OPEN_TO_ANON};
use crate::database::fixtures::{enqueue, execute, refusal, texts};

/// It has views and functions in `tailcar_outbox` that stand in for the real ones.
const LAST: &str = "57924a00-market";
const SCHEMA_OF_JOB: &str = "select schemaname::text from pg_tables where tablename = 'job'";

#[testkit::test(Empty)]
async fn either_migrator_moves_an_outbox_from_any_schema_and_leaves_the_services_objects(db: PgPool) {
    for (release, printed) in [(FIRST, false), (FIRST, true), (LAST, false), (LAST, true)] {
        restore(&db, release).await;
        let jobs = whole(&db, "select count(*) from job").await;
        let service = r#"create function tailcar_mine() returns int return 1; create table tailcar_notes ();
                         alter schema public rename to "My App"; create schema public"#;
        execute(&db, service).await;
        assert!(require(&db).await.unwrap_err().to_string().contains("`tailcar migrate`"));

        if printed {
            execute(&db, &migration_sql()).await;
        } else {
            migrate(&db).await.unwrap();
        }

        enqueue(&db).await.unwrap();
        assert_eq!(texts(&db, SCHEMA_OF_JOB).await, ["tailcar_outbox"]);
        assert_eq!(whole(&db, "select count(*) from tailcar_outbox.job").await, jobs + 1);
        let left = r#"select proname::text from pg_proc where pronamespace = '"My App"'::regnamespace"#;
        assert_eq!(texts(&db, left).await, ["tailcar_mine"]);
        execute(&db, r#"table "My App".tailcar_notes; drop schema "My App", tailcar_outbox cascade"#).await;
    }
}

#[testkit::test(Empty)]
async fn tables_of_the_service_with_the_names_of_later_ones_stay_where_they_are(db: PgPool) {
    for (release, printed) in [(FIRST, false), (FIRST, true), (LAST, false), (LAST, true)] {
        restore(&db, release).await;
        execute(
            &db,
            "create table public.outbox as select 1 as id; create table public.jobs as select 1 as id",
        )
        .await;

        if printed {
            execute(&db, &migration_sql()).await;
        } else {
            migrate(&db).await.unwrap();
        }

        enqueue(&db).await.unwrap();
        assert_eq!(whole(&db, "select count(*) from public.outbox join public.jobs using (id)").await, 1);
        assert_eq!(whole(&db, "select count(*) from tailcar_outbox.jobs where job_type = 'ping'").await, 1);
        testkit::pools::empty(&db).await;
    }
}

#[testkit::test(Empty)]
async fn view_of_the_service_on_a_stand_in_stops_the_move_by_name(db: PgPool) {
    restore(&db, LAST).await;
    execute(&db, "create view report as select count(*) from tailcar_outbox.job").await;

    assert!(refusal(&db, &migration_sql()).await.contains("view public.report depends on"));

    assert_eq!(texts(&db, SCHEMA_OF_JOB).await, ["public"]);
    execute(&db, "drop view report").await;
    migrate(&db).await.unwrap();
}

#[tokio::test]
async fn default_grants_of_an_existing_installation_are_reported_with_the_cure_and_not_revoked() {
    let server = Server::start().await;
    let db = &server.owner;
    execute(db, DEFAULT_GRANTS).await;
    restore(db, FIRST).await;
    execute(db, "drop table explanation, price_trigger, trading_session, price_bar, mention_bucket, model_answer, news_finding,
                            news_segment, news_item, news_revision")
    .await;

    let [warning] = &migrate(db).await.unwrap().warnings[..] else { panic!("not one warning") };

    execute(&server.login("anon"), "table tailcar_outbox.job").await;
    execute(db, &warning[warning.find("revoke").unwrap()..]).await;
    assert_eq!(migrate(db).await.unwrap().warnings, [""; 0]);
    assert_eq!(texts(db, OPEN_TO_ANON).await, [""; 0]);
}

#[tokio::test]
async fn writer_keeps_its_own_grants_and_row_security_still_holds() {
    let server = Server::start().await;
    let (db, shop) = (&server.owner, server.login("shop"));
    restore_schema(db, FIRST).await;
    let grants = "create role shop login; grant select, insert on job, outbox_event to shop;
                  grant execute on function tailcar_publish to shop; alter table lane enable row level security;
                  grant select on lane to shop; insert into lane values ('mail')";
    execute(db, grants).await;

    migrate(db).await.unwrap();

    enqueue(&shop).await.unwrap();
    execute(&shop, "select tailcar_outbox.tailcar_publish('audit', 'hello')").await;
    assert_eq!(
        whole(&shop, "select count(*) from tailcar_outbox.job, tailcar_outbox.integration_event").await,
        1
    );
    assert_eq!(whole(&shop, "select count(*) from tailcar_outbox.lane").await, 0);
}

#[tokio::test]
async fn members_of_the_former_roles_and_new_logins_may_both_do_all_that_their_role_needs() {
    let server = Server::start().await;
    let db = &server.owner;
    restore(db, FIRST).await;
    let service = "create role functions login in role tailcar_consumer;
                   create table receipt (id serial, secret text);
                   grant insert, select (id) on receipt to tailcar_consumer; grant usage on receipt_id_seq to tailcar_consumer";
    execute(db, service).await;

    migrate(db).await.unwrap();
    create_logins(db).await.unwrap();

    for user in ["functions", "tailcar_postgres_consumer_login"] {
        let consumer = server.login(user);
        execute(
            &consumer,
            "insert into receipt default values returning id; table tailcar_outbox.tailcar_worker",
        )
        .await;
        for statement in ["select secret from receipt", "delete from tailcar_outbox.job"] {
            assert!(refusal(&consumer, statement).await.contains("permission denied"), "{user}: {statement}");
        }
    }
}

#[tokio::test]
async fn owner_who_may_create_no_role_is_told_the_statements_that_let_the_move_succeed() {
    let server = Server::start().await;
    restore(&server.owner, FIRST).await;
    let limited = "create role functions login in role tailcar_consumer; alter role owner nocreaterole";
    execute(&server.superuser, limited).await;

    let refused = refusal(&server.owner, &migration_sql()).await;

    assert_eq!(texts(&server.owner, SCHEMA_OF_JOB).await, ["public"]);
    let statements = &refused[refused.find("create role").expect(&refused)..=refused.rfind(';').unwrap()];
    execute(&server.superuser, statements).await;
    migrate(&server.owner).await.unwrap();
    execute(&server.login("functions"), "table tailcar_outbox.tailcar_worker").await;
}

#[testkit::test(Empty)]
async fn migrations_of_the_service_are_not_applied_again_after_the_move(db: PgPool) {
    let migration = |version, sql| {
        Migration::new(version, "own".into(), MigrationType::Simple, SqlStr::from_static(sql), false)
    };
    // The first is from `serve::migrator`, and the second from a copy of the market.
    let applied = [
        (migration(2, "select 1 / 0"), "_own_migrations"),
        (migration(1000, "select 2 / 0"), "_sqlx_migrations"),
    ];
    restore(&db, LAST).await;
    execute(&db, "create table _own_migrations (like _sqlx_migrations including all)").await;
    for (migration, record) in &applied {
        let (version, checksum) = (migration.version, hex::encode(&migration.checksum));
        execute(
            &db,
            &format!("insert into {record} values ({version}, 'own', now(), true, '\\x{checksum}', 0)"),
        )
        .await;
    }
    let all = applied.into_iter().map(|(migration, _)| migration).chain([migration(1001, "select")]);

    migrate(&db).await.unwrap();

    assert_eq!(migrate_own(&db, &Migrator::with_migrations(all.collect())).await.unwrap(), ["1001 own"]);
    assert_eq!(whole(&db, "select count(*) from public._sqlx_migrations").await, 3);
}
