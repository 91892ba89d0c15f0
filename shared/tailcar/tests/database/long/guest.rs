//! An installation in a service's own database touches nothing of the service's, and lets nobody else in.

use sqlx::PgPool;
use tailcar::database::migrate::require;
use tailcar::database::pool;
use tailcar::database::roles::create_logins;
use tailcar::{NewEvent, Payload, migrate, migration_sql};
use testkit::number::whole;

use crate::database::fixtures::{Ping, enqueue, execute, refusal, texts};
use testkit::server::Server;

/// What the role `anon` can read, write or run as the owner.
pub const OPEN_TO_ANON: &str = "
    select oid::regclass::text from pg_class
     where relnamespace::regnamespace::text in ('public', 'tailcar_outbox')
       and has_table_privilege('anon', oid, 'select, insert, update, delete, truncate')
    union all
    select proname::text from pg_proc where prosecdef and has_function_privilege('anon', oid, 'execute')
    union all
    select 'schema' where has_schema_privilege('anon', 'tailcar_outbox', 'create')";
pub const DEFAULT_GRANTS: &str = "
    create role anon login;
    alter default privileges grant all on tables to anon;
    alter default privileges grant all on sequences to anon;
    alter default privileges grant all on functions to anon;
    alter default privileges grant all on schemas to anon";

/// Every object in a schema, with its permissions.
async fn objects(db: &PgPool, schema: &str) -> Vec<String> {
    // Sorted, since the order of the grants follows the planner's statistics.
    let query = "
        select concat(object, array(select unnest(acl)::text order by 1))
          from (select relname::text, relacl from pg_class where relnamespace = to_regnamespace($1)
                union all
                select pg_get_functiondef(oid), proacl from pg_proc where pronamespace = to_regnamespace($1)
                union all
                select '', nspacl from pg_namespace where nspname = $1) as objects (object, acl)
         order by 1";
    sqlx::query_scalar(query).bind(schema).fetch_all(db).await.unwrap()
}

fn on(db: &PgPool, database: &str) -> PgPool {
    pool::lazy((*db.connect_options()).clone().database(database), 1)
}

#[tokio::test]
async fn installation_changes_nothing_outside_its_schema_and_gives_default_grants_nothing() {
    let server = Server::start().await;
    let db = &server.owner;
    let service = "create table job as select 1 as id; create table artifact (); create table outbox (); create table jobs ();
                   create table _sqlx_migrations as select 1 as version; grant create on schema public to public";
    execute(db, service).await;
    execute(db, DEFAULT_GRANTS).await;
    let before = objects(db, "public").await;

    let migrated = migrate(db).await.unwrap();
    enqueue(db).await.unwrap();

    assert_eq!(objects(db, "public").await, before);
    assert_eq!(whole(db, "select count(*) from job, _sqlx_migrations, tailcar_outbox.job as ours").await, 1);
    assert_eq!(whole(db, "select count(*) from pg_class where relname = 'price_bar'").await, 0);
    assert_eq!((texts(db, OPEN_TO_ANON).await, migrated.warnings), (vec![], vec![]));
    assert!(enqueue(&server.login("anon")).await.is_err());
}

#[tokio::test]
async fn writer_is_told_what_is_missing_and_one_grant_lets_it_write_but_not_read() {
    let server = Server::start().await;
    execute(&server.owner, "create role shop login").await;
    let shop = server.login("shop");
    let by_sql = "select tailcar_outbox.tailcar_enqueue_job('ping')";
    assert!(enqueue(&shop).await.unwrap_err().contains("`tailcar migrate`"));
    assert!(
        format!("{:?}", migrate(&shop).await.unwrap_err())
            .contains("create schema tailcar_outbox authorization shop")
    );

    let grant = format!("grant {} to shop", migrate(&server.owner).await.unwrap().writer_role.unwrap());
    for error in [enqueue(&shop).await.unwrap_err(), refusal(&shop, by_sql).await] {
        assert!(error.contains(&grant), "{error}");
    }
    assert!(format!("{:?}", migrate(&shop).await.unwrap_err()).contains("belongs to another database user"));
    execute(&server.owner, &grant).await;

    enqueue(&shop).await.unwrap();
    execute(&shop, by_sql).await;
    let event = NewEvent { destination: "audit".into(), body: "hello".into(), ..NewEvent::default() };
    tailcar::publish(&mut shop.acquire().await.unwrap(), &event).await.unwrap();
    migrate(&shop).await.unwrap();
    assert_eq!(whole(&server.owner, "select count(*) from tailcar_outbox.tailcar_messages").await, 3);
    assert!(refusal(&shop, "table tailcar_outbox.job").await.contains("permission denied"));
    execute(&shop, "select tailcar_outbox.tailcar_enqueue_job('ping', key => 'a'); select tailcar_outbox.tailcar_cancel_job('ping', 'a')").await;
    assert_eq!(Ping::state(&shop, "a").await.unwrap(), Some(tailcar::JobState::Cancelled));
}

