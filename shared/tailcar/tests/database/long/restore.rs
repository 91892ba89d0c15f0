//! Roles and permissions survive `pg_dump` and `pg_restore` to a new server.

use std::collections::BTreeSet;
use std::process::{Command, Output};

use sqlx::PgPool;
use tailcar::database::migrate::require;
use tailcar::database::roles::{create_logins, prefix};
use tailcar::migrate;
use testkit::releases::{FIRST, restore_schema};

use crate::database::fixtures::{execute, texts};
use testkit::server::Server;

const OPEN_FUNCTIONS: &str =
    "select proname::text from pg_proc where prosecdef and has_function_privilege('public', oid, 'execute')";
const PUBLISH: &str = "select tailcar_outbox.tailcar_publish('audit', 'hello')";

/// Every permission in the schema, but the owner's.
async fn permissions(db: &PgPool) -> BTreeSet<String> {
    let query = "
        select format('%s on %s to %s', privilege_type, name, grantee::regrole)
          from (select relname::text, relnamespace, relacl from pg_class
                union all
                select relname || '.' || attname, relnamespace, attacl from pg_attribute join pg_class on oid = attrelid
                 where not attisdropped
                union all
                select oid::regprocedure::text, pronamespace, coalesce(proacl, acldefault('f', proowner)) from pg_proc
                union all
                select 'schema', oid, nspacl from pg_namespace) as object (name, schema, acl),
               aclexplode(acl)
         where schema = 'tailcar_outbox'::regnamespace and grantee <> grantor";
    texts(db, query).await.into_iter().collect()
}

async fn assert_same_permissions(one: &PgPool, other: &PgPool) {
    let difference = &permissions(one).await ^ &permissions(other).await;
    assert!(difference.is_empty(), "the permissions differ in {difference:#?}");
}

fn shell(script: &str, old: &Server, new: &Server) -> Output {
    let in_scratch_folder =
        format!("folder=$(mktemp -d); trap 'rm -r \"$folder\"' EXIT; cd \"$folder\"\n{script}");
    Command::new("bash")
        .args(["-euo", "pipefail", "-c", &in_scratch_folder])
        .env("PATH", format!("{}:{}", new.programs, std::env::var("PATH").unwrap()))
        .envs([("OLD", &old.url), ("NEW", &new.url)])
        .output()
        .unwrap()
}

fn steps_of_the_manual() -> String {
    let manual = include_str!("../../../../../docs/operating/restore.md");
    manual.split("```").filter_map(|block| block.strip_prefix("sh\n")).collect()
}

