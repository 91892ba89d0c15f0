//! Responses as tables that fit the terminal.

use chrono::{DateTime, Utc};
use comfy_table::{ColumnConstraint, ContentArrangement, LineStyle, Table, TableStyle, Width};
use serde::Deserialize;
use serde_json::{Value, json};
use tailcar::monitor::gauges::COUNT_MAX;
use tailcar::repair::operator::turn::Turn;
use tailcar::repair::operator::wire::{Entry, Report};
use terminal_size::terminal_size;

use crate::jobs::LIMIT_MAX;
use crate::output::is_obeyed;

/// Enough of an id to name its job in a command.
pub const ID_SHOWN: usize = 12;
/// No column is squeezed below this, so that reasons and times stay whole and sentences readable.
const COLUMN_MIN: u16 = 24;
/// The length of the audit log's and the quarantine's lists.
const NEWEST_MAX: usize = 100;
const PADDING: u16 = 2;
const JOB_COLUMNS: [&str; 8] = ["job_id", "job_type", "key", "group", "state", "at", "error", "excerpt"];
const RETRIES: &str = "Some jobs wait for another attempt. `tailcar jobs --state retrying` shows why.";

/// Text from outside without the control characters that a terminal would obey.
pub fn plain(text: &str) -> String {
    text.chars().map(|character| if is_obeyed(character) { ' ' } else { character }).collect()
}

pub fn status(now: &Value) -> String {
    let mut columns =
        vec!["destination", "scheduled", "unfinished", "running", "retrying", "oldest_seconds", "dead"];
    if items(&now["destinations"]).iter().any(|each| each["parked"].as_u64() > Some(0)) {
        columns.insert(5, "parked");
    }
    if items(&now["destinations"]).iter().any(|each| each["lease_ended"].as_u64() > Some(0)) {
        columns.insert(4, "lease_ended");
    }
    let mut parts: Vec<_> = items(&now["problems"]).iter().map(problem).collect();
    if now["problems"].is_null() {
        // A stack of an earlier release has no verdict.
        columns.push("trouble");
    } else if parts.is_empty() {
        let has_retries = items(&now["destinations"]).iter().any(|each| each["retrying"].as_u64() > Some(0));
        parts.push(if has_retries { format!("Healthy\n  {RETRIES}") } else { "Healthy".to_owned() });
    }
    let destinations = items(&now["destinations"]).iter().map(with_caps).collect();
    parts.push(table(&destinations, &columns, "No destination has been used yet."));
    parts.extend(items(&now["destinations"]).iter().filter_map(|each| large_backlog(each, &now["read_at"])));
    parts.join("\n\n")
}

/// What was measured of a backlog that is too large for the table.
fn large_backlog(destination: &Value, read_at: &Value) -> Option<String> {
    let backlog = &destination["backlog"];
    let jobs = backlog["jobs"]
        .as_i64()
        .filter(|jobs| COUNT_MAX <= *jobs.min(&destination["unfinished"].as_i64().unwrap_or(0)))?;
    let is_outdated = backlog["is_outdated"] == true;
    let growth = backlog["growth_per_minute"].as_i64().filter(|_| !is_outdated);
    let growth = growth.map(|growth| format!(", {growth:+} a minute"));
    let part = |field: &str, noun| {
        let part = Some(&backlog[field]).filter(|part| part.is_object())?;
        Some(format!("; {} % in the {noun} {}", part["percent"], cell("name", &part["name"])))
    };
    let facts =
        [growth, part("largest_type", "type"), part("largest_group", "group")].map(Option::unwrap_or_default);
    let (name, at) = (cell("name", &destination["destination"]), cell("at", &backlog["measured_at"]));
    let plus = if backlog["is_capped"] == true { "+" } else { "" };
    let measured = format!("{name} had {jobs}{plus} unfinished jobs at {at}{}.", facts.concat());
    if !is_outdated {
        return Some(measured);
    }
    let time = |value: &Value| value.as_str()?.parse::<DateTime<Utc>>().ok();
    let minutes = (time(read_at)? - time(&backlog["measured_at"])?).num_minutes();
    Some(format!("{measured} That was {minutes} min ago, and no worker or reconciler has measured it since."))
}

pub fn problem(problem: &Value) -> String {
    ["summary", "advice"].map(|name| cell(name, &problem[name])).join("\n  ")
}

/// Marks the counts that mean "this many or more".
fn with_caps(destination: &Value) -> Value {
    let mut marked = destination.clone();
    for count in ["scheduled", "unfinished", "running", "retrying", "parked", "dead"] {
        let examined = if matches!(count, "running" | "retrying" | "parked") { "unfinished" } else { count };
        if destination[examined].as_i64() >= Some(COUNT_MAX) {
            marked[count] = format!("{}+", destination[count]).into();
        }
    }
    marked
}

