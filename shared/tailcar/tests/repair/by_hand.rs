//! Jobs that somebody deleted with SQL block no id.

use sqlx::PgPool;
use tailcar::job::JobStatus;
use tailcar::repair::operator::redrive::redrive;
use testkit::jobs::{inconsistencies, new_job, queued};
use testkit::number::whole;

use crate::repair::fixtures::{message, order, put, relay};

#[testkit::test(OwnSchema, medium)]
async fn deleted_job_can_be_enqueued_and_redriven_again(db: PgPool) {
    sqlx::query("select tailcar_publish('mail', 'belongs to no job')").execute(&db).await.unwrap();
    for deletion in ["delete from job", "truncate job cascade", "delete from job"] {
        let job_id = queued(&db, &new_job("a")).await;
        assert_eq!(message(&db, &job_id).await, Some(("NEW", 0)));
        put(&db, &job_id, JobStatus::Dead, 0.0).await;
        redrive(&db, &order(&[&job_id]), None).await.unwrap();
        relay(&db).await;

        sqlx::query(deletion).execute(&db).await.unwrap();

        assert_eq!(whole(&db, "select count(*) from tailcar_messages").await, 1, "{deletion}");
        assert_eq!(inconsistencies(&db).await, [""; 0], "{deletion}");
    }
}

mod needs_session {
    use super::*;

    #[testkit::test(OwnSchema, medium)]
    async fn upgrade_frees_the_ids_of_jobs_that_were_deleted_before_it(db: PgPool) {
        crate::repair::fixtures::first_release(&db).await;
        queued(&db, &new_job("deleted")).await;
        sqlx::raw_sql("delete from job; select tailcar_publish('mail', 'x')").execute(&db).await.unwrap();
        queued(&db, &new_job("kept")).await;

        tailcar::migrate(&db).await.unwrap();

        queued(&db, &new_job("deleted")).await;
        assert_eq!(whole(&db, "select count(*) from tailcar_messages").await, 3);
    }
}
