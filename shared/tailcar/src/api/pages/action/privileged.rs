//! The pages of a deletion or a copy: the copy's payload, the preview, and the result.

use maud::{Markup, html};
use sqlx::PgPool;

use super::{listing, result};
use crate::api::format::{label, outcome, plural};
use crate::api::page;
use crate::api::page::address;
use crate::api::pages::pieces::{confirmation, job_link};
use crate::repair::operator::inspect::{beginning, indented};
use crate::repair::operator::privileged::{Action, Report};

/// The longest payload that is indented for editing. Indentation could make a longer one too large for the form's request.
const INDENTED_BYTES_MAX: usize = 8_192;

/// Formats a stored payload for editing.
pub fn readable(payload: &str) -> String {
    if payload.len() <= INDENTED_BYTES_MAX { indented(payload) } else { payload.to_owned() }
}

/// Renders the form for a copy's payload. `error` says why the last payload was refused.
pub fn editor(job_id: &str, payload: &str, error: Option<&str>) -> Markup {
    let body = html! {
        h1 { "Copy job " (job_link(job_id)) }
        @if let Some(error) = error { p.banner.bad role="alert" { (error) } }
        form.card method="post" action=(address("/pipeline/actions")) {
            input type="hidden" name="job_id" value=(job_id);
            label.field {
                span { "Payload " small { "for the copy; the original is not changed" } }
                textarea name="payload" rows="16" required spellcheck="false" { (payload) }
            }
            button.primary name="action" value="copy" { "Preview" }
        }
    };
    page("Copy", &body)
}

pub async fn preview(db: &PgPool, report: &Report, payload: Option<&str>) -> Markup {
    page(&label(report.action.as_str()), &of_report(db, report, payload).await)
}

pub(super) async fn of_report(db: &PgPool, report: &Report, payload: Option<&str>) -> Markup {
    let (action, done) = (report.action.as_str(), report.action.done());
    let jobs = plural(report.done().len(), "job");
    let command = format!("{} {jobs}", label(action));
    let notes = html! { @for note in &report.notes { p.text { (note) } } };
    let mut skipped = Vec::new();
    for (name, job_ids) in report.left_alone() {
        skipped.push((outcome(name), listing(db, job_ids.iter().map(String::as_str).collect()).await));
    }
    let shown = match (report.action, report.dry_run) {
        (_, true) => report.done(),
        (Action::Copy, false) => report.with("created"),
        (Action::Delete, false) => &[],
    };
    let listing = listing(db, shown.iter().map(String::as_str).collect()).await;
    html! {
        @if report.done().is_empty() {
            (result("info", &format!("No jobs {done}"), &notes))
        } @else if report.dry_run {
            h1 { (command) "?" }
            (confirmation(action, &command, &html! {
                p { "Nothing has happened yet." }
                (notes)
                @if let Some(payload) = payload { pre { (beginning(payload)) } input type="hidden" name="payload" value=(payload); }
                input type="hidden" name="preview" value=(report.action_id);
            }))
        } @else {
            (result("good", &format!("{jobs} {done}"), &notes))
        }
        (listing)
        @for (outcome, listing) in skipped { h2 { "Skipped: " (outcome) } (listing) }
    }
}