pub fn causes(causes: &Value) -> String {
    let marked = items(causes).iter().map(with_short_error).map(|mut cause| {
        if cause["is_capped"] == true {
            cause["jobs"] = format!("{}+", cause["jobs"]).into();
        }
        cause
    });
    let columns = ["cause", "destination", "job_type", "reason", "jobs", "last", "error", "advice"];
    table(&marked.collect(), &columns, "No dead jobs.")
}

pub fn workers(found: &Value) -> String {
    let columns = [
        "host",
        "pid",
        "state",
        "service_version",
        "version",
        "destinations",
        "running",
        "started_at",
        "seen_at",
    ];
    let none = "No workers. Lambda functions and workers before 0.1.3 are not listed.";
    let workers = table(&found["workers"], &columns, none);
    if found["more"] == true { format!("{workers}\nMore have gone earlier.") } else { workers }
}

pub fn jobs(found: &Value, if_none: &str) -> String {
    let mut lines = vec![job_list(items(&found["jobs"]), if_none)];
    if found["more"] == true {
        let can_be_longer = items(&found["jobs"]).len() < LIMIT_MAX.into();
        let longer = if can_be_longer { ", or raise --limit" } else { "" };
        lines.push(format!("There are more: narrow the search{longer}."));
    } else if found["partial_backlog"] == true {
        lines.push(
            "There may be more: not all unfinished jobs were examined. A whole key or id finds any job."
                .to_owned(),
        );
    } else if found["partial"] == true && found["searched_back_to"].is_null() {
        lines.push(
            "There may be more: not all jobs were examined. A whole key or id finds any job.".to_owned(),
        );
    }
    if let Some(time) = found["searched_back_to"].as_str().map(plain) {
        let shown = cell("at", &found["searched_back_to"]);
        lines.push(format!(
            "Finished jobs were searched back to {shown}. To go on, use --before {time} or --all."
        ));
    }
    lines.join("\n")
}

fn job_list(jobs: &[Value], if_none: &str) -> String {
    table(&jobs.iter().map(|job| with_short_error(&with_ended_lease(job))).collect(), &JOB_COLUMNS, if_none)
}

/// In a list, a traceback would bury the line that names the cause. `tailcar show` prints it.
fn with_short_error(row: &Value) -> Value {
    let mut short = row.clone();
    if let Some((first, _)) = row["error"].as_str().and_then(|error| error.trim().split_once('\n')) {
        short["error"] = format!("{} …", first.trim_end()).into();
    }
    short
}

fn with_ended_lease(job: &Value) -> Value {
    let mut marked = job.clone();
    if job["lease_ended"] == true {
        marked["state"] = "running, lease ended".into();
    }
    marked
}

/// `pause` is when that of its destination ends.
pub fn job(seen: &Value, pause: Option<&Value>) -> String {
    let seen = &with_ended_lease(seen);
    let (row, state) = (&seen["job"], seen.get("state").unwrap_or(&seen["job"]["status"]));
    let turn = Turn::deserialize(&seen["turn"]).ok();
    let due_at = row.get("ready_at").filter(|due_at| !due_at.is_null()).unwrap_or(&row["next_attempt_at"]);
    let job = json!({
        "id": row["job_id"], "type": row["job_type"], "key": row["job_key"], "destination": row["destination"],
        "group": row["group_name"].as_str().filter(|name| !name.is_empty()), "state": state,
        "waits_for": turn.as_ref().map(Turn::waits_for), "held_by": seen["turn"]["holder"], "next_turn_at": seen["turn"]["until"],
        "waiting_ahead": seen["turn"]["ahead"].as_i64().map(|jobs| format!("{jobs}{}", if jobs >= COUNT_MAX { "+" } else { "" })),
        "destination_resumes_at": pause.filter(|_| row["finished_at"].is_null()),
        "reason": row["dead_reason"], "attempts": row["attempt_count"], "created_at": row["created_at"],
        "due_at": row["finished_at"].is_null().then_some(due_at), "started_at": seen["started_at"],
        "finished_at": row["finished_at"], "ran_ms": row["ran_ms"],
        "error": row["last_error"], "payload": row["payload"],
    });
    let fields: Vec<_> = job.as_object().into_iter().flatten().map(|(field, _)| field.as_str()).collect();
    let failures = table(
        &seen["failures"],
        &["redrive_generation", "attempt", "failed_at", "error"],
        "No failed attempts.",
    );
    format!("{}\n\n{failures}", record(&job, &fields, width()))
}

pub fn quarantine(found: &Value) -> String {
    let columns = ["first_seen_at", "queue", "reason", "detail", "body"];
    table(&found["messages"], &columns, "No quarantined messages.") + &cap(&found["messages"], "messages")
}

