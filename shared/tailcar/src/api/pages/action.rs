//! The preview of an operator's action, and its result.

use maud::{Markup, html};
use serde_json::Value;
use sqlx::PgPool;

use super::parts::{absolute, confirmation, job_table};
use crate::api::format::{label, plural};
use crate::api::jobs::JobList;
use crate::api::{Problem, page, pipeline};
use crate::repair::operator::order::JOBS_MAX;

/// The page for the operator's `report` on a pause or resumption.
pub fn of_destination(name: &str, report: &Value) -> Result<Markup, Problem> {
    let first = |group: &str| report["result"][group].get(0);
    if first("missing").is_some() {
        return Err(Problem::not_found(format!("The relay knows no destination {name}.")));
    }
    let (tone, title) = match (first("paused"), first("resumed")) {
        (Some(_), _) => ("warn", format!("{name} is paused")),
        (_, Some(_)) => ("good", format!("{name} is resumed")),
        _ => ("info", format!("{name} was not paused")),
    };
    let until = first("paused").and_then(|pause| pause["until"].as_str()?.parse().ok());
    let note =
        html! { @if let Some(until) = until { p { "It resumes by itself at " (absolute(until)) "." } } };
    Ok(page(&title, &result(tone, &title, &note)))
}

/// The outcome of the jobs that `action` changes, and what it means.
pub fn outcome(action: &str) -> (&'static str, &'static str) {
    match action {
        "redrive" => ("redriven", "A redriven job runs again, with all its attempts."),
        "dismiss" => ("dismissed", "A dismissed job stays dead and fires no alarm."),
        "cancel" => ("cancelled", "A cancelled job does not start, and a running one commits nothing."),
        _ => ("woken", "A job that is woken runs without waiting for its time."),
    }
}

/// The page for the operator's `report` on jobs.
pub async fn of_jobs(db: &PgPool, action: &str, report: &Value) -> Markup {
    let (done, effect) = outcome(action);
    let affected = ids(&report["result"][done]);
    let jobs = plural(affected.len(), "job");
    let command =
        if action == "run_now" { format!("Run {jobs} now") } else { format!("{} {jobs}", label(action)) };
    let limit = html! { @if affected.len() >= JOBS_MAX { p { "That is the most for one action. Repeat it for the rest." } } };
    let groups = report["result"].as_object().into_iter().flatten().filter(|(outcome, _)| *outcome != done);
    let mut skipped = Vec::new();
    for (outcome, group) in groups.filter(|(_, group)| group.get(0).is_some()) {
        skipped.push((outcome.replace('_', " "), listing(db, &ids(group)).await));
    }
    let listing = listing(db, &affected).await;
    let body = html! {
        @if affected.is_empty() {
            (result("info", &format!("No jobs {done}"), &html! { p { "The action would change none of the selected jobs." } }))
        } @else if report["dry_run"] == true {
            h1 { (command) "?" }
            (confirmation(action, &command, &html! {
                p { (effect) " Nothing has happened yet. Only the jobs in the list below are affected." }
                (limit)
                input type="hidden" name="preview" value=(report["action_id"]);
            }))
        } @else {
            (result("good", &format!("{jobs} {done}"), &limit))
        }
        (listing)
        @for (outcome, listing) in skipped { h2 { "Skipped: " (outcome) } (listing) }
    };
    page(&label(action), &body)
}

fn result(tone: &str, title: &str, note: &Markup) -> Markup {
    html! {
        div.banner.(tone) { h1 { (title) } (note) }
        p { a.button href="/pipeline" { "Back to the pipeline" } }
    }
}

pub fn ids(group: &Value) -> Vec<&str> {
    group.as_array().into_iter().flatten().filter_map(|job| job.as_str().or(job["job_id"].as_str())).collect()
}

/// Falls back to bare ids: the action is committed, and an error page would deny that.
async fn listing(db: &PgPool, ids: &[&str]) -> Markup {
    match (JobList::of_ids(db, ids).await, pipeline::now(db).await) {
        (Ok(list), Ok(now)) if !list.jobs.is_empty() => job_table(&list.jobs, now),
        _ => html! { @for id in ids { p { code { (id) } } } },
    }
}
