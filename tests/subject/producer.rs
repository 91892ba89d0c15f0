//! One correct producer and three naive ones.

use chrono::{TimeDelta, Utc};
use sqlx::{PgConnection, PgPool};
use system_tests::family;
use system_tests::subject::{DESTINATION, IS_LIMITED, JOB_TYPE, in_some_group, job, job_id};
use tailcar::fault::FaultPoint;
use tailcar::job::Message;
use tailcar::periodic::PeriodicJobs;
use tailcar::{Failed, JobType, NewEvent, Payload, enqueue_all, enqueue_one};

/// Commits `count` jobs with their events, as the product does.
pub async fn enqueue(db: &PgPool, name: &str, behave: &str, count: i64) -> Result<(), Failed> {
    let is_limited = std::env::var_os(IS_LIMITED).is_some();
    let jobs = (0..count).map(|number| in_some_group(job(name, number, behave), number, is_limited));
    let jobs = jobs.map(|job| if behave == family::PARENT { family::with_parts(job) } else { job });
    let mut tx = db.begin().await?;
    enqueue_all(&mut tx, jobs).await?;
    tx.commit().fault_point("subject::commit").await?;
    Ok(())
}

/// Commits a job together with an event for others.
pub async fn publish(db: &PgPool, name: &str, destination: &str) -> Result<(), Failed> {
    let (destination, name) = (destination.to_owned(), name.to_owned());
    let event = NewEvent { destination, body: name.clone(), id: Some(name.clone()), ..NewEvent::default() };
    let mut tx = db.begin().await?;
    enqueue_one(&mut tx, &job(&name, 0, "succeed")).await?;
    tailcar::publish_traced(&mut tx, &event, Some(&name)).await?;
    tx.commit().fault_point("subject::commit").await?;
    Ok(())
}

pub async fn cancel(db: &PgPool, name: &str) -> Result<(), Failed> {
    let mut tx = db.begin().await?;
    tailcar::cancel(&mut tx, &job_id(name, 0)).await?;
    tx.commit().fault_point("subject::commit").await?;
    Ok(())
}

pub async fn cancel_parts(db: &PgPool, name: &str) -> Result<(), Failed> {
    let mut tx = db.begin().await?;
    tailcar::cancel_parts(&mut tx, &job_id(name, 0)).await?;
    tx.commit().fault_point("subject::commit").await?;
    Ok(())
}

pub async fn reschedule(db: &PgPool, name: &str) -> Result<(), Failed> {
    let mut tx = db.begin().await?;
    tailcar::reschedule(&mut tx, &job_id(name, 0), Utc::now()).await?;
    tx.commit().fault_point("subject::commit").await?;
    Ok(())
}

pub async fn signal(db: &PgPool, name: &str) -> Result<(), Failed> {
    let mut tx = db.begin().await?;
    let _ = family::Long::signal(&mut tx, name, family::GO, &()).await?;
    tx.commit().fault_point("subject::commit").await?;
    Ok(())
}

#[derive(serde::Serialize, serde::Deserialize)]
struct Tick(serde_json::Value);

impl Payload for Tick {
    const TYPE: JobType = JOB_TYPE;
}

/// Enqueues a job for each minute that has none yet.
pub async fn tick(db: &PgPool) -> Result<(), Failed> {
    let mut periodic = PeriodicJobs::default();
    periodic.add("* * * * *".parse()?, |tick| Tick(job("tick", tick.timestamp(), "succeed").payload));
    Ok(periodic.enqueue(db, TimeDelta::zero()).await?)
}

/// Moves one stored schedule to another time zone and removes another, in one transaction.
pub async fn edit_schedules(db: &PgPool) -> Result<(), Failed> {
    let mut tx = db.begin().await?;
    let schedule = Tick::get_schedule(&mut *tx, "edited").await?.ok_or("the schedule is missing")?;
    schedule.payload.key("edited").schedule(&mut tx, &schedule.cron, "Asia/Tokyo").await?;
    Tick::unschedule(&mut tx, "removed").await?;
    tx.commit().fault_point("subject::commit").await?;
    Ok(())
}

/// Baseline: commits the job, then sends. If it dies in between, the message is never sent.
pub async fn commit_then_send(
    db: &PgPool,
    sqs: &aws_sdk_sqs::Client,
    queue_url: &str,
    name: &str,
) -> Result<(), Failed> {
    let mut tx = db.begin().await?;
    insert_job(&mut tx, name).await?;
    tx.commit().await?;
    send(sqs, queue_url, name).fault_point("subject::send").await
}

/// Baseline: sends, then commits. If it dies in between, the message refers to a job that does not exist.
pub async fn send_then_commit(
    db: &PgPool,
    sqs: &aws_sdk_sqs::Client,
    queue_url: &str,
    name: &str,
) -> Result<(), Failed> {
    send(sqs, queue_url, name).fault_point("subject::send").await?;
    let mut tx = db.begin().await?;
    insert_job(&mut tx, name).await?;
    Ok(tx.commit().await?)
}

/// Baseline: sends inside the transaction, which then rolls back.
pub async fn send_inside(
    db: &PgPool,
    sqs: &aws_sdk_sqs::Client,
    queue_url: &str,
    name: &str,
) -> Result<(), Failed> {
    let mut tx = db.begin().await?;
    insert_job(&mut tx, name).await?;
    send(sqs, queue_url, name).await?;
    Ok(tx.rollback().await?)
}

/// Only the job: the baselines have no outbox.
async fn insert_job(tx: &mut PgConnection, name: &str) -> Result<(), Failed> {
    sqlx::query(
        "insert into tailcar_outbox.job (job_id, job_type, destination, payload) values ($1, 'subject', $2, '{}')",
    )
    .bind(job_id(name, 0).as_str())
    .bind(DESTINATION)
    .execute(tx)
    .await?;
    Ok(())
}

async fn send(sqs: &aws_sdk_sqs::Client, queue_url: &str, name: &str) -> Result<(), Failed> {
    let body = Message::new("subject", job_id(name, 0), 0).to_body();
    sqs.send_message().queue_url(queue_url).message_body(body).send().await?;
    Ok(())
}
