//! A worker declares its pipeline's failure jobs, and runs them like any other.

use sqlx::PgConnection;
use tailcar::{JobRequest, Limit};

use super::fixtures::*;

#[derive(Serialize, Deserialize)]
struct Failed {}

impl Payload for Failed {
    const TYPE: JobType = JobType::new("failed").destination("calls");
}

async fn refuse(_: Job<Call>) -> Result<(), Failure> {
    Err(Failure::permanent("REFUSED", "on purpose"))
}

async fn fail(_: Job<Once>) -> Result<(), Failure> {
    Err(Failure::transient("on purpose"))
}

async fn record(tx: &mut PgConnection, job: Job<Failed>) -> sqlx::Result<()> {
    let death = job.death().unwrap();
    let insert =
        sqlx::query("insert into death values ($1, $2)").bind(death.job_id.as_str()).bind(&death.reason);
    insert.execute(tx).await.map(drop)
}

fn pipeline() -> Pipeline {
    let pipeline = Pipeline::new().external(refuse).external(fail).transaction(record);
    pipeline.on_failure("call", "failed").on_failure("once", "failed").limit("calls", Limit::in_order())
}

#[testkit::test(OwnSchema)]
async fn failure_job_runs_for_a_blocked_group_a_parked_job_that_expires_a_tick_and_an_only_attempt(
    db: PgPool,
) {
    execute(&db, "create table death (job_id text, reason text)").await;
    let mut writer = db.acquire().await.unwrap();
    Call {}.key("blocks its group").group("acme").enqueue(&mut writer).await.unwrap();
    let expires =
        "select tailcar_enqueue_in_group('acme', 'call', '{}', destination => 'calls', max_age => '1 s')";
    execute(&db, expires).await;
    JobRequest::from(Once {}).enqueue(&mut writer).await.unwrap();
    drop(writer);

    let worker = Running::spawn(Worker::new(pool(&db, 4), || pipeline().every("* * * * * *", Once {})));

    let seen =
        "select string_agg(distinct concat_ws(' ', job_type, group_name, left(job_key, 4), reason), ', ')
                  from death join tailcar_job_detail using (job_id) where reason = dead_reason";
    let all =
        "call acme EXPIRED, call acme bloc REFUSED, once ATTEMPTS_EXHAUSTED, once cron ATTEMPTS_EXHAUSTED";
    let is_complete = async || {
        let seen = text(&db, seen).await;
        all.split(", ").all(|each| seen.split(", ").any(|found| found == each))
    };
    until(is_complete).await;
    worker.stop().await;
    assert_eq!(text(&db, "select count(dead_reason) = count(death) from tailcar_job_detail").await, "true");
    assert_eq!(text(&db, "select count(*) = count(distinct job_id) from death").await, "true");
}

#[testkit::test(OwnSchema)]
async fn worker_with_a_cycle_of_failure_jobs_does_not_start_and_names_the_line(db: PgPool) {
    let worker = Worker::new(pool(&db, 4), || pipeline().on_failure("failed", "once"));

    let refusal = worker.run_until(std::future::pending::<()>()).await.unwrap_err().to_string();

    assert!(
        refusal.contains("failure_jobs.rs:") && refusal.contains("failed -> once -> failed"),
        "{refusal}"
    );
}

#[testkit::test(OwnSchema, medium)]
async fn job_that_nobody_claims_expires_and_its_failure_job_runs(db: PgPool) {
    execute(&db, "create table death (job_id text, reason text)").await;
    let snoozed = "select tailcar_enqueue_job('call', destination => 'calls', max_age => '1 s');
                   update outbox set next_attempt_at = now() + '1 day', send_at = now() + '1 day'";
    execute(&db, snoozed).await;

    let worker = Running::spawn(Worker::new(pool(&db, 4), pipeline).lease(Duration::from_secs(3)));

    until_true(&db, "select count(*) = 1 from death where reason = 'EXPIRED'").await;
    worker.stop().await;
}

#[testkit::test(OwnSchema)]
async fn failed_attempt_is_stored_with_the_name_of_its_worker(db: PgPool) {
    execute(&db, "select tailcar_enqueue_job('call', destination => 'calls')").await;

    let worker = Running::spawn(Worker::new(pool(&db, 4), || Pipeline::new().external(refuse)));

    until_true(&db, "select count(*) = 1 from job_failure join tailcar_worker on ran_on = format('%s (process %s)', host, pid)").await;
    worker.stop().await;
}
