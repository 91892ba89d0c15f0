//! Formats a single integration event, and a list of them.

use serde_json::Value;

use super::jobs::shortened;
use super::layout::{ID_SHOWN, items, record, table, width};

const COLUMNS: [&str; 8] =
    ["event_id", "destination", "key", "ordering_key", "state", "created_at", "error", "body"];
/// How many characters of a body a row shows, so that it fits on one line.
const BODY_SHOWN: usize = 40;

pub fn events(found: &Value) -> String {
    let rows = items(&found["events"]).iter().map(|event| {
        let mut row = event.clone();
        row["event_id"] = event["event_id"].as_str().map(|id| format!("{id:.ID_SHOWN$}")).into();
        if let Some(body) = event["body"].as_str().filter(|body| body.chars().count() > BODY_SHOWN) {
            row["body"] = format!("{body:.BODY_SHOWN$}…").into();
        }
        row
    });
    let mut lines = vec![table(&rows.collect(), &COLUMNS, "No matching events.")];
    if found["more"] == true {
        lines.push("More events match: narrow the search, or add --all.".to_owned());
    }
    lines.join("\n")
}

pub fn event(event: &Value) -> String {
    let mut shown = event.clone();
    shown["body"] = event["body"].as_str().map(shortened).into();
    let fields: Vec<_> = event.as_object().into_iter().flatten().map(|(field, _)| field.as_str()).collect();
    record(&shown, &fields, width())
}