#[tokio::test]
async fn owner_who_may_create_no_role_installs_it_and_can_let_a_writer_in() {
    let server = Server::start().await;
    execute(&server.superuser, "alter role owner nocreaterole; create role shop login").await;

    assert_eq!(migrate(&server.owner).await.unwrap().writer_role, None);

    let error = enqueue(&server.login("shop")).await.unwrap_err();
    execute(&server.owner, &error[error.find("grant ").unwrap()..error.find("to shop").unwrap() + 7]).await;
    enqueue(&server.login("shop")).await.unwrap();
    tailcar::enqueue_all(&mut server.login("shop").acquire().await.unwrap(), [Ping, Ping]).await.unwrap();
}

#[tokio::test]
async fn writer_with_grants_of_its_own_enqueues_after_an_upgrade_whatever_the_default_privileges() {
    for defaults in ["revoke execute on functions from public", "grant execute on functions to shop"] {
        let server = Server::start().await;
        testkit::releases::restore(&server.owner, "52ddbe0-ledger").await;
        execute(&server.superuser, "alter role owner nocreaterole; create role shop login").await;
        execute(&server.owner, &format!("alter default privileges {defaults}")).await;
        let least = "grant execute on function tailcar_outbox.tailcar_write_job, tailcar_outbox.tailcar_write_job_as_owner to shop";
        execute(&server.owner, least).await;

        migrate(&server.owner).await.unwrap();

        assert_eq!(enqueue(&server.login("shop")).await, Ok(()), "{defaults}");
    }
}

