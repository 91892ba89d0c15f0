//! Hints that a subcommand prints beside its result if a job type is unknown, or was mistaken for a
//! destination.
//!
//! The API does not list job types, so these functions search for a recent job of the type. If the search
//! fails, there is no hint.

use serde_json::Value;

use crate::jobs::Search;
use crate::target::Target;

pub async fn warn_if_unknown(target: &Target, name: &str) {
    if any_job(target, name).await.is_some_and(|job| job.is_null()) {
        eprintln!("No recent job has the type {name:?}; check its spelling.");
    }
}

pub async fn destination_of(target: &Target, name: &str) -> Option<String> {
    let job = any_job(target, name).await.filter(|job| job["job_type"] == name)?;
    job["destination"].as_str().map(str::to_owned)
}

/// Returns some job of the type, or JSON's null if there is none.
///
/// Returns `None` if that is unknown, because the search failed or the backlog was too long to search
/// completely.
async fn any_job(target: &Target, job_type: &str) -> Option<Value> {
    let found = Search::one_of_type(job_type).run(target).await.ok()?;
    Some(found["jobs"][0].clone()).filter(|job| !job.is_null() || found["partial_backlog"] != true)
}
