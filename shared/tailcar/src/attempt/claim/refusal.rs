//! Gives back a job for which this process has no handler, in the statement that claims it.
//!
//! Other jobs are claimed first and given back later. A crash in between costs an attempt, which must not be the job's last.

use sqlx::PgConnection;
use tracing::warn;

use super::{Answered, JobRef, Row};
use crate::Error;
use crate::attempt::SMOKE;
use crate::attempt::answer::Answer;
use crate::fault::FaultPoint;
use crate::handler::Dispatch;

/// Returns the answer to the message if `handlers` cannot run its job. Otherwise it changes nothing, and returns `None`.
pub(crate) async fn refuse_without_handler(
    db: &mut PgConnection,
    handlers: &dyn Dispatch,
    asked: &JobRef,
) -> Result<Option<Answered>, Error> {
    let (destination, job_id) = (handlers.destination(), asked.job_id.as_str());
    let job = sqlx::query!(
        r#"
        -- claim::job_to_refuse
        select job_type, group_name is not null as "has_group!" from tailcar_outbox.job where job_id = $1 and job_type <> $2
        "#,
        job_id,
        SMOKE,
    );
    let job = job.fetch_optional(&mut *db).fault_point("claim::job_to_refuse").await?;
    let Some(why) = job.and_then(|job| handlers.refusal(&job.job_type, job.has_group)) else {
        return Ok(None);
    };
    let row = sqlx::query_file_as!(
        Row,
        "src/attempt/refuse.sql",
        destination,
        job_id,
        asked.redrive_generation,
        why
    );
    let row = row.fetch_one(db).fault_point("claim::refuse").await?;
    if row.answer == Answer::InOutbox.as_str() && row.last_error.is_some() {
        warn!(job.id = job_id, job.type = row.job_type, error = why, "the job is waiting for a release that can run it");
    }
    row.answered(asked).map(Some)
}
