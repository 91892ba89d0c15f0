//! Finds the dead jobs whose type says that they should not run again: those that have used their only attempt, and those that are
//! past their `max_age`. A redrive by filter skips them, unless the filter names their type or the reason of their death.

use std::collections::BTreeMap;

use sqlx::{PgExecutor, PgPool};

use super::filter::Filter;
use crate::Error;
use crate::fault::FaultPoint;

pub(super) struct Unrepeatable {
    pub job_id: String,
    job_type: String,
    has_used_only_attempt: bool,
}

/// Returns the jobs that a redrive with `filter` must skip. It may return others too, which the filter does not match anyway.
pub(super) async fn jobs(db: impl PgExecutor<'_>, filter: &Filter) -> Result<Vec<Unrepeatable>, Error> {
    if filter.names_type_or_reason() {
        return Ok(Vec::new());
    }
    let jobs = sqlx::query_as!(
        Unrepeatable,
        r#"
        -- unrepeatable::jobs
        select job_id, job_type, has_used_only_attempt as "has_used_only_attempt!"
          from tailcar_outbox.job_death,
               lateral (select attempt_count > 0
                               and (max_attempts = 1
                                    or job_type in (select job_type from tailcar_outbox.tailcar_job_type where max_attempts = 1)))
                   as attempts (has_used_only_attempt)
         where dead_reason <> 'STALE'
           and dismissed_at is null
           and ($1::text is null or destination = $1)
           and (has_used_only_attempt or dead_reason = 'EXPIRED' or enqueued_at + max_age <= now())
        "#,
        filter.destination,
    );
    Ok(jobs.fetch_all(db).fault_point("unrepeatable::jobs").await?)
}

/// Returns a sentence for each type of which a redrive with `filter` skips jobs.
pub(super) async fn notes(db: &PgPool, filter: &Filter) -> Result<Vec<String>, Error> {
    let jobs = jobs(db, filter).await?;
    let by_id: BTreeMap<_, _> = jobs.iter().map(|job| (job.job_id.clone(), job)).collect();
    let (job_ids, mut counts) = (by_id.keys().cloned().collect::<Vec<_>>(), BTreeMap::new());
    for job_id in filter.dead_jobs(db, Some(&job_ids), &[], i64::MAX).await? {
        let job = by_id[&job_id];
        *counts.entry((&job.job_type, job.has_used_only_attempt)).or_insert(0) += 1;
    }
    let note = |((job_type, has_used_only_attempt), count): ((&String, bool), usize)| {
        let why = if has_used_only_attempt {
            "their only attempt may have had its effect"
        } else {
            "they are past their max_age"
        };
        format!(
            "Jobs of type {job_type} are skipped ({count}), since {why}. To redrive them anyway, name their type or reason."
        )
    };
    Ok(counts.into_iter().map(note).collect())
}
