//! The sweeper, which deletes S3 objects that nothing refers to. They are left over when a process uploads an object, and then
//! dies or rolls back before it commits the reference.
//!
//! It finds those objects by their rows, and never lists the bucket. Several sweepers may run at the same time, since deleting an
//! object twice does no harm.
//!
//! ```
//! # async fn example(db: sqlx::PgPool, bucket: tailcar::artifact::objects::Artifacts, time: tailcar::lambda::time_left::TimeLeft) -> Result<(), tailcar::Failed> {
//! let grace = std::time::Duration::from_hours(24);
//! let report = tailcar::artifact::sweeper::run(&db, &bucket, grace, time).await?;
//! # Ok(()) }
//! ```

use std::time::Duration;

use serde::Serialize;
use sqlx::PgPool;
use tracing::{info, warn};

use super::objects::{Artifacts, DELETE_MAX, S3Error};
use super::rows::{mark_deleted, postpone_deletion, read_deletable, reclaim};
use crate::process::time_left::TimeLeft;

/// The time that deleting one batch of objects may take, with its four SQL statements and a call to S3 including retries. With
/// less time left, the sweeper starts no further batch.
const BATCH_TIME: Duration = Duration::from_secs(25);

/// What one run of the sweeper, which deletes the S3 objects that nothing refers to, has done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct SweeperReport {
    /// How many objects were marked for deletion, because no transaction had referred to them within the grace period.
    pub reclaimed: u64,
    /// How many deletions S3 has carried out. Each object is deleted again after a day, in case a delayed upload has created it
    /// meanwhile, and is counted both times.
    pub deleted: usize,
    /// How many objects S3 has refused to delete. They are tried again after an hour.
    pub refused: usize,
}

/// Why the deletion of unused S3 objects, or an audit of the bucket, has stopped early. The next run of the deletion continues
/// where this one has stopped.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The objects' rows in the database could not be read or changed.
    #[error(transparent)]
    Database(#[from] crate::Error),
    /// A request to S3 has failed.
    #[error(transparent)]
    Bucket(#[from] S3Error),
}

/// Deletes, in batches, the S3 objects that no transaction has referred to within `grace` of their creation, until none is left
/// or time runs out.
///
/// `grace` must be longer than any upload takes together with the transaction that refers to the object.
pub async fn run(
    db: &PgPool,
    artifacts: &Artifacts,
    grace: Duration,
    time: TimeLeft,
) -> Result<SweeperReport, Error> {
    let batch = i64::try_from(DELETE_MAX).unwrap_or(i64::MAX);
    let mut report = SweeperReport::default();
    loop {
        report.reclaimed += reclaim(db, grace, batch).await?;
        let keys = read_deletable(db, batch).await?;
        let is_last = keys.len() < DELETE_MAX;
        if !keys.is_empty() {
            delete(db, artifacts, keys, &mut report).await?;
        }
        if is_last || !time.allows(BATCH_TIME) {
            break;
        }
    }
    info!(
        reclaimed = report.reclaimed,
        deleted = report.deleted,
        refused = report.refused,
        "deleted {} objects, {} refused",
        report.deleted,
        report.refused
    );
    Ok(report)
}

async fn delete(
    db: &PgPool,
    artifacts: &Artifacts,
    mut keys: Vec<String>,
    report: &mut SweeperReport,
) -> Result<(), Error> {
    let refused = artifacts.delete(&keys).await?;
    for (key, reason) in &refused {
        warn!(key, reason, "S3 refused to delete an object");
    }
    let refused: Vec<String> = refused.into_iter().map(|(key, _)| key).collect();
    keys.retain(|key| !refused.contains(key));
    mark_deleted(db, &keys).await?;
    postpone_deletion(db, &refused).await?;
    report.deleted += keys.len();
    report.refused += refused.len();
    Ok(())
}