/// Copies `old` to a server that has none of its roles, and runs the migrator there once.
async fn restore_without_roles(old: &Server, options: &str) -> Server {
    let new = Server::start().await;
    let output = shell(&format!(r#"pg_dump -Fc "$OLD" | pg_restore {options} -d "$NEW""#), old, &new);
    assert!(texts(&new.owner, OPEN_FUNCTIONS).await.contains(&"tailcar_bury".to_owned()), "{output:?}");

    migrate(&new.owner).await.unwrap();
    create_logins(&new.owner).await.unwrap();

    assert_eq!(texts(&new.owner, OPEN_FUNCTIONS).await, [""; 0]);
    let relay = new.login("tailcar_postgres_relay_login");
    require(&relay).await.unwrap();
    assert_eq!(texts(&relay, "select body from tailcar_outbox.integration_event").await, ["hello"]);
    new
}

#[tokio::test]
async fn one_run_of_the_migrator_restores_exactly_what_was_granted() {
    let old = Server::start().await;
    migrate(&old.owner).await.unwrap();
    execute(&old.owner, PUBLISH).await;

    let new = restore_without_roles(&old, "--no-privileges").await;

    assert_same_permissions(&old.owner, &new.owner).await;
}

#[tokio::test]
async fn dump_of_the_first_release_is_upgraded_on_a_server_without_its_roles() {
    let old = Server::start().await;
    restore_schema(&old.owner, FIRST).await;
    execute(&old.owner, "select tailcar_publish('audit', 'hello')").await;

    let new = restore_without_roles(&old, "").await;

    migrate(&old.owner).await.unwrap();
    let former_roles =
        texts(&old.owner, "select rolname::text from pg_roles where rolname ~ '^tailcar_(?!postgres)'").await;
    execute(&old.superuser, &format!("drop owned by {}", former_roles.join(", "))).await;
    assert_same_permissions(&old.owner, &new.owner).await;
}

#[tokio::test]
async fn parked_jobs_keep_their_order_through_a_restore() {
    let old = Server::start().await;
    migrate(&old.owner).await.unwrap();
    let enqueue =
        |key| format!("select tailcar_outbox.tailcar_enqueue_in_group('acme', 'sync', key => '{key}');");
    let limit =
        "insert into tailcar_outbox.tailcar_limit (destination, concurrency, in_order, digest, held_until, applied_until)
                 values ('sync', 1, true, '', now(), 'infinity');";
    execute(&old.owner, &[limit, &enqueue("first"), &enqueue("second"), PUBLISH].concat()).await;

    let new = restore_without_roles(&old, "").await;

    execute(&new.owner, &enqueue("third")).await;
    for next in ["first", "second", "third"] {
        execute(&new.login("tailcar_postgres_relay_login"), "select tailcar_outbox.tailcar_admit('sync')")
            .await;
        let admitted = "select job_key from tailcar_outbox.tailcar_job_detail where finished_at is null and not is_parked";
        assert_eq!(texts(&new.owner, admitted).await, [next]);
        execute(&new.owner, &format!("select tailcar_outbox.tailcar_cancel_job('sync', '{next}')")).await;
    }
}

#[tokio::test]
async fn steps_of_the_manual_keep_the_rows_and_the_grants_of_users() {
    let (old, new) = (Server::start().await, Server::start().await);
    migrate(&old.owner).await.unwrap();
    for server in [&old, &new] {
        execute(&server.owner, "create role service login").await;
    }
    let own = "grant execute on function tailcar_outbox.tailcar_publish to service;
               create table receipt (); grant insert on receipt to tailcar_postgres_consumer";
    execute(&old.owner, own).await;
    execute(&old.login("service"), PUBLISH).await;

    let output = shell(&steps_of_the_manual(), &old, &new);
    assert!(output.status.success(), "{output:?}");
    assert_eq!(migrate(&new.owner).await.unwrap().applied, [""; 0]);

    assert_same_permissions(&old.owner, &new.owner).await;
    execute(&new.login("service"), PUBLISH).await;
    assert_eq!(
        texts(&new.owner, "select body from tailcar_outbox.integration_event").await,
        ["hello", "hello"]
    );
}

#[testkit::test(OwnSchema)]
async fn migrator_grants_what_is_missing_and_revokes_no_grant_of_a_user(db: PgPool) {
    migrate(&db).await.unwrap();
    let prefix = prefix(&db).await.unwrap();
    execute(&db, &format!("grant select on job to {prefix}relay")).await;
    let own = "grant select on job to pg_monitor;
               grant execute on function tailcar_bury, tailcar_enqueue to public, pg_monitor;
               grant create on schema tailcar_outbox to public;
               create function tailcar_outbox.tailcar_of_a_user() returns int language sql security definer return 1";
    execute(&db, own).await;
    let before = permissions(&db).await;
    execute(&db, &format!("revoke all on job, _sqlx_migrations from {prefix}consumer")).await;

    migrate(&db).await.unwrap();

    assert_eq!(permissions(&db).await, before);
}

#[testkit::test(OwnSchema)]
async fn schema_that_a_restore_has_opened_is_closed_again(db: PgPool) {
    migrate(&db).await.unwrap();
    let before = permissions(&db).await;
    let lost =
        "grant create on schema tailcar_outbox to public; update pg_proc set proacl = null where prosecdef";
    execute(&db, lost).await;

    migrate(&db).await.unwrap();

    assert!(permissions(&db).await.is_subset(&before));
    assert_eq!(
        texts(&db, "select has_schema_privilege('public', 'tailcar_outbox', 'create')::text").await,
        ["false"]
    );
}

#[testkit::test(OwnSchema)]
async fn objects_that_a_later_release_dropped_are_skipped(db: PgPool) {
    migrate(&db).await.unwrap();
    let contract = "drop table tailcar_backlog; drop function tailcar_end_smoke; alter table lane drop last_error cascade";
    execute(&db, contract).await;
    let before = permissions(&db).await;

    migrate(&db).await.unwrap();

    assert_eq!(permissions(&db).await, before);
}

#[testkit::test(OwnSchema)]
async fn migrator_raises_the_sequences_that_a_move_has_left_behind_and_touches_no_other(db: PgPool) {
    let sequences = "select sequencename || ' ' || coalesce(last_value, 0) from pg_sequences order by 1";
    let work = "select tailcar_enqueue_in_group('acme', 'sync', key => (count(*) + 1)::text) from job;
                insert into operator_action (action, who, why, selection, dry_run, result)
                values ('PAUSE', 'ada', 'a move', '{}', false, '{}')";
    execute(&db, &format!("{work}; {work}")).await;
    let before = texts(&db, sequences).await;
    migrate(&db).await.unwrap();
    assert_eq!(texts(&db, sequences).await, before);
    execute(&db, "select setval(seqrelid, 1, false) from pg_sequence").await;

    migrate(&db).await.unwrap();

    execute(&db, work).await;
    let in_order = "select job_key from job join tailcar_turn using (job_id) order by place";
    assert_eq!(texts(&db, in_order).await, ["1", "2", "3"]);
    let forgotten = "select sequencename::text from pg_sequences
                      where strpos(pg_get_functiondef('tailcar_lagging_sequences'::regproc), sequencename) = 0";
    assert_eq!(texts(&db, forgotten).await, [""; 0]);
}
