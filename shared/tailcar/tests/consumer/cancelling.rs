//! Cancellations and pauses that meet a batch at work.

use std::time::Duration;

use sqlx::PgPool;
use tailcar::cancel;
use testkit::locks::wait_for_waiting;
use testkit::number::whole;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::sleep;

use crate::consumer::calls::{Consumer, MINUTE, jobs};
use crate::consumer::statements::{OWN, SHARED, WRITE, create_effects, effects, execute, outcomes, run};

#[testkit::test(OwnSchema)]
async fn job_that_cancels_itself_succeeds_with_its_rows(db: PgPool) {
    create_effects(&db).await;
    let itself = format!(
        "{WRITE}; select tailcar_outbox.tailcar_cancel_job(job_id) from job where payload ->> 'sql' like '%cancel%'"
    );
    for (mode, per_transaction) in [(OWN, &[1, 1][..]), (SHARED, &[2])] {
        assert_eq!(run(&db, mode, &[&itself, WRITE]).await, ["SUCCEEDED 1"; 2]);
        assert_eq!(effects(&db).await, per_transaction);
    }
}

#[testkit::test(OwnSchema)]
async fn service_that_cancels_a_job_and_then_waits_for_its_row_is_no_victim(db: PgPool) {
    execute(&db, "create table account as select 0 as cents; create table gate ()").await;
    let mut gate = db.begin().await.unwrap();
    sqlx::query("lock gate").execute(&mut *gate).await.unwrap();
    let service = async {
        wait_for_waiting(&db, 1).await;
        let mut tx = db.begin().await.unwrap();
        sqlx::query("select tailcar_outbox.tailcar_cancel_job(job_id) from job")
            .execute(&mut *tx)
            .await
            .unwrap();
        let open_gate = async {
            wait_for_waiting(&db, 2).await;
            gate.commit().await.unwrap();
        };
        tokio::join!(sqlx::query("update account set cents = -1").execute(&mut *tx), open_gate).0.unwrap();
        tx.commit().await.unwrap();
    };

    let (ends, ()) = tokio::join!(run(&db, OWN, &["update account set cents = 1; lock gate"]), service);

    assert_eq!(ends, ["CANCELLED 1"]);
    assert_eq!(whole(&db, "select cents from account").await, -1);
    assert_eq!(whole(&db, "select count(*) from job_failure").await, 0);
}

#[testkit::test(OwnSchema, medium)]
async fn open_cancellation_delays_no_neighbour_and_repeats_no_call_if_it_is_rolled_back(db: PgPool) {
    let (mails, writer) = (jobs(&db, 10, 8).await, Mutex::new(db.begin().await.unwrap()));
    let consumer = Consumer::new(&db, async |job| {
        if job == mails[0] {
            cancel(&mut **writer.lock().await, &job).await?;
        }
        Ok(())
    });
    let roll_back = async {
        let done = "select count(*) from jobs where status = 'SUCCEEDED'";
        while whole(&db, done).await < 9 {}
        // Until the tenth has met the lock more than once.
        sleep(Duration::from_millis(500)).await;
        sqlx::raw_sql("rollback").execute(&mut **writer.lock().await).await.unwrap();
    };

    let (kept, ()) = tokio::join!(consumer.consume(&mails, MINUTE), roll_back);

    assert_eq!((kept.unwrap(), consumer.calls()), (0, 10));
    assert_eq!(outcomes(&db, &mails).await, ["SUCCEEDED 1"; 10]);
}

#[testkit::test(OwnSchema, medium)]
async fn claimed_job_that_still_waits_for_its_start_obeys_a_cancellation_and_a_pause(db: PgPool) {
    for (statement, end) in [
        ("select tailcar_outbox.tailcar_cancel_job(job_id) from job", "CANCELLED 1"),
        (
            "insert into lane (destination, pause_count, paused_until) values ('news', 1, now() + '1 hour')",
            "RETRY 0",
        ),
    ] {
        let (mails, started, go) = (jobs(&db, 11, 8).await, Semaphore::new(0), Semaphore::new(0));
        let consumer = Consumer::new(&db, async |_| {
            started.add_permits(1);
            drop(go.acquire().await);
            Ok(())
        });
        let meanwhile = async {
            drop(started.acquire_many(10).await);
            execute(&db, statement).await;
            sleep(Duration::from_secs(1)).await;
            go.add_permits(11);
        };

        tokio::join!(consumer.consume(&mails, MINUTE), meanwhile).0.unwrap();

        assert_eq!(consumer.calls(), 10);
        assert_eq!(outcomes(&db, &mails[10..]).await, [end]);
    }
}
