//! The upgrade to 0.2 moves each job's state into a table of its own. It does so completely, or refuses and changes nothing.

use sqlx::PgPool;
use tailcar::{Payload, migrate, migration_sql};
use testkit::jobs::inconsistencies;
use testkit::number::whole;
use testkit::pools::empty;
use testkit::releases::{FIRST, WITH_WORKERS, restore, restore_schema};
use testkit::server::Server;

use crate::database::fixtures::{Ping, enqueue, execute, refusal, texts};

const LAST: &str = "57924a00-bank";
const ENQUEUE: &str = "select tailcar_outbox.tailcar_enqueue_job('mail')";
/// The version of each table, function, trigger and job.
const VERSIONS: &str = "select concat(tableoid, ' ', oid, ' ', xmin) from pg_proc
                        union all select concat(tableoid, ' ', oid, ' ', xmin) from pg_class
                        union all select concat(tableoid, ' ', oid, ' ', xmin) from pg_trigger
                        union all select concat(job_id, ' ', xmin) from tailcar_outbox.job order by 1";

#[testkit::test(Empty)]
async fn every_job_keeps_its_state(db: PgPool) {
    let states = "select (job_id, status, attempt_count, max_attempts, dead_reason, last_error, enqueued_at, finished_at)::text";
    let of = async |table: &str| -> Vec<String> {
        let query = format!("{states} from {table} order by 1");
        sqlx::query_scalar(sqlx::AssertSqlSafe(query)).fetch_all(&db).await.unwrap()
    };
    for release in [FIRST, WITH_WORKERS, LAST, "57924a00-ledger", "57924a00-market"] {
        restore(&db, release).await;
        let job = &texts(&db, "select schemaname || '.job' from pg_tables where tablename = 'job'").await[0];
        execute(&db, &format!("update {job} set lease_until = now() where lease_until > now()")).await;
        let before = of(job).await;

        migrate(&db).await.unwrap();

        assert!(!before.is_empty(), "{release}");
        assert_eq!(of("tailcar_outbox.jobs").await, before, "{release}");
        let mut in_schema = db.begin_with("begin; set local search_path = tailcar_outbox").await.unwrap();
        assert_eq!(inconsistencies(&mut *in_schema).await, [""; 0], "{release}");
        in_schema.rollback().await.unwrap();
        empty(&db).await;
    }
}

#[testkit::test(Empty)]
async fn upgrade_refuses_while_a_lease_is_live_and_changes_nothing(db: PgPool) {
    restore_schema(&db, LAST).await;
    execute(&db, ENQUEUE).await;
    execute(
        &db,
        "select tailcar_outbox.tailcar_claim('mail', body, '1 hour') from tailcar_outbox.outbox_event",
    )
    .await;
    let before = texts(&db, VERSIONS).await;

    let refusals = [format!("{:?}", migrate(&db).await.unwrap_err()), refusal(&db, &migration_sql()).await];

    assert!(refusals.iter().all(|said| said.contains("jobs are running in: mail.")), "{refusals:?}");
    assert_eq!(texts(&db, VERSIONS).await, before);
    execute(&db, "update tailcar_outbox.job set lease_until = now()").await;
    migrate(&db).await.unwrap();
    let claim = "select action || attempt
                   from tailcar_outbox.job,
                        tailcar_outbox.tailcar_claim('mail', tailcar_outbox.tailcar_message(1, 'mail', job.job_id, 0), '1 hour')";
    assert_eq!(texts(&db, claim).await, ["RUN2"]);
}

#[testkit::test(Empty)]
async fn upgrade_names_every_view_and_trigger_that_it_would_break(db: PgPool) {
    restore_schema(&db, LAST).await;
    let own = "create view backlog as select event_id from tailcar_outbox.outbox_event;
               create view states as select status from tailcar_outbox.job;
               create function watch() returns trigger language plpgsql as 'begin return new.status; end';
               create trigger watch after update on tailcar_outbox.job for each row execute function watch()";
    execute(&db, own).await;
    let before = texts(&db, VERSIONS).await;

    let said = format!("{:?}", migrate(&db).await.unwrap_err());

    assert!(said.contains("trigger watch on table job, view public.backlog, view public.states."), "{said}");
    assert_eq!(texts(&db, VERSIONS).await, before);
    execute(&db, "drop view backlog, states; drop function watch cascade").await;
    migrate(&db).await.unwrap();
    let described = "select count(*) from pg_description where objoid = 'tailcar_outbox.job'::regclass";
    assert_eq!(whole(&db, described).await, 0);
}

#[testkit::test(Empty)]
async fn large_outbox_is_converted_only_on_request(db: PgPool) {
    // Converting a million jobs would take too long for a test, so two stand for that many.
    let upgrade = migration_sql().replace("from job offset 1000000)", "from job offset 2)");
    assert_ne!(upgrade, migration_sql());
    for (jobs, is_large) in [(2, false), (3, true)] {
        restore_schema(&db, LAST).await;
        execute(&db, &format!("{ENQUEUE} from generate_series(1, {jobs})")).await;
        let before = texts(&db, VERSIONS).await;

        if is_large {
            assert!(refusal(&db, &upgrade).await.contains("Run `tailcar migrate`"));
            assert_eq!(texts(&db, VERSIONS).await, before);
        }
        let setting = if is_large { "on" } else { "off" };
        execute(&db, &format!("set local tailcar.long_upgrade = {setting}; {upgrade}")).await;

        assert_eq!(whole(&db, "select count(*) from tailcar_outbox.outbox").await, jobs);
        empty(&db).await;
    }
}

#[tokio::test]
async fn user_with_only_table_grants_can_still_enqueue_and_a_reader_still_cannot() {
    let server = Server::start().await;
    let (db, shop, report) = (&server.owner, server.login("shop"), server.login("report"));
    restore_schema(db, LAST).await;
    let grants = "create role shop login; create role report login; grant usage on schema tailcar_outbox to shop, report;
                  grant select, insert on tailcar_outbox.job, tailcar_outbox.outbox_event to shop;
                  grant select on tailcar_outbox.job to report";
    execute(db, grants).await;
    execute(&shop, ENQUEUE).await;

    migrate(db).await.unwrap();

    execute(&shop, ENQUEUE).await;
    tailcar::enqueue_all(&mut shop.acquire().await.unwrap(), [Ping.key("a"), Ping.key("b")]).await.unwrap();
    enqueue(&shop).await.unwrap();
    refusal(&report, ENQUEUE).await;
    assert_eq!(whole(db, "select count(*) from tailcar_outbox.outbox").await, 5);
}
