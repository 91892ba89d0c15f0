//! The audit, which compares the S3 objects that were stored for jobs with their rows in the database. It runs only on request.
//!
//! Use it after restoring a database from a backup, or when in doubt. It changes nothing unless [`AuditRequest::reclaim`] is set.
//! In that case it inserts a row for each object that has none, and the sweeper, which cleans up objects that nothing refers to,
//! deletes those objects after its grace period.
//!
//! ```
//! # async fn example(db: sqlx::PgPool, bucket: tailcar::artifact::objects::Artifacts, time: tailcar::lambda::time_left::TimeLeft) -> Result<(), tailcar::Failed> {
//! use tailcar::artifact::audit::{self, AuditRequest};
//!
//! let report = audit::run(&db, &bucket, AuditRequest::default(), time).await?;
//! # Ok(()) }
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use sqlx::PgPool;

use super::objects::Artifacts;
use super::rows::{Difference, adopt, compare};
use super::sweeper::Error;
use crate::process::time_left::TimeLeft;

/// The time that one page of the bucket's listing may take. With less time left, the audit starts no further page.
const PAGE_TIME: Duration = Duration::from_secs(25);

/// The options of an audit, which compares the objects in the S3 bucket with their rows in the table `artifact`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct AuditRequest {
    /// Whether to have the S3 objects that have no row in the database deleted. The audit inserts a row for each, by which the
    /// regular cleanup finds and deletes it later.
    pub reclaim: bool,
    /// The S3 key after which the audit starts. Leave it empty to start at the beginning, or pass [`AuditReport::next`] to
    /// continue.
    pub after: String,
}

/// What an audit has found so far in comparing the objects in the S3 bucket with their rows in the table `artifact`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct AuditReport {
    /// How many objects of the bucket were compared with the rows in the database.
    pub objects: usize,
    /// For each [kind of difference](Difference::kind), how many were found, and the keys of the first hundred.
    pub differences: BTreeMap<String, (i64, Vec<String>)>,
    /// If time ran out, the last key that was compared. To continue, run the audit again with this key as
    /// [`AuditRequest::after`].
    pub next: Option<String>,
}

/// Compares the objects in the S3 bucket with their rows in the table `artifact`, one page of the bucket's listing at a time,
/// until the listing ends or time runs out.
pub async fn run(
    db: &PgPool,
    artifacts: &Artifacts,
    request: AuditRequest,
    time: TimeLeft,
) -> Result<AuditReport, Error> {
    let mut report = AuditReport::default();
    let mut after = request.after;
    loop {
        let page = artifacts.list(&after).await?;
        let (keys, sizes): (Vec<_>, Vec<_>) =
            page.into_iter().map(|object| (object.key, object.size_bytes)).unzip();
        report.add(keys.len(), compare(db, &after, &keys, &sizes).await?);
        if request.reclaim {
            adopt(db, &keys).await?;
        }
        match keys.into_iter().next_back() {
            Some(last) if time.allows(PAGE_TIME) => after = last,
            next => {
                report.next = next;
                return Ok(report);
            }
        }
    }
}

impl AuditReport {
    fn add(&mut self, objects: usize, found: Vec<Difference>) {
        self.objects += objects;
        for Difference { kind, count, keys } in found {
            let (counted, first) = self.differences.entry(kind).or_default();
            *counted += count;
            first.extend(keys);
            first.truncate(100);
        }
    }
}
