//! Writes parents, which are jobs that run once all their *parts* have ended. It also adds and cancels parts.
//!
//! One statement writes a parent with all its parts, at any depth. So no parent is ever visible with only some of them, even
//! outside a transaction.

use serde::{Deserialize, Serialize};
use sqlx::PgConnection;
use sqlx::postgres::PgDatabaseError;

use super::conflict::{self, Written};
use super::payload::Refusal;
use super::values::unsigned;
use super::write::{Row, json};
use super::{Conflict, EnqueuedJob, Error, JobId, JobRequest, wake};
use crate::fault::FaultPoint;

/// The most levels of parents, counting the outermost.
const DEPTH_MAX: usize = 10;
/// The largest size of a part, which lets the sizes of millions of parts be added up.
const SIZE_MAX: u64 = 1_000_000_000_000;

/// How many parts a parent has, and how they have ended. Only its own parts count, and not theirs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct PartCounts {
    /// All parts, including those that have not ended.
    pub total: u64,
    /// The parts that have succeeded.
    pub succeeded: u64,
    /// The parts that were given up.
    pub dead: u64,
    /// The parts that were cancelled, or replaced under a `latest` limit.
    pub cancelled: u64,
}

impl PartCounts {
    pub(crate) fn parse(json: &str) -> Option<Self> {
        serde_json::from_str(json).ok()
    }
}

/// The options of a request that make it a parent, or that only a part may have.
#[derive(Clone, Debug, Default)]
pub(super) struct Family {
    pub parts: Option<Vec<JobRequest>>,
    /// `None` leaves it to the parent above, if there is one.
    pub counts_dead: Option<bool>,
    pub size: Option<u64>,
}

/// The fields that `tailcar_insert_parts` reads in addition to those of an ordinary job.
#[derive(Debug, Default, Serialize)]
pub(super) struct FamilyFields<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parts: Option<Vec<Row<'a>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    dead_parts: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    size: Option<u64>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    ignore_conflict: bool,
}

impl Family {
    /// Validates the options of the job `id`, which has at least `ancestors` parents above it, and those of all its parts.
    pub fn fields(
        &self,
        id: &JobId,
        ancestors: usize,
        ignores_conflict: bool,
    ) -> Result<FamilyFields<'_>, Error> {
        if let Some(mistake) = self.mistake(ancestors) {
            return Err(Refusal(mistake.to_owned()).of_job(id.clone()));
        }
        Ok(FamilyFields {
            parts: self.parts.as_deref().map(|parts| rows(parts, ancestors + 1)).transpose()?,
            dead_parts: self.counts_dead.map(|counts| if counts { "count" } else { "hold" }),
            size: self.size,
            ignore_conflict: ignores_conflict && ancestors > 0,
        })
    }

    fn mistake(&self, ancestors: usize) -> Option<&'static str> {
        if self.size.is_some() && ancestors == 0 {
            Some("it has a size, but is not a part: pass it to `parts` or `add_parts`, or remove the size")
        } else if self.size.is_some_and(|size| size > SIZE_MAX) {
            Some("its size must be at most 10^12")
        } else if self.counts_dead == Some(true) && self.parts.is_none() {
            Some("it counts dead parts, but is not a parent: call `parts`, even if there are none yet")
        } else if self.parts.is_some() && ancestors >= DEPTH_MAX {
            Some("it has parts, but parents can be nested only 10 levels deep")
        } else {
            None
        }
    }
}

fn rows(parts: &[JobRequest], ancestors: usize) -> Result<Vec<Row<'_>>, Error> {
    parts.iter().map(|part| part.row_below(ancestors)).collect()
}

/// Adds parts to a parent that is still waiting, and returns a result for each, in the same order.
///
/// A part's handler can always do that for [its own parent](crate::Job::parent_id), which waits at least until that part ends. Any
/// other caller should do it in the transaction that enqueues the parent, since a parent is released once it has no open parts.
/// Such a caller holds the parent until `tx` ends, so it should change its own rows first, as for [`cancel`](super::cancel()).
///
/// # Errors
///
/// [`Error::Parts`] if the parent does not exist or no longer waits, and otherwise the same as for [`JobRequest::enqueue`]. Roll the
/// transaction back after any of them.
pub async fn add_parts(
    tx: &mut PgConnection,
    parent: &JobId,
    parts: impl IntoIterator<Item: Into<JobRequest>>,
) -> Result<Vec<EnqueuedJob>, Error> {
    let parts: Vec<JobRequest> = parts.into_iter().map(Into::into).collect();
    let rows = rows(&parts, 1)?;
    let outcomes = insert(tx, Some(parent), &rows).await?;
    super::write::announce(&rows, &outcomes).await;
    super::typed::enqueued(&parts, outcomes)
}

/// Cancels the unfinished parts of a parent, provided that `tx` commits. The parent itself still runs, and sees how many were
/// cancelled. Returns that number, or `None` if there is no such parent or it no longer waits.
///
/// [`Payload::cancel_parts`](super::Payload::cancel_parts) finds the parent by its key, and [`cancel`](super::cancel()) cancels it
/// together with its parts.
pub async fn cancel_parts(tx: &mut PgConnection, parent: &JobId) -> Result<Option<u64>, Error> {
    let cancelled = sqlx::query_scalar!(
        r#"
        -- parent::cancel_parts
        select tailcar_outbox.tailcar_cancel_parts($1)
        "#,
        parent.as_str(),
    );
    let cancelled =
        cancelled.fetch_one(tx).fault_point("parent::cancel_parts").await.map_err(Error::of_writer)?;
    // It is the relay that releases the parent, and it may have stopped for lack of work.
    if cancelled.is_some() {
        wake().await;
    }
    Ok(cancelled.map(unsigned))
}

/// Writes `rows` with their parts, as parts of `parent` if there is one. Returns the outcome of each, in the same order.
pub(super) async fn insert(
    tx: &mut PgConnection,
    parent: Option<&JobId>,
    rows: &[Row<'_>],
) -> Result<Vec<Written>, Error> {
    let outcomes = sqlx::query_scalar!(
        r#"
        -- parent::insert
        select coalesce(difference, outcome) as "outcome!" from tailcar_outbox.tailcar_insert_parts($1, $2::text::json)
        "#,
        parent.map(JobId::as_str),
        json(rows)?,
    );
    let outcomes = outcomes.fetch_all(tx).fault_point("parent::insert").await.map_err(typed_error)?;
    Ok(outcomes.iter().map(|outcome| conflict::parse(outcome)).collect::<Result<_, _>>()?)
}

/// Converts the errors that `tailcar_insert_parts` raises. It raises even for a part's conflict, since a parent must not commit
/// without one of its parts.
fn typed_error(error: sqlx::Error) -> Error {
    let refusal = error.as_database_error().and_then(|refusal| refusal.try_downcast_ref::<PgDatabaseError>());
    let typed = refusal.and_then(|refusal| match refusal.code() {
        "23505" => {
            let (id, difference) = refusal.detail()?.split_once(' ')?;
            let difference = conflict::parse(difference).ok()?.err()?;
            Some(Error::Conflict(Conflict { id: id.parse().ok()?, difference }))
        }
        "22023" => Some(Error::Parts(refusal.message().to_owned())),
        _ => None,
    });
    typed.unwrap_or_else(|| Error::of_writer(error))
}
