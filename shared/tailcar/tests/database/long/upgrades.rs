//! Functions follow the revision, and an upgrade is one step that costs the service no transaction.

use sqlx::PgPool;
use tailcar::database::migrate::require;
use tailcar::{migrate, migration_sql};
use testkit::number::whole;
use testkit::releases::{FIRST, WITH_PARTS, WITH_WORKERS, restore};

use crate::database::fixtures::{enqueue, execute, refusal, session, texts};

const BACKOFF: &str = "select tailcar_outbox.tailcar_backoff('1 s', '1 min', 2)::text";

/// Gives the database other code for a function, as another revision would have. `change` alters that revision.
async fn install_other_revision(db: &PgPool, change: &str) {
    let other = format!(
        "create or replace function tailcar_outbox.tailcar_backoff(base interval, cap interval, doublings integer)
             returns interval return cap;
         do $$ begin
             execute format('create or replace function tailcar_outbox.tailcar_revision() returns jsonb return %L::jsonb',
                            (select old || jsonb_build_object('digest', 'other', 'number', (old -> 'number')::int {change})
                               from tailcar_outbox.tailcar_revision() as old));
         end $$"
    );
    execute(db, &other).await;
}

async fn migrate_by(db: &PgPool, printed: bool) {
    if printed { execute(db, &migration_sql()).await } else { drop(migrate(db).await.unwrap()) }
}

#[testkit::test(OwnSchema)]
async fn functions_of_an_earlier_revision_or_another_branch_are_replaced_beside_a_backup(db: PgPool) {
    execute(&db, "create view wait as select tailcar_backoff('1 s', '1 min', 3)").await;
    let _backup = db
        .begin_with(
            "begin; lock table job, outbox, job_success, job_death, integration_event in access share mode",
        )
        .await
        .unwrap();
    for (change, printed) in [("- 1", false), ("- 1", true), ("", false), ("", true)] {
        install_other_revision(&db, change).await;
        assert_eq!(require(&db).await.is_ok(), change.is_empty());

        migrate_by(&db, printed).await;

        require(&db).await.unwrap();
        assert_eq!(texts(&db, BACKOFF).await, ["00:00:04"]);
        assert_eq!(texts(&db, "select tailcar_backoff::text from wait").await, ["00:00:08"]);
    }
}

#[testkit::test(OwnSchema)]
async fn older_instance_starts_on_a_later_revision_and_reinstalls_nothing(db: PgPool) {
    install_other_revision(&db, "+ 1").await;
    let later = "create function tailcar_outbox.tailcar_later() returns int return 1;
                 drop index job_by_key; delete from _sqlx_migrations where version = 13";
    execute(&db, later).await;

    assert_eq!(migrate(&db).await.unwrap().applied, [""; 0]);
    execute(&db, &migration_sql()).await;

    require(&db).await.unwrap();
    assert_eq!(texts(&db, BACKOFF).await, ["00:01:00"]);
    assert_eq!(whole(&db, "select tailcar_later()::bigint where to_regclass('job_by_key') is null").await, 1);
}

#[testkit::test(OwnSchema)]
async fn grants_survive_a_new_body_and_a_new_signature_and_a_function_that_is_gone_is_dropped(db: PgPool) {
    let earlier = "
        drop function tailcar_publish;
        create function tailcar_outbox.tailcar_publish(queue text) returns int security definer return 1;
        create function tailcar_outbox.tailcar_gone() returns int return tailcar_publish('a');
        grant execute on function tailcar_publish, tailcar_job_state(text) to pg_monitor";
    execute(&db, earlier).await;
    install_other_revision(&db, "- 1").await;

    migrate(&db).await.unwrap();

    let allowed = "select proname::text from pg_proc
                    where prosecdef and has_function_privilege('pg_monitor', oid, 'execute') order by 1";
    assert_eq!(texts(&db, allowed).await, ["tailcar_job_state", "tailcar_publish"]);
    let left = "select proname::text from pg_proc where proname ~ '^tailcar_(gone|publish)'";
    assert_eq!(texts(&db, left).await, ["tailcar_publish"]);
}

#[testkit::test(OwnSchema)]
async fn object_of_the_service_that_needs_a_dropped_function_is_named_and_kept(db: PgPool) {
    let earlier = "create function tailcar_outbox.tailcar_gone() returns int return 1;
                   create view report as select tailcar_gone()";
    execute(&db, earlier).await;
    install_other_revision(&db, "- 1").await;

    assert!(refusal(&db, &migration_sql()).await.contains("view public.report depends on"));

    execute(&db, "select tailcar_gone() from report").await;
}

#[testkit::test(Empty)]
async fn upgrade_that_is_killed_at_any_kind_of_statement_changes_nothing(db: PgPool) {
    let state = "select concat(tableoid, ' ', oid, ' ', xmin) from pg_proc
                 union all select concat(tableoid, ' ', oid, ' ', xmin) from pg_class
                 union all select concat(tableoid, ' ', oid, ' ', xmin) from pg_trigger order by 1";
    restore(&db, FIRST).await;
    let die = "create function die() returns event_trigger language plpgsql
                   as 'begin perform pg_terminate_backend(pg_backend_pid()); end'";
    execute(&db, die).await;
    let before = texts(&db, state).await;
    for tag in ["ALTER FUNCTION", "DROP TRIGGER", "CREATE TABLE", "CREATE TRIGGER", "DROP FUNCTION", "REVOKE"]
    {
        let trigger = format!(
            "create event trigger die on ddl_command_end when tag in ('{tag}') execute function die()"
        );
        execute(&db, &trigger).await;

        migrate(&db).await.unwrap_err();

        execute(&db, "drop event trigger die").await;
        assert_eq!(texts(&db, state).await, before, "{tag}");
    }
    migrate(&db).await.unwrap();
    require(&db).await.unwrap();
}

