//! An external handler that completes its job in a transaction of its own.

use anyhow::{anyhow, bail};
use sqlx::{PgConnection, PgTransaction};
use tailcar::{Backoff, external, transaction};
use tokio::time::sleep;

use super::*;

in_each_host!(
    job_is_retried_until_its_statement_commits_whatever_its_handler_returns,
    committed_job_is_done_whatever_its_handler_does_next,
    statement_of_a_lost_claim_fails_and_lets_no_row_commit,
    handler_that_has_completed_its_job_runs_to_its_end,
    repeatable_read_that_lasts_several_leases_uses_one_attempt,
    statement_that_runs_first_holds_the_job_beyond_its_lease,
    one_grant_lets_a_login_finish,
    handler_that_is_given_a_transaction_gets_no_statement,
);

const REPEATABLE_READ: &str = "begin isolation level repeatable read";
const OUTCOMES: &str = "
    select string_agg(distinct format('%s, attempts %s, rows %s', coalesce(dead_reason, status), attempt_count,
                                      (select count(*) from effect where effect.job_id = job.job_id)), '; ')
      from jobs as job";
const DONE_AT_ONCE: &str = "SUCCEEDED, attempts 1, rows 1";

#[derive(Clone, Serialize, Deserialize)]
struct Credit {}

impl Payload for Credit {
    const TYPE: JobType =
        JobType::new("credit").backoff(Backoff { base: Duration::ZERO, cap: Duration::ZERO });
}

/// Enqueues a job for each key; returns the handler's pool.
async fn arrange(db: &PgPool, keys: &[&str]) -> PgPool {
    execute(db, "create table effect (job_id text)").await;
    for &key in keys {
        enqueue(db, Credit {}.key(key)).await;
    }
    pool(db, 4)
}

