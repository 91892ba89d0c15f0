//! The pages that show the preview of an operator's action, and its result.

pub mod privileged;

use maud::{Markup, html};
use sqlx::PgPool;

use super::parts::{absolute, confirmation, job_table};
use crate::api::format::{label, plural};
use crate::api::jobs::JobList;
use crate::api::page::address;
use crate::api::{Problem, page, pipeline};
use crate::repair::operator::lane::lasts_until_resumed;
use crate::repair::operator::order::JOBS_MAX;
use crate::repair::operator::wire::{Action, Entry, Outcome, Report};

/// Renders the page that an operator sees after pausing or resuming the destination `name`.
pub fn of_destination(name: &str, report: &Report) -> Result<Markup, Problem> {
    if !report.with(Outcome::Missing).is_empty() {
        return Err(Problem::not_found(format!("No pipeline has run destination {name}.")));
    }
    let (tone, title, until) = match report.done() {
        [] => ("info", format!("{name} was not paused"), None),
        [Entry::Pause { until, .. }, ..] => ("warn", format!("{name} is paused"), until.parse().ok()),
        _ => ("good", format!("{name} has been resumed"), None),
    };
    let note = html! {
        @match until {
            Some(until) if lasts_until_resumed(until) => p { "It stays paused until you resume it." },
            Some(until) => p { "It will resume automatically at " (absolute(until)) "." },
            None => {},
        }
    };
    Ok(page(&title, &result(tone, &title, &note)))
}

fn effect(action: Action) -> &'static str {
    match action {
        Action::Redrive => "A redriven job runs again, with its attempts reset.",
        Action::Dismiss => "A dismissed job stays dead and fires no alarm.",
        Action::Cancel => "A cancelled job will not start. If it is already running, it will not commit.",
        Action::RunNow => {
            "Each job becomes due immediately, but still waits for any pause to end and for its turn in a group."
        }
        Action::Inspect | Action::Pause | Action::Resume => "",
    }
}

/// Renders the page for an action on jobs. For a dry run it is a preview with a form to confirm it, and otherwise it shows the
/// result.
pub async fn of_jobs(db: &PgPool, report: &Report, notes: &[String]) -> Markup {
    let (action, done, affected) = (report.action.as_str(), report.action.done(), report.done());
    let jobs = plural(affected.len(), "job");
    let command = if report.action == Action::RunNow {
        format!("Run {jobs} now")
    } else {
        format!("{} {jobs}", label(action))
    };
    let notes = html! {
        @for note in notes { p.text { (note) } }
        @if affected.len() >= JOBS_MAX { p { "This is the limit for one action. Repeat it for the remaining jobs." } }
    };
    let mut skipped = Vec::new();
    for (outcome, entries) in report.left_alone() {
        skipped.push((
            outcome.to_string().replace('_', " "),
            listing(db, entries.iter().map(Entry::name).collect()).await,
        ));
    }
    let listing = listing(db, affected.iter().map(Entry::name).collect()).await;
    let body = html! {
        @if affected.is_empty() {
            (result("info", &format!("No jobs {done}"), &html! { p { "The action would not change any selected job." } (notes) }))
        } @else if report.dry_run {
            h1 { (command) "?" }
            (confirmation(action, &command, &html! {
                p { (effect(report.action)) " Nothing has happened yet. Only the jobs listed below will be affected." }
                (notes)
                @if report.action == Action::Redrive && affected.len() > 1 {
                    label.field {
                        span {
                            "Jobs per second "
                            small {
                                "to avoid overloading a service that has just recovered; leave empty for no limit. "
                                "If the destination is paused, resume it first."
                            }
                        }
                        input type="number" name="rate_per_second" min="0.01" max="1000" step="any";
                    }
                }
                input type="hidden" name="preview" value=(report.action_id);
            }))
        } @else {
            (result("good", &format!("{jobs} {done}"), &notes))
        }
        (listing)
        @for (outcome, listing) in skipped { h2 { "Skipped: " (outcome) } (listing) }
    };
    page(&label(action), &body)
}

fn result(tone: &str, title: &str, note: &Markup) -> Markup {
    html! {
        div.banner.(tone) { h1 { (title) } (note) }
        p { a.button href=(address("/pipeline")) { "Back to the pipeline" } }
    }
}

/// Renders a table of the jobs that an action has affected or skipped. If the jobs cannot be read, it shows only their ids. The
/// action has been committed by then, and an error page would suggest that it had failed.
async fn listing(db: &PgPool, ids: Vec<&str>) -> Markup {
    match (JobList::of_ids(db, &ids).await, pipeline::now(db).await) {
        (Ok(list), Ok(now)) if !list.jobs.is_empty() => job_table(&list.jobs, now),
        _ => html! { @for id in ids { p { code { (id) } } } },
    }
}
