//! `tailcar status`: prints the pipeline's problems, and the counts of jobs for each destination.

use clap::ValueEnum;
use reqwest::StatusCode;
use serde_json::{Value, json};
use tailcar::api::LOCKED;

use crate::output::Format;
use crate::stack::checked;
use crate::target::Target;
use crate::{Error, table};

#[derive(Clone, Copy, ValueEnum)]
pub enum Severity {
    Warning,
    Error,
}

/// Prints the status. Returns `false`, for exit code 1, if there are dead jobs or a destination is paused or
/// blocked. If `check` is a warning, any other problem counts too. If it is an error, only errors count.
pub async fn print(target: &Target, format: Format, check: Option<Severity>) -> Result<bool, Error> {
    let response = target.get("/v1/pipeline").await?;
    if check.is_some() && response.status() == StatusCode::SERVICE_UNAVAILABLE {
        return print_lock(&response.text().await?, format).map(|()| false);
    }
    let now: Value = serde_json::from_str(&checked(response).await?.text().await?)?;
    format.print(&now, table::status)?;
    let is_well = |each: &Value| each["dead"] == 0 && each["trouble"].is_null();
    let are_well = now["destinations"].as_array().is_none_or(|all| all.iter().all(is_well));
    let mut problems = now["problems"].as_array().into_iter().flatten();
    Ok(match check {
        None => are_well,
        Some(Severity::Warning) => are_well && problems.next().is_none(),
        Some(Severity::Error) => problems.all(|problem| problem["severity"] != "error"),
    })
}

/// Handles a response with status 503. If it says that a lock on the outbox's tables has kept the API from reading, that is
/// printed as a problem which `--check` has found. Any other such response is returned as a failure of the command.
fn print_lock(body: &str, format: Format) -> Result<(), Error> {
    let refusal: Value = serde_json::from_str(body).unwrap_or_default();
    let detail = refusal["detail"].as_str().unwrap_or(body);
    if refusal["title"] != LOCKED {
        return Err(format!("{}: {detail}", StatusCode::SERVICE_UNAVAILABLE).into());
    }
    let problem = json!({ "severity": "error", "kind": "locked", "summary": LOCKED, "advice": detail });
    Ok(format.print(&json!({ "problems": [problem] }), |_| table::problem(&problem))?)
}
