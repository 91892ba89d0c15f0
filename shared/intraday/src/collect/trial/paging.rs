//! Whether a source's `next_page` fits its responses.
//!
//! The collector cannot tell a mistyped path from the last page, on which some providers leave the field out.

use serde_json::Value;
use serde_json_path::JsonPath;

use super::Trial;
use crate::config::Location;
use crate::input::records;
use crate::input::sources::Fetched;

/// What follows "next" in the usual names of such a field.
const ENDINGS: [&str; 7] = ["", "page", "pagetoken", "token", "cursor", "url", "link"];

pub(super) fn examine(trial: &mut Trial, fetched: &Fetched) {
    let source = trial.source;
    let Location::Http(request) = &source.location else { return };
    let Some(path) = &request.next_page else { return };
    let mut documents = fetched
        .documents
        .iter()
        .filter_map(|document| records::document(&document.bytes, &source.shape))
        .peekable();
    if documents.peek().is_none() {
        return;
    }
    let mut missed = None;
    for document in documents {
        if path.query(&document).first().is_some_and(could_lead_on) {
            return;
        }
        missed = missed.or_else(|| usual_field(&document));
    }
    trial.has_failed |= missed.is_some();
    trial.remark(match missed {
        Some(field) => format!("next_page matches no token or URL, but the response has {field}"),
        None => "next_page matches no token or URL; check it unless all rows fit on one page".to_owned(),
    });
}

/// A token, a number or a URL, or the null that stands in their place on the last page.
fn could_lead_on(value: &Value) -> bool {
    matches!(value, Value::String(_) | Value::Number(_) | Value::Null)
}

/// The path of a field that is named like a pointer to the next page.
fn usual_field(document: &Value) -> Option<String> {
    let everything = JsonPath::parse("$..*").expect("the path is valid");
    let found = everything.query_located(document).into_iter().find(|field| {
        let name = field.location().last().and_then(|last| last.as_name()).unwrap_or_default();
        let name = name.to_lowercase().replace(['_', '-'], "");
        name.strip_prefix("next").is_some_and(|ending| ENDINGS.contains(&ending))
            && could_lead_on(field.node())
    });
    found.map(|field| field.location().to_string())
}
