//! Formats a list of schedules.

use serde_json::Value;

use super::layout::{items, table};

const COLUMNS: [&str; 9] =
    ["job_type", "key", "cron", "zone", "next_tick", "last_tick", "last_state", "job_id", "error"];

pub fn schedules(found: &Value) -> String {
    let rows = items(&found["schedules"]).iter().map(|schedule| {
        let mut row = schedule.clone();
        row["job_id"] = schedule["last_job_id"].clone();
        if schedule["key"].is_null() {
            row["key"] = "(declared in code)".into();
        }
        if schedule["error"].is_null() {
            row["error"] =
                schedule["last_error"].as_str().and_then(|error| error.trim().lines().next()).into();
        }
        row
    });
    let more =
        if found["more"] == true { "\nMore schedules match: narrow the search, or add --all." } else { "" };
    table(&rows.collect(), &COLUMNS, "No matching schedules.") + more
}
