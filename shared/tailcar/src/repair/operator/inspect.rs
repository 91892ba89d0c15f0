//! Shows an operator all that the database knows about a job, and formats the job's payload for display.
//!
//! Inspecting changes nothing. It returns a job's whole payload, but only the beginning of the body of an integration event,
//! which is a message for another service.

use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;
use sqlx::PgExecutor;

use crate::Error;
use crate::fault::FaultPoint;
use crate::job::JobId;

/// The deepest level of JSON that is indented. Deeper levels stay on one line, or the indentation could grow with the square of a
/// payload's length.
const INDENT_MAX: usize = 32;
/// The most bytes of a job's payload that a page of the console or a table shows. Even if every character has to be escaped, a
/// page stays far below the 6 MB that a Lambda response may have.
const SHOWN_BYTES_MAX: usize = 128 * 1024;

/// Returns all that is stored about a job, or `None` if the job is unknown.
///
/// The result has the job's row, and the newest 20 operator actions on the job. It lists, each in order, the job's failed
/// attempts, its outbox events, the copies that operators have made of it, and its failure jobs, which were enqueued because it
/// died. `turn` says which limit holds the job back, if any. `window` is only for a job of the bundled market-data pipeline, and
/// is the row of the minute of data that it works on.
///
/// `step` is the last step that the job has committed, and `parts` has a parent's counts. `progress` comes from the one or else the
/// other. `parent` is the job that this one is a part of. Reading them costs the same however many parts there are.
/// `belongs_in` is the destination of the job's type, if that is another. Each of the `signals` has its `value` as JSON text, or null
/// if it has timed out.
///
/// The fields of a row are named like its columns. Besides `started_at`, `lease_ended` and `snoozed`, the result has these
/// fields:
/// `{"job": {…}, "state": …, "turn": {…} | null, "window": {…} | null, "failures": […], "events": […], "copies": […],
/// "failure_jobs": […], "actions": […], "step": {…} | null, "parts": {…} | null, "progress": {…} | null, "parent": {…} | null}`.
/// If `serde_json` cannot parse the result, the whole JSON text is returned as a string.
pub async fn job(db: impl PgExecutor<'_>, job_id: &JobId) -> Result<Option<Value>, Error> {
    Ok(text(db, job_id)
        .await?
        .map(|text| serde_json::from_str(&text).unwrap_or_else(|_| Value::String(text))))
}

/// Like [`job`], but returns the JSON text as PostgreSQL wrote it. A payload can have numbers that a [`Value`] would round, or be
/// nested more deeply than its parser allows.
pub(crate) async fn text(db: impl PgExecutor<'_>, job_id: &JobId) -> Result<Option<String>, Error> {
    let found = sqlx::query_file_scalar!("src/repair/operator/inspect.sql", job_id.as_str())
        .fetch_optional(db)
        .fault_point("inspect::job")
        .await?;
    Ok(found)
}

/// Parses the JSON of [`job`], but turns the payload, the result and the checkpoint into strings that hold their JSON text, so that
/// parsing cannot alter them, for example by rounding a number. A missing result stays null.
pub fn with_payload_as_text(json: &str) -> serde_json::Result<Value> {
    #[derive(Deserialize)]
    struct Seen<'a> {
        #[serde(borrow)]
        job: Row<'a>,
        step: Option<Step<'a>>,
    }
    #[derive(Deserialize)]
    struct Row<'a> {
        #[serde(borrow)]
        payload: &'a RawValue,
        result: Option<&'a RawValue>,
    }
    #[derive(Deserialize)]
    struct Step<'a> {
        #[serde(borrow)]
        checkpoint: &'a RawValue,
    }

    let Seen { job, step } = serde_json::from_str(json)?;
    let values = [Some(job.payload), job.result, step.map(|step| step.checkpoint)];
    // Each value is a slice of `json`, so its address gives its position. A search for its text could find the same text inside a
    // string.
    let mut values: Vec<_> = values.into_iter().flatten().map(RawValue::get).collect();
    values.sort_by_key(|value| value.as_ptr().addr());
    let (mut quoted, mut copied) = (String::new(), 0);
    for value in values {
        let start = value.as_ptr().addr() - json.as_ptr().addr();
        quoted.extend([&json[copied..start], Value::from(value).to_string().as_str()]);
        copied = start + value.len();
    }
    serde_json::from_str(&(quoted + &json[copied..]))
}

/// Returns the part of `payload` that a page or a table shows, which is all of it unless it is large.
pub fn beginning(payload: &str) -> &str {
    &payload[..payload.floor_char_boundary(SHOWN_BYTES_MAX)]
}

/// Indents valid JSON in the way that `{:#}` formats a [`Value`], and changes nothing but the whitespace between its tokens.
pub fn indented(json: &str) -> String {
    let (mut laid_out, mut depth) = (String::new(), 0_usize);
    let (mut in_string, mut is_escaped, mut previous) = (false, false, ' ');
    for next in json.chars() {
        if in_string {
            (in_string, is_escaped) = (is_escaped || next != '"', !is_escaped && next == '\\');
        } else if next.is_ascii_whitespace() {
            continue;
        } else {
            let (has_opened, closes) = (matches!(previous, '{' | '['), matches!(next, '}' | ']'));
            depth = (depth + usize::from(has_opened)).saturating_sub(closes.into());
            if (has_opened != closes || previous == ',') && depth <= INDENT_MAX {
                laid_out.push('\n');
                laid_out.push_str(&"  ".repeat(depth));
            } else if previous == ':' {
                laid_out.push(' ');
            }
            (in_string, previous) = (next == '"', next);
        }
        laid_out.push(next);
    }
    laid_out
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn json_is_laid_out_as_a_value_would_be_whatever_its_strings_contain() {
        let value = json!({ "a": [[], {}, [1, [2.5]], null], "b \"{[,:": "\\", "": { "ü": "\\\" ]}" } });
        for text in [value.to_string(), format!("{value:#}")] {
            assert_eq!(indented(&text), format!("{value:#}"));
        }
    }

    #[test]
    fn deep_json_grows_only_in_proportion() {
        let deep = "[".repeat(10_000) + &"]".repeat(10_000);
        assert!(indented(&deep).len() < 100 * deep.len());
    }

    #[test]
    fn only_the_values_of_users_become_text() {
        let json = r#"{"step": {"checkpoint": null}, "job": {"result": [1e400], "payload": {}}}"#;
        assert_eq!(
            with_payload_as_text(json).unwrap(),
            json!({ "step": { "checkpoint": "null" }, "job": { "result": "[1e400]", "payload": "{}" } })
        );
        let seen = with_payload_as_text(r#"{"job": {"job_key": "{}", "payload": {}, "n": 1}}"#).unwrap();
        assert_eq!(seen, json!({ "job": { "job_key": "{}", "payload": "{}", "n": 1 } }));
    }
}
