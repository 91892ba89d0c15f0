//! Formats the reports of actions: what an action would change, and what it has changed.

use serde_json::Value;
use tailcar::repair::operator::wire::{Entry, Report};

use super::jobs::job_list;
use super::layout::{cell, plain};

/// Formats a preview: the first few jobs that the action would change, and its outcomes.
pub fn preview(report: &Report) -> String {
    with_jobs(report.jobs.as_deref().unwrap_or_default(), report.done().len(), &outcomes(report))
}

/// Formats the preview of an action on `wanted` jobs. Only the first few of those are listed, which are given in `described`.
pub(super) fn with_jobs(described: &[Value], wanted: usize, outcomes: &str) -> String {
    let jobs = job_list(described, "");
    let jobs = match described.len() {
        0 => jobs,
        shown if shown < wanted => format!("{jobs}\nand {} more\n\n", wanted - shown),
        _ => format!("{jobs}\n\n"),
    };
    format!("{jobs}Expected result:\n{outcomes}")
}

/// Says how many jobs were changed, and lists those that were left unchanged.
pub fn outcomes(report: &Report) -> String {
    format!("{} {}\n{}", report.done().len(), report.action.done(), details(report)).trim_end().to_owned()
}

/// Returns a line for each job that an action did not change, and for each note of its report.
pub fn details(report: &Report) -> String {
    let notes = report.notes.iter().flatten().map(|note| plain(note));
    let lines = std::iter::once(left_alone(report)).chain(notes).filter(|line| !line.is_empty());
    lines.collect::<Vec<_>>().join("\n")
}

/// Returns a line for each job that an action did not change, with the reason.
pub fn left_alone(report: &Report) -> String {
    let lines = report.left_alone().flat_map(|(outcome, entries)| {
        entries.iter().map(move |entry| {
            let state = match entry {
                Entry::InState { state, .. } => format!(" ({})", plain(state)),
                Entry::InStatus { status, .. } if status == "SUCCEEDED" => " (succeeded)".to_owned(),
                // The row's status alone does not tell whether the job is scheduled, queued or retrying.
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn preview_shows_the_jobs_that_are_described_and_counts_the_others() {
        let report = json!({ "action": "cancel", "action_id": 1, "dry_run": true, "result": { "cancelled": ["a1", "b2", "c3"] } });
        let mut report: Report = serde_json::from_value(report).unwrap();
        assert_eq!(preview(&report), "Expected result:\n3 cancelled");

        report.jobs = Some(vec![json!({ "job_id": "a1", "key": "user:17" })]);
        let shown = preview(&report);

        assert!(["user:17", "and 2 more", "3 cancelled"].iter().all(|part| shown.contains(part)), "{shown}");
    }
}
