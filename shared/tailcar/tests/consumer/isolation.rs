//! What a job writes does not depend on the other jobs of its batch.

use std::time::Duration;

use fastrand::Rng;
use serde_json::Value;
use sqlx::PgPool;
use sqlx::postgres::PgPoolOptions;
use tailcar::{FinishMode, Isolation};
use testkit::HandlerKit;
use testkit::number::whole;

use crate::consumer::statements::{
    OWN, SHARED, Statements, WRITE, create_effects, effects, enqueue, execute, outcomes, run, run_within,
};

/// A ledger with row-level security. Each posting must balance, which a deferred trigger checks and records.
/// `pg_monitor` stands for the tenants' role: every server has it, and it may touch none of Tailcar's tables.
const LEDGER: &str = "
    create schema ledger;
    create function ledger.tenant() returns text return nullif(current_setting('app.tenant', true), '');
    create table ledger.line (posting int, amount int, tenant text default ledger.tenant());
    create table ledger.audit (posting int, tenant text default ledger.tenant(), who text default current_user);
    create table ledger.account (id int primary key, total int);
    alter table ledger.line enable row level security;
    create policy own on ledger.line using (tenant = ledger.tenant());
    create function ledger.balanced() returns trigger language plpgsql as $$
    begin
        if (select sum(amount) from line where posting = new.posting) <> 0 then
            raise 'the posting does not balance';
        end if;
        insert into audit values (new.posting);
        return null;
    end $$;
    create constraint trigger balanced after insert on ledger.line
        initially deferred for each row execute function ledger.balanced();
    grant usage on schema ledger to pg_monitor;
    grant all on all tables in schema ledger to pg_monitor";

fn posting(number: i32, tenant: i32, credit: i32) -> String {
    format!(
        "set local role pg_monitor; set local search_path = ledger; set local app.tenant = {tenant};
         insert into line values ({number}, 100); insert into line values ({number}, -{credit})"
    )
}

#[testkit::test(OwnSchema)]
async fn deferred_trigger_runs_with_the_tenant_role_and_search_path_of_its_own_job(db: PgPool) {
    execute(&db, LEDGER).await;

    let ends = run(&db, OWN, &[&posting(1, 1, 100), &posting(2, 2, 1), &posting(3, 3, 100)]).await;

    assert_eq!(ends, ["SUCCEEDED 1", "RETRY 1", "SUCCEEDED 1"]);
    let audit = "select distinct concat_ws(' ', posting, tenant, who) from ledger.audit order by 1";
    let audit: Vec<String> = sqlx::query_scalar(audit).fetch_all(&db).await.unwrap();
    assert_eq!(audit, ["1 1 pg_monitor", "3 3 pg_monitor"]);
}

#[testkit::test(OwnSchema, medium)]
async fn deferred_trigger_that_hangs_is_stopped_at_the_deadline_and_its_rows_never_commit(db: PgPool) {
    create_effects(&db).await;
    let hang = "create function hang() returns trigger language plpgsql
                    as $$ begin perform pg_advisory_xact_lock_shared(1); return null; end $$;
                create constraint trigger hang after insert on effect initially deferred for each row execute function hang()";
    execute(&db, hang).await;
    for (first, end) in [("", "RETRY 1"), ("commit; begin;", "TRANSACTION_ENDED 1")] {
        let mut gate = db.begin().await.unwrap();
        sqlx::query("select pg_advisory_xact_lock(1)").execute(&mut *gate).await.unwrap();

        let ends = run_within(&db, OWN, &[&format!("{first} {WRITE}")], Duration::from_secs(4)).await;

        gate.commit().await.unwrap();
        // This waits for the end of the job's transaction.
        execute(&db, "begin; lock effect; commit").await;
        assert_eq!((ends, effects(&db).await), (vec![end.to_owned()], vec![]));
    }
}

#[testkit::test(OwnSchema)]
async fn job_without_a_tenant_inherits_none(db: PgPool) {
    execute(&db, LEDGER).await;

    run(&db, OWN, &["set local app.tenant = 1", "insert into ledger.audit values (2)"]).await;

    assert_eq!(whole(&db, "select count(*) from ledger.audit where tenant is null").await, 1);
}

mod needs_session {
    use super::*;

    #[testkit::test(OwnSchema)]
    async fn each_job_has_the_role_and_search_path_of_the_pool_even_after_a_set_without_local(db: PgPool) {
        create_effects(&db).await;
        execute(&db, "create schema service; alter table effect set schema service").await;
        let pool = PgPoolOptions::new().after_connect(|connection, _| {
            Box::pin(async {
                sqlx::query("set search_path = service, public, tailcar_outbox")
                    .execute(connection)
                    .await
                    .map(drop)
            })
        });
        let pool = pool.connect_with((*db.connect_options()).clone()).await.unwrap();

        let ends = run(&pool, OWN, &["set role pg_monitor", WRITE, "set search_path = nowhere", WRITE]).await;

        assert_eq!(ends, ["SUCCEEDED 1"; 4]);
        pool.close().await;
    }
}

