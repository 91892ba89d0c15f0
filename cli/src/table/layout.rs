//! Formats JSON values as cells, and rows as tables that fit the terminal.

use chrono::{DateTime, Utc};
use comfy_table::{ColumnConstraint, ContentArrangement, LineStyle, Table, TableStyle, Width};
use serde_json::Value;
use tailcar::repair::operator::lane::lasts_until_resumed;
use terminal_size::{terminal_size, terminal_size_of};

use crate::output::is_terminal_control;

/// How many characters of a job's id a table shows. That is enough to name the job in a command.
pub const ID_SHOWN: usize = 12;
/// No column is squeezed below this width, so that reasons and times stay on one line and sentences stay
/// readable.
const COLUMN_MIN: u16 = 24;
const PADDING: u16 = 2;

/// Replaces the characters that a terminal would act on with spaces. Use it for any text that comes from
/// outside, such as an error or a key.
pub fn plain(text: &str) -> String {
    text.chars().map(|character| if is_terminal_control(character) { ' ' } else { character }).collect()
}

pub fn cell(field: &str, value: &Value) -> String {
    let is_time =
        matches!(field, "at" | "last" | "until") || field.ends_with("_at") || field.ends_with("_tick");
    match value {
        Value::Null => String::new(),
        Value::String(id) if field == "job_id" => plain(id).chars().take(ID_SHOWN).collect(),
        Value::String(text) => match text.parse::<DateTime<Utc>>() {
            Ok(time) if matches!(field, "destination_resumes_at" | "until") && lasts_until_resumed(time) => {
                "when an operator resumes it".to_owned()
            }
            Ok(time) if is_time => time.format("%F %TZ").to_string(),
            _ => plain(text),
        },
        Value::Array(ids) if field == "job_ids" => {
            ids.iter().map(|id| cell("job_id", id)).collect::<Vec<_>>().join(" ")
        }
        Value::Object(counts) if field == "result" => {
            let words = |(outcome, count): (&String, _)| match outcome.as_str() {
                "changed" => format!("{count} skipped (modified since the preview)"),
                _ => format!("{count} {outcome}"),
            };
            counts.iter().map(words).collect::<Vec<_>>().join(", ")
        }
        Value::Object(concurrency) if field == "destinations" => plain(
            &concurrency.iter().map(|(name, jobs)| format!("{name}={jobs}")).collect::<Vec<_>>().join(" "),
        ),
        other => plain(&other.to_string()),
    }
}

fn heading(field: &str) -> String {
    // The audit log lists only the first few jobs of an action, so the heading says so.
    if field == "job_ids" { "first jobs".to_owned() } else { field.replace('_', " ") }
}

pub(super) fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

pub(super) fn width() -> u16 {
    terminal_size().map_or(u16::MAX, |(width, _)| width.0)
}

/// The columns and rows of the terminal that shows the output. A pipe or a file has no limits.
pub(super) fn screen() -> (usize, usize) {
    terminal_size_of(std::io::stdout())
        .map_or((usize::MAX, usize::MAX), |(width, height)| (width.0.into(), height.0.into()))
}

/// Cuts `line` down to `width` characters, of which the last is then an ellipsis.
pub(super) fn clipped(line: &str, width: usize) -> String {
    if line.chars().count() <= width {
        return line.to_owned();
    }
    line.chars().take(width.saturating_sub(1)).chain(['…']).collect()
}

/// Indents each line of `text`, so that none can pass for the command's own. The terminal wraps long lines itself, which keeps a
/// path in one piece for copying.
pub(super) fn indented(text: &str) -> String {
    text.trim().lines().map(|line| format!("  {}", plain(line))).collect::<Vec<_>>().join("\n")
}

pub(super) fn table(rows: &Value, columns: &[&str], if_empty: &str) -> String {
    if items(rows).is_empty() { if_empty.to_owned() } else { fitted(items(rows), columns, width()) }
}

/// Formats a table with a row for each object, and leaves out the columns that are empty in all rows. If the
/// columns do not fit into `width`, each object is printed as a block of lines instead.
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

pub(super) fn record(row: &Value, fields: &[&str], width: u16) -> String {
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
    use serde_json::json;

    use super::*;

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
