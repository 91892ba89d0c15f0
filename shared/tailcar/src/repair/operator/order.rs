//! What all of an operator's actions on jobs share: the *order*, which says which jobs to change and why, the transaction that
//! carries it out, and its report.
//!
//! An [`Order`] selects jobs by id, by filter or by an earlier preview, which is a dry run. The transaction that carries it out
//! also records it in the audit log, even in a dry run, so that no job is changed by hand without a name and a reason.

use serde_json::{Value, json};
use sqlx::{PgConnection, PgPool, PgTransaction};

pub use super::filter::Filter;
use super::select::{Selected, select};
pub use super::wire::Action;
use super::wire::{Entry, Outcome, Outcomes, Report};
use crate::Error;
use crate::fault::FaultPoint;
use crate::job::JobId;

/// The most jobs that one request of an operator may affect. This limits the size of its transaction and of its row in the audit
/// log.
pub const JOBS_MAX: usize = 1_000;

/// An operator's instruction to apply an action, such as a redrive or a cancellation, to some jobs: which jobs, who asks, and
/// why.
#[derive(Clone, Debug, PartialEq)]
pub struct Order {
    pub selection: Selection,
    /// Whether the order is a preview, which reports and records what would happen but changes no job.
    pub dry_run: bool,
    /// Who gives the order, for the audit log. It must not be empty.
    pub who: String,
    /// The reason for the order, for the audit log. It must not be empty.
    pub why: String,
}

/// Which jobs an operator's action applies to.
///
/// If a redrive selects messages for a FIFO queue, it adds the earlier DEAD (unsent) messages of the same ordering keys, so that
/// their order is kept.
#[derive(Clone, Debug, PartialEq)]
pub enum Selection {
    /// The jobs with these ids, of which there may be at most [`JOBS_MAX`]. The report lists each of them.
    Ids(Vec<JobId>),
    /// Jobs that the action applies to and that match every field of the filter.
    Filter {
        filter: Filter,
        /// The most jobs to select, oldest first; 1 to [`JOBS_MAX`].
        limit: i64,
    },
    /// The jobs that an earlier dry run has listed, except those that have changed since. The number is that dry run's id in the
    /// audit log.
    Preview(i64),
}

impl Selection {
    /// Returns the selection in the form in which the audit log stores it.
    pub fn to_json(&self) -> Value {
        match self {
            Self::Ids(ids) => json!({ "job_ids": ids.iter().map(JobId::as_str).collect::<Vec<_>>() }),
            Self::Filter { filter, limit } => json!({ "filter": filter.to_json(), "limit": limit }),
            Self::Preview(action_id) => json!({ "preview": action_id }),
        }
    }
}

/// What an operator's action did to one job. Each action has its own type for this.
pub trait JobOutcome {
    /// The outcomes that a report of this action always lists, even if no job has them.
    const GROUPS: &'static [Outcome];

    /// Returns the outcome under which a report lists the job, and the job's entry in that list.
    fn entry(&self, job_id: &str) -> (Outcome, Entry);
}

/// What an operator's action did to the jobs that it selected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OrderReport<O> {
    /// The id of the order's row in the audit log, `operator_action`.
    pub action_id: i64,
    /// Whether the order was a preview, so that no job was changed.
    pub dry_run: bool,
    /// The id and the outcome of each selected job.
    pub outcomes: Vec<(String, O)>,
    /// Jobs that were left alone, because they have changed since the dry run that this action confirms.
    pub changed: Vec<String>,
    /// Messages for a FIFO queue that a redrive named by id but left DEAD. Earlier messages of the same ordering keys have to be
    /// redriven first, and with those the action had reached its limit of jobs.
    pub over_limit: Vec<String>,
}

impl<O: JobOutcome> OrderReport<O> {
    /// Returns the report that is sent to the operator, with the jobs grouped by outcome.
    pub fn of(&self, action: Action) -> Report {
        let result = by_group(&self.outcomes, &self.changed, &self.over_limit);
        Report { action, action_id: self.action_id, dry_run: self.dry_run, result, notes: None, jobs: None }
    }
}