/// Marks a list that may have been cut.
fn cap(list: &Value, noun: &str) -> String {
    if items(list).len() < NEWEST_MAX {
        String::new()
    } else {
        format!("\nOnly the newest {NEWEST_MAX} {noun} were read.")
    }
}

/// Without the previews, which changed nothing.
pub fn actions(actions: &Value) -> String {
    let done = items(actions).iter().filter(|action| action["dry_run"] == false).cloned().collect();
    table(&done, &["acted_at", "action", "result", "destination", "job_ids", "who", "why"], "No actions yet.")
        + &cap(actions, "actions and previews")
}

/// The first of the jobs that an action would change, which a stack of 0.1.0 does not describe, and its outcomes.
pub fn preview(report: &Report) -> String {
    with_jobs(report.jobs.as_deref().unwrap_or_default(), report.done().len(), &outcomes(report))
}

/// A preview of `wanted` jobs, of which the first are `described`.
pub fn with_jobs(described: &[Value], wanted: usize, outcomes: &str) -> String {
    let jobs = job_list(described, "");
    let jobs = match described.len() {
        0 => jobs,
        shown if shown < wanted => format!("{jobs}\nand {} more\n\n", wanted - shown),
        _ => format!("{jobs}\n\n"),
    };
    format!("{jobs}This would be the result:\n{outcomes}")
}

/// How many jobs were changed, and which were left alone.
pub fn outcomes(report: &Report) -> String {
    format!("{} {}\n{}", report.done().len(), report.action.done(), left_alone(report)).trim_end().to_owned()
}

/// A line for each job that an action did not change, with the reason.
pub fn left_alone(report: &Report) -> String {
    let lines = report.left_alone().flat_map(|(outcome, entries)| {
        entries.iter().map(move |entry| {
            let state = match entry {
                Entry::InState { state, .. } => format!(" ({})", plain(state)),
                Entry::InStatus { status, .. } if status == "SUCCEEDED" => " (succeeded)".to_owned(),
                // A status does not tell which of the unfinished states it is.
                Entry::InStatus { .. } => " (unfinished)".to_owned(),
                _ => String::new(),
            };
            format!(
                "{}: {}{state}",
                cell("job_id", &entry.name().into()),
                outcome.to_string().replace('_', " ")
            )
        })
    });
    lines.collect::<Vec<_>>().join("\n")
}

pub fn cell(field: &str, value: &Value) -> String {
    let is_time = matches!(field, "at" | "last" | "until") || field.ends_with("_at");
    match value {
        Value::Null => String::new(),
        Value::String(id) if field == "job_id" => plain(id).chars().take(ID_SHOWN).collect(),
        Value::String(text) => match text.parse::<DateTime<Utc>>() {
            Ok(time) if is_time => time.format("%F %TZ").to_string(),
            _ => plain(text),
        },
        Value::Array(ids) if field == "job_ids" => {
            ids.iter().map(|id| cell("job_id", id)).collect::<Vec<_>>().join(" ")
        }
        Value::Object(counts) if field == "result" => {
            counts.iter().map(|(outcome, count)| format!("{count} {outcome}")).collect::<Vec<_>>().join(", ")
        }
        Value::Object(concurrency) if field == "destinations" => plain(
            &concurrency.iter().map(|(name, jobs)| format!("{name}={jobs}")).collect::<Vec<_>>().join(" "),
        ),
        other => plain(&other.to_string()),
    }
}

