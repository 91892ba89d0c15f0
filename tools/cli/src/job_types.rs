//! What a command adds to its result about a job type: that it is unknown, or was mistaken for a destination.
//!
//! The API lists no types, so a recent job stands for its type. A search that fails gives no hint.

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

/// Null if there is none, and `None` if that is unknown: one may wait behind a backlog that was too long to search.
async fn any_job(target: &Target, job_type: &str) -> Option<Value> {
    let found = Search::one_of_type(job_type).run(target).await.ok()?;
    Some(found["jobs"][0].clone()).filter(|job| !job.is_null() || found["partial_backlog"] != true)
}
