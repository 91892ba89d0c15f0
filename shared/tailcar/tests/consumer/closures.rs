//! Handlers as people write them: closures and functions, with state and with any error.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::Context;
use serde::{Deserialize, Serialize};
use sqlx::{PgConnection, PgPool};
use tailcar::{
    Failed, Failure, Handler, Job, JobStatus, JobType, Payload, external, prepare_and_apply, transaction,
};
use testkit::{HandlerKit, first_attempt};

#[derive(Serialize, Deserialize)]
struct Count {
    by: u32,
}

impl Payload for Count {
    const TYPE: JobType = JobType::new("count");
}

#[derive(Default)]
struct Counter(AtomicU32);

impl Counter {
    async fn add(&self, job: &Job<Count>) -> std::io::Result<()> {
        tokio::task::yield_now().await;
        self.0.fetch_add(job.payload.by, Ordering::Relaxed);
        Ok(())
    }
}

async fn insert(tx: &mut PgConnection, job: &Job<Count>) -> anyhow::Result<()> {
    sqlx::query("insert into counted values ($1)").bind(i64::from(job.payload.by)).execute(tx).await?;
    Ok(())
}

/// Runs one job; returns its status, attempts, reason and error.
async fn run(db: &PgPool, handler: impl Handler, by: u32) -> String {
    let kit = HandlerKit::beside(db.clone(), handler);
    let job = kit.add(Count { by }).await;
    let status: JobStatus = kit.deliver(&job).await;
    let rest = sqlx::query_scalar(
        "select concat_ws(' ', attempt_count, dead_reason, last_error) from jobs where job_id = $1",
    );
    let rest: String = rest.bind(job.as_str()).fetch_one(db).await.unwrap();
    format!("{status} {rest}")
}

#[testkit::test(OwnSchema)]
async fn closure_keeps_its_state_however_it_takes_the_job(db: PgPool) {
    let counter = Arc::new(Counter::default());
    let [one, two, three] = [(); 3].map(|()| Arc::clone(&counter));

    run(&db, external(async move |job: Job<Count>| one.add(&job).await), 1).await;
    run(&db, external(async move |job: &Job<Count>| two.add(job).await), 10).await;
    run(&db, external(move |job: Job<Count>| async move { three.add(&job).await }), 100).await;

    assert_eq!(counter.0.load(Ordering::Relaxed), 111);
}

#[testkit::test(OwnSchema)]
async fn rows_of_a_function_or_closure_are_committed_only_with_its_success(db: PgPool) {
    sqlx::query("create table counted (by bigint)").execute(&db).await.unwrap();
    let most = Arc::new(10);
    let careful = async move |tx: &mut PgConnection, job: Job<Count>| -> Result<(), Failed> {
        insert(tx, &job).await?;
        if job.payload.by > *most { Err("too many".into()) } else { Ok(()) }
    };

    assert_eq!(run(&db, transaction(insert), 1).await, "SUCCEEDED 1");
    assert_eq!(run(&db, transaction(careful.clone()), 10).await, "SUCCEEDED 1");
    assert_eq!(run(&db, transaction(careful), 100).await, "RETRY 1 too many");
    assert_eq!(testkit::number::whole(&db, "select sum(by)::bigint from counted").await, 11);
}

#[testkit::test(OwnSchema)]
async fn any_error_is_transient_unless_it_carries_a_failure(db: PgPool) {
    async fn mail(job: Job<Count>) -> anyhow::Result<()> {
        match job.payload.by {
            1 => Err(std::io::Error::other("down")).context("mailing"),
            2 => Err(Failure::permanent("BOUNCED", "no such address")).context("mailing"),
            _ => Err(Failure::later(None, "too early"))?,
        }
    }

    assert_eq!(run(&db, external(mail), 1).await, "RETRY 1 mailing: down");
    assert_eq!(run(&db, external(mail), 2).await, "DEAD 1 BOUNCED mailing: no such address");
    assert_eq!(run(&db, external(mail), 3).await, "RETRY 0 too early");
}

#[testkit::test(OwnSchema)]
async fn deadlock_costs_no_attempt_also_inside_an_anyhow_error(db: PgPool) {
    let victim = transaction(async |tx: &mut PgConnection, _: Job<Count>| {
        sqlx::query("do 'begin raise deadlock_detected; end'").execute(tx).await?;
        anyhow::Ok(())
    });

    let ended = run(&db, victim, 1).await;

    assert!(ended.starts_with("RETRY 0 "), "{ended}");
}

#[testkit::test(OwnSchema)]
async fn second_step_gets_the_result_of_the_first_and_its_deadlock_repeats_no_call(db: PgPool) {
    sqlx::query("create table counted (by bigint)").execute(&db).await.unwrap();
    let [calls, writes] = [(); 2].map(|()| Arc::new(AtomicU32::new(0)));
    let call = async move |job: Job<Count>| {
        anyhow::ensure!(job.payload.by > 0, Failure::permanent("NOTHING", "it is zero"));
        Ok(job.payload.by + calls.fetch_add(1, Ordering::Relaxed))
    };
    let write = async move |tx: &mut PgConnection, _: &Job<Count>, result: u32| {
        sqlx::query("insert into counted values ($1)").bind(i64::from(result)).execute(&mut *tx).await?;
        if writes.fetch_add(1, Ordering::Relaxed) == 0 {
            sqlx::query("do 'begin raise deadlock_detected; end'").execute(tx).await?;
        }
        anyhow::Ok(())
    };

    assert_eq!(run(&db, prepare_and_apply(call.clone(), write.clone()), 10).await, "SUCCEEDED 1");
    assert_eq!(run(&db, prepare_and_apply(call, write), 0).await, "DEAD 1 NOTHING it is zero");
    assert_eq!(testkit::number::whole(&db, "select sum(by)::bigint from counted").await, 10);
}

#[testkit::test(OwnSchema)]
async fn job_made_without_a_database_looks_like_a_real_first_attempt(db: PgPool) {
    fn describe(job: &Job<Count>) -> String {
        let counts = (job.attempt(), job.is_last_attempt(), job.deferrals(), job.redrive_generation());
        format!("{:?}", (job.id(), job.payload.by, job.key(), job.group(), job.trace_header(), counts))
    }
    let request = Count { by: 17 }.key("é".repeat(300)).group("acme").trace_header(Some("Root=1"));
    let (seen, real) = std::sync::mpsc::channel();
    let kit = HandlerKit::beside(db, external(async move |job: Job<Count>| seen.send(describe(&job))));

    kit.deliver(&kit.add(request.clone()).await).await;

    assert_eq!(describe(&first_attempt(request)), real.try_recv().unwrap());
}
