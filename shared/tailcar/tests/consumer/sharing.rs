//! Jobs share a transaction only if their handler opts in, and only while that harms nobody.

use sqlx::PgPool;
use testkit::locks::wait_for_waiting;

use crate::consumer::script::Bench;
use crate::consumer::statements::{OWN, SHARED, WRITE, create_effects, effects, execute, run};

#[testkit::test(OwnSchema)]
async fn handler_that_chooses_nothing_has_a_transaction_for_each_job(db: PgPool) {
    assert_eq!(tailcar::Handler::finish_mode(Bench::new(&db, &[]).await.engine.handler()), OWN);
}

#[testkit::test(OwnSchema)]
async fn jobs_share_a_transaction_only_if_their_handler_opts_in(db: PgPool) {
    create_effects(&db).await;
    for (mode, transactions) in [(OWN, vec![1, 1, 1]), (SHARED, vec![3])] {
        assert_eq!(run(&db, mode, &[WRITE; 3]).await, ["SUCCEEDED 1"; 3]);
        assert_eq!(effects(&db).await, transactions);
    }
}

#[testkit::test(OwnSchema, medium)]
async fn shared_transaction_that_is_a_second_old_takes_no_further_job(db: PgPool) {
    create_effects(&db).await;

    let ends = run(&db, SHARED, &[&format!("{WRITE}; select pg_sleep(1)"), WRITE, WRITE]).await;

    assert_eq!(ends, ["SUCCEEDED 1"; 3]);
    assert_eq!(effects(&db).await[0], 1);
}

#[testkit::test(OwnSchema)]
async fn failure_in_a_shared_transaction_counts_only_for_its_job(db: PgPool) {
    create_effects(&db).await;

    let ends = run(&db, SHARED, &[WRITE, &format!("{WRITE}; select 1 / 0"), WRITE]).await;

    assert_eq!(ends, ["SUCCEEDED 1", "RETRY 1", "SUCCEEDED 1"]);
    assert_eq!(effects(&db).await, [1, 1]);
}

/// The service locks accounts in order. The jobs lock one each, but together in the opposite order.
#[testkit::test(OwnSchema)]
async fn batch_does_not_deadlock_with_a_service_that_locks_in_order(db: PgPool) {
    execute(&db, "create table account as select generate_series(1, 2) as id; create sequence deadlock")
        .await;
    let lock = |id| {
        format!(
            "do $$ begin perform from account where id = {id} for update;
             exception when deadlock_detected then perform nextval('deadlock'); raise; end $$"
        )
    };
    let (second, first) = (lock(2), lock(1));
    for mode in [OWN, SHARED] {
        let mut tx = db.begin().await.unwrap();
        sqlx::query("select from account where id = 1 for update").execute(&mut *tx).await.unwrap();
        let service = async {
            wait_for_waiting(&db, 1).await;
            sqlx::query("select from account where id = 2 for update").execute(&mut *tx).await.unwrap();
            tx.commit().await.unwrap();
        };

        let mut jobs = [second.as_str(); 10];
        jobs[5] = &first;
        let (ends, ()) = futures::join!(run(&db, mode, &jobs), service);

        assert_eq!(ends, ["SUCCEEDED 1"; 10], "{mode:?}");
        assert_eq!(testkit::number::whole(&db, "select is_called::int from deadlock").await, 0, "{mode:?}");
    }
}
