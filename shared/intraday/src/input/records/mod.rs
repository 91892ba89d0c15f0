//! Reads documents of many shapes as rows of named texts: CSV, JSON, or one JSON value per line.
//!
//! What the fields mean is up to the caller, so that bars, news and lists of companies share one reader. A bad row
//! affects no other. Memory stays within a few times the size of the document.

mod csv;
pub mod json;

use std::fmt;

use serde_json::Value;

pub(super) use self::csv::ONLY_HEADER;
pub use super::text;
pub use crate::config::{Shape, shape};

use crate::input::error::quoted;

/// Where a row is, from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Position {
    Line(u64),
    /// Of a JSON document, in which lines mean nothing.
    Row(u64),
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Line(number) => write!(f, "line {number}"),
            Self::Row(number) => write!(f, "row {number}"),
        }
    }
}

pub struct Row<'r> {
    pub at: Position,
    /// One for each name, or why the row cannot be used. A missing value is empty.
    pub fields: Result<&'r [&'r str], String>,
    /// The document ends within this line: its writer may not be finished.
    pub is_cut: bool,
}

impl<'r> Row<'r> {
    /// The fields, unless there are values beyond `width`: then the others are in the wrong columns, too.
    pub fn within(&self, width: usize) -> Result<&'r [&'r str], String> {
        let fields = self.fields.clone()?;
        if fields.iter().skip(width).all(|field| field.is_empty()) {
            Ok(fields)
        } else {
            Err(format!(
                "the row has {} fields instead of {width}; a value that contains the delimiter must be quoted",
                fields.len()
            ))
        }
    }
}

/// The names of columns, without case, white space and punctuation.
pub struct Names(Vec<String>);

impl Names {
    pub fn new(names: &[&str]) -> Self {
        let plain =
            |name: &&str| name.chars().filter(|c| c.is_alphanumeric()).flat_map(char::to_lowercase).collect();
        Self(names.iter().map(plain).collect())
    }

    /// The first column that has one of the `known` names.
    pub fn find(&self, known: &[&str]) -> Option<usize> {
        self.0.iter().position(|name| known.contains(&name.as_str()))
    }
}

/// Takes the rows of one document.
pub trait Rows {
    /// Names the fields of the following rows. Fails if a name is missing, and other names may then be offered. The
    /// error goes on after "the header".
    fn names(&mut self, names: &[&str]) -> Result<(), String>;
    fn row(&mut self, row: Row<'_>);
    /// The header is at this place, and the lines above it were skipped.
    fn late_header(&mut self, _at: Position) {}
    /// Called before the first row of CSV.
    fn delimiter(&mut self, _delimiter: char) {}
    /// Whether a JSON list of texts is one field, with `;` between them.
    fn takes_lists(&self) -> bool {
        false
    }
    /// Whether at least one row must have `field` if the shape places it.
    fn needs(&self, _field: &str) -> bool {
        true
    }
}

/// Returns how many rows `bytes` have. 0 is no error: perhaps nothing was traded.
pub fn read(bytes: &[u8], shape: &Shape, rows: &mut impl Rows) -> Result<u64, String> {
    read_text(&text::decode(bytes, shape.encoding)?, shape, rows)
}

pub(super) fn read_text(text: &str, shape: &Shape, rows: &mut impl Rows) -> Result<u64, String> {
    if text.trim_start().starts_with(['{', '[']) {
        json::read(text, shape, rows)
    } else if let Some(text) = json::uncommented(text) {
        json::read(&text, shape, rows)
    } else if shape.rows.is_some() {
        Err(format!("is not JSON; it begins with {}", quoted(text.trim_start())))
    } else {
        csv::read(text, shape, rows)
    }
}

/// How many rows a page has, or `None` if it cannot be read. Unlike a file, it may have only a header.
pub(super) fn count(bytes: &[u8], shape: &Shape, rows: &mut impl Rows) -> Option<u64> {
    counted(read(bytes, shape, rows))
}

pub(super) fn counted(read: Result<u64, String>) -> Option<u64> {
    read.map_or_else(|error| error.starts_with(ONLY_HEADER).then_some(0), Some)
}

/// A JSON document as a whole, for what stands beside its rows; `None` if `bytes` are none.
pub fn document(bytes: &[u8], shape: &Shape) -> Option<Value> {
    document_of(&text::decode(bytes, shape.encoding).ok()?)
}

pub(super) fn document_of(text: &str) -> Option<Value> {
    json::parse(text).ok().or_else(|| json::parse(&json::uncommented(text)?).ok())
}

#[cfg(test)]
mod tests;
