//! The job types that pipelines have declared, with their schedules.

use axum::extract::State;
use chrono::{DateTime, Utc};
use maud::{Markup, html};
use sqlx::PgPool;

use super::parts::{absolute, live, relative};
use crate::api::filter::Filter;
use crate::api::format::duration;
use crate::api::page::{address, keyed_table};
use crate::api::{Problem, pipeline};
use crate::database::job_types::{self, Known};

pub async fn show(State(db): State<PgPool>) -> Result<Markup, Problem> {
    let (types, now) = (job_types::all(&db).await?, pipeline::now(&db).await?);
    let rows = types.iter().map(|known| (Some(format!("type-{}", known.job_type)), cells(known, now)));
    let body = html! {
        h1 { "Job types" }
        @if types.is_empty() { p.empty { "No job types yet. A Pipeline declares its own when it is deployed or started." } }
        @else { (keyed_table(["Type", "Destination", "Attempts", "Longest backoff", "Expires after", "Schedules"], rows)) }
    };
    Ok(live("Job types", now, &body))
}

fn cells(known: &Known, now: DateTime<Utc>) -> [Markup; 6] {
    let jobs = Filter { job_type: Some(known.job_type.clone()), ..Filter::default() }.link();
    [
        html! {
            a.text href=(address(&jobs)) { (known.job_type) }
            @if !known.is_running { " " span.badge.quiet title="No code that runs now has declared it" { "not running" } }
        },
        html! { (known.destination) },
        html! { (known.max_attempts) },
        html! { (duration(known.backoff_cap_seconds.unsigned_abs())) },
        html! { @if let Some(seconds) = known.max_age_seconds { (duration(seconds.unsigned_abs())) } @else { "never" } },
        html! {
            @if known.schedules.is_empty() { "none" }
            @for schedule in &known.schedules {
                div {
                    code { (schedule.trim_start_matches("CRON_TZ=UTC ")) }
                    @if let Some(tick) = next_tick(schedule, now).filter(|_| known.is_running) {
                        br; small { "next " (relative(tick, now)) ", at " (absolute(tick)) }
                    }
                }
            }
        },
    ]
}

#[cfg(feature = "worker")]
fn next_tick(schedule: &str, now: DateTime<Utc>) -> Option<DateTime<Utc>> {
    schedule.parse::<crate::periodic::Schedule>().ok()?.next_after(now)
}

/// A build without pipelines cannot read a schedule.
#[cfg(not(feature = "worker"))]
fn next_tick(_: &str, _: DateTime<Utc>) -> Option<DateTime<Utc>> {
    None
}
