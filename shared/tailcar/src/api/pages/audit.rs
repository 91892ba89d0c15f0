//! The page of the audit log, with the last actions of operators.

use axum::extract::State;
use maud::{Markup, html};
use sqlx::PgPool;

use super::parts::{absolute, live};
use crate::api::audit::{self, Action};
use crate::api::format::{caller, label};
use crate::api::page::address;
use crate::api::pipeline;
use crate::api::{Problem, table};

pub async fn show(State(db): State<PgPool>) -> Result<Markup, Problem> {
    let actions = audit::actions(&db).await?;
    let body = html! {
        h1 { "Audit log" }
        p.quiet { "The last 100 operator actions (each with its first three jobs) and changes to limits or retention." }
        @if actions.is_empty() { p.empty { "No actions yet." } }
        @else { (table(["When", "Action", "Result", "Who", "Reason"], actions.iter().map(row))) }
    };
    Ok(live("Audit log", pipeline::now(&db).await?, &body))
}

fn row(action: &Action) -> [Markup; 5] {
    let outcomes = action.result.as_object().into_iter().flatten();
    let outcomes: Vec<_> =
        outcomes.map(|(outcome, count)| format!("{count} {}", outcome.replace('_', " "))).collect();
    [
        absolute(action.acted_at),
        html! {
            (label(&action.action))
            @if let Some(name) = &action.destination { " " code { (name) } }
            @if action.dry_run { " " span.badge { "preview" } }
        },
        html! {
            @if action.dry_run || outcomes.is_empty() { span.quiet { "no change" } } @else {
                span {
                    (outcomes.join(", "))
                    @for id in &action.job_ids { " " a href={ (address("/pipeline/jobs/")) (id) } { code { (format!("{id:.12}")) } } }
                }
            }
        },
        html! { span.text title=(action.who) { (caller(&action.who)) } },
        html! { @if !action.dry_run { span.text { (action.why) } } },
    ]
}
