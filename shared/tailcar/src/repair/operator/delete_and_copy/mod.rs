//! Deletes and copies jobs.
//!
//! Each action has two steps: a preview, which changes no job, and its confirmation. A step is one call of an SQL function, which
//! also writes the audit log. So the operator's role needs no permission to delete or enqueue jobs by itself.

mod notes;

use serde_json::Value;
use sqlx::PgPool;

#[cfg(feature = "_pages")]
pub(super) use self::notes::advice;
use super::order::{Order, Selection, read_committed};
use super::wire::{Action, Report};
use super::{Error, copies, refusal};
use crate::fault::FaultPoint;
use crate::job::JobId;

/// The row that `tailcar_delete_jobs` and `tailcar_copy_job` return. `result` has the job ids by outcome, and `facts` has the
/// details from which the module `notes` explains the consequences to the operator.
struct Recorded {
    action_id: i64,
    result: Value,
    facts: Value,
}

impl Recorded {
    fn report(self, action: Action, dry_run: bool, has_payload: bool) -> Result<Report, Error> {
        let result = serde_json::from_value(self.result)
            .map_err(|error| refusal(sqlx::Error::Decode(error.into())))?;
        let mut report =
            Report { action, action_id: self.action_id, dry_run, result, notes: None, jobs: None };
        report.notes = Some(notes::of(&report, &self.facts, has_payload));
        Ok(report)
    }
}

/// Returns the ids of the jobs to preview, or else the id of the preview to confirm. A request with a filter has been refused.
fn arguments(selection: &Selection) -> (Vec<&str>, Option<i64>) {
    match selection {
        Selection::Ids(job_ids) => (job_ids.iter().map(JobId::as_str).collect(), None),
        Selection::Preview(action_id) => (Vec::new(), Some(*action_id)),
        Selection::Filter { .. } => (Vec::new(), None),
    }
}

pub(super) async fn delete(db: &PgPool, order: &Order) -> Result<Report, Error> {
    let (job_ids, preview) = arguments(&order.selection);
    let statement = sqlx::query_as!(
        Recorded,
        r#"
        -- delete_and_copy::delete
        select action_id as "action_id!", result as "result!", facts as "facts!"
          from tailcar_outbox.tailcar_delete_jobs($1, $2, $3, $4)
        "#,
        &job_ids as &[&str],
        preview,
        order.who,
        order.why,
    );
    let step = read_committed(db, async |tx| statement.fetch_one(tx).await);
    let recorded = step.fault_point("delete_and_copy::delete").await.map_err(refusal)?;
    recorded.report(Action::Delete, order.dry_run, false)
}

pub(super) async fn copy(db: &PgPool, order: &Order, payload: Option<&str>) -> Result<Report, Error> {
    let (job_ids, preview) = arguments(&order.selection);
    let job_id = job_ids.first().copied();
    let statement = sqlx::query_as!(
        Recorded,
        r#"
        -- delete_and_copy::copy
        select action_id as "action_id!", result as "result!", facts as "facts!"
          from tailcar_outbox.tailcar_copy_job(
                   $1, $2::text::jsonb,
                   -- As an argument, the lock is taken before the function reads the job. A preview takes none.
                   (select $3::bigint from pg_advisory_xact_lock($6) where $3 is not null),
                   $4, $5)
        "#,
        job_id,
        payload,
        preview,
        order.who,
        order.why,
        copies::LOCK,
    );
    let step = read_committed(db, async |tx| statement.fetch_one(tx).await);
    let recorded = step.fault_point("delete_and_copy::copy").await.map_err(refusal)?;
    recorded.report(Action::Copy, order.dry_run, payload.is_some())
}