#[testkit::test(OwnSchema)]
async fn handler_gets_the_isolation_level_it_chose(db: PgPool) {
    for (level, name) in [
        (Isolation::ReadCommitted, "read committed"),
        (Isolation::RepeatableRead, "repeatable read"),
        (Isolation::Serializable, "serializable"),
    ] {
        let check = format!("do $$ begin assert current_setting('transaction_isolation') = '{name}'; end $$");
        for mode in [OWN, SHARED] {
            assert_eq!(
                run(&db, mode.isolation(level), &[&check, &check]).await,
                ["SUCCEEDED 1"; 2],
                "{name}"
            );
        }
    }
}

#[testkit::test(OwnSchema, medium)]
async fn job_that_ends_its_transaction_is_dead_alone_and_its_neighbours_are_applied_once(db: PgPool) {
    create_effects(&db).await;
    let endings =
        ["commit", "rollback", "commit and chain", "rollback; begin", "commit; begin; select 1 / 0"];
    for (mode, by) in endings.into_iter().flat_map(|by| [(OWN, by), (SHARED, by)]) {
        let ends = run(&db, mode, &[WRITE, by, WRITE, by]).await;

        assert_eq!(ends, ["SUCCEEDED 1", "TRANSACTION_ENDED 1"].repeat(2), "{mode:?}: {by}");
        assert_eq!(effects(&db).await.iter().sum::<i64>(), 2, "{mode:?}: {by}");
    }
}

/// A job that locks accounts in order, may fail, and unless it shares its transaction may post for a tenant.
/// Returns its statements and how it must end.
fn random_job(random: &mut Rng, number: i32, mode: FinishMode) -> (String, &'static str) {
    let (from, to) = (random.i32(0..3), random.i32(3..6));
    let (done, dead) = ("SUCCEEDED 1", "ATTEMPTS_EXHAUSTED 2");
    let (rest, end) = match random.u8(0..if mode == OWN { 30 } else { 15 }) {
        0 => ("select 1 / 0".to_owned(), dead),
        1..15 => (format!("insert into ledger.audit values ({number})"), done),
        15..18 => (posting(number, random.i32(1..5), 1), dead),
        _ => (posting(number, random.i32(1..5), 100), done),
    };
    let transfer = format!(
        "insert into ledger.account values ({from}, -{number}), ({to}, {number})
             on conflict (id) do update set total = account.total + excluded.total"
    );
    (format!("{transfer}; {rest}"), end)
}

/// Two consumers run the jobs in batches of `size`. Returns how each job ended, and all rows.
async fn results(
    db: &PgPool,
    mode: FinishMode,
    statements: &[String],
    size: usize,
) -> (Vec<String>, Vec<Value>) {
    execute(db, "delete from ledger.line; delete from ledger.audit; delete from ledger.account").await;
    let jobs = enqueue(db, statements).await;
    let kit = HandlerKit::beside(db.clone(), Statements(mode));
    let consumer = async |first| {
        for batch in jobs.chunks(size).skip(first).step_by(2) {
            kit.deliver_batch(batch).await;
        }
    };
    futures::join!(consumer(0), consumer(1));
    assert_eq!(kit.deliver_all_in_batches(size).await, 0);
    let rows = "select to_jsonb(line) from ledger.line union all select to_jsonb(audit) from ledger.audit
                union all select to_jsonb(account) from ledger.account order by 1";
    (outcomes(db, &jobs).await, sqlx::query_scalar(rows).fetch_all(db).await.unwrap())
}

mod long {
    use super::*;

    #[testkit::test(OwnSchema)]
    async fn batches_of_1_10_and_100_leave_the_same_rows(db: PgPool) {
        execute(&db, LEDGER).await;
        for (seed, mode) in [(1, OWN), (2, OWN), (3, SHARED)] {
            let mut random = Rng::with_seed(seed);
            let (statements, ends): (Vec<_>, Vec<_>) =
                (0..120).map(|number| random_job(&mut random, number, mode)).collect();

            let alone = results(&db, mode, &statements, 1).await;

            assert_eq!(alone.0, ends, "seed {seed}");
            for size in [10, 100] {
                assert_eq!(
                    results(&db, mode, &statements, size).await,
                    alone,
                    "seed {seed}, batches of {size}"
                );
            }
        }
    }
}
