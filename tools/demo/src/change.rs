//! What a run changed: rows by table, and objects.
//!
//! Ignores `lane`: its rows say who drains a destination now, and change with every run of the relay.

use std::collections::BTreeMap;

use audit::Digest;

use crate::stack::Stack;

/// Every table's digest and the number of objects at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Snapshot {
    tables: BTreeMap<String, (i64, String)>,
    objects: usize,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the tables cannot be read")]
    Tables(#[from] tailcar::Error),
    #[error("the bucket cannot be listed")]
    Bucket(#[source] Box<aws_sdk_s3::Error>),
}

impl Snapshot {
    pub async fn take(stack: &Stack) -> Result<Self, Error> {
        let digests = audit::digests(&stack.db).await?.into_iter();
        Ok(Self { tables: digests.map(named).collect(), objects: objects(stack).await? })
    }

    pub fn until(&self, later: &Self) -> Change {
        let names = self.tables.keys().chain(later.tables.keys());
        let tables = names.filter(|name| self.tables.get(*name) != later.tables.get(*name)).map(|name| {
            let rows = |snapshot: &Self| snapshot.tables.get(name).map_or(0, |(rows, _)| *rows);
            (name.clone(), (rows(self), rows(later)))
        });
        Change { tables: tables.collect(), objects: (self.objects, later.objects) }
    }
}

fn named(digest: Digest) -> (String, (i64, String)) {
    (digest.table.to_owned(), (digest.rows, digest.digest.unwrap_or_default()))
}

/// Counts the artifacts in the bucket, 1,000 per page.
async fn objects(stack: &Stack) -> Result<usize, Error> {
    let list = stack.s3.list_objects_v2().bucket(&stack.deployed.bucket).prefix("artifacts/");
    let mut pages = list.into_paginator().send();
    let mut objects = 0;
    while let Some(page) = pages.next().await {
        objects += page.map_err(|err| Error::Bucket(Box::new(err.into())))?.contents().len();
    }
    Ok(objects)
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// Row counts before and after, for tables that differ.
    tables: BTreeMap<String, (i64, i64)>,
    objects: (usize, usize),
}

impl Change {
    pub fn is_none(&self) -> bool {
        self.tables.is_empty() && self.objects.0 == self.objects.1
    }
}

impl std::fmt::Display for Change {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (before, after) = self.objects;
        if self.is_none() {
            return writeln!(f, "This run changed no row and left no new object ({after} objects).");
        }
        writeln!(f, "{:<20} {:>8} {:>8}", "Changed by this run", "before", "after")?;
        for (name, (before, after)) in &self.tables {
            writeln!(f, "  {name:<18} {before:>8} {after:>8}")?;
        }
        writeln!(f, "  {:<18} {before:>8} {after:>8}", "objects in S3")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn snapshot(rows: i64, digest: &str, objects: usize) -> Snapshot {
        Snapshot { tables: BTreeMap::from([("job".to_owned(), (rows, digest.to_owned()))]), objects }
    }

    #[test]
    fn row_that_changed_shows_even_if_their_number_did_not() {
        let change = snapshot(3, "17", 5).until(&snapshot(3, "18", 5));
        assert!(!change.is_none());
        assert_eq!(change.tables["job"], (3, 3));
    }

    #[test]
    fn new_object_shows_even_if_no_row_changed() {
        assert!(!snapshot(3, "17", 5).until(&snapshot(3, "17", 6)).is_none());
        assert!(snapshot(3, "17", 5).until(&snapshot(3, "17", 5)).is_none());
    }

    #[test]
    fn table_that_was_empty_shows() {
        let change = Snapshot::default().until(&snapshot(3, "17", 0));
        assert_eq!(change.tables["job"], (0, 3));
    }
}
