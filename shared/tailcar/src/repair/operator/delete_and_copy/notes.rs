//! Explains the consequences of deleting or copying jobs to the operator, in the same words for the web console and the command
//! line.

use serde_json::Value;

use crate::repair::operator::wire::{Action, Outcome, Report};

/// Advice about the jobs that an action has left alone, by their outcome.
const ADVICE: [(Outcome, &str); 6] = [
    (
        Outcome::Missing,
        "A missing job has already been removed, or never existed. The audit log shows whether someone deleted it. An event that \
         is not dead has no job to copy.",
    ),
    (
        Outcome::NotFinished,
        "Only a finished job can be deleted. Cancel it first. A parent also waits for its copies, and for the undo jobs of its parts.",
    ),
    (Outcome::NotSent, "To delete an unsent integration event, cancel it first."),
    (
        Outcome::Changed,
        "A job that was redriven or enqueued again after the preview, or whose type has moved, needs a new preview.",
    ),
    (
        Outcome::NotCopyable,
        "An integration event, a smoke test job, a parent that has not been released, or a job whose undo job has not finished \
         cannot be copied.",
    ),
    (Outcome::Stale, "The job's window has been corrected, so a copy would never run."),
];

/// Returns the sentences that tell the operator the consequences of the deletion or copy in `report`. `facts` are the details
/// that the action's SQL function has returned, and `has_payload` says whether the request gives a copy a new payload.
pub(super) fn of(report: &Report, facts: &Value, has_payload: bool) -> Vec<String> {
    let mut notes = match (report.action, facts["copy_id"].as_str(), facts["key"].as_str()) {
        (_, Some(id), Some(key)) => vec![format!("The copy is job {id:.12}, with the key {key}.")],
        (_, Some(id), None) => {
            vec![format!("This preview has already been confirmed. Its copy is job {id:.12}.")]
        }
        _ if report.done().is_empty() => vec![],
        (Action::Delete, ..) => of_deletion(report, facts),
        _ => of_copy(facts, has_payload),
    };
    notes.extend(advice(report));
    notes
}

/// Returns the advice about the jobs that the action in `report` has left alone.
pub(crate) fn advice(report: &Report) -> Vec<String> {
    let advice = ADVICE.into_iter().filter(|(outcome, _)| !report.with(*outcome).is_empty());
    advice.map(|(_, advice)| advice.to_owned()).collect()
}

fn of_deletion(report: &Report, facts: &Value) -> Vec<String> {
    let is_preview = report.dry_run;
    let effect = "Deleting is permanent. It frees a job's key or an event's id, so the same work can be enqueued or published \
                  again. A job's failure jobs are included, since they have its payload. Artifacts, logs and the audit log are kept.";
    let count = |name| facts[name].as_u64().filter(|count| *count > 0);
    let parts = count("parts").map(|parts| {
        let verb =
            if is_preview { "are deleted with their parents" } else { "were deleted with their parents" };
        format!("Parts that {verb}, at any depth and with their failure jobs: {parts}.")
    });
    let schedules = count("schedules").map(|schedules| {
        format!("Stored schedules among these: {schedules}. They get no further tick, and the jobs of earlier ticks stay.")
    });
    let verb = if is_preview { "unblocks" } else { "has unblocked" };
    let groups = facts["unblocked"].as_array().into_iter().flatten().filter_map(|pair| {
        let (destination, group) = (pair[0].as_str()?, pair[1].as_str()?);
        Some(format!(
            "This {verb} the ordered group {group} of {destination}: its later jobs run without the dead one."
        ))
    });
    let has_only_schedules = facts["schedules"] == report.done().len();
    let effect = (is_preview && !has_only_schedules).then(|| effect.to_owned());
    effect.into_iter().chain(parts).chain(schedules).chain(groups).collect()
}

fn of_copy(facts: &Value, has_payload: bool) -> Vec<String> {
    let payload = if has_payload { "the given" } else { "the same" };
    let destination = match facts["moved_to"].as_str() {
        Some(name) => {
            format!(
                "The original's destination is no longer declared, so the copy runs in its type's destination, {name}"
            )
        }
        None => "It runs in the same destination".to_owned(),
    };
    let due = facts["run_at"]
        .as_str()
        .map_or("immediately".to_owned(), |time| format!("at the original's time, {time}"));
    let effect = format!(
        "The copy is a new job with a new key and {payload} payload, and is due {due}. It keeps the type, group, attempts and \
         artifact. {destination}."
    );
    let is_in_order = facts["is_in_order"] == true;
    let original = match (facts["state"].as_str().unwrap_or_default(), facts["awaits_operator"] == true) {
        ("succeeded", _) => Some("The original has succeeded, so its work will be done a second time."),
        ("dead", true) if is_in_order => {
            Some("The original blocks its ordered group, including the copy, until you dismiss or delete it.")
        }
        ("dead", true) => Some("The original stays dead until you dismiss or delete it."),
        ("dead" | "cancelled", _) => None,
        _ => Some("The original has not finished, and will also run unless you cancel it."),
    };
    let order = is_in_order.then_some("The copy runs after the jobs that are already in its ordered group.");
    let latest = (facts["is_latest_only"] == true)
        .then_some("Only the latest job in its group runs, and the copy counts as the oldest, so any other waiting job replaces \
                    it.");
    let part = facts["replaces_part_of"].as_str().map(|parent| {
        format!(
            "The copy replaces the original as a part of job {parent:.12}, which waits for the copy instead."
        )
    });
    let steps = facts["steps"].as_u64().map(|steps| {
        if facts["is_undone"] == true {
            format!("The copy starts afresh, and repeats the steps ({steps}) that the original's undo job has taken back.")
        } else {
            format!(
                "The copy starts afresh, so it repeats the original's committed steps ({steps}) and writes their rows a second time. \
                 A redrive would resume at the checkpoint instead, with the same signals."
            )
        }
    });
    [Some(effect.as_str()), steps.as_deref(), part.as_deref(), original, order, latest]
        .into_iter()
        .flatten()
        .map(str::to_owned)
        .collect()
}
