use futures::future::{Either, join, select};
use sqlx::AssertSqlSafe;

use super::*;
use crate::database::runner;

const PRODUCTION: &str = "arn:aws:cloudformation:eu-west-1:111:stack/production/1";
const PRODUCTION_AGAIN: &str = "arn:aws:cloudformation:eu-west-1:111:stack/production/2";
const STAGING: &str = "arn:aws:cloudformation:eu-west-1:111:stack/staging/3";
const PRODUCTION_RUNS: &str = "the stack production (eu-west-1, account 111) already runs";
/// What an idle relay writes.
const RELAY: &str = "insert into lane (destination) values ('mail') on conflict do nothing;
                     update lane set watched_until = now()";

async fn execute(db: &PgPool, statement: &str) {
    sqlx::raw_sql(AssertSqlSafe(statement.to_owned())).execute(db).await.unwrap();
}

async fn holds(db: &PgPool, query: &str) -> bool {
    sqlx::query_scalar(AssertSqlSafe(format!("select exists ({query})"))).fetch_one(db).await.unwrap()
}

async fn until(db: &PgPool, query: &str) {
    let poll = async {
        while !holds(db, query).await {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_mins(1), poll).await.expect(query);
}

fn as_on_aws() -> TimeLeft {
    TimeLeft::lasting(Duration::from_mins(15))
}

async fn deploy_within(db: &PgPool, id: &str, change: Change, time_left: TimeLeft) -> Result<(), String> {
    let deploy = async {
        let admission = Stack { id, change }.admit(db, time_left).await?;
        runner::mark_deployed(db).await?;
        admission.record(db, time_left).await
    };
    let ended = tokio::time::timeout(Duration::from_mins(1), Box::pin(deploy)).await;
    ended.expect("the deploy waits for minutes").map_err(|error| Chain(&error).to_string())
}

async fn deploy(db: &PgPool, id: &str, change: Change) -> Result<(), String> {
    deploy_within(db, id, change, as_on_aws()).await
}

async fn beside_relay<T>(db: &PgPool, work: impl Future<Output = T>) -> T {
    execute(db, RELAY).await;
    let mut work = Box::pin(work);
    loop {
        match select(&mut work, Box::pin(tokio::time::sleep(POLL_INTERVAL / 5))).await {
            Either::Left((outcome, _)) => return outcome,
            Either::Right(_) => execute(db, RELAY).await,
        }
    }
}

/// As after the stack's deletion, or in a restored copy.
async fn production_last_ran(db: &PgPool, ago: &str) {
    deploy(db, PRODUCTION, Change::StopSharing).await.unwrap();
    execute(db, RELAY).await;
    execute(db, "update tailcar_runner set stacks_changed_at = now() - interval '1 day'").await;
    execute(db, &format!("update lane set relayed_at = now() - interval '{ago}'")).await;
}

async fn recorded(db: &PgPool) -> Vec<String> {
    stacks::read(db).await.unwrap().stacks
}

#[testkit::test(OwnSchema)]
async fn new_or_moved_stack_is_refused_with_the_name_of_the_one_that_runs(db: PgPool) {
    deploy(&db, PRODUCTION, Change::Create).await.unwrap();

    for (id, change) in [
        (STAGING, Change::Create),
        (STAGING, Change::Database),
        (&PRODUCTION_AGAIN.replace("111", "222"), Change::Create),
        (&PRODUCTION_AGAIN.replace("eu-", "us-"), Change::Create),
    ] {
        let error = beside_relay(&db, deploy(&db, id, change)).await.unwrap_err();

        assert!(error.contains(PRODUCTION_RUNS) && error.contains("ShareOutbox: true"), "{error}");
        assert_eq!(recorded(&db).await, [PRODUCTION]);
    }
}

#[testkit::test(OwnSchema)]
async fn new_or_moved_stack_takes_over_once_no_relay_has_run_for_five_minutes(db: PgPool) {
    for change in [Change::Create, Change::Database] {
        production_last_ran(&db, "299.5 s").await;

        deploy(&db, STAGING, change).await.unwrap();

        assert_eq!(recorded(&db).await, [STAGING]);
        assert!(
            holds(&db, "select from tailcar_runner, lane where stacks_changed_at >= relayed_at + '5 min'")
                .await
        );
    }
}

#[testkit::test(OwnSchema)]
async fn migrator_without_time_to_wait_says_when_to_try_again(db: PgPool) {
    let a_minute = TimeLeft::lasting(Duration::from_mins(1));
    production_last_ran(&db, "1 min").await;
    let error = deploy_within(&db, STAGING, Change::Create, a_minute).await.unwrap_err();
    assert!(error.contains("the stack production") && error.contains("try again in"), "{error}");

    production_last_ran(&db, "5 min").await;
    deploy_within(&db, STAGING, Change::Create, a_minute).await.unwrap();
}

#[testkit::test(OwnSchema)]
async fn updates_a_repeated_request_and_a_successor_of_the_same_name_do_not_wait(db: PgPool) {
    production_last_ran(&db, "0").await;

    for change in [Change::Create, Change::Database, Change::Other] {
        deploy(&db, PRODUCTION, change).await.unwrap();
    }
    assert!(stacks::read(&db).await.unwrap().since_change > Some(SILENCE), "the record was rewritten");

    deploy(&db, PRODUCTION_AGAIN, Change::Create).await.unwrap();
    assert_eq!(recorded(&db).await, [PRODUCTION_AGAIN]);
}

#[testkit::test(OwnSchema)]
async fn stack_that_has_not_recorded_its_id_is_protected(db: PgPool) {
    execute(&db, "alter view tailcar_outbox.tailcar_runner rename stacks to not_yet").await;
    for change in [Change::Create, Change::Database] {
        let error = beside_relay(&db, deploy(&db, STAGING, change)).await.unwrap_err();
        assert!(error.contains("another stack already runs"), "{error}");
    }
}

#[testkit::test(OwnSchema)]
async fn stacks_that_share_can_both_update_until_one_says_that_it_is_alone(db: PgPool) {
    // With `Other`, they have shared the outbox since before there was a record.
    for joining in [Change::Share, Change::Other] {
        production_last_ran(&db, "0").await;
        deploy(&db, STAGING, joining).await.unwrap();
        deploy(&db, PRODUCTION, Change::Database).await.unwrap();
        assert_eq!(recorded(&db).await, [PRODUCTION, STAGING]);
    }
    beside_relay(&db, deploy(&db, PRODUCTION_AGAIN, Change::Create)).await.unwrap_err();

    deploy(&db, STAGING, Change::StopSharing).await.unwrap();
    assert_eq!(recorded(&db).await, [STAGING]);
}

#[testkit::test(OwnSchema)]
async fn second_of_two_simultaneous_stacks_waits_for_the_relay_of_the_first(db: PgPool) {
    let second = Stack { id: STAGING, change: Change::Create }.admit(&db, as_on_aws()).await.unwrap();
    deploy(&db, PRODUCTION, Change::Create).await.unwrap();

    let mut recording = Box::pin(second.record(&db, as_on_aws()));
    tokio::time::timeout(POLL_INTERVAL, &mut recording).await.unwrap_err();
    let error = beside_relay(&db, recording).await.unwrap_err();

    assert!(Chain(&error).to_string().contains(PRODUCTION_RUNS), "{error:?}");
    assert_eq!(recorded(&db).await, [PRODUCTION]);
}

#[testkit::test(OwnSchema)]
async fn wait_outlasts_a_locked_table_and_a_lost_connection(db: PgPool) {
    production_last_ran(&db, "0").await;
    let record = stacks::read(&db).await.unwrap();
    let mut rival = db.begin().await.unwrap();
    let lock = "lock table lane; update lane set relayed_at = now() - interval '5 min'";
    sqlx::raw_sql(lock).execute(&mut *rival).await.unwrap();
    let outage = async {
        let kill = "select from pg_stat_activity
                     where case when datname = current_database() and wait_event_type = 'Lock'
                                then pg_terminate_backend(pid) end";
        until(&db, kill).await;
        rival.commit().await.unwrap();
    };

    let (waited, ()) = Box::pin(join(wait_for_silence(&db, record, as_on_aws()), outage)).await;

    assert!(waited.unwrap().since_relay >= Some(SILENCE));
}

#[testkit::test(OwnSchema)]
async fn local_run_and_workers_are_no_stack(db: PgPool) {
    assert_eq!(runner::mark_local(&db).await.unwrap(), runner::Runner::Local);
    execute(&db, &format!("set local application_name = '{}'; {RELAY}", runner::LOCAL_RELAY)).await;
    runner::mark_deployed(&db).await.unwrap();
    runner::volunteer(&db, sqlx::types::Uuid::nil(), SILENCE).await.unwrap();

    deploy(&db, PRODUCTION, Change::Create).await.unwrap();

    assert_eq!(recorded(&db).await, [PRODUCTION]);
}

#[testkit::test(OwnSchema)]
async fn record_that_can_never_be_replaced_fails_the_deploy(db: PgPool) {
    let admission = Stack { id: STAGING, change: Change::Other }.admit(&db, as_on_aws()).await.unwrap();
    execute(&db, "delete from tailcar_runner").await;

    let ended = tokio::time::timeout(Duration::from_mins(1), admission.record(&db, as_on_aws())).await;

    assert!(Chain(&ended.expect("it retries for ever").unwrap_err()).to_string().ends_with(CONTENDED));
}
