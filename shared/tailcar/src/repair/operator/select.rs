//! Finds the jobs that an operator's action applies to, and locks them. A preview (a dry run) takes no locks, because it must not
//! hold up anybody who runs or enqueues jobs.

use std::collections::BTreeSet;

use chrono::{DateTime, Utc};
use serde_json::Value;
use sqlx::{PgConnection, PgExecutor};

use super::key_order::add_predecessors;
use super::order::{Action, JOBS_MAX, Order, Selection};
use super::{copies, parents, unrepeatable};
use crate::Error;
use crate::fault::FaultPoint;
use crate::job::JobId;

/// The ids of the jobs to change, without repetitions, and of the jobs that are left alone. `changed` and `over_limit` mean the
/// same as in [`OrderReport`](super::order::OrderReport).
#[derive(Default)]
pub(super) struct Selected {
    pub job_ids: Vec<String>,
    pub changed: Vec<String>,
    pub over_limit: Vec<String>,
    /// For a dry run: the `dismissed_at` of each selected job that was already dismissed (accepted as dead) or cancelled, by job
    /// id.
    ///
    /// The audit log stores it with the dry run, so that the action which later confirms that run can tell whether a job has been
    /// dismissed or cancelled since. Comparing `dismissed_at` with the dry run's time would miss a cancellation that was made
    /// before the dry run and committed after it.
    pub dismissed: Option<Value>,
    /// For the dry run of a redrive: the ids of the jobs that do the same work as a selected job, because of copying. The audit
    /// log stores them, so that the confirmation can tell whether another such job has appeared since.
    pub duplicate_ids: Vec<String>,
}

/// What an earlier dry run found, as read back from the audit log.
pub(super) struct Preview {
    job_ids: Vec<String>,
    acted_at: DateTime<Utc>,
    dismissed: Option<Value>,
    duplicate_ids: Vec<String>,
}

pub(super) async fn select(tx: &mut PgConnection, action: Action, order: &Order) -> Result<Selected, Error> {
    let (mut job_ids, preview) = match &order.selection {
        Selection::Preview(action_id) => match previewed(&mut *tx, action, *action_id).await? {
            Some(mut preview) => (std::mem::take(&mut preview.job_ids), Some(preview)),
            None => return Ok(Selected::default()),
        },
        Selection::Ids(ids) => (BTreeSet::from_iter(ids).into_iter().map(JobId::to_string).collect(), None),
        Selection::Filter { filter, limit } if action.is_about_dead_jobs() => {
            let mut skipped = Vec::new();
            if action == Action::Redrive {
                skipped = copies::dead_with_duplicates(&mut *tx).await?;
                skipped.extend(unrepeatable::jobs(&mut *tx, filter).await?.into_iter().map(|job| job.job_id));
            }
            (filter.dead_jobs(&mut *tx, None, &skipped, *limit).await?, None)
        }
        Selection::Filter { filter, limit } if action == Action::Move => {
            (filter.misplaced_jobs(tx, *limit).await?, None)
        }
        Selection::Filter { filter, limit } if action == Action::RunNow => {
            (filter.unfinished_jobs(tx, true, *limit).await?, None)
        }
        Selection::Filter { filter, limit } => {
            let room = |ids: &[String]| *limit - i64::try_from(ids.len()).unwrap_or(*limit);
            // A nested parent comes first. If an earlier action cancelled its parts, it would be released before its turn.
            let mut ids = filter.waiting_parents(tx, *limit).await?;
            ids.extend(filter.unfinished_jobs(tx, false, room(&ids)).await?);
            ids.extend(filter.unsent_events(tx, room(&ids)).await?);
            (ids, None)
        }
    };
    // For the rest of the transaction, jobs are looked up by id. A session keeps its plans, and one that was made for a small table
    // would scan it for each job.
    let by_id = sqlx::raw_sql("-- select::by_id\nset local enable_seqscan = off; set local jit = off");
    by_id.execute(&mut *tx).fault_point("select::by_id").await?;
    let over_limit = match (action, &order.selection) {
        (Action::Redrive, Selection::Ids(_)) => add_predecessors(tx, &mut job_ids, JOBS_MAX).await?,
        (Action::Redrive, Selection::Filter { limit, .. }) => {
            add_predecessors(tx, &mut job_ids, usize::try_from(*limit).unwrap_or(JOBS_MAX)).await?
        }
        _ => vec![],
    };
    let is_filtered = matches!(order.selection, Selection::Filter { .. });
    if order.dry_run {
        let is_needed = action.is_about_dead_jobs() && !is_filtered;
        let dismissed = if is_needed { dismissed(tx, &job_ids).await? } else { None };
        let over_limit = if is_filtered { vec![] } else { over_limit };
        let is_redrive_by_id = action == Action::Redrive && matches!(order.selection, Selection::Ids(_));
        let seen = if is_redrive_by_id { copies::duplicates(tx, Some(&job_ids)).await? } else { vec![] };
        let duplicate_ids = seen.into_iter().map(|duplicate| duplicate.duplicate_id).collect();
        return Ok(Selected { job_ids, over_limit, dismissed, duplicate_ids, ..Selected::default() });
    }
    let preview = preview.filter(|_| action.is_about_dead_jobs());
    let mut locked = lock(tx, &job_ids, is_filtered && action.is_about_dead_jobs(), preview.as_ref()).await?;
    if action == Action::Redrive {
        remove_with_unseen_duplicate(tx, &mut locked, preview.as_ref()).await?;
    }
    Ok(match order.selection {
        Selection::Ids(_) => Selected { job_ids, over_limit, ..Selected::default() },
        Selection::Filter { .. } => Selected { job_ids: locked, ..Selected::default() },
        Selection::Preview(_) => {
            let changed = job_ids.into_iter().filter(|job_id| !locked.contains(job_id)).collect();
            Selected { job_ids: locked, changed, ..Selected::default() }
        }
    })
}