#[tokio::test]
async fn installations_on_one_server_cannot_reach_each_other_even_if_one_is_a_copy() {
    let server = Server::start().await;
    execute(&server.superuser, "create database production").await;
    let production = on(&server.superuser, "production");
    migrate(&production).await.unwrap();
    create_logins(&production).await.unwrap();
    production.close().await;
    execute(&server.superuser, "create database staging template production").await;
    execute(&server.superuser, r#"create database "Staging""#).await;
    for database in ["staging", "Staging"] {
        migrate(&on(&server.superuser, database)).await.unwrap();
        create_logins(&on(&server.superuser, database)).await.unwrap();
    }

    for home in ["production", "staging"] {
        let janitor = server.login(&format!("tailcar_{home}_janitor_login"));
        for database in ["production", "staging", "Staging"] {
            let deleted = sqlx::query("select tailcar_outbox.tailcar_remove_jobs('0', 1)")
                .execute(&on(&janitor, database))
                .await;
            assert_eq!(deleted.is_ok(), home == database, "{home} in {database}: {deleted:?}");
        }
    }
}

#[tokio::test]
async fn renamed_database_shuts_out_the_roles_of_its_old_name_and_keeps_the_grants_of_users() {
    let server = Server::start().await;
    execute(&server.superuser, "create database shop_new").await;
    let before = on(&server.superuser, "shop_new");
    migrate(&before).await.unwrap();
    let users = "create role alice login in role tailcar_shop_new_operator, tailcar_shop_new_writer;
                 create role tailcar_our_monitor login; grant select on all tables in schema tailcar_outbox to tailcar_our_monitor";
    execute(&before, users).await;
    before.close().await;
    execute(&server.superuser, "alter database shop_new rename to shop").await;

    migrate(&on(&server.superuser, "shop")).await.unwrap();

    let alice = on(&server.login("alice"), "shop");
    assert!(enqueue(&alice).await.unwrap_err().contains("grant tailcar_shop_writer to alice"));
    for statement in ["table tailcar_outbox.job", "update tailcar_outbox.lane set paused_until = null"] {
        assert!(refusal(&alice, statement).await.contains("permission denied"));
    }
    execute(&on(&server.login("tailcar_our_monitor"), "shop"), "table tailcar_outbox.job").await;
}

#[tokio::test]
async fn encoding_other_than_utf8_is_named_in_a_warning_or_in_the_refusal() {
    let server = Server::start().await;
    for (encoding, installs) in [("SQL_ASCII", true), ("WIN1252", true), ("LATIN1", false)] {
        let create = format!(r#"create database "{encoding}" template template0 encoding '{encoding}'"#);
        execute(&server.superuser, &create).await;
        let db = on(&server.superuser, encoding);

        let said = match migrate(&db).await {
            Ok(migrated) => migrated.warnings.concat(),
            Err(error) => format!("{error:?}"),
        };

        assert!(said.contains(encoding) && said.contains("encoding 'UTF8' template"), "{said}");
        assert_eq!(enqueue(&db).await.is_ok(), installs, "{encoding}");
    }
}

#[testkit::test(Empty)]
async fn printed_sql_installs_the_same_in_one_transaction_and_may_run_again(db: PgPool) {
    let sql = migration_sql();
    execute(&db, &format!("begin; {sql} rollback")).await;
    assert_eq!(objects(&db, "tailcar_outbox").await, [""; 0]);

    execute(&db, &format!("begin; {sql} {sql} create table history (); commit; table public.history")).await;

    let printed = objects(&db, "tailcar_outbox").await;
    assert_eq!(migrate(&db).await.unwrap().applied, [""; 0]);
    testkit::pools::empty(&db).await;
    migrate(&db).await.unwrap();
    assert_eq!(objects(&db, "tailcar_outbox").await, printed);
    assert!(!sql.contains("${"), "Flyway takes that for a placeholder");
}

#[testkit::test(Empty)]
async fn interrupted_installation_leaves_nothing_and_of_several_at_once_one_installs(db: PgPool) {
    let die_halfway = "
        create function die() returns event_trigger language plpgsql
            as 'begin perform pg_terminate_backend(pg_backend_pid()); end';
        create event trigger die on ddl_command_end when tag in ('ALTER TABLE') execute function die()";
    execute(&db, die_halfway).await;
    migrate(&db).await.unwrap_err();
    assert_eq!(objects(&db, "tailcar_outbox").await, [""; 0]);
    execute(&db, "drop event trigger die").await;

    let all = futures::future::try_join_all((0..4).map(|_| migrate(&db))).await.unwrap();

    assert_eq!(all.iter().filter(|migrated| !migrated.applied.is_empty()).count(), 1);
    require(&db).await.unwrap();
}

#[testkit::test(Empty)]
async fn older_schema_is_refused_until_either_kind_of_migrator_has_upgraded_it(db: PgPool) {
    migrate(&db).await.unwrap();
    enqueue(&db).await.unwrap();
    let current = objects(&db, "tailcar_outbox").await;
    for printed in [false, true] {
        let undo = "drop index tailcar_outbox.job_by_key;
                    drop function tailcar_outbox.tailcar_mark_published, tailcar_outbox.tailcar_revision;
                    delete from tailcar_outbox._sqlx_migrations where version = 13";
        execute(&db, undo).await;
        assert!(require(&db).await.unwrap_err().to_string().contains("the database has the schema of 0.1"));

        if printed {
            execute(&db, &migration_sql()).await;
        } else {
            // Services migrate in tasks, so the future has to be `Send`.
            let db = db.clone();
            tokio::spawn(async move { migrate(&db).await }).await.unwrap().unwrap();
        }

        require(&db).await.unwrap();
        assert_eq!(objects(&db, "tailcar_outbox").await.len(), current.len());
        assert_eq!(whole(&db, "select count(*) from tailcar_outbox.job").await, 1);
    }
}

#[testkit::test(Empty)]
async fn dump_without_permissions_is_repaired_and_one_without_data_is_explained(db: PgPool) {
    migrate(&db).await.unwrap();
    execute(&db, "update pg_namespace set nspacl = null where nspname = 'tailcar_outbox'").await;
    migrate(&db).await.unwrap();
    assert_eq!(
        texts(&db, "select has_schema_privilege('public', 'tailcar_outbox', 'usage')::text").await,
        ["true"]
    );

    execute(&db, "truncate tailcar_outbox._sqlx_migrations").await;
    assert!(format!("{:?}", migrate(&db).await.unwrap_err()).contains("dump without data"));
}

#[testkit::test(Empty)]
async fn objects_of_the_service_in_the_outbox_are_named_and_survive_uninstalling(db: PgPool) {
    let manual = include_str!("../../../../../docs/reference/database.md");
    let uninstall = manual.split("```").find(|block| block.contains("drop schema tailcar_outbox cascade"));
    let uninstall = uninstall.unwrap().trim_start_matches("sql\nbegin;");
    assert_eq!(migrate(&db).await.unwrap().warnings, [""; 0]);
    let misplaced = r#"
        set local search_path = tailcar_outbox;
        create type state as enum ('open');
        create type address as (street text);
        create table "Invoice" (id serial primary key, number int generated always as identity, state state);
        create table sale (day int) partition by list (day);
        create table tailcar_sale partition of sale for values in (1);
        create view open_invoice as table "Invoice";
        create function total(state) returns int return 1;
        insert into "Invoice" (state) values ('open')"#;
    execute(&db, misplaced).await;

    let warning = migrate(&db).await.unwrap().warnings.remove(0);

    let (_, moves) = warning.split_once("Move them back with: ").unwrap();
    assert!(refusal(&db, uninstall).await.contains(moves));
    execute(&db, moves).await;
    execute(&db, uninstall).await;
    let kept = "select sum(total(state)) from open_invoice where not exists (select null::address from tailcar_sale)";
    assert_eq!((whole(&db, kept).await, objects(&db, "tailcar_outbox").await.len()), (1, 0));
}
