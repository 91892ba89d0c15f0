//! The first page: the verdict, each destination, and the retrying and the dead jobs by cause.

use axum::extract::{Query, State};
use chrono::{DateTime, Utc};
use maud::{Markup, html};
use sqlx::PgPool;

use super::chart::Chart;
use super::parts::{live, relative};
use super::period::Choice;
use crate::api::Problem;
use crate::api::backlog::Backlog;
use crate::api::destination::Destination;
use crate::api::filter::{Filter, type_link};
use crate::api::format::{at_least, duration, label, number, plural};
use crate::api::page::address;
use crate::api::page::keyed_table;
use crate::api::pipeline::Pipeline;
use crate::api::state::is_capped;
use crate::api::verdict::{Finding, RECENT, Severity};
use crate::job::JobState;
use crate::monitor::throughput;

/// Errors that quote their input make a cause of each job.
const CAUSES_MAX: usize = 20;

pub async fn show(State(db): State<PgPool>, Query(choice): Query<Choice>) -> Result<Markup, Problem> {
    let period = choice.up_to_a_day()?;
    let pipeline = Pipeline::read(&db).await?;
    let now = pipeline.read_at;
    let minutes = throughput::since(&db, now - period.length()).await?;
    let title = match pipeline.problems.len() {
        0 => "Healthy".to_owned(),
        count => plural(count, "problem"),
    };
    let body = html! {
        (verdict(&title, &pipeline))
        div.row.spread {
            h2 { "Destinations" }
            @if !pipeline.destinations.is_empty() { (period.links("/pipeline?")) }
        }
        @if pipeline.destinations.is_empty() {
            p.empty { "No destinations yet. They appear when the pipeline runs or a job is enqueued." }
        }
        div.cards {
            @for each in &pipeline.destinations {
                (card(each, &pipeline, &Chart::of_destination(&minutes, &each.destination, now, period)))
            }
        }
        @if !pipeline.retrying.is_empty() { h2 #retrying { "Retrying jobs" } (retrying(&pipeline)) }
        @if pipeline.destinations.iter().any(|each| each.retrying > 0 && is_capped(each.unfinished)) {
            p.quiet { "In a large backlog, only the oldest jobs are examined for their errors." }
        }
        h2 #dead { "Dead jobs" }
        (causes(&pipeline))
    };
    Ok(live(&title, now, &body))
}

fn tone(finding: Option<&Finding>) -> &'static str {
    match finding.map(|finding| finding.severity) {
        Some(Severity::Error) => "bad",
        Some(Severity::Warning) => "warn",
        None => "good",
    }
}

fn verdict(title: &str, pipeline: &Pipeline) -> Markup {
    let succeeded: u64 = pipeline.destinations.iter().map(|each| each.recently_succeeded).sum();
    html! {
        section #verdict .banner.(tone(pipeline.problems.first())) {
            h1 { (title) }
            @if pipeline.problems.is_empty() {
                p {
                    "No job is dead or stuck, no type is failing, and no destination is paused."
                    @if succeeded > 0 { " In the last " (RECENT.num_minutes()) " minutes, " (number(succeeded)) " succeeded." }
                    @if !pipeline.retrying.is_empty() { " Some jobs " a href="#retrying" { "wait for another attempt" } "." }
                }
            } @else {
                ul {
                    @for problem in &pipeline.problems {
                        li id=(problem_id(problem)) {
                            strong {
                                @if let Some(link) = &problem.link { a href=(address(link)) { (problem.summary) } } @else { (problem.summary) }
                            }
                            div.text { (problem.advice) }
                        }
                    }
                }
            }
        }
    }
}

/// A refresh recognises a problem by this, although its numbers change.
fn problem_id(problem: &Finding) -> String {
    let of_type = problem.job_type.as_ref().map(|job_type| format!("-{job_type}")).unwrap_or_default();
    format!("{}-{}{of_type}", problem.kind, problem.destination.as_deref().unwrap_or_default())
}

fn card(each: &Destination, pipeline: &Pipeline, chart: &Chart) -> Markup {
    let name = &each.destination;
    let mut problems: Vec<_> =
        pipeline.problems.iter().filter(|problem| problem.destination.as_ref() == Some(name)).collect();
    problems.dedup_by_key(|problem| problem.kind);
    let action = if each.paused_until.is_some() { "resume" } else { "pause" };
    html! {
        section.card id={ "destination-" (name) } aria-label=(name) {
            div.row.spread {
                div.row {
                    h3 { a href=(address(&Filter::of(name, None).link())) { (name) } }
                    @if problems.is_empty() { span.badge.good { "healthy" } }
                    @for problem in problems { span.badge.(tone(Some(problem))) { (problem.kind.replace('_', " ")) } }
                }
                form action={ (address("/pipeline/")) (action) } { button.(action) name="destination" value=(name) { (label(action)) "…" } }
            }
            (counts(each))
            (backlog(each, pipeline.read_at))
            (chart)
        }
    }
}

