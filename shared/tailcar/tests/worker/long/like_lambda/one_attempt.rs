//! A handler whose type allows one attempt never starts a job twice, whoever has written the job.

use sqlx::PgConnection;
use tailcar::{external, transaction};

use super::*;

in_each_host!(
    handler_starts_once_whatever_interrupts_it_and_whatever_its_writer_asks_for,
    job_that_has_had_an_attempt_does_not_start_once_its_type_allows_only_one
);

const ALL_FINISHED: &str = "select bool_and(finished_at is not null) from jobs";

/// Counts its starts in a sequence, which no rollback undoes, and then runs the job's key as a statement.
async fn pay(tx: &mut PgConnection, job: &Job<Once>) -> sqlx::Result<()> {
    let sql = format!("select nextval('starts'); {}", job.key().unwrap());
    sqlx::raw_sql(AssertSqlSafe(sql.replace("$id", job.id().as_str()))).execute(tx).await.map(drop)
}

async fn handler_starts_once_whatever_interrupts_it_and_whatever_its_writer_asks_for(db: PgPool, host: Host) {
    execute(&db, "create sequence starts").await;
    let interruptions = [
        "select 1 / 0",
        "do 'begin raise deadlock_detected; end'",
        "select pg_terminate_backend(pg_backend_pid()), pg_sleep(20)",
        "select tailcar_outbox.tailcar_cancel_job('$id')",
    ];
    for sql in interruptions {
        let enqueue = "select tailcar_outbox.tailcar_enqueue_job('once', '{}', $1, max_attempts => 8)";
        sqlx::query(enqueue).bind(sql).execute(&db).await.unwrap();
    }
    let handler = transaction(async |tx: &mut PgConnection, job: Job<Once>| pay(tx, &job).await);

    host.during(&db, handler, until_true(&db, ALL_FINISHED)).await;

    assert_eq!(text(&db, "select last_value from starts").await, interruptions.len().to_string());
    let dead = "select count(*) from jobs where dead_reason = 'ATTEMPTS_EXHAUSTED'";
    assert_eq!(text(&db, dead).await, "3", "a handler cannot cancel its own job, so the last one succeeds");
}

async fn job_that_has_had_an_attempt_does_not_start_once_its_type_allows_only_one(db: PgPool, host: Host) {
    execute(
        &db,
        "select tailcar_outbox.tailcar_enqueue_job('once', '{}', max_attempts => 8);
         select tailcar_outbox.tailcar_fail(claim.job_id, token, 'transient', 'the bank hung up', '0')
           from outbox, tailcar_outbox.tailcar_claim('once', tailcar_message(1, 'once', outbox.job_id, 0), '1 min') as claim",
    )
    .await;
    let service = Service::quick();
    let bank = Arc::clone(&service);

    host.during(&db, external(async move |_: Job<Once>| bank.call().await), until_true(&db, ALL_FINISHED))
        .await;

    assert_eq!(service.calls(), 0);
    assert_eq!(text(&db, "select dead_reason from jobs").await, "ATTEMPTS_EXHAUSTED");
}
