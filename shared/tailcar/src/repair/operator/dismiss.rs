//! Lets an operator *dismiss* DEAD jobs: accept that they have failed for good and need no more attention.
//!
//! A dismissed job fires no alarm, matches no filter, and may be removed at the end of its retention. It stays DEAD, and can
//! still be redriven by its id.

use sqlx::{PgConnection, PgPool};

use super::order::{JobOutcome, Order, OrderReport, carry_out};
use super::wire::{Action, Entry, Outcome};
use crate::Error;
use crate::fault::FaultPoint;
use crate::job::JobStatus;

/// What happened to one job when an operator asked to dismiss it, that is, to accept it as dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dismissal {
    /// The job is dismissed now, or would be if this were no dry run.
    Dismissed,
    /// The job had been dismissed before.
    Already,
    /// The job was refused, because only a DEAD job can be dismissed.
    NotDead(JobStatus),
    /// No job has this id.
    Missing,
}

impl JobOutcome for Dismissal {
    const GROUPS: &'static [Outcome] =
        &[Outcome::Dismissed, Outcome::AlreadyDismissed, Outcome::NotDead, Outcome::Missing];

    fn entry(&self, job_id: &str) -> (Outcome, Entry) {
        let job_id = job_id.to_owned();
        match self {
            Self::Dismissed => (Outcome::Dismissed, Entry::Name(job_id)),
            Self::Already => (Outcome::AlreadyDismissed, Entry::Name(job_id)),
            Self::NotDead(status) => {
                (Outcome::NotDead, Entry::InStatus { job_id, status: status.as_str().to_owned() })
            }
            Self::Missing => (Outcome::Missing, Entry::Name(job_id)),
        }
    }
}

/// Marks the DEAD jobs that `order` selects as dismissed: an operator has accepted them as dead, so they no longer fire an alarm.
///
/// # Errors
///
/// [`Error::Database`]: nothing was dismissed, unless only the response to the commit was lost.
pub async fn dismiss(db: &PgPool, order: &Order) -> Result<OrderReport<Dismissal>, Error> {
    let change = async |tx: &mut PgConnection, job_ids: &[String]| mark(tx, job_ids, order.dry_run).await;
    carry_out(db, Action::Dismiss, order, change).await
}

async fn mark(
    tx: &mut PgConnection,
    job_ids: &[String],
    dry_run: bool,
) -> Result<Vec<(String, Dismissal)>, Error> {
    let rows = sqlx::query!(
        r#"
        -- dismiss::mark
        with picked as (
            select job_id, status, dismissed_at
              from tailcar_outbox.tailcar_job_detail
             where job_id = any($1)
        ), marked as (
            update tailcar_outbox.job_death set dismissed_at = clock_timestamp() where job_id = any($1) and dismissed_at is null and not $2
        )
        select asked.job_id as "job_id!", picked.status as "status?", picked.dismissed_at as "dismissed_at?"
          from unnest($1) as asked (job_id)
          left join picked using (job_id)
         order by asked.job_id
        "#,
        job_ids,
        dry_run,
    )
    .fetch_all(tx)
    .fault_point("dismiss::mark")
    .await?;
    let outcome = |status: Option<String>, dismissed: bool| match status.as_deref().map(JobStatus::parse) {
        None => Dismissal::Missing,
        Some(Some(status)) if status != JobStatus::Dead => Dismissal::NotDead(status),
        Some(_) if dismissed => Dismissal::Already,
        Some(_) => Dismissal::Dismissed,
    };
    Ok(rows.into_iter().map(|row| (row.job_id, outcome(row.status, row.dismissed_at.is_some()))).collect())
}
