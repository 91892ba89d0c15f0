//! What an operator's action means for the parents of the selected jobs, and for their parts.
//!
//! A parent is released once no part keeps it waiting, and its counts are final from then on. So a preview warns before that
//! happens, and a part that has died cannot be redriven afterwards.

use sqlx::{PgConnection, PgPool};

use super::wire::{Action, Entry, Outcome, Report};
use crate::Error;
use crate::fault::FaultPoint;

/// The most parents that a preview names, each in a sentence. That many fill about one screen of a terminal.
const NAMED_MAX: usize = 20;

/// Advice about the jobs that an action has left alone, by their outcome.
const ADVICE: [(Outcome, &str); 3] = [
    (
        Outcome::ParentReleased,
        "A part cannot be redriven once its parent has been released, since the parent has counted it as ended. If its work is \
         still needed, copy it: the copy is an ordinary job. Then dismiss it.",
    ),
    (
        Outcome::ParentCancelled,
        "A part cannot be redriven while its parent is cancelled. Redrive the parent by its id or key, which also restores the \
         parts that were cancelled with it. Or copy the part, to do its work without the parent.",
    ),
    (
        Outcome::WaitsForParts,
        "A parent runs only once its parts have ended. To hasten them, run them now. To do without them, cancel them.",
    ),
];

/// Keeps the parents of `job_ids` from being released until the transaction ends. Call it before locking those jobs.
pub(super) async fn lock(tx: &mut PgConnection, job_ids: &[String]) -> Result<(), Error> {
    let lock = sqlx::query!("-- parents::lock\nselect from tailcar_outbox.tailcar_lock_parents($1)", job_ids);
    lock.execute(tx).fault_point("parents::lock").await?;
    Ok(())
}

/// Returns the advice about the parents and parts that the action in `report` has left alone.
pub(super) fn advice(report: &Report) -> impl Iterator<Item = String> {
    let advice = ADVICE.into_iter().filter(|(outcome, _)| !report.with(*outcome).is_empty());
    advice.map(|(_, advice)| advice.to_owned())
}

/// Returns what the action in `preview` would do to other jobs than the listed ones: to their parents and their parts.
pub(super) async fn notes(db: &PgPool, preview: &Report) -> Result<Vec<String>, Error> {
    let job_ids: Vec<_> = preview.done().iter().map(Entry::name).collect();
    Ok(match preview.action {
        Action::Cancel => [about_parts(db, &job_ids).await?, about_release(db, &job_ids).await?].concat(),
        Action::Redrive => about_parts(db, &job_ids).await?,
        Action::Dismiss | Action::Delete => about_release(db, &job_ids).await?,
        _ => Vec::new(),
    })
}

/// Returns a sentence for each parent that would stop waiting for some of `job_ids`, if they were cancelled, dismissed or deleted.
async fn about_release(db: &PgPool, job_ids: &[&str]) -> Result<Vec<String>, Error> {
    let parents = sqlx::query!(
        r#"
        -- parents::about_release
        select job_id as "job_id!", job_type as "job_type!",
               parts - succeeded - dead - cancelled - unfinished + case when counts_dead then 0 else holding - held end as "awaited!"
          from (select parent_id as job_id, count(*) filter (where finished_at is null) as unfinished,
                       count(*) filter (where dead_reason <> 'STALE' and dismissed_at is null) as held
                  from tailcar_outbox.tailcar_job_detail
                 where job_id = any($1) and parent_id <> all($1)
                 group by parent_id) as selected
          join tailcar_outbox.job_waiting using (job_id)
         cross join lateral (select parts, succeeded, dead, cancelled, holding, counts_dead
                               from tailcar_outbox.tailcar_part_counts(selected.job_id)) as counts
         where unfinished > 0 or held > 0 and not counts_dead
         order by 3, 1
        "#,
        job_ids as &[&str],
    );
    let parents = parents.fetch_all(db).fault_point("parents::about_release").await?;
    Ok(first_few(parents.iter().map(|parent| {
        let name = format!("{} job {:.12}", parent.job_type, parent.job_id);
        match parent.awaited {
            ..=0 => format!("This releases the {name}. It runs without the listed parts, which can then no longer be redriven."),
            others => format!("The {name} will be released without the listed parts. It still waits for {others} more."),
        }
    })))
}

/// Returns a sentence for each of `job_ids` that is a parent and was never released, since its parts share its fate.
async fn about_parts(db: &PgPool, job_ids: &[&str]) -> Result<Vec<String>, Error> {
    let parents = sqlx::query!(
        r#"
        -- parents::about_parts
        select parent.job_id, exists (select from tailcar_outbox.job_waiting where job_id = parent.job_id) as "is_waiting!",
               (select coalesce(sum(parts - succeeded - dead - cancelled + holding), 0)::bigint
                  from unnest(tailcar_outbox.tailcar_family(parent.job_id)) as member, tailcar_outbox.tailcar_part_counts(member) as counts
                 where counts.released_at is null) as "open!"
          from tailcar_outbox.job_parent as parent
         where parent.job_id = any($1) and parent.released_at is null
         order by 1
        "#,
        job_ids as &[&str],
    );
    let parents = parents.fetch_all(db).fault_point("parents::about_parts").await?;
    Ok(first_few(parents.iter().filter_map(|parent| {
        let id = &parent.job_id;
        match (parent.is_waiting, parent.open) {
            (false, _) => Some(format!(
                "Job {id:.12} will wait again, and the parts that were cancelled with it are restored. One that has used its only \
                 attempt comes back dead."
            )),
            (true, ..=0) => None,
            (true, 1) => {
                Some(format!("Cancelling job {id:.12} also cancels its 1 part that has not succeeded."))
            }
            (true, parts) => Some(format!(
                "Cancelling job {id:.12} also cancels its {parts} parts that have not succeeded."
            )),
        }
    })))
}

fn first_few(sentences: impl Iterator<Item = String>) -> Vec<String> {
    let mut sentences: Vec<_> = sentences.collect();
    if let more @ 1.. = sentences.len().saturating_sub(NAMED_MAX) {
        sentences.truncate(NAMED_MAX);
        sentences.push(format!("Likewise for {more} more."));
    }
    sentences
}
