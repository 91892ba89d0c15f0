//! What is wrong with input, with its source, file, line and field, so that a person can find and correct it.
//!
//! These errors are reported, not returned: only the row or item they name is left out, and the run goes on.
//! [`InputErrors`] stays small however long the input is.

use std::fmt;
use std::sync::Arc;

use serde::Serialize;

use crate::config::secrets::Secrets;
use crate::input::printable::{printable, shortened};
use crate::input::records::Position;

/// Only this many errors are kept, but all are counted: a Lambda response may have 6 MB.
const ERRORS_KEPT_MAX: usize = 200;
/// The most characters of input quoted in a message.
const QUOTED_CHARACTERS_MAX: usize = 100;

/// What was lost because of the error, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// The source returned nothing, or something that may be needed is missing.
    SourceFailed,
    /// The row, item or file was left out.
    LeftOut,
    /// The input was used, but something about it is worth knowing.
    Noted,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct InputError {
    pub severity: Severity,
    /// The configured name of the source.
    pub source: String,
    /// The file, object or address within the source.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The line of the file, from 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line: Option<u64>,
    /// The field, column or item.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub field: Option<String>,
    /// What is wrong and what was expected.
    pub message: String,
}

impl InputError {
    /// An error of the source as a whole.
    pub fn of_source(severity: Severity, source: &str, message: String) -> Self {
        Self { severity, source: source.to_owned(), file: None, line: None, field: None, message }
    }
}

impl fmt::Display for InputError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.source)?;
        if let Some(file) = &self.file {
            write!(f, "/{file}")?;
        }
        if let Some(line) = self.line {
            write!(f, ", line {line}")?;
        }
        if let Some(field) = &self.field {
            write!(f, ", {field}")?;
        }
        write!(f, ": {}", self.message)
    }
}

/// Quotes `text`, a piece of input, for a message.
pub fn quoted(text: &str) -> String {
    format!("\"{}\"", printable(&shortened(text, QUOTED_CHARACTERS_MAX)))
}

/// The worst errors, and how many there were in all.
#[derive(Debug, Default, Serialize)]
pub struct InputErrors {
    /// The worst errors; those of one severity in the order of the input.
    #[serde(rename = "errors")]
    pub kept: Vec<InputError>,
    #[serde(rename = "errors_total")]
    pub total: usize,
}

impl InputErrors {
    /// Counts `error`, and keeps it unless the list is full of errors that are at least as bad.
    pub fn push(&mut self, error: InputError) {
        self.total += 1;
        let at = self.kept.partition_point(|kept| kept.severity <= error.severity);
        if at < ERRORS_KEPT_MAX {
            self.kept.insert(at, error);
            self.kept.truncate(ERRORS_KEPT_MAX);
        }
    }

    /// Adds the errors of other input.
    pub fn append(&mut self, other: Self) {
        let total = self.total + other.total;
        self.extend(other.kept);
        self.total = total;
    }
}

impl Extend<InputError> for InputErrors {
    fn extend<I: IntoIterator<Item = InputError>>(&mut self, errors: I) {
        errors.into_iter().for_each(|error| self.push(error));
    }
}

/// A document. It creates the errors found in it.
#[derive(Clone, Debug)]
pub struct Origin {
    /// The configured name of the source.
    pub source: String,
    /// The file, object or address within the source.
    pub file: String,
    /// What its server may have repeated of the request.
    pub(crate) secrets: Arc<Secrets>,
}

impl Origin {
    /// The name of `file` comes from outside and is made printable.
    pub fn new(source: &str, file: &str) -> Self {
        Self { source: source.to_owned(), file: printable(file), secrets: Arc::default() }
    }

    /// For something left out because of `field`.
    pub fn left_out(
        &self,
        at: Option<Position>,
        field: Option<&str>,
        message: impl Into<String>,
    ) -> InputError {
        self.error(Severity::LeftOut, at, field, &message.into())
    }

    /// For something that is used nevertheless.
    pub fn noted(&self, at: Option<Position>, field: Option<&str>, message: impl Into<String>) -> InputError {
        self.error(Severity::Noted, at, field, &message.into())
    }

    fn error(
        &self,
        severity: Severity,
        at: Option<Position>,
        field: Option<&str>,
        message: &str,
    ) -> InputError {
        let (line, row) = match at {
            Some(Position::Line(line)) => (Some(line), None),
            Some(Position::Row(row)) => (None, Some(format!("row {row}"))),
            None => (None, None),
        };
        let field: Vec<String> = row.into_iter().chain(field.map(str::to_owned)).collect();
        let field = (!field.is_empty()).then(|| field.join(", "));
        let (source, file) = (self.source.clone(), Some(self.file.clone()));
        let message = self.secrets.mask_quotes(message);
        InputError { severity, source, file, line, field, message }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_many_errors_the_worst_are_kept_and_all_are_counted() {
        let origin = Origin::new("bars", "a.csv");
        let mut errors = InputErrors::default();
        for line in 1..=1_000 {
            errors.push(origin.noted(Some(Position::Line(line)), None, "odd"));
        }
        errors.push(origin.left_out(Some(Position::Line(1_001)), None, "bad"));

        assert_eq!((errors.kept.len(), errors.total), (ERRORS_KEPT_MAX, 1_001));
        assert_eq!(errors.kept[0].line, Some(1_001));
        assert_eq!(errors.kept[1].line, Some(1));
    }

    #[test]
    fn endless_input_is_quoted_in_part_and_without_control_characters() {
        assert_eq!(quoted("a\u{1b}b"), "\"a b\"");
        assert_eq!(quoted(&"x".repeat(1_000_000)).chars().count(), QUOTED_CHARACTERS_MAX + 2);
    }
}
