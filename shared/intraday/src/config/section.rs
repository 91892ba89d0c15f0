//! A table of the file that knows its path.
//!
//! An error is recorded with its path and reading goes on, so that one start reports them all. serde would
//! stop at the first.

use std::cell::RefCell;
use std::fmt::Display;
use std::ops::RangeInclusive;

use toml::{Table, Value};

use super::secrets::may_be_token;

/// No error quotes the value of these entries, since it may be a key.
const SECRET_ENTRIES: [&str; 5] = ["url", "history_url", "headers", "key", "webhook"];

/// One table. Reading an entry removes it; what is left when the table is dropped is reported as unknown.
pub(super) struct Section<'f> {
    path: String,
    table: Table,
    /// The entries that were asked for, to list them in the message about unknown ones.
    known: Vec<String>,
    errors: &'f RefCell<Vec<String>>,
}

impl<'f> Section<'f> {
    pub(super) fn new(path: String, table: Table, errors: &'f RefCell<Vec<String>>) -> Self {
        Self { path, table, known: Vec::new(), errors }
    }

    pub(super) fn error(&self, key: &str, message: impl Display) {
        self.errors.borrow_mut().push(format!("{}: {message}", self.path_of(key)));
    }

    pub(super) fn has(&self, key: &str) -> bool {
        self.table.contains_key(key)
    }

    /// The entries that have not been read yet.
    pub(super) fn keys(&self) -> Vec<String> {
        self.table.keys().cloned().collect()
    }

    /// Reads the entry `key` with `read`. `expected` describes a valid value.
    pub(super) fn optional<T>(
        &mut self,
        key: &str,
        expected: &str,
        read: impl Fn(&Value) -> Option<T>,
    ) -> Option<T> {
        self.known.push(key.to_owned());
        let value = self.table.remove(key)?;
        self.read(key, expected, &value, read)
    }

    /// Like [`Self::optional`], but reports a missing entry. The default is never used: a file with errors is
    /// refused.
    pub(super) fn required<T: Default>(
        &mut self,
        key: &str,
        expected: &str,
        read: impl Fn(&Value) -> Option<T>,
    ) -> T {
        if !self.has(key) {
            self.error(key, format_args!("is missing; expected {expected}"));
        }
        self.optional(key, expected, read).unwrap_or_default()
    }

    pub(super) fn number(&mut self, key: &str, range: RangeInclusive<u32>, default: u32) -> u32 {
        let expected = format!("a whole number from {} to {}", range.start(), range.end());
        let number = |value: &Value| u32::try_from(value.as_integer()?).ok();
        let read = |value: &Value| number(value).filter(|number| range.contains(number));
        self.optional(key, &expected, read).unwrap_or(default)
    }

    /// The meaning of the one of two texts that the entry has.
    pub(super) fn choice<T: Copy>(&mut self, key: &str, choices: [(&str, T); 2]) -> Option<T> {
        let expected = format!("{:?} or {:?}", choices[0].0, choices[1].0);
        self.optional(key, &expected, |value| {
            Some(choices.iter().find(|(text, _)| value.as_str() == Some(text))?.1)
        })
    }

    pub(super) fn flag(&mut self, key: &str) -> bool {
        self.optional(key, "true or false", Value::as_bool).unwrap_or_default()
    }

    /// A missing table is read as an empty one, so that each missing entry in it is reported.
    pub(super) fn table(&mut self, key: &str) -> Self {
        let table = self.optional(key, "a table", |value| value.as_table().cloned());
        self.nested(key, table.unwrap_or_default())
    }

    /// `table` as if it were the entry `key`.
    pub(super) fn nested(&self, key: &str, table: Table) -> Self {
        Self::new(self.path_of(key), table, self.errors)
    }

    /// Reads every entry with `read`.
    pub(super) fn entries<T>(
        mut self,
        expected: &str,
        read: impl Fn(&Value) -> Option<T>,
    ) -> Vec<(String, T)> {
        let entries = std::mem::take(&mut self.table).into_iter();
        entries
            .filter_map(|(key, value)| self.read(&key, expected, &value, &read).map(|read| (key, read)))
            .collect()
    }

    /// Every entry as a table, by its name.
    pub(super) fn named_tables(mut self) -> Vec<(String, Self)> {
        self.keys().into_iter().map(|name| (name.clone(), self.table(&name))).collect()
    }

    /// Reads each element with `read`. A missing list is empty.
    pub(super) fn list<T>(
        &mut self,
        key: &str,
        expected: &str,
        read: impl Fn(&Value) -> Option<T>,
    ) -> Vec<T> {
        let elements = self.elements(key);
        elements.iter().filter_map(|(at, value)| self.read(at, expected, value, &read)).collect()
    }

    pub(super) fn tables(&mut self, key: &str) -> Vec<Self> {
        let elements = self.elements(key);
        let table = |(at, value): &(String, Value)| {
            let table = self.read(at, "a table", value, |value| value.as_table().cloned())?;
            Some(Self::new(self.path_of(at), table, self.errors))
        };
        elements.iter().filter_map(table).collect()
    }

    /// Adds the entries of `preset` that the table does not have itself.
    pub(super) fn complete(&mut self, preset: Table) {
        for (key, value) in preset {
            self.table.entry(key).or_insert(value);
        }
    }

    fn elements(&mut self, key: &str) -> Vec<(String, Value)> {
        let values = self.optional(key, "a list", |value| value.as_array().cloned()).unwrap_or_default();
        values.into_iter().enumerate().map(|(index, value)| (format!("{key}[{index}]"), value)).collect()
    }

    fn read<T>(
        &self,
        at: &str,
        expected: &str,
        value: &Value,
        read: impl Fn(&Value) -> Option<T>,
    ) -> Option<T> {
        let read = read(value);
        let is_secret = SECRET_ENTRIES.iter().any(|entry| at.split('[').next() == Some(entry))
            || value.as_str().is_some_and(|text| text.contains("://") || may_be_token(text));
        match value {
            _ if read.is_some() => {}
            _ if is_secret => self.error(at, format_args!("this {} is not {expected}", value.type_str())),
            Value::String(text) => self.error(at, format_args!("\"{text}\" is not {expected}")),
            Value::Integer(number) => self.error(at, format_args!("{number} is not {expected}")),
            other => self.error(at, format_args!("this {} is not {expected}", other.type_str())),
        }
        read
    }

    fn path_of(&self, key: &str) -> String {
        if self.path.is_empty() { key.to_owned() } else { format!("{}.{key}", self.path) }
    }
}

impl Drop for Section<'_> {
    fn drop(&mut self) {
        for key in self.table.keys() {
            self.error(key, format_args!("unknown field; expected one of {}", self.known.join(", ")));
        }
    }
}
