//! What is wrong with the pipeline, and what to do about it. No finding means healthy.
//!
//! A finding names the narrowest thing that is wrong, and its advice harms no good job. Where one fault would cause several
//! findings, only that of the cause is shown.

mod database;
mod dead;
mod evidence;
mod failing;
mod flow;
mod held;
mod housekeeping;
mod ticks;
mod workers;

use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use serde::Serialize;
use sqlx::PgPool;
use utoipa::ToSchema;

use self::evidence::Evidence;
use super::destination::{Destination, Rows};
use super::filter::Filter;
use super::format::duration;
use super::pipeline::Pipeline;
use crate::Error;
use crate::job::JobState;

/// How far back successes and failures count. The relay runs each minute, so work that waits this long is stuck.
pub const RECENT: TimeDelta = TimeDelta::minutes(5);
/// The default threshold of the alarm `OldestJob`.
pub const LATE: Duration = Duration::from_mins(15);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    Error,
    Warning,
}

/// Something that needs attention.
#[derive(Debug, Serialize, ToSchema)]
pub struct Finding {
    pub severity: Severity,
    /// `locked`, `database`, `blocked`, `paused`, `cannot_start`, `no_worker`, `crashing`, `suspects`, `failing`, `no_handler`,
    /// `long_running`, `growing`, `stalled`, `behind`, `skipped_tick`, `blocked_group`, `dead_jobs`, `quarantine`, `reconciler`,
    /// `retention` or `old_snapshot`.
    pub kind: &'static str,
    pub destination: Option<String>,
    /// Set if the problem is about a single job type.
    pub job_type: Option<String>,
    pub summary: String,
    pub advice: String,
    /// The page that shows more.
    pub link: Option<String>,
}

impl Finding {
    fn new(severity: Severity, kind: &'static str, summary: String, advice: &str) -> Self {
        Self {
            severity,
            kind,
            destination: None,
            job_type: None,
            summary,
            advice: advice.to_owned(),
            link: None,
        }
    }

    fn about(self, destination: &str, state: JobState) -> Self {
        self.in_destination(destination).linking(Filter::of(destination, Some(state)).link())
    }

    fn in_destination(self, destination: &str) -> Self {
        Self { destination: Some(destination.to_owned()), ..self }
    }

    fn of_type(self, job_type: &str) -> Self {
        Self { job_type: Some(job_type.to_owned()), ..self }
    }

    fn linking(self, link: impl Into<String>) -> Self {
        Self { link: Some(link.into()), ..self }
    }
}

/// The most severe come first.
pub async fn findings(db: &PgPool, pipeline: &Pipeline, rows: Rows) -> Result<Vec<Finding>, Error> {
    let evidence = Evidence::read(db, pipeline, rows).await?;
    if let Some(finding) = database::finding(&evidence) {
        return Ok(vec![finding]);
    }
    let mut findings: Vec<_> =
        pipeline.destinations.iter().flat_map(|each| of_destination(each, &evidence)).collect();
    let lacks_worker = findings.iter().any(|finding| finding.kind == workers::NO_WORKER);
    findings.extend(workers::crashing(&evidence));
    findings.extend(workers::suspects(&evidence));
    findings.extend(ticks::skipped(&evidence));
    findings.extend(housekeeping::findings(&evidence, lacks_worker));
    findings.sort_by_key(|finding| finding.severity);
    Ok(findings)
}

fn of_destination(each: &Destination, evidence: &Evidence) -> Vec<Finding> {
    let mut findings: Vec<_> =
        [held::removed(each, evidence), held::paused(each, evidence)].into_iter().flatten().collect();
    if findings.is_empty() {
        findings = of_work(each, evidence);
    }
    findings.extend(dead::blocked_group(each, evidence).into_iter().chain(dead::dead_jobs(each, evidence)));
    findings
}

/// The findings about a destination that should be getting its work done.
fn of_work(each: &Destination, evidence: &Evidence) -> Vec<Finding> {
    let nothing_runs = held::blocked(each)
        .or_else(|| held::cannot_start(each, evidence))
        .or_else(|| workers::no_worker(each, evidence));
    if let Some(finding) = nothing_runs {
        return vec![finding];
    }
    let mut findings = failing::findings(each, evidence);
    findings.extend(failing::without_handler(each, evidence));
    let is_failing = !findings.is_empty();
    findings.extend(workers::long_running(each, evidence));
    // A backlog is no finding of its own if one of these explains it.
    let is_mostly_retries = is_failing && commonest_state(each) == JobState::Retrying;
    let do_all_types_fail = is_failing && findings[0].job_type.is_none();
    let are_slots_blocked = !findings.is_empty() && each.recently_succeeded == 0;
    if !(is_mostly_retries || do_all_types_fail || are_slots_blocked || workers::has_suspect(each, evidence))
    {
        findings.extend(flow::finding(each, evidence));
    }
    findings
}

fn commonest_state(each: &Destination) -> JobState {
    if each.retrying * 2 > each.unfinished { JobState::Retrying } else { JobState::Queued }
}

/// `5 min`, for the time between `then` and `now` in either order.
fn distance(then: DateTime<Utc>, now: DateTime<Utc>) -> String {
    duration((now - then).num_seconds().unsigned_abs())
}

fn quoted(error: Option<&str>) -> String {
    error.map(|error| format!(" The most common error: {}", first_line(error))).unwrap_or_default()
}

/// The error's age shows whether it is from before a fix.
fn latest(error: &str, at: DateTime<Utc>, now: DateTime<Utc>) -> String {
    format!("The latest error, {} ago: {}", distance(at, now), first_line(error))
}

/// A traceback may follow, which the job's page shows.
fn first_line(error: &str) -> &str {
    error.lines().next().unwrap_or_default()
}
