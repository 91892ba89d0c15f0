//! The repairing functions, called as in Lambda: an event in, a response out.

mod dead_letter;
mod monitor;
mod operator;
mod reconciler;

use sqlx::PgPool;
use tailcar::{Identity, JobId};

/// A PENDING news job whose message was sent ten minutes ago.
async fn job(db: &PgPool, name: &str) -> JobId {
    let job_id = Identity::new("news").text("item_id", name).job_id();
    sqlx::query(
        "with asked as (insert into job (job_id, job_type, destination, payload) values ($1, 'news', 'news', '{}'))
         insert into outbox (job_id, job_type, destination, max_attempts, next_attempt_at, sent_at)
         values ($1, 'news', 'news', 8, now() - interval '10 minutes', now() - interval '10 minutes')",
    )
    .bind(job_id.as_str())
    .execute(db)
    .await
    .unwrap();
    job_id
}

async fn move_to(db: &PgPool, destination: &str, job_id: &JobId) {
    let both = "with asked as (update job set destination = $2 where job_id = $1) update outbox set destination = $2 where job_id = $1";
    sqlx::query(both).bind(job_id.as_str()).bind(destination).execute(db).await.unwrap();
}

async fn execute(db: &PgPool, statement: &'static str, job_id: &JobId) {
    sqlx::query(statement).bind(job_id.as_str()).execute(db).await.unwrap();
}

async fn status(db: &PgPool, job_id: &JobId) -> String {
    sqlx::query_scalar("select status from jobs where job_id = $1")
        .bind(job_id.as_str())
        .fetch_one(db)
        .await
        .unwrap()
}
