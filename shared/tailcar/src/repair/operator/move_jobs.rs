//! Lets an operator move unfinished jobs to the destination that their type has now.
//!
//! A moved job keeps its id, key, parts and checkpoint, so its family stays whole. It starts a new generation, so the message that it
//! may have in the old queue is ignored.

use std::collections::BTreeMap;

use sqlx::{PgConnection, PgPool};

use super::order::{JobOutcome, Order, OrderReport, carry_out};
use super::wire::{Action, Entry, Outcome, Report};
use crate::fault::FaultPoint;
use crate::{Error, JobState};

/// What happened to one job when an operator asked to move it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Moving {
    /// The job is in this destination now, or would be if this were no dry run.
    Moved(String),
    /// The job is in its type's destination already.
    InPlace,
    /// No pipeline has declared the job's type.
    UnknownType,
    /// The job is running or finished.
    NotWaiting(JobState),
    /// No job has this id.
    Missing,
}

impl JobOutcome for Moving {
    const GROUPS: &'static [Outcome] =
        &[Outcome::Moved, Outcome::InPlace, Outcome::UnknownType, Outcome::NotWaiting, Outcome::Missing];

    fn entry(&self, job_id: &str) -> (Outcome, Entry) {
        let job_id = job_id.to_owned();
        match self {
            Self::Moved(destination) => {
                (Outcome::Moved, Entry::Moved { job_id, destination: destination.clone() })
            }
            Self::InPlace => (Outcome::InPlace, Entry::Name(job_id)),
            Self::UnknownType => (Outcome::UnknownType, Entry::Name(job_id)),
            Self::NotWaiting(state) => {
                (Outcome::NotWaiting, Entry::InState { job_id, state: state.as_str().to_owned() })
            }
            Self::Missing => (Outcome::Missing, Entry::Name(job_id)),
        }
    }
}

/// Moves the jobs that `order` selects, and records that in the audit log.
pub async fn move_jobs(db: &PgPool, order: &Order) -> Result<OrderReport<Moving>, Error> {
    let change = async |tx: &mut PgConnection, job_ids: &[String]| each(tx, job_ids, order.dry_run).await;
    carry_out(db, Action::Move, order, change).await
}

async fn each(
    tx: &mut PgConnection,
    job_ids: &[String],
    dry_run: bool,
) -> Result<Vec<(String, Moving)>, Error> {
    let rows = sqlx::query!(
        r#"
        -- move_jobs::each
        --
        -- The join sees the jobs as they were before the call.
        select id as "job_id!", tailcar_outbox.tailcar_state(status, enqueued_at, dead_reason, dismissed_at) as state,
               job.destination as "was_in?", known.destination as "belongs_in?",
               id = any((select tailcar_outbox.tailcar_move_jobs($1) where not $2)::text[]) as is_moved
          from unnest($1::text[]) as id
          left join lateral (select * from tailcar_outbox.tailcar_job_detail where job_id = id limit 1) as job on true
          left join tailcar_outbox.tailcar_job_type as known on known.job_type = job.job_type
         order by id
        "#,
        job_ids,
        dry_run,
    );
    let outcomes = rows.fetch_all(tx).fault_point("move_jobs::each").await?.into_iter().map(|row| {
        let outcome = match (JobState::decode(row.state)?, row.belongs_in) {
            (None, _) => Moving::Missing,
            (_, Some(destination)) if row.is_moved == Some(true) => Moving::Moved(destination),
            (Some(state), _) if state == JobState::Running || state.is_finished() => {
                Moving::NotWaiting(state)
            }
            (_, None) => Moving::UnknownType,
            (_, destination) if destination == row.was_in => Moving::InPlace,
            (_, Some(destination)) if dry_run => Moving::Moved(destination),
            // It was claimed while the call waited for its row.
            _ => Moving::NotWaiting(JobState::Running),
        };
        Ok((row.job_id, outcome))
    });
    outcomes.collect()
}

/// Says where the jobs in a preview would go.
pub(super) fn notes(preview: &Report) -> Vec<String> {
    let destinations = preview.done().iter().filter_map(|entry| match entry {
        Entry::Moved { destination, .. } => Some(destination),
        _ => None,
    });
    let mut counts = BTreeMap::<_, usize>::new();
    destinations.for_each(|destination| *counts.entry(destination).or_default() += 1);
    counts
        .into_iter()
        .map(|(destination, jobs)| format!("Jobs that this moves to {destination}: {jobs}."))
        .collect()
}

/// Returns the advice about the jobs that a move has left alone.
pub(super) fn advice(report: &Report) -> impl Iterator<Item = String> {
    let advice = [
        (
            Outcome::UnknownType,
            "A job moves to the destination that its type declares, so deploy the type first.",
        ),
        (Outcome::NotWaiting, "Only a job that waits can be moved. Redrive a dead or cancelled one first."),
    ];
    let applies =
        |(outcome, _): &(Outcome, _)| report.action == Action::Move && !report.with(*outcome).is_empty();
    advice.into_iter().filter(applies).map(|(_, advice)| advice.to_owned())
}
