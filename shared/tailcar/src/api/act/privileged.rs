//! Deletes and copies jobs over HTTP, for JSON requests and for the console's forms. These two actions are *privileged*: they
//! are refused unless they have been enabled.

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use serde_json::json;
use sqlx::PgPool;

use super::{Caller, DESCRIBED_MAX, Fields, to_first_result};
use crate::api::Problem;
use crate::api::jobs::JobList;
use crate::api::json::inspected;
use crate::api::pages::action::privileged as pages;
use crate::repair::operator::inspect::{beginning, with_payload_as_text};
use crate::repair::operator::privileged::{Action, Permission, Report, Request, act};
use crate::repair::operator::{BadRequest, Error};

impl<S: Sync> FromRequestParts<S> for Permission {
    type Rejection = !;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, !> {
        Ok(parts.extensions.get().copied().unwrap_or_else(Self::of_host))
    }
}

pub async fn json(
    db: &PgPool,
    permission: Permission,
    Caller(who): Caller,
    request: Request,
) -> Result<Report, Problem> {
    if request.who.is_some() {
        return Err(Problem::bad_request("omit who: the caller comes from the signature"));
    }
    let mut report = act(db, permission, &Request { who: Some(who), ..request }).await?;
    if report.dry_run {
        let first: Vec<_> = report.done().iter().take(DESCRIBED_MAX).map(String::as_str).collect();
        // A failure to read the jobs' details is ignored, since the report of a dry run has their ids anyway.
        let list = JobList::of_ids(db, &first).await.unwrap_or_default();
        report.jobs = list.jobs.iter().map(|job| json!(job)).collect();
    }
    Ok(report)
}

/// Handles the form that deletes or copies jobs. Before the preview of a copy, the operator gets an editor in which to correct
/// the payload. The editor is skipped if the payload is too large for a form.
pub async fn page(
    db: &PgPool,
    permission: Permission,
    Caller(who): Caller,
    action: Action,
    fields: &Fields,
) -> Result<Response, Problem> {
    permission.require(db).await?;
    let request = Request {
        action,
        job_ids: fields.job_ids()?,
        preview: fields.number("preview")?,
        payload: fields.text("payload"),
        why: fields.text("why"),
        who: Some(who),
    };
    let (original, payload) =
        (fields.get("job_id").filter(|_| action == Action::Copy), fields.get("payload"));
    if let (Some(job_id), None) = (original, payload) {
        let rows = with_payload_as_text(&inspected(db, job_id).await?)
            .map_err(|error| Problem::unavailable(&error))?;
        let stored = rows["job"]["payload"].as_str().unwrap_or_default();
        if beginning(stored) == stored {
            return Ok(pages::editor(job_id, &pages::readable(stored), None).into_response());
        }
    }
    match (act(db, permission, &request).await, original.zip(payload)) {
        // The form is shown again with the error, because an error page would lose what was typed.
        (Err(Error::BadRequest(BadRequest(error))), Some((job_id, typed))) => {
            Ok(pages::editor(job_id, typed, Some(&error)).into_response())
        }
        (Ok(report), _) if !report.dry_run => Ok(to_first_result(db, fields, report.action_id).await),
        (report, _) => Ok(pages::preview(db, &report?, payload).await.into_response()),
    }
}
