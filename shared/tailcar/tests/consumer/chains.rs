//! The message that commits a job begins the transaction of the next, and each job still stands alone.

use std::time::Duration;

use sqlx::PgPool;
use tailcar::Isolation;
use tailcar::database::pool;
use testkit::network::Network;
use testkit::number::whole;

use crate::consumer::statements::{OWN, WRITE, consume, create_effects, effects, enqueue, run};

const DONE: &str = "SUCCEEDED 1";

#[testkit::test(OwnSchema)]
async fn job_of_one_statement_adds_two_round_trips_to_its_batch(db: PgPool) {
    create_effects(&db).await;
    let network = Network::before(&db.connect_options()).await;
    let consumer = pool::lazy(network.options.clone(), 1);
    let trips = async |jobs: usize| {
        let ids = enqueue(&db, &vec![WRITE; jobs]).await;
        consume(&consumer, OWN, &ids, Duration::from_mins(1)).await;
        // The pool takes its connection back in a task of its own.
        drop(consumer.acquire().await.unwrap().detach());
        assert_eq!(effects(&db).await, vec![1; jobs]);
        network.round_trips()
    };

    // How often the pool checks its connection depends on timing.
    let added = trips(12).await - trips(2).await;
    assert!(added.abs_diff(2 * 10) < 5, "{added}");
}

#[testkit::test(OwnSchema)]
async fn each_job_of_a_chain_has_its_isolation_level_and_nothing_of_the_one_before(db: PgPool) {
    let alone = "select 1 / (current_setting('transaction_isolation') = 'repeatable read'
                             and current_setting('search_path') <> 'left'
                             and current_setting('work_mem') <> '77MB')::int;
                 set search_path = 'left'; set local work_mem = '77MB'";

    assert_eq!(run(&db, OWN.isolation(Isolation::RepeatableRead), &[alone; 4]).await, [DONE; 4]);
}

#[testkit::test(OwnSchema, medium)]
async fn job_that_goes_wrong_anywhere_in_a_chain_costs_no_neighbour(db: PgPool) {
    create_effects(&db).await;
    for (wrong, outcome) in [
        ("select 1 / 0", "RETRY 1"),
        ("rollback", "TRANSACTION_ENDED 1"),
        ("rollback; begin", "TRANSACTION_ENDED 1"),
        (
            "update outbox set claimed_by = gen_random_uuid() where job_id in (select job_id from jobs where payload::text like '%gen_random%')",
            "CLAIMED 1",
        ),
    ] {
        for place in 0..3 {
            let (mut statements, mut expected) = ([WRITE; 3].map(str::to_owned), [DONE; 3]);
            (statements[place], expected[place]) = (format!("{WRITE}; {wrong}"), outcome);

            assert_eq!(run(&db, OWN, &statements.each_ref().map(String::as_str)).await, expected, "{wrong}");

            assert_eq!(effects(&db).await, [1, 1], "{wrong}");
        }
    }
    let open = "select count(*) from pg_stat_activity where datname = current_database() and state like 'idle in trans%'";
    assert_eq!(whole(&db, open).await, 0);
}

#[testkit::test(OwnSchema)]
async fn run_time_of_a_job_is_its_handlers_own_and_not_the_time_since_the_claim(db: PgPool) {
    let claimed_a_day_ago = "select replace(pg_get_functiondef('tailcar_claim_token'::regproc), 'now()', $$now() - interval '1 day'$$)";
    let backdate: String = sqlx::query_scalar(claimed_a_day_ago).fetch_one(&db).await.unwrap();
    sqlx::raw_sql(sqlx::AssertSqlSafe(backdate)).execute(&db).await.unwrap();

    assert_eq!(run(&db, OWN, &["select pg_sleep(0.02)"; 3]).await, [DONE; 3]);

    let own = "select count(*) from jobs where ran_ms between 20 and 3600000";
    assert_eq!(sqlx::query_scalar::<_, i64>(own).fetch_one(&db).await.unwrap(), 3);
}
