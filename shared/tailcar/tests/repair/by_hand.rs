//! Rows that somebody deleted with SQL block no id and strand no job.

use std::time::Duration;

use sqlx::PgPool;
use tailcar::job::{JobStatus, Message};
use tailcar::repair::operator::redrive::redrive;
use tailcar::repair::reconciler::{Pace, Position, requeue};
use testkit::jobs::{new_job, queued};
use testkit::number::whole;

use crate::repair::fixtures::{Event, events, job_in, order, pass, put, relay};

#[testkit::test(OwnSchema)]
async fn deleted_job_can_be_enqueued_and_redriven_again(db: PgPool) {
    sqlx::query("select tailcar_publish('mail', 'belongs to no job')").execute(&db).await.unwrap();
    for deletion in ["delete from job", "truncate job cascade", "delete from job"] {
        let job_id = queued(&db, &new_job("a")).await;
        assert_eq!(events(&db, &job_id).await, [Event { status: "NEW".into(), send_round: 0 }]);
        put(&db, &job_id, JobStatus::Dead, 0.0).await;
        redrive(&db, &order(&[&job_id]), None).await.unwrap();
        relay(&db).await;

        sqlx::query(deletion).execute(&db).await.unwrap();

        assert_eq!(whole(&db, "select count(*) from outbox_event").await, 1, "{deletion}");
    }
}

#[testkit::test(OwnSchema)]
async fn upgrade_frees_the_ids_of_jobs_that_were_deleted_before_it(db: PgPool) {
    crate::repair::fixtures::first_release(&db).await;
    queued(&db, &new_job("deleted")).await;
    sqlx::raw_sql("delete from job; select tailcar_publish('mail', 'x')").execute(&db).await.unwrap();
    queued(&db, &new_job("kept")).await;

    tailcar::migrate(&db).await.unwrap();

    queued(&db, &new_job("deleted")).await;
    assert_eq!(whole(&db, "select count(*) from outbox_event").await, 3);
}

#[testkit::test(OwnSchema)]
async fn unfinished_job_whose_event_was_deleted_gets_its_message_once(db: PgPool) {
    job_in(&db, "done", JobStatus::Succeeded).await;
    let job_id = job_in(&db, "waits", JobStatus::Dead).await;
    redrive(&db, &order(&[&job_id]), None).await.unwrap();
    sqlx::query("delete from outbox_event").execute(&db).await.unwrap();
    let reconcile =
        async || requeue(&db, &Pace::default(), &Position::default()).await.unwrap().requeued.len();
    assert_eq!(reconcile().await, 0, "its first message may still arrive");

    pass(&db, Duration::from_mins(6)).await;
    let (one, other) = tokio::join!(reconcile(), reconcile());

    assert_eq!(one + other, 1);
    let unsent = sqlx::query_scalar::<_, String>("select body from outbox_event where status = 'NEW'");
    assert_eq!(unsent.fetch_all(&db).await.unwrap(), [Message::new("news", job_id, 1).to_body()]);
}
