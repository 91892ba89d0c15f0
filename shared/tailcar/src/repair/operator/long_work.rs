//! What an operator's action means for jobs that sleep or wait for a signal, for undo jobs, and for forgotten jobs.

use sqlx::PgPool;

use super::wire::{Action, Entry, Outcome, Report};
use crate::Error;
use crate::fault::FaultPoint;

/// Returns the advice about the jobs that the action in `report` has left alone.
pub(super) fn advice(report: &Report) -> impl Iterator<Item = String> {
    let advice = [
        (
            Outcome::Undone,
            "A job that was undone never runs again. To start its work afresh, copy it. Then dismiss it.",
        ),
        (
            Outcome::Forgotten,
            "The contents of a forgotten job, or of its parts, have gone with their type's keep. Have your service enqueue the work \
             again, with another key.",
        ),
        (
            Outcome::TooLate,
            "The signal has timed out or was sent with another value, or the job has ended. `tailcar show` tells which.",
        ),
    ];
    advice
        .into_iter()
        .filter(|(outcome, _)| !report.with(*outcome).is_empty())
        .map(|(_, advice)| advice.to_owned())
}

/// Returns a sentence if the action in `preview` would end waits, start undo jobs or withdraw them.
pub(super) async fn notes(db: &PgPool, preview: &Report) -> Result<Option<String>, Error> {
    let job_ids: Vec<_> = preview.done().iter().map(Entry::name).collect();
    let jobs = sqlx::query_scalar!(
        r#"
        -- long_work::affected
        with undoable as (
            select job_type from tailcar_outbox.tailcar_job_type where has_undo_job
        )
        select case $2::text
            when 'run_now' then (select count(*) from tailcar_outbox.job_step where job_id = any($1) and sleeps_in is not null)
            when 'redrive' then (select count(*)
                                   from unnest($1::text[]) as id
                                   join tailcar_outbox.job on job_key = 'failure:' || id
                                   join tailcar_outbox.outbox using (job_id)
                                  where death ? 'is_undo' and (death -> 'redrive_generation')::integer
                                        = (select redrive_generation from tailcar_outbox.job_death where job_id = id))
            else (select count(*)
                    from (select unnest($1) collate "C"
                           union
                          select job_id
                            from unnest($1) as id
                            join tailcar_outbox.job on parent_id = any(tailcar_outbox.tailcar_family(id))
                           where exists (table undoable) and job_type in (table undoable)) as cancelled (id)
                   where case when (select finished_at is null and job_type in (table undoable)
                                      from tailcar_outbox.tailcar_job_detail
                                     where job_id = id) then tailcar_outbox.tailcar_has_started(id)
                         end)
        end as "jobs!"
        "#,
        &job_ids as &[&str],
        preview.action.as_str(),
    );
    let jobs = jobs.fetch_one(db).fault_point("long_work::affected").await?;
    Ok((jobs > 0).then(|| match preview.action {
        Action::RunNow => format!(
            "Waits that this ends: {jobs}. A signal with a timeout times out now, and can no longer be sent."
        ),
        Action::Redrive => format!("Undo jobs that this withdraws, unless they start first: {jobs}."),
        _ => {
            format!("Undo jobs that this starts: {jobs}. Once one has started, its job can never run again.")
        }
    }))
}