fn heading(field: &str) -> String {
    // An action's list has only a few of its jobs.
    if field == "job_ids" { "first jobs".to_owned() } else { field.replace('_', " ") }
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn width() -> u16 {
    terminal_size().map_or(u16::MAX, |(width, _)| width.0)
}

fn table(rows: &Value, columns: &[&str], if_empty: &str) -> String {
    if items(rows).is_empty() { if_empty.to_owned() } else { fitted(items(rows), columns, width()) }
}

/// One row for each object, with those of its fields that any has. Where they do not fit side by side, one block.
fn fitted(rows: &[Value], columns: &[&str], width: u16) -> String {
    let columns: Vec<_> =
        columns.iter().copied().filter(|column| rows.iter().any(|row| !row[column].is_null())).collect();
    let mut table = Table::new();
    table
        .load_style(TableStyle::new().header_separator(LineStyle::none().fill('─')))
        .set_header(columns.iter().map(|column| heading(column)))
        .add_rows(rows.iter().map(|row| columns.iter().map(|column| cell(column, &row[column]))));
    let least: Vec<_> =
        table.column_max_content_widths().into_iter().map(|most| most.min(COLUMN_MIN) + PADDING).collect();
    if least.iter().sum::<u16>() > width {
        return rows.iter().map(|row| record(row, &columns, width)).collect::<Vec<_>>().join("\n\n");
    }
    table
        .set_constraints(least.into_iter().map(|least| ColumnConstraint::LowerBoundary(Width::Fixed(least))));
    table.set_content_arrangement(ContentArrangement::Dynamic).set_width(width).trim_fmt()
}

fn record(row: &Value, fields: &[&str], width: u16) -> String {
    let fields = fields.iter().filter(|field| !row[field].is_null());
    Table::new()
        .load_style(TableStyle::new())
        .add_rows(fields.map(|field| [heading(field), cell(field, &row[field])]))
        .set_content_arrangement(ContentArrangement::Dynamic)
        .set_width(width)
        .trim_fmt()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn preview_shows_the_jobs_that_are_described_and_counts_the_others() {
        let report = json!({ "action": "cancel", "action_id": 1, "dry_run": true, "result": { "cancelled": ["a1", "b2", "c3"] } });
        let mut report: Report = serde_json::from_value(report).unwrap();
        assert_eq!(preview(&report), "This would be the result:\n3 cancelled");

        report.jobs = Some(vec![json!({ "job_id": "a1", "key": "user:17" })]);
        let shown = preview(&report);

        assert!(["user:17", "and 2 more", "3 cancelled"].iter().all(|part| shown.contains(part)), "{shown}");
    }

    #[test]
    fn healthy_status_points_at_retrying_jobs() {
        for retrying in [0, 1] {
            let shown = status(&json!({ "problems": [], "destinations": [{ "retrying": retrying }] }));

            assert!(shown.starts_with("Healthy\n"), "{shown}");
            assert_eq!(shown.contains(RETRIES), retrying > 0);
        }
    }

    #[test]
    fn search_shows_its_excerpts_and_advises_a_higher_limit_only_if_that_helps() {
        for more in [false, true] {
            let shown = jobs(&json!({ "jobs": [{ "excerpt": "nada@" }], "more": more, "partial": true }), "");

            assert!(shown.contains("nada@") && shown.contains("more: "), "{shown}");
            assert_eq!(shown.contains("--limit"), more);
        }
    }

    #[test]
    fn lists_have_the_first_line_of_an_error_and_the_job_has_all_of_it() {
        let error = "\nOSError\r\nTraceback";
        let rows = json!([{ "error": error }]);

        for list in [causes(&rows), jobs(&json!({ "jobs": rows }), ""), with_jobs(items(&rows), 1, "")] {
            assert!(list.contains("OSError …") && !list.contains("Traceback"), "{list}");
        }
        assert!(job(&json!({ "job": { "last_error": error } }), None).contains("Traceback"));
    }

    #[test]
    fn counts_that_stopped_at_their_limit_have_a_plus() {
        let mail = json!({ "destination": "mail", "scheduled": 1999, "unfinished": 2000, "running": 4, "retrying": 0, "dead": 7 });

        let marked = with_caps(&mail);

        let counts = ["scheduled", "unfinished", "running", "dead"].map(|count| cell(count, &marked[count]));
        assert_eq!(counts, ["1999", "2000+", "4+", "7"]);
    }

    #[test]
    fn job_is_shown_with_its_whole_id_and_its_exact_payload() {
        let (id, payload) = ("7".repeat(64), r#"{"a": 1e400}"#);
        let json = format!(r#"{{"job": {{"job_id": "{id}", "payload": {payload}}}}}"#);

        let shown = job(&tailcar::repair::operator::inspect::with_payload_as_text(&json).unwrap(), None);

        // A narrow terminal breaks lines.
        let shown: String = shown.split_whitespace().collect();
        assert!(shown.contains(&id) && shown.contains(r#"{"a":1e400}"#), "{shown}");
    }

    #[test]
    fn table_fits_any_terminal_without_breaking_a_reason_or_passing_on_an_escape() {
        let row = json!({ "cause": "5f1c0e9a77d2b3c4", "reason": "ATTEMPTS_EXHAUSTED", "last": "2026-03-02T15:10:00.123+01:00",
                          "error": "the mail server \u{1b}[2J \u{202e}refused ".repeat(9), "advice": "Remove the cause, then redrive." });
        for width in 40..=200 {
            let shown =
                fitted(std::slice::from_ref(&row), &["cause", "reason", "last", "error", "advice"], width);

            assert!(shown.lines().all(|line| line.chars().count() <= width.into()), "{width}\n{shown}");
            for whole in ["5f1c0e9a77d2b3c4", "ATTEMPTS_EXHAUSTED", "2026-03-02 14:10:00Z"] {
                assert!(shown.contains(whole), "{width}\n{shown}");
            }
            assert!(!shown.contains(['\u{1b}', '\u{202e}']));
        }
    }
}