/// Groups the jobs by outcome. Outcomes without jobs are listed too, except for the rare `over_limit`.
fn by_group<O: JobOutcome>(outcomes: &[(String, O)], changed: &[String], over_limit: &[String]) -> Outcomes {
    let mut groups: Outcomes = O::GROUPS.iter().map(|group| (*group, Vec::new())).collect();
    for (job_id, outcome) in outcomes {
        let (group, entry) = outcome.entry(job_id);
        groups.entry(group).or_default().push(entry);
    }
    let names = |job_ids: &[String]| job_ids.iter().cloned().map(Entry::Name).collect();
    groups.insert(Outcome::Changed, names(changed));
    if !over_limit.is_empty() {
        groups.insert(Outcome::OverLimit, names(over_limit));
    }
    groups
}

/// Begins the transaction of an action. Above read committed, an action on busy jobs would never get through.
///
/// The transaction keeps the locks that it has while it waits for another, so that wait needs a limit. The limit is set here, because
/// a transaction pooler does not keep the settings of a session.
async fn begin(db: &PgPool) -> sqlx::Result<PgTransaction<'static>> {
    db.begin_with("begin isolation level read committed; set local lock_timeout = '5s'").await
}

/// Runs an action that is a single statement in [such a transaction](begin).
pub(super) async fn read_committed<T>(
    db: &PgPool,
    statement: impl AsyncFnOnce(&mut PgConnection) -> sqlx::Result<T>,
) -> sqlx::Result<T> {
    let mut tx = begin(db).await?;
    match statement(&mut tx).await {
        Ok(done) => tx.commit().await.map(|()| done),
        Err(error) => tx.rollback().await.and(Err(error)),
    }
}

/// Selects the jobs of `order`, calls `change` with their ids, and records the order and its result in the audit log, all in one
/// transaction.
pub(super) async fn carry_out<O: JobOutcome>(
    db: &PgPool,
    action: Action,
    order: &Order,
    change: impl AsyncFnOnce(&mut PgConnection, &[String]) -> Result<Vec<(String, O)>, Error>,
) -> Result<OrderReport<O>, Error> {
    let mut tx = begin(db).await?;
    let done = async {
        let Selected { job_ids, changed, over_limit, dismissed, duplicate_ids } =
            select(&mut tx, action, order).await?;
        let outcomes = change(&mut tx, &job_ids).await?;
        let mut selection = order.selection.to_json();
        if let Some(dismissed) = dismissed {
            selection["dismissed"] = dismissed;
        }
        if !duplicate_ids.is_empty() {
            selection["duplicate_ids"] = duplicate_ids.into();
        }
        let result = json!(by_group(&outcomes, &changed, &over_limit));
        let action_id = record(&mut tx, action, order, &selection, &result).await?;
        Ok(OrderReport { action_id, dry_run: order.dry_run, outcomes, changed, over_limit })
    };
    match done.await {
        Ok(report) => {
            tx.commit().fault_point("order::commit").await?;
            Ok(report)
        }
        Err(error) => {
            tx.rollback().await?;
            Err(error)
        }
    }
}

/// Writes the order and its result to the audit log, and returns the id of the new row.
async fn record(
    tx: &mut PgConnection,
    action: Action,
    order: &Order,
    selection: &Value,
    result: &Value,
) -> Result<i64, Error> {
    let action_id = sqlx::query_scalar!(
        r#"
        -- order::record
        insert into tailcar_outbox.operator_action (action, who, why, selection, dry_run, result)
        values ($1, $2, $3, $4, $5, $6)
        returning action_id
        "#,
        action.as_str().to_uppercase(),
        order.who,
        order.why,
        selection,
        order.dry_run,
        result,
    )
    .fetch_one(tx)
    .fault_point("order::record")
    .await?;
    Ok(action_id)
}
