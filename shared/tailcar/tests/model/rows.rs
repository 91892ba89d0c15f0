//! The rows in the form in which they are compared after each step: one line of text each, by name.
//!
//! Times are whole hours from now. Ids are replaced by the slots and claims they belong to.

use std::collections::BTreeMap;
use std::fmt::Write;

use tailcar::job::JobStatus;

use crate::model::subject::Slot;

pub type Rows = BTreeMap<String, String>;

/// A job, in whichever table it is.
#[derive(Debug)]
#[expect(dead_code, reason = "read by Debug, which is what is compared")]
pub struct JobRow {
    pub status: JobStatus,
    pub attempts: i32,
    pub generation: i32,
    pub workflow: i32,
    pub reason: Option<String>,
    pub due: Option<i64>,
    pub lease: Option<i64>,
    pub holder: Option<usize>,
    pub requeues: i32,
    pub blocked: i32,
    pub deferred: i32,
    pub finished: Option<i64>,
    pub dismissed: bool,
}

/// The columns of an unfinished job's message.
#[derive(Debug)]
#[expect(dead_code, reason = "read by Debug, which is what is compared")]
pub struct MessageRow {
    pub round: i32,
    pub returns: i32,
    pub failures: i32,
    pub due: Option<i64>,
    pub sent: Option<i64>,
    pub hidden: Option<i64>,
    pub is_taken: bool,
}

/// The row of `lane`.
#[derive(Debug)]
#[expect(dead_code, reason = "read by Debug, which is what is compared")]
pub struct LaneRow {
    pub lease: Option<i64>,
    pub failures: u32,
    pub retry: Option<i64>,
    pub pauses: i32,
    pub paused: Option<i64>,
}

/// A failure job, and whether a claim would skip it now.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FailureRow {
    pub of: Slot,
    pub generation: i32,
    pub reason: String,
    pub is_skipped: bool,
}

/// Failure jobs have random ids, so they are compared as one sorted list.
pub fn failure_jobs(mut rows: Vec<FailureRow>) -> (String, String) {
    rows.sort();
    ("failure jobs".to_owned(), format!("{rows:?}"))
}

/// Describes where two sets of rows differ; empty if they are equal.
pub fn differences(expected: &Rows, found: &Rows) -> String {
    let mut text = String::new();
    let mut names: Vec<_> = expected.keys().chain(found.keys()).collect();
    names.sort();
    names.dedup();
    for name in names.into_iter().filter(|name| expected.get(*name) != found.get(*name)) {
        let side = |rows: &Rows| rows.get(name).cloned().unwrap_or_else(|| "no such row".to_owned());
        writeln!(text, "  {name}\n    expected {}\n    found    {}", side(expected), side(found)).unwrap();
    }
    text
}
