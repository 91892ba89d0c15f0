//! Finds the copies of jobs, so that nobody repeats a job's work without knowing that a copy does it too.
//!
//! A copy leaves its original as it is, so the audit log is the only link between the two. A redrive takes a job that has
//! been copied only if the operator names that job, and its preview then names the copy.

use serde::{Deserialize, Serialize};
use sqlx::{PgConnection, PgExecutor, PgPool};

use super::order::{Order, Selection};
use super::wire::{Outcome, Report};
use crate::Error;
use crate::fault::FaultPoint;

/// The key of an advisory lock that redrives share and that a copy takes alone. Without it, a copy and a redrive of
/// the same job could both commit without seeing each other. The job's row cannot serve, since a copy must not wait for
/// a handler that has locked it.
pub(super) const LOCK: i64 = i64::from_be_bytes(*b"tailcopy");

/// The most copies that get a sentence each: about one screen of a terminal.
const NAMED_MAX: usize = 20;

#[derive(Debug)]
pub(super) struct JobCopy {
    pub original_id: String,
    pub copy_id: String,
    /// This is `None` once the copy has been deleted, by hand or at the end of its retention.
    state: Option<String>,
}

/// A [`Report`] with sentences for the operator. Releases before 0.1.4 send none, and ignore them.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReportWithNotes {
    #[serde(flatten)]
    pub report: Report,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

/// The copies of these jobs, oldest first. Without ids it returns those of all dead jobs that are not dismissed.
pub(super) async fn of(db: impl PgExecutor<'_>, job_ids: Option<&[String]>) -> Result<Vec<JobCopy>, Error> {
    let copies = sqlx::query_as!(
        JobCopy,
        r#"
        -- copies::of
        select original.job_id as original_id, result #>> '{created, 0}' as "copy_id!",
               (select tailcar_outbox.tailcar_state(status, enqueued_at, dead_reason, dismissed_at)
                  from tailcar_outbox.job
                 where job_id = result #>> '{created, 0}') as state
          from tailcar_outbox.operator_action
          join tailcar_outbox.job as original on original.job_id = result #>> '{copied, 0}'
         where action = 'COPY'
           and not dry_run
           -- An older action was about a job of the same key, which has been removed since.
           and acted_at >= original.created_at
           and coalesce(original.job_id = any($1), original.status = 'DEAD' and original.dismissed_at is null)
         order by action_id
        "#,
        job_ids,
    );
    Ok(copies.fetch_all(db).fault_point("copies::of").await?)
}

/// The ids of the dead jobs that a redrive by filter skips.
pub(super) async fn dead_originals(db: impl PgExecutor<'_>) -> Result<Vec<String>, Error> {
    Ok(of(db, None).await?.into_iter().map(|copy| copy.original_id).collect())
}

/// Waits for a copy that is being made, and lets no other be made until the transaction ends.
pub(super) async fn lock(tx: &mut PgConnection) -> Result<(), Error> {
    let lock = sqlx::query!("-- copies::lock\nselect from pg_advisory_xact_lock_shared($1)", LOCK);
    lock.execute(tx).fault_point("copies::lock").await?;
    Ok(())
}

/// Names the copies of the jobs that a redrive has skipped, or that it takes because they were named.
pub(super) async fn notes_on_redrive(
    db: &PgPool,
    order: &Order,
    report: &Report,
) -> Result<Vec<String>, Error> {
    const SKIPPED: &str = "A job that has been copied is skipped, so that its work is not done twice. Dismiss it, or redrive it \
                           by its id or key.";
    const TAKEN: &str = "Redriving a job that has been copied can do its work twice.";
    let ids_with = |outcome| report.with(outcome).iter().map(|entry| entry.name().to_owned()).collect();
    let (job_ids, advice): (Vec<String>, _) = match &order.selection {
        Selection::Ids(_) => (ids_with(Outcome::Redriven), TAKEN),
        Selection::Preview(_) => (ids_with(Outcome::Changed), SKIPPED),
        Selection::Filter { filter, .. } => {
            (filter.dead_jobs(db, Some(&dead_originals(db).await?), &[], i64::MAX).await?, SKIPPED)
        }
    };
    notes(db, &job_ids, advice).await
}

/// A sentence for each copy of these jobs, followed by `advice` if there is any copy.
pub(super) async fn notes(db: &PgPool, job_ids: &[String], advice: &str) -> Result<Vec<String>, Error> {
    let copies = of(db, Some(job_ids)).await?;
    let named = copies.iter().take(NAMED_MAX).map(|JobCopy { original_id, copy_id, state }| {
        let state = state.as_deref().unwrap_or("removed");
        format!("Job {original_id:.12} has been copied to job {copy_id:.12} ({state}).")
    });
    let more = (copies.len() > NAMED_MAX)
        .then(|| format!("These are the first {NAMED_MAX} of {} copies.", copies.len()));
    Ok(named.chain(more).chain((!copies.is_empty()).then(|| advice.to_owned())).collect())
}
