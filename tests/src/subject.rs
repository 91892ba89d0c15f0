//! Test jobs, used by the test program `subject` and by the scenarios.

use std::time::Duration;

use serde_json::json;
use sqlx::PgPool;
use tailcar::{Identity, JobId, JobRequest, JobType, Limit, NewJob, Pipeline, enqueue};

use crate::Result;

/// The queue of the test jobs. The market has one of that name, whose roles lend their permissions.
pub const DESTINATION: &str = "news";
/// The function that runs them.
pub const CONSUMER: &str = "news-consumer";
pub const ATTEMPTS_MAX: i32 = 3;

const fn job_type(name: &'static str) -> JobType {
    JobType::new(name).destination(DESTINATION).max_attempts(ATTEMPTS_MAX)
}

pub const JOB_TYPE: JobType = job_type("subject");
/// A second type in the same queue, so that the consumer has to choose a handler.
pub const FOLLOW_UP: JobType = job_type("follow-up");
/// The jobs whose name begins with this type's have it instead, and get the failure job [`FAILED`] when they die.
pub const WATCHED: JobType = job_type("watched");
/// It has so many attempts that no fault ends it.
pub const FAILED: JobType = job_type("failed").max_attempts(50);

/// The variable that gives [`DESTINATION`] a limit, which then holds back its jobs without a group too.
pub const IS_LIMITED: &str = "SUBJECT_IS_LIMITED";

/// Adds that limit to `pipeline`, if the variable is set. The migration of the test program notes each claim beyond it.
pub fn limited_if_asked(pipeline: Pipeline) -> Pipeline {
    match std::env::var_os(IS_LIMITED) {
        Some(_) => pipeline.limit(DESTINATION, Limit::concurrency(2)),
        None => pipeline,
    }
}

/// The pipeline's name for a queue of others whose messages become [`Received`] jobs.
pub const RECEIVED_QUEUE: &str = "others";

#[derive(serde::Serialize, serde::Deserialize)]
pub struct Received(tailcar::ReceivedMessage);

impl tailcar::Payload for Received {
    const TYPE: JobType = job_type("received");
}

pub const OUTAGE: Duration = Duration::from_hours(6);
pub const MAIL: JobType = JobType::new("mail").destination(DESTINATION).retry_for(OUTAGE);
/// The variable with the URL that the handler of [`MAIL`] calls.
pub const MAIL_PROVIDER: &str = "SUBJECT_MAIL_PROVIDER";

/// The variable that says how a consumer finishes its jobs: one of [`FINISH_MODES`], by default the first.
pub const FINISH_MODE: &str = "SUBJECT_FINISH_MODE";
pub const FINISH_MODES: [&str; 3] = ["own", "shared", "external"];

pub fn job_id(name: &str, number: i64) -> JobId {
    identity(name, number).job_id()
}

fn identity(name: &str, number: i64) -> Identity {
    JOB_TYPE.identity().text("name", name).integer("number", number)
}

/// A job whose handler behaves as `behave` says.
pub fn job(name: &str, number: i64, behave: &str) -> NewJob {
    let payload = json!({ "name": name, "number": number, "behave": behave });
    let job_type = if name.starts_with(WATCHED.name) { WATCHED } else { JOB_TYPE };
    NewJob::new(&job_type, identity(name, number), payload)
}

/// Puts every third of many jobs into one of five groups. If `is_limited`, each other job gets a group of its own, so that
/// they do not wait for each other.
pub fn in_some_group(job: impl Into<JobRequest>, number: i64, is_limited: bool) -> JobRequest {
    let job = job.into();
    let own_group = is_limited.then(|| job.id().to_string());
    let group = if number % 3 == 1 { Some(format!("group {}", number % 5)) } else { own_group };
    group.into_iter().fold(job, JobRequest::group)
}

/// The job that one with the behaviour `follow-up` enqueues.
pub fn follow_up(parent: &str, number: i64) -> NewJob {
    let payload = json!({ "name": format!("{parent}-follow-up"), "number": number, "behave": "succeed" });
    NewJob::new(&FOLLOW_UP, FOLLOW_UP.identity().text("parent", parent).integer("number", number), payload)
}

pub fn mail(number: u64) -> NewJob {
    NewJob::new(&MAIL, MAIL.identity().text("to", &number.to_string()), json!({}))
}

/// Leaves only the hourly stored schedules `edited` and `removed`, which have each missed two ticks, and one of an unknown type.
pub async fn miss_stored_ticks(db: &PgPool) -> Result<()> {
    let arrange = "
        truncate job, subject_effect, tailcar_stored_schedule cascade;
        insert into tailcar_job_type values ('subject', 'news', 3, null, '1 s', '1 s', '{}', '', now()) on conflict do nothing;
        select tailcar_set_schedule(job_type, key, to_char(timezone('UTC', now() + interval '30 min'), 'MI * * * *'), 'UTC',
                                    jsonb_build_object('name', key, 'number', 0, 'behave', 'succeed'))
          from (values ('subject', 'edited'), ('subject', 'removed'), ('unknown', 'stray')) as schedules (job_type, key);
        set constraints all immediate;
        update tailcar_stored_schedule set enqueued_until = now() - interval '2 hours', due_at = now()";
    sqlx::raw_sql(arrange).execute(db).await?;
    Ok(())
}

pub async fn commit(db: &PgPool, jobs: &[NewJob]) -> Result<()> {
    let mut tx = db.begin().await?;
    enqueue(&mut tx, jobs).await?;
    tx.commit().await?;
    Ok(())
}
