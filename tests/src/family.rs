//! Test jobs that run in steps, have parts or return results.

use serde::{Deserialize, Serialize};
use sqlx::{PgConnection, PgPool};
use tailcar::{Failed, Job, JobRequest, JobType, Payload, Returns, Step, Steps};

use crate::subject::DESTINATION;

/// The behaviour of a test job that has parts.
pub const PARENT: &str = "parent";

/// A part that commits two steps before its result. It has so many attempts that no fault ends it.
#[derive(Serialize, Deserialize)]
pub struct Long {
    adds_part: bool,
}

impl Payload for Long {
    const TYPE: JobType = JobType::new("long").destination(DESTINATION).max_attempts(50);
}

impl Steps for Long {
    type Checkpoint = i32;
}

impl Returns for Long {
    type Output = i32;
}

/// Gives `parent` two parts, of which one has a part of its own and the other adds a third.
pub fn with_parts(parent: JobRequest) -> JobRequest {
    let part = |adds_part| JobRequest::from(Long { adds_part });
    parent.parts([part(true), part(false).parts([part(false)])])
}

pub async fn run_step(tx: &mut PgConnection, job: Job<Long>) -> Result<Step<i32, i32>, Failed> {
    let (id, step) = (job.id().as_str(), job.checkpoint().unwrap_or(0));
    if step == 2 {
        sqlx::query("insert into subject_effect values ($1)").bind(id).execute(tx).await?;
        return Ok(Step::Done(step));
    }
    sqlx::query("insert into subject_step values ($1, $2)").bind(id).bind(step).execute(&mut *tx).await?;
    if step == 0 && job.payload.adds_part {
        tailcar::add_parts(tx, job.parent_id().ok_or("it is no part")?, [Long { adds_part: false }]).await?;
    }
    Ok(Step::Continue(step + 1))
}

/// A job whose handler has no transaction, and returns a result.
#[derive(Serialize, Deserialize)]
pub struct Question {}

impl Payload for Question {
    const TYPE: JobType = JobType::new("question").destination(DESTINATION).max_attempts(50);
}

impl Returns for Question {
    type Output = i32;
}

pub async fn answer(calls: &PgPool, job: Job<Question>) -> Result<i32, Failed> {
    sqlx::query("insert into subject_call (job_id) values ($1)")
        .bind(job.id().as_str())
        .execute(calls)
        .await?;
    Ok(1)
}
