//! Sets, reads and removes a *stored* schedule in the caller's transaction. `periodic` enqueues its ticks.

use chrono::{DateTime, Utc};
use serde::de::DeserializeOwned;
use sqlx::{PgConnection, PgExecutor};

use super::words::words;
use super::write::Row;
use super::{Error, JobId, JobState, payload};
use crate::fault::FaultPoint;

words! {
    /// What setting a schedule has done.
    #[non_exhaustive]
    ScheduleChange {
        /// There was no schedule with this type and key.
        Created = "CREATED",
        /// The schedule had other values.
        Changed = "CHANGED",
        /// The schedule had these values already, and goes on as before.
        Unchanged = "UNCHANGED",
    }
}

/// A schedule that was set at run time, as [`Payload::get_schedule`](super::Payload::get_schedule) returns it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoredSchedule<P> {
    /// The cron expression.
    pub cron: String,
    /// The name of the time zone.
    pub zone: String,
    /// The payload of each job.
    pub payload: P,
    /// The group of each job.
    pub group: Option<String>,
    /// When the next job is due. It is `None` until a worker or a stack has seen the schedule's last change.
    pub next_tick: Option<DateTime<Utc>>,
    /// When the last job was due.
    pub last_tick: Option<DateTime<Utc>>,
    /// The id of that job.
    pub last_job: Option<JobId>,
    /// The state of that job. It is `None` once the job has been removed at the end of its retention.
    pub last_state: Option<JobState>,
    /// Why the schedule's jobs cannot be enqueued at present.
    pub error: Option<String>,
}

/// Which argument an [`Error::Schedule`] is about, and what is wrong with it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct InvalidSchedule {
    /// The argument's name, such as `cron`, `zone`, `key` or `payload`.
    pub argument: String,
    /// What is wrong, in words that a settings page can show. They may change in any release.
    pub message: String,
}

pub(super) fn invalid(argument: &str, message: &str) -> Error {
    Error::Schedule(InvalidSchedule { argument: argument.to_owned(), message: message.to_owned() })
}

pub(super) async fn set(
    tx: &mut PgConnection,
    job: &Row<'_>,
    cron: &str,
    zone: &str,
) -> Result<ScheduleChange, Error> {
    if let Some((argument, _)) = [("cron", cron), ("zone", zone)].iter().find(|(_, text)| text.contains('\0'))
    {
        return Err(invalid(argument, "a schedule cannot contain a NUL character"));
    }
    let row = sqlx::query!(
        r#"
        -- stored_schedule::set
        select argument, message,
               case when message is null then tailcar_outbox.tailcar_set_schedule($1, $2, $3, $4, $5::text::jsonb, $6) end as outcome
          from tailcar_outbox.tailcar_schedule_error($1, $2, $3, $4, $5::text::jsonb, $6)
        "#,
        job.job_type,
        job.key,
        cron,
        zone,
        job.payload.get(),
        job.group,
    )
    .fetch_one(tx)
    .fault_point("stored_schedule::set")
    .await
    .map_err(Error::of_writer)?;
    if let Some((argument, message)) = row.argument.zip(row.message) {
        return Err(Error::Schedule(InvalidSchedule { argument, message }));
    }
    let word = row.outcome.unwrap_or_default();
    ScheduleChange::parse(&word).ok_or_else(|| undecodable(format!("{word} is not a valid outcome")))
}

pub(super) async fn remove(tx: &mut PgConnection, job_type: &str, key: &str) -> Result<bool, Error> {
    let is_removed = sqlx::query_scalar!(
        r#"
        -- stored_schedule::remove
        select tailcar_outbox.tailcar_remove_schedule($1, $2) = 'REMOVED' as "is_removed!"
        "#,
        job_type,
        storable(key),
    );
    is_removed.fetch_one(tx).fault_point("stored_schedule::remove").await.map_err(Error::of_writer)
}

pub(super) async fn get<P: DeserializeOwned>(
    db: impl PgExecutor<'_>,
    job_type: &str,
    key: &str,
) -> Result<Option<StoredSchedule<P>>, Error> {
    let row = sqlx::query!(
        r#"
        -- stored_schedule::get
        select cron as "cron!", zone as "zone!", payload::text as "payload!", group_name, next_tick, last_tick, last_job_id,
               last_state, error
          from tailcar_outbox.tailcar_get_schedule($1, $2)
        "#,
        job_type,
        storable(key),
    )
    .fetch_optional(db)
    .fault_point("stored_schedule::get")
    .await
    .map_err(Error::of_writer)?;
    let Some(row) = row else { return Ok(None) };
    Ok(Some(StoredSchedule {
        cron: row.cron,
        zone: row.zone,
        payload: payload::read(&row.payload).map_err(undecodable)?,
        group: row.group_name,
        next_tick: row.next_tick,
        last_tick: row.last_tick,
        last_job: row.last_job_id.map(|id| id.parse()).transpose().map_err(undecodable)?,
        last_state: JobState::decode(row.last_state)?,
        error: row.error,
    }))
}

/// No schedule has a key with a NUL, and PostgreSQL would abort the transaction that sent one.
fn storable(key: &str) -> Option<&str> {
    (!key.contains('\0')).then_some(key)
}

fn undecodable(cause: impl Into<sqlx::error::BoxDynError>) -> Error {
    sqlx::Error::Decode(cause.into()).into()
}
