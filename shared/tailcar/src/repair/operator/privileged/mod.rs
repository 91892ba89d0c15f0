//! Deleting and copying jobs: the actions that need a [`Permission`], since they erase data or run work with a new payload.
//!
//! Each action has two steps: a preview, which changes no job, and its confirmation. A step is one call of an SQL function, which
//! also writes the audit log.

pub(crate) mod notes;
mod permission;
mod wire;

use serde_json::Value;
use sqlx::PgPool;
use tracing::info;

pub use self::permission::Permission;
pub use self::wire::{Action, Report, Request};
use super::{BadRequest, Error, copies, parents};
use crate::fault::FaultPoint;
use crate::job::JobId;

/// The row that `tailcar_delete_jobs` and `tailcar_copy_job` return. `result` has the job ids by outcome, and `facts` has the
/// details from which the module `notes` explains the consequences to the operator.
struct Recorded {
    action_id: i64,
    result: Value,
    facts: Value,
}

/// Performs one step of deleting or copying jobs. A request with job ids only reports what would happen, and a request that names
/// such an earlier preview carries it out.
pub(crate) async fn act(db: &PgPool, permission: Permission, request: &Request) -> Result<Report, Error> {
    permission.require(db).await?;
    request.check()?;
    let (action, dry_run) = (request.action, request.preview.is_none());
    let job_ids: Vec<_> = request.job_ids.iter().flatten().map(JobId::as_str).collect();
    let who = request.who.as_deref().unwrap_or_default().trim();
    let why = request.why.as_deref().filter(|why| !why.is_empty()).unwrap_or("preview").trim();
    let recorded = match action {
        Action::Delete => delete(db, &job_ids, request, who, why).await,
        Action::Copy => copy(db, job_ids.first().copied(), request, who, why).await,
    };
    let Recorded { action_id, result, facts } = recorded.map_err(refusal)?;
    if !dry_run {
        // Start the relay, which sends jobs' messages, in case it runs only on demand. A copy is a new job, and deleting a dead
        // job may have freed its parent, or the later jobs of a group that runs in order.
        crate::wake().await;
    }
    info!(action.id = action_id, dry_run, who, "{} ordered", action.as_str());
    let result =
        serde_json::from_value(result).map_err(|error| refusal(sqlx::Error::Decode(error.into())))?;
    let mut report = Report { action, action_id, dry_run, result, notes: vec![], jobs: vec![] };
    report.notes = notes::of(&report, &facts, request.payload.is_some());
    if dry_run && action == Action::Copy {
        let earlier = copies::notes(db, report.done(), "Another copy would repeat the job's work.").await?;
        report.notes.extend(earlier);
    } else if dry_run {
        let doomed: Vec<_> = report.done().iter().map(String::as_str).collect();
        let released = parents::about_release(db, &doomed).await?;
        report.notes.extend(released);
    }
    Ok(report)
}

async fn delete(
    db: &PgPool,
    job_ids: &[&str],
    request: &Request,
    who: &str,
    why: &str,
) -> sqlx::Result<Recorded> {
    sqlx::query_as!(
        Recorded,
        r#"
        -- privileged::delete
        select action_id as "action_id!", result as "result!", facts as "facts!"
          from tailcar_outbox.tailcar_delete_jobs($1, $2, $3, $4)
        "#,
        job_ids as &[&str],
        request.preview,
        who,
        why,
    )
    .fetch_one(db)
    .fault_point("privileged::delete")
    .await
}

async fn copy(
    db: &PgPool,
    job_id: Option<&str>,
    request: &Request,
    who: &str,
    why: &str,
) -> sqlx::Result<Recorded> {
    sqlx::query_as!(
        Recorded,
        r#"
        -- privileged::copy
        select action_id as "action_id!", result as "result!", facts as "facts!"
          from tailcar_outbox.tailcar_copy_job(
                   $1, $2::text::jsonb,
                   -- As an argument, the lock is taken before the function reads the job. A preview takes none.
                   (select $3::bigint from pg_advisory_xact_lock($6) where $3 is not null),
                   $4, $5)
        "#,
        job_id,
        request.payload,
        request.preview,
        who,
        why,
        copies::LOCK,
    )
    .fetch_one(db)
    .fault_point("privileged::copy")
    .await
}

/// Turns a database error that the request itself has caused into a `BadRequest`, since repeating such a request cannot help.
///
/// SQLSTATE class 22 means invalid data, and 54001 means JSON that is nested too deeply.
fn refusal(error: sqlx::Error) -> Error {
    let refused = error.as_database_error().and_then(|refused| Some((refused.code()?, refused.message())));
    match refused {
        // Tailcar's SQL functions raise this code, with a message that is written for a person.
        Some((code, message)) if code == "22023" => BadRequest(message.to_owned()).into(),
        Some((code, message)) if code.starts_with("22") || code == "54001" => {
            BadRequest(format!("PostgreSQL cannot store the payload: {message}")).into()
        }
        _ => Error::Database(error.into()),
    }
}