fn counts(each: &Destination) -> Markup {
    let list = |state| Filter::of(&each.destination, Some(state)).link();
    let count = |count| at_least(count, is_capped(count));
    // Integration events have no jobs.
    let backlog = if each.unfinished > 0 { each.unfinished } else { each.unsent };
    let measured = each.large_backlog().filter(|measured| !measured.is_outdated);
    let queued = each.unfinished - each.running - each.retrying;
    html! {
        dl.stats {
            div { dt { "Backlog" } dd { (measured.map_or_else(|| count(backlog), Backlog::size)) } }
            div { dt { "Oldest" } dd { @if backlog > 0 { (duration(each.oldest_seconds)) } @else { "–" } } }
            div { dt { "Scheduled" } dd { a href=(address(&list(JobState::Scheduled))) { (count(each.scheduled)) } } }
            div { dt { "Dead" } dd.bad[each.dead > 0] { a href=(address(&list(JobState::Dead))) { (count(each.dead)) } } }
        }
        small.row {
            @for (state, jobs) in [(JobState::Queued, queued), (JobState::Running, each.live()), (JobState::Retrying, each.retrying)] {
                a.quiet href=(address(&list(state))) { (at_least(jobs, is_capped(each.unfinished))) " " (state.as_str()) }
            }
            @if each.lease_ended > 0 { a.warn href=(address(&list(JobState::Running))) { (number(each.lease_ended)) " with an ended lease" } }
            @if each.parked > 0 { a.quiet href=(address("/pipeline/groups")) { (count(each.parked)) " of them waiting for their turn" } }
            @if each.unsent > 0 { span { (count(each.unsent)) " in the outbox" } }
        }
    }
}

/// What the reconciler has found out about a backlog that is too large to count, or that is draining.
fn backlog(each: &Destination, now: DateTime<Utc>) -> Markup {
    let draining = each.backlog.as_ref().filter(|backlog| backlog.drains_in().is_some());
    html! {
        @if let Some(backlog) = each.large_backlog().or(draining) {
            p { small.text {
                @if backlog.is_outdated {
                    "The backlog had " (backlog.size()) " jobs " (relative(backlog.measured_at, now))
                    ". No worker or reconciler has measured it since"
                } @else {
                    "The backlog was measured " (relative(backlog.measured_at, now))
                }
                @if let Some(pace) = backlog.pace() { ". It is " (pace) }
                ". " (backlog.composition().unwrap_or_default())
            } }
        }
    }
}

fn retrying(pipeline: &Pipeline) -> Markup {
    let rows = pipeline.retrying.iter().take(CAUSES_MAX).map(|cause| {
        let list = Filter::of(&cause.destination, Some(JobState::Retrying));
        let list = Filter { job_type: Some(cause.job_type.clone()), ..list }.link();
        let destination = pipeline.destinations.iter().find(|each| each.destination == cause.destination);
        let is_partial = destination.is_some_and(|each| is_capped(each.unfinished));
        let paused_until = destination.and_then(|each| each.paused_until);
        let cells = [
            html! { a.text href=(address(&list)) { (cause.job_type) } },
            html! { (cause.destination) },
            html! { (at_least(cause.jobs.unsigned_abs(), is_partial)) },
            html! {
                @if paused_until > cause.next_attempt_at { "after the pause" }
                @else if let Some(at) = cause.next_attempt_at { @if at < pipeline.read_at { "was due " } (relative(at, pipeline.read_at)) }
                @else { a href=(address("/pipeline/groups")) { "when a limit allows" } }
            },
            html! { @if let Some(error) = &cause.error { code.clamp { (error) } } },
        ];
        (Some(format!("retrying-{}-{}", cause.cause, cause.job_type)), cells)
    });
    html! {
        (keyed_table(["Type", "Destination", "Jobs", "Next attempt", "Error"], rows))
        @if pipeline.retrying.len() > CAUSES_MAX {
            p.quiet { "These are the " (CAUSES_MAX) " largest of " (pipeline.retrying.len()) " causes." }
        }
    }
}

fn causes(pipeline: &Pipeline) -> Markup {
    let rows = pipeline.causes.iter().take(CAUSES_MAX).map(|cause| {
        let cells = [
            html! { a href=(address(&cause.link())) { (cause.reason) } },
            html! { @if let Some(name) = &cause.job_type { a.text href=(address(&type_link(name))) { (name) } } @else { "several" } },
            html! { (cause.destination) },
            html! { (at_least(cause.jobs, cause.is_capped)) },
            relative(cause.last, pipeline.read_at),
            html! { @if let Some(error) = &cause.error { code.clamp { (error) } } },
        ];
        (Some(format!("cause-{}", cause.cause)), cells)
    });
    html! {
        @if pipeline.causes.is_empty() { p.empty { "No dead jobs." } }
        @else { (keyed_table(["Reason", "Type", "Destination", "Jobs", "Latest", "Error"], rows)) }
        @if pipeline.causes.len() > CAUSES_MAX {
            p.quiet {
                "These are the " (CAUSES_MAX) " largest of " (pipeline.causes.len()) " causes. "
                a href=(address("/pipeline/jobs?state=dead")) { "All dead jobs" }
            }
        }
    }
}