/// Locks the jobs until the transaction ends, and returns their ids.
///
/// It leaves out those that no longer qualify. With `must_await_operator`, these are the jobs that need no operator's decision:
/// those that are not DEAD, are STALE (their input was replaced) or were dismissed. With `preview`, they are the jobs that were
/// redriven, dismissed or cancelled after that dry run.
///
/// Only the holder of this lock can change a dead job, so what a later statement reads about one stays true.
async fn lock(
    tx: &mut PgConnection,
    job_ids: &[String],
    must_await_operator: bool,
    preview: Option<&Preview>,
) -> Result<Vec<String>, Error> {
    parents::lock(tx, job_ids).await?;
    let lock = sqlx::query!(
        r#"
        -- select::lock
        select from tailcar_outbox.job where job_id = any($1) order by job_id for update
        "#,
        job_ids,
    );
    lock.execute(&mut *tx).fault_point("select::lock").await?;
    let locked = sqlx::query_scalar!(
        r#"
        -- select::qualifying
        select job_id as "job_id!"
          from tailcar_outbox.tailcar_job_detail
         where job_id = any($1)
           and (not $2 or (dead_reason <> 'STALE' and dismissed_at is null))
           and ($3::timestamptz is null
                or (finished_at <= $3 and (dismissed_at is null or dismissed_at = ($4::jsonb ->> job_id)::timestamptz)))
         union all
        select event_id from tailcar_outbox.integration_event where event_id = any($1) and job_id is null
         order by 1
        "#,
        job_ids,
        must_await_operator,
        preview.map(|preview| preview.acted_at),
        preview.and_then(|preview| preview.dismissed.as_ref()),
    )
    .fetch_all(tx)
    .fault_point("select::qualifying")
    .await?;
    Ok(locked)
}

/// Removes from `job_ids` each job that has a [duplicate](copies), which is a job that does the same work because of copying,
/// unless the dry run `preview` has shown that duplicate to the operator. This keeps a redrive from repeating work unnoticed.
async fn remove_with_unseen_duplicate(
    tx: &mut PgConnection,
    job_ids: &mut Vec<String>,
    preview: Option<&Preview>,
) -> Result<(), Error> {
    copies::lock(tx).await?;
    for duplicate in copies::duplicates(tx, Some(job_ids)).await? {
        if !preview.is_some_and(|preview| preview.duplicate_ids.contains(&duplicate.duplicate_id)) {
            job_ids.retain(|job_id| *job_id != duplicate.job_id);
        }
    }
    Ok(())
}

async fn dismissed(tx: &mut PgConnection, job_ids: &[String]) -> Result<Option<Value>, Error> {
    let times = sqlx::query_scalar!(
        r#"
        -- select::dismissed
        select jsonb_object_agg(job_id, dismissed_at) filter (where dismissed_at is not null)
          from tailcar_outbox.job_death
         where job_id = any($1)
        "#,
        job_ids,
    )
    .fetch_one(tx)
    .fault_point("select::dismissed")
    .await?;
    Ok(times)
}

/// Returns the jobs that the dry run `action_id` would have changed, or `None` if that id is not a dry run of `action`.
///
/// For a redrive they include the stale jobs, whose input has been replaced. A redrive does not run those, but it does change
/// them, by setting their `dead_reason` to STALE.
pub(super) async fn previewed(
    db: impl PgExecutor<'_>,
    action: Action,
    action_id: i64,
) -> Result<Option<Preview>, Error> {
    let preview = sqlx::query_as!(
        Preview,
        r#"
        -- select::previewed
        select acted_at, selection -> 'dismissed' as dismissed,
               array(select jsonb_array_elements_text(selection -> 'duplicate_ids')) as "duplicate_ids!",
               array(select coalesce(job ->> 'job_id', job #>> '{}')
                       from jsonb_array_elements((result -> $3::text) || coalesce(result -> 'stale', '[]')) as job) as "job_ids!"
          from tailcar_outbox.operator_action
         where action_id = $1
           and action = $2
           and dry_run
        "#,
        action_id,
        action.as_str().to_uppercase(),
        action.done().to_string(),
    )
    .fetch_optional(db)
    .fault_point("select::previewed")
    .await?;
    Ok(preview)
}