async fn write(own: &PgPool, begin: &'static str, job: &Job<Credit>) -> sqlx::Result<PgTransaction<'static>> {
    let mut tx = own.begin_with(begin).await?;
    sqlx::query("insert into effect values ($1)").bind(job.id().as_str()).execute(&mut *tx).await?;
    Ok(tx)
}

/// Its error is only text, as that of another driver is to Tailcar.
async fn finish(tx: &mut PgConnection, job: &Job<Credit>) -> anyhow::Result<()> {
    let statement = job.finish_statement()?;
    let finished = sqlx::query(statement.sql).bind(statement.parameter).execute(tx).await;
    finished.map(drop).map_err(|error| anyhow!("{error}"))
}

async fn credit(own: &PgPool, job: &Job<Credit>) -> anyhow::Result<()> {
    let mut tx = write(own, "begin", job).await?;
    finish(&mut tx, job).await?;
    Ok(tx.commit().await?)
}

async fn job_is_retried_until_its_statement_commits_whatever_its_handler_returns(db: PgPool, host: Host) {
    let own = arrange(&db, &["never runs it", "drops", "rolls back", "swallows", "fails", "panics"]).await;
    let handler = external(async move |job: &Job<Credit>| {
        let mut tx = write(&own, "begin", job).await?;
        let mistake = job.key().filter(|_| job.attempt() == 1);
        if mistake == Some("never runs it") {
            return Ok(job.clone().finish_statement().map(drop)?);
        }
        finish(&mut tx, job).await?;
        match mistake {
            Some("drops") => return Ok(()),
            Some("rolls back") => return Ok(tx.rollback().await?),
            Some("swallows") => drop(sqlx::query("select 1 / 0").execute(&mut *tx).await),
            Some("fails") => bail!("on purpose"),
            Some("panics") => panic!("on purpose"),
            _ => {}
        }
        Ok(tx.commit().await?)
    });

    host.during(&db, handler, until_true(&db, ALL_DONE)).await;

    assert_eq!(text(&db, OUTCOMES).await, "SUCCEEDED, attempts 2, rows 1");
    let error = text(&db, "select last_error from jobs where job_key = 'drops'").await;
    assert!(error.contains("without committing"), "{error}");
}

async fn committed_job_is_done_whatever_its_handler_does_next(db: PgPool, host: Host) {
    let own = arrange(&db, &["returns", "gives up", "is busy", "panics", "repeats"]).await;
    let handler = external(async move |job: Job<Credit>| {
        credit(&own, &job).await?;
        match job.key() {
            Some("gives up") => bail!(Failure::permanent("REFUSED", "on purpose")),
            Some("is busy") => bail!(Failure::busy(None, "429")),
            Some("panics") => panic!("on purpose"),
            Some("repeats") => credit(&own, &job).await,
            _ => Ok(()),
        }
    });

    host.during(&db, handler, until_true(&db, ALL_DONE)).await;

    assert_eq!(text(&db, OUTCOMES).await, DONE_AT_ONCE);
    assert_eq!(text(&db, "select count(*) from lane where pause_count > 0").await, "0");
}

async fn statement_of_a_lost_claim_fails_and_lets_no_row_commit(db: PgPool, host: Host) {
    let own = arrange(&db, &["cancelled", "taken over"]).await;
    let (report, mut errors) = tokio::sync::mpsc::unbounded_channel();
    let lose = async move |job: Job<Credit>| {
        let mut tx = write(&own, "begin", &job).await.unwrap();
        let loss = match job.key() {
            Some("cancelled") => "select tailcar_outbox.tailcar_cancel_job($1)",
            _ => {
                "update outbox set claimed_by = gen_random_uuid(), attempt_count = 2, lease_until = now() + '1 h' where job_id = $1"
            }
        };
        sqlx::query(loss).bind(job.id().as_str()).execute(&own).await.unwrap();
        let finished = finish(&mut tx, &job).await;
        drop(tx.commit().await);
        report.send(format!("{finished:?}")).unwrap();
    };
    // In a task, which a worker can stop no more than the thread of a blocking driver.
    let handler = external(move |job: Job<Credit>| tokio::spawn(async move { lose(job).await }));

    host.during(&db, handler, async {
        for error in [errors.recv().await.unwrap(), errors.recv().await.unwrap()] {
            assert!(error.contains("the claim is lost"), "{error}");
        }
    })
    .await;

    assert_eq!(text(&db, OUTCOMES).await, "CANCELLED, attempts 1, rows 0; CLAIMED, attempts 2, rows 0");
}

async fn handler_that_has_completed_its_job_runs_to_its_end(db: PgPool, host: Host) {
    let (own, service) = (arrange(&db, &["key"]).await, Service::quick());
    let afterwards = Arc::clone(&service);
    let handler = external(async move |job: Job<Credit>| {
        credit(&own, &job).await?;
        sleep(2 * LEASE).await;
        anyhow::Ok(afterwards.call().await?)
    });

    host.during(&db, handler, until_true(&db, ALL_DONE)).await;

    assert_eq!((text(&db, OUTCOMES).await.as_str(), service.calls()), (DONE_AT_ONCE, 1));
}

async fn repeatable_read_that_lasts_several_leases_uses_one_attempt(db: PgPool, host: Host) {
    let own = arrange(&db, &["key"]).await;
    let handler = external(async move |job: Job<Credit>| {
        let mut tx = write(&own, REPEATABLE_READ, &job).await?;
        sleep(2 * LEASE).await;
        finish(&mut tx, &job).await?;
        anyhow::Ok(tx.commit().await?)
    });

    host.during(&db, handler, until_true(&db, "select finished_at is not null from jobs")).await;

    assert_eq!(text(&db, OUTCOMES).await, DONE_AT_ONCE);
}

async fn statement_that_runs_first_holds_the_job_beyond_its_lease(db: PgPool, host: Host) {
    let own = arrange(&db, &["key"]).await;
    let handler = external(async move |job: Job<Credit>| {
        let mut tx = write(&own, REPEATABLE_READ, &job).await?;
        finish(&mut tx, &job).await?;
        sleep(2 * LEASE).await;
        tailcar::cancel(&mut tx, job.id()).await?;
        let idle_max = sqlx::query_scalar::<_, String>("show idle_in_transaction_session_timeout");
        assert_eq!(idle_max.fetch_one(&mut *tx).await?, "30s", "or a frozen process would hold it for ever");
        anyhow::Ok(tx.commit().await?)
    });

    host.during(&db, handler, until_true(&db, "select finished_at is not null from jobs")).await;

    assert_eq!(text(&db, OUTCOMES).await, DONE_AT_ONCE);
}

async fn one_grant_lets_a_login_finish(db: PgPool, host: Host) {
    let own = arrange(&db, &["key"]).await;
    let handler = external(async move |job: Job<Credit>| {
        if job.attempt() == 2 {
            execute(&own, "grant execute on function tailcar_finish to pg_read_all_settings").await;
        }
        let mut tx = write(&own, "begin", &job).await?;
        // A role that every server has, and that has nothing in this database.
        sqlx::query("set local role pg_read_all_settings").execute(&mut *tx).await?;
        finish(&mut tx, &job).await?;
        anyhow::Ok(tx.commit().await?)
    });

    host.during(&db, handler, until_true(&db, "select finished_at is not null from jobs")).await;

    assert_eq!(text(&db, OUTCOMES).await, "SUCCEEDED, attempts 2, rows 1");
    let error = text(&db, "select last_error from jobs").await;
    assert!(error.contains("permission denied for function tailcar_finish"), "{error}");
}

async fn handler_that_is_given_a_transaction_gets_no_statement(db: PgPool, host: Host) {
    arrange(&db, &["key"]).await;
    let handler = transaction(async |tx: &mut PgConnection, job: Job<Credit>| finish(tx, &job).await);

    host.during(&db, handler, until_true(&db, "select last_error is not null from jobs")).await;

    let error = text(&db, "select last_error from jobs").await;
    assert!(error.starts_with("only an external handler"), "{error}");
}

#[testkit::test(OwnSchema)]
async fn worker_stops_a_handler_with_the_statement_whose_job_another_has_ended(db: PgPool) {
    arrange(&db, &["cancelled", "taken over"]).await;
    let service = Service::silent();
    let hanging = Arc::clone(&service);
    let handler = external(async move |job: Job<Credit>| {
        drop(job.finish_statement()?);
        hanging.call().await
    });
    let end_both = "
        select tailcar_outbox.tailcar_cancel_job('credit', 'cancelled');
        update outbox set attempt_count = 2, claimed_by = gen_random_uuid() where job_id in (select job_id from job where job_key = 'taken over');
        select tailcar_complete_or_fail(job_id, claimed_by, null) from tailcar_job_detail where job_key = 'taken over'";

    Host::Worker
        .during(&db, handler, async {
            service.until_called(2).await;
            execute(&db, end_both).await;
            service.until_over(2).await;
        })
        .await;
}

#[testkit::test(OwnSchema)]
async fn lambda_keeps_only_the_message_of_the_job_that_hangs_before_its_commit(db: PgPool) {
    let own = arrange(&db, &["returns", "hangs before", "hangs after"]).await;
    let handler = external(async move |job: Job<Credit>| {
        let hang_if = async |key| sleep(if job.key() == Some(key) { PATIENCE } else { Duration::ZERO }).await;
        let mut tx = write(&own, "begin", &job).await?;
        finish(&mut tx, &job).await?;
        hang_if("hangs before").await;
        tx.commit().await?;
        hang_if("hangs after").await;
        anyhow::Ok(())
    });
    let engine = Engine::new(
        pool(&db, 4),
        Inbox::default(),
        handler,
        Limits { start_time_min: LEASE, ..Limits::default() },
    );
    let rows = sqlx::query_as::<_, (String, String)>(
        "select job_key, tailcar_message(1, job_type, job_id, redrive_generation) from tailcar_job_detail",
    );
    let rows = rows.fetch_all(&db).await.unwrap();
    let messages: Vec<_> = rows.iter().map(|(key, body)| (key.as_str(), body.clone())).collect();

    let response = engine.consume(inbox::event(&messages), TimeLeft::lasting(5 * LEASE)).await.unwrap();

    assert_eq!(inbox::kept(&response), ["hangs before"]);
    assert_eq!(text(&db, "select status from jobs where job_key = 'hangs before'").await, "RETRY");
    assert_eq!(text(&db, "select count(*) from effect").await, "2");
}