#[testkit::test(Empty)]
async fn transaction_that_locks_tables_in_another_order_commits_beside_an_upgrade(db: PgPool) {
    restore(&db, WITH_WORKERS).await;
    let mut service = db.begin_with("begin; select from tailcar_outbox.tailcar_worker").await.unwrap();
    let write = async {
        session(&db, "wait_event = 'relation'").await;
        // A migrator that kept its other locks now would deadlock, and one of the two would be aborted.
        sqlx::raw_sql("select tailcar_outbox.tailcar_enqueue_job('ping')")
            .execute(&mut *service)
            .await
            .unwrap();
        service.commit().await.unwrap();
    };

    let (migrated, ()) = tokio::join!(migrate(&db), write);

    migrated.unwrap();
    enqueue(&db).await.unwrap();
    assert_eq!(whole(&db, "select count(*) from tailcar_outbox.job where job_type = 'ping'").await, 2);
}

/// One view reads both the jobs and the events, so a migrator that waited for it would keep the jobs locked meanwhile.
#[testkit::test(OwnSchema)]
async fn transaction_that_publishes_and_then_enqueues_commits_beside_an_upgrade(db: PgPool) {
    let other_triggers = "do $$ begin
        execute format('create or replace function tailcar_outbox.tailcar_revision() returns jsonb return %L::jsonb',
                       tailcar_outbox.tailcar_revision() || jsonb_build_object('digest', 'other', 'triggers_digest', 'other'));
    end $$";
    execute(&db, other_triggers).await;
    let mut service = db.begin_with("begin; select tailcar_publish('audit', 'hello')").await.unwrap();
    let write = async {
        session(&db, "wait_event = 'relation'").await;
        sqlx::raw_sql("select tailcar_enqueue_job('ping')").execute(&mut *service).await.unwrap();
        service.commit().await.unwrap();
    };

    let (migrated, ()) = tokio::join!(migrate(&db), write);

    migrated.unwrap();
    assert_eq!(whole(&db, "select count(*) from job").await, 1);
}

/// Each of these calls has begun in 0.2's functions when the migrator replaces them.
#[testkit::test(Empty)]
async fn statements_that_wait_for_an_upgrade_succeed_after_it(db: PgPool) {
    const CALLS: [&str; 9] = [
        "tailcar_enqueue_job('ping')",
        "tailcar_enqueue_job('ping', key => 'new', run_at => now())",
        "tailcar_enqueue_job('ping', key => 'known')",
        "tailcar_enqueue_in_group('acme', 'ping')",
        r#"tailcar_enqueue('[{"job_type": "ping", "destination": "ping", "payload": {}, "identity": {"n": 1}}]')"#,
        r#"tailcar_enqueue_parent('ping', '{}', 'top', '[{"job_type": "ping"}]')"#,
        "tailcar_publish('audit', 'hello')",
        "tailcar_cancel_job('ping', 'unwanted')",
        "tailcar_reschedule_job('ping', 'late', now())",
    ];
    restore(&db, WITH_PARTS).await;
    execute(&db, "select tailcar_outbox.tailcar_enqueue_job('ping', key => key) from unnest('{known, unwanted, late}'::text[]) as key").await;
    // The migrator has locked the tables, and stops at its first new function until the calls wait.
    let pause = "create function pause() returns event_trigger language plpgsql as 'begin perform pg_advisory_xact_lock(17); end';
                 create event trigger pause on ddl_command_end when tag in ('CREATE FUNCTION') execute function pause()";
    execute(&db, pause).await;
    let gate = db.begin_with("begin; select pg_advisory_xact_lock(17)").await.unwrap();
    let writers = sqlx::postgres::PgPoolOptions::new().connect_lazy_with((*db.connect_options()).clone());
    let write = async {
        session(&db, "wait_event = 'advisory'").await;
        let calls = CALLS.map(|call| {
            sqlx::raw_sql(sqlx::AssertSqlSafe(format!("select tailcar_outbox.{call}"))).execute(&writers)
        });
        let open_gate = async {
            testkit::locks::wait_for_waiting(&db, i64::try_from(CALLS.len()).unwrap() + 1).await;
            gate.rollback().await.unwrap();
        };
        tokio::join!(futures::future::join_all(calls), open_gate).0
    };

    let (migrated, outcomes) = tokio::join!(migrate(&db), write);

    migrated.unwrap();
    let failed: Vec<_> =
        CALLS.iter().zip(outcomes).filter_map(|(call, outcome)| Some((call, outcome.err()?))).collect();
    assert!(failed.is_empty(), "{failed:#?}");
    assert_eq!(whole(&db, "select count(*) from pg_description where description = 'obsolete'").await, 0);
}
