//! The list of jobs, with a tab for each state.

use std::collections::BTreeSet;

use axum::extract::State;
use maud::{Markup, html};
use sqlx::PgPool;

use super::parts::{action_buttons, actions_for, job_table, live};
use crate::api::filter::{Filter, LIMIT_MAX};
use crate::api::format::{at_least, label, number};
use crate::api::jobs::JobList;
use crate::api::page::address;
use crate::api::scan::{SCAN_MAX, SEARCHED_MAX};
use crate::api::state::{BY_URGENCY, Counts, is_history};
use crate::api::{Problem, pipeline};
use crate::job::JobState;
use crate::monitor::gauges;

pub async fn show(State(db): State<PgPool>, filter: Filter) -> Result<Markup, Problem> {
    let counts = Counts::read(&db).await?;
    let list = JobList::read(&db, &filter, &counts).await?;
    let lanes = gauges::lanes(&db).await?;
    let now = pipeline::now(&db).await?;
    let mut destinations = counts.destinations();
    destinations
        .extend(lanes.iter().map(|lane| lane.destination.as_str()).chain(filter.destination.as_deref()));
    let body = html! {
        h1 { "Jobs" }
        (tabs(&filter, &counts))
        div.row.spread { (form(&filter, &destinations)) (actions(&filter, &list)) }
        @if list.jobs.is_empty() { (nothing_found(&filter)) } @else { (job_table(&list.jobs, now)) }
        (rest(&filter, &list))
    };
    Ok(live("Jobs", now, &body))
}

fn tabs(filter: &Filter, counts: &Counts) -> Markup {
    let is_counted = filter.text().is_none() && filter.job_type.is_none() && filter.group.is_none();
    html! {
        nav aria-label="States" {
            @for state in [None].into_iter().chain(BY_URGENCY.map(Some)) {
                @let link = Filter { state, limit: None, ..filter.clone() }.link();
                a href=(address(&link)) aria-current=[(state == filter.state).then_some("true")] {
                    (label(state.map_or("all", JobState::as_str)))
                    @if let Some(state) = state.filter(|state| !is_history(*state) && is_counted) {
                        @let (jobs, is_capped) = counts.of(state, filter.destination.as_deref());
                        " " span.badge.bad[state == JobState::Dead && jobs > 0] { (at_least(jobs, is_capped)) }
                    }
                }
            }
        }
    }
}

fn form(filter: &Filter, destinations: &BTreeSet<&str>) -> Markup {
    html! {
        form #filter .row action=(address("/pipeline/jobs")) {
            @if let Some(state) = filter.state { input type="hidden" name="state" value=(state.as_str()); }
            input type="search" name="contains" value=[filter.text()] aria-label="Key, id or text" placeholder="Key, id or text";
            input name="job_type" value=[&filter.job_type] aria-label="Type" placeholder="Type";
            @if let Some(group) = &filter.group { input name="group" value=(group) aria-label="Group" placeholder="Group"; }
            select name="destination" aria-label="Destination" {
                option value="" { "All destinations" }
                @for name in destinations {
                    option value=(name) selected[filter.destination.as_deref() == Some(name)] { (name) }
                }
            }
            button { "Filter" }
        }
    }
}

/// The operator's filter knows neither searches nor running jobs, so these lists name their jobs.
fn actions(filter: &Filter, list: &JobList) -> Markup {
    if filter.state.is_none() && filter.group.is_some() && !list.jobs.is_empty() {
        return html! { small { "Choose a state to act on its jobs." } };
    }
    let Some(state) = filter.state.filter(|state| !is_history(*state) && !list.jobs.is_empty()) else {
        return html! {};
    };
    let (scope, fields): (_, Vec<_>) = if filter.text().is_some() || state == JobState::Running {
        let scope = if list.more { "Only the listed jobs, though more match:" } else { "The listed jobs:" };
        (scope, list.jobs.iter().map(|job| ("job_id", job.job_id.as_str())).collect())
    } else {
        let names =
            [("destination", &filter.destination), ("job_type", &filter.job_type), ("group", &filter.group)];
        let given = names.into_iter().filter_map(|(field, name)| Some((field, name.as_deref()?)));
        ("All that match:", given.chain([("state", state.as_str())]).collect())
    };
    html! { div.row { small { (scope) } (action_buttons(actions_for(state), &fields)) } }
}

fn nothing_found(filter: &Filter) -> Markup {
    html! {
        p.empty {
            "Found no " @if let Some(state) = filter.state { (state.as_str()) " " } "jobs"
            @if let Some(name) = &filter.job_type { " of the type " (name) }
            @if let Some(name) = &filter.group { " of the group " (name) }
            @if let Some(name) = &filter.destination { " in " (name) }
            @if let Some(text) = &filter.search { " whose key or id begins with " code { (text) } }
            @if let Some(text) = &filter.contains { " with " code { (text) } }
            "."
        }
    }
}

/// Says what the list leaves out.
fn rest(filter: &Filter, list: &JobList) -> Markup {
    let longer = Filter { limit: Some((filter.limit() * 5).min(LIMIT_MAX)), ..filter.clone() };
    let candidates = match (&filter.search, filter.state) {
        (Some(_), _) => "first matches of the search",
        (None, Some(state)) if is_history(state) => "jobs that ended last",
        (None, Some(_)) => "oldest unfinished jobs of each destination",
        (None, None) => "first candidates for each state",
    };
    html! {
        @if list.more && filter.limit() < LIMIT_MAX { p { a.button href=(address(&longer.link())) { "Show more" } } }
        @else if list.more { p.quiet { "There are more. Search by key or id to find any job." } }
        @if filter.contains.is_some() && (list.partial || !list.more) {
            p.quiet {
                "The beginning of a key or id finds any job. Keys, last errors and payloads of up to 2 kB were searched in "
                @if list.partial {
                    "only the " (number(SEARCHED_MAX.into())) " jobs that ended last, and up to " (number(SCAN_MAX.into())) " of each other list."
                } @else { "all jobs." }
            }
        } @else if list.partial && filter.group.is_some() {
            p.quiet { "Those that wait for their turn are found in any backlog. Of other long lists, only the beginning was examined." }
        } @else if list.partial {
            p.quiet { "Only the " (number(SCAN_MAX.into())) " " (candidates) " were examined. A whole key or id finds any job." }
        }
    }
}
