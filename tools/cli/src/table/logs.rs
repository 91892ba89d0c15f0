//! The audit log and the quarantine, of which the API lists only the newest entries.

use serde_json::Value;

use super::layout::{items, table};

/// The length of the audit log's and the quarantine's lists.
const NEWEST_MAX: usize = 100;

/// Without the previews, which changed nothing.
pub fn actions(actions: &Value) -> String {
    let done = items(actions).iter().filter(|action| action["dry_run"] == false).cloned().collect();
    table(&done, &["acted_at", "action", "result", "destination", "job_ids", "who", "why"], "No actions yet.")
        + &cap(actions, "actions and previews")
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
