//! An operator can copy a job, which enqueues its work again as a new job. This module finds the jobs that do the same work
//! because of that, so that nobody repeats the work without knowing.
//!
//! Copying does not change the original, so the audit log is the only link between the two jobs. Among the jobs that are linked
//! in this way, directly or through others, the *duplicates* of a job are:
//!
//! - all newer jobs, and
//! - the older jobs that are unfinished, or that have succeeded since the job was created.
//!
//! A redrive runs a dead job that has a duplicate only if the operator names that job instead of selecting it by a filter. The
//! redrive's preview (its dry run) then warns of the duplicate.

use sqlx::{PgConnection, PgExecutor, PgPool};

use super::order::{Order, Selection};
use super::wire::{Action, Outcome, Report};
use crate::Error;
use crate::fault::FaultPoint;

/// The key of an advisory lock, which redriving a dead job takes in shared mode, and copying a job takes in exclusive mode.
///
/// Without it, a copy and a redrive of the same job could both commit without seeing each other, and the work would be done twice
/// without a warning. A lock on the job's row would not do, since a copy must not wait for a handler that has locked that row.
pub(super) const LOCK: i64 = i64::from_be_bytes(*b"tailcopy");

/// The most duplicates (jobs that do the same work because of copying) that a report warns of, each in a sentence. That many fill
/// about one screen of a terminal.
const NAMED_MAX: usize = 20;

const SKIPPED: &str = "Such jobs are skipped, so that their work is not done twice. If the work is still needed, redrive the job by \
                       its id or key. Otherwise dismiss it.";
const TAKEN: &str = "Redriving such a job can do its work twice.";

#[derive(Debug)]
pub(super) struct Duplicate {
    pub job_id: String,
    pub duplicate_id: String,
    /// Whether the duplicate was copied directly from the job `job_id`.
    is_its_copy: bool,
    /// The duplicate's state, or `None` once it has been deleted, by hand or at the end of its retention.
    state: Option<String>,
}

/// Returns the duplicates of the jobs `job_ids`, newest first: the jobs that do the same work, because an operator has copied one
/// from the other. For `None` it returns the duplicates of all dead jobs that no operator has dismissed.
pub(super) async fn duplicates(
    db: impl PgExecutor<'_>,
    job_ids: Option<&[String]>,
) -> Result<Vec<Duplicate>, Error> {
    let duplicates = sqlx::query_as!(
        Duplicate,
        r#"
        -- copies::duplicates
        with recursive copied as materialized (
            select (result #>> '{copied, 0}') collate "C" as original_id, (result #>> '{created, 0}') collate "C" as copy_id, acted_at
              from tailcar_outbox.operator_action
             where action = 'COPY'
               and result ? 'created'
               -- An older action was about a job of the same key, which has been removed since.
               and acted_at >= all(select created_at from tailcar_outbox.job where job_id = result #>> '{copied, 0}')
        ), link (one, other) as materialized (
            select original_id, copy_id from copied union all select copy_id, original_id from copied
        ), linked (job_id, created_at, other) as (
            select job_id, created_at, link.other
              from link
              join tailcar_outbox.tailcar_job_detail on job_id = link.one
             where coalesce(job_id = any($1), status = 'DEAD' and dismissed_at is null)
            union
            select job_id, created_at, link.other from linked join link on link.one = linked.other where link.other <> job_id
        )
        select linked.job_id as "job_id!", linked.other as "duplicate_id!",
               original_id is not distinct from linked.job_id as "is_its_copy!",
               case when status is not null then tailcar_outbox.tailcar_state(status, enqueued_at, dead_reason, dismissed_at) end as state
          from linked
          left join copied on copy_id = linked.other
          left join tailcar_outbox.tailcar_job_detail as job on job.job_id = linked.other
         where acted_at > linked.created_at
            or (status <> 'DEAD' and coalesce(finished_at, 'infinity') > linked.created_at)
         order by acted_at desc, linked.job_id
        "#,
        job_ids,
    );
    Ok(duplicates.fetch_all(db).fault_point("copies::duplicates").await?)
}

/// Returns the ids of the dead jobs whose work another job does too, because an operator has copied one from the other. A redrive
/// by filter skips these jobs, so that the work is not done twice.
pub(super) async fn dead_with_duplicates(db: impl PgExecutor<'_>) -> Result<Vec<String>, Error> {
    Ok(duplicates(db, None).await?.into_iter().map(|duplicate| duplicate.job_id).collect())
}

/// Waits until no job is being copied, and blocks further copies until the transaction ends.
pub(super) async fn lock(tx: &mut PgConnection) -> Result<(), Error> {
    let lock = sqlx::query!("-- copies::lock\nselect from pg_advisory_xact_lock_shared($1)", LOCK);
    lock.execute(tx).fault_point("copies::lock").await?;
    Ok(())
}

/// Returns the warnings for the operator who has ordered a redrive. They name the duplicates (jobs that do the same work because
/// of copying) of the jobs that the redrive has skipped for that reason, or that it runs anyway because the operator has named
/// them.
pub(super) async fn notes_on_redrive(
    db: &PgPool,
    order: &Order,
    report: &Report,
) -> Result<Vec<String>, Error> {
    let (job_ids, advice): (Vec<String>, _) = match &order.selection {
        Selection::Ids(_) => (ids_with(report, Outcome::Redriven), TAKEN),
        Selection::Preview(_) => return notes_on_result(db, report).await,
        Selection::Filter { filter, .. } => {
            (filter.dead_jobs(db, Some(&dead_with_duplicates(db).await?), &[], i64::MAX).await?, SKIPPED)
        }
    };
    notes(db, &job_ids, advice).await
}

/// Returns the warnings for the preview of a copy, which name the jobs that do the original's work already.
pub(super) async fn notes_on_copy(db: &PgPool, preview: &Report) -> Result<Vec<String>, Error> {
    notes(db, &ids_with(preview, Outcome::Copied), "Another copy would repeat the job's work.").await
}

/// Returns the warnings for an action that has carried out a preview. They name the duplicates for which a redrive skipped jobs.
pub(super) async fn notes_on_result(db: &PgPool, report: &Report) -> Result<Vec<String>, Error> {
    if report.action != Action::Redrive || report.with(Outcome::Changed).is_empty() {
        return Ok(Vec::new());
    }
    notes(db, &ids_with(report, Outcome::Changed), SKIPPED).await
}

fn ids_with(report: &Report, outcome: Outcome) -> Vec<String> {
    report.with(outcome).iter().map(|entry| entry.name().to_owned()).collect()
}

/// Returns a sentence for each job that does the same work as one of `job_ids` because of copying, followed by `advice`. If there
/// is no such job, it returns nothing.
async fn notes(db: &PgPool, job_ids: &[String], advice: &str) -> Result<Vec<String>, Error> {
    let found = duplicates(db, Some(job_ids)).await?;
    let named = found.iter().take(NAMED_MAX).map(|Duplicate { job_id, duplicate_id, is_its_copy, state }| {
        let relation = if *is_its_copy {
            "has been copied to"
        } else {
            "is related by copying and does the same work as"
        };
        format!(
            "Job {job_id:.12} {relation} job {duplicate_id:.12} ({}).",
            state.as_deref().unwrap_or("removed")
        )
    });
    let more =
        (found.len() > NAMED_MAX).then(|| format!("These are the newest {NAMED_MAX} of {}.", found.len()));
    Ok(named.chain(more).chain((!found.is_empty()).then(|| advice.to_owned())).collect())
}
