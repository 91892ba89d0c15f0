//! Writes jobs together with their rows in the outbox. A single job without an artifact or a window goes to PostgreSQL as plain
//! parameters, and anything else as an array for each field.

use std::time::Duration;

use chrono::{DateTime, Utc};
use serde::{Serialize, Serializer};
use serde_json::value::RawValue;
use sqlx::PgConnection;
use sqlx::types::Json;

use super::conflict::{self, Written};
use super::limit::check_group;
use super::parent::{self, FamilyFields};
use super::values::interval;
use super::{Enqueued, Error, JobId, NewJob, Part, WindowRef, parts, payload, wake};
use crate::fault::FaultPoint;

/// A validated job, in the form in which `tailcar_insert_jobs` reads it. Fields without a value are left out of the JSON, so that
/// PostgreSQL has less to parse.
#[derive(Debug, Serialize)]
pub(crate) struct Row<'a> {
    pub job_id: JobId,
    pub job_type: &'a str,
    pub destination: &'a str,
    pub payload: Box<RawValue>,
    pub max_attempts: i32,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub artifact: Option<&'a Part>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub window: Option<&'a WindowRef>,
    #[serde(skip_serializing_if = "Option::is_none", rename = "max_age_seconds", serialize_with = "seconds")]
    max_age: Option<Duration>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ordering_key: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trace_header: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "unsigned_year")]
    run_at: Option<DateTime<Utc>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<&'a str>,
    /// Only the ticks of a Python schedule have these, and they are always written as JSON.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) unset_fields: Option<&'a serde_json::Value>,
    #[serde(flatten)]
    pub(super) family: FamilyFields<'a>,
    /// Whether the id is random. If so, no other writer can be inserting the same job, so it cannot cause a deadlock.
    #[serde(skip)]
    pub(super) has_random_id: bool,
}

impl<'a> Row<'a> {
    pub(super) fn new(job_id: JobId, job: &'a NewJob) -> Result<Self, Error> {
        job.group.as_deref().map_or(Ok(()), check_group).map_err(|refusal| refusal.of_job(job_id.clone()))?;
        let texts =
            (&job.payload, &job.job_type, &job.destination, &job.ordering_key, &job.trace_header, &job.key);
        let payload = payload::check(&texts).and_then(|()| payload::stored(&job.payload));
        Ok(Self {
            job_type: &job.job_type,
            destination: &job.destination,
            payload: payload.map_err(|refusal| refusal.of_job(job_id.clone()))?,
            job_id,
            max_attempts: job.max_attempts,
            artifact: job.artifact.as_ref(),
            window: job.window.as_ref(),
            max_age: job.max_age,
            ordering_key: job.ordering_key.as_deref(),
            trace_header: job.trace_header.as_deref(),
            key: job.key.as_deref(),
            run_at: job.run_at.map(|time| time.max(DateTime::UNIX_EPOCH)),
            group: job.group.as_deref(),
            unset_fields: None,
            family: FamilyFields::default(),
            has_random_id: false,
        })
    }
}

#[expect(clippy::ref_option, reason = "serde passes the field by reference")]
fn seconds<S: Serializer>(age: &Option<Duration>, serializer: S) -> Result<S::Ok, S::Error> {
    #[expect(clippy::cast_precision_loss, reason = "ages beyond 285 years lose microseconds")]
    age.map(|age| interval(age).microseconds as f64 / 1e6).serialize(serializer)
}

/// Serializes a time without the `+` that chrono puts before a year of five digits. With the `+`, PostgreSQL could not parse the
/// time. Without it, the caller gets the clearer error that the time is after the year 9999.
#[expect(clippy::ref_option, reason = "serde passes the field by reference")]
fn unsigned_year<S: Serializer>(time: &Option<DateTime<Utc>>, serializer: S) -> Result<S::Ok, S::Error> {
    time.map(|time| time.to_rfc3339().trim_start_matches('+').to_owned()).serialize(serializer)
}

/// Returns `rows` as the JSON array that `tailcar_insert_jobs` takes.
pub(crate) fn json(rows: &[impl Serialize]) -> Result<String, Error> {
    Ok(serde_json::to_string(rows).map_err(|error| sqlx::Error::Encode(error.into()))?)
}

/// Writes `rows`, and returns the outcome of each, in the same order.
pub(super) async fn write(tx: &mut PgConnection, rows: &[Row<'_>]) -> Result<Vec<Written>, Error> {
    let outcomes = match rows {
        [] => Vec::new(),
        _ if rows.iter().any(|row| row.family.parts.is_some()) => parent::insert(tx, None, rows).await?,
        [row @ Row { artifact: None, window: None, .. }] => vec![write_one(tx, row).await?],
        _ => write_in_parts(tx, rows).await?,
    };
    announce(rows, &outcomes).await;
    Ok(outcomes)
}

/// Tells the workers in this process to poll soon. If a job is new, it calls `wake`, which starts the relay (the sender of outbox
/// events) in deployments where that stops when idle.
#[cfg_attr(not(feature = "worker"), expect(unused_variables, reason = "only a worker takes hints"))]
pub(super) async fn announce(rows: &[Row<'_>], outcomes: &[Written]) {
    #[cfg(feature = "worker")]
    hint(rows);
    if outcomes.contains(&Ok(Enqueued::Created)) {
        wake().await;
    }
}

/// Tells this process's workers which destinations are about to get a job that is due at once, so that they poll for it sooner
/// than they otherwise would.
#[cfg(feature = "worker")]
pub(super) fn hint(rows: &[Row<'_>]) {
    for same in rows.chunk_by(|one, other| one.destination == other.destination) {
        if same.iter().any(|row| row.run_at.is_none()) {
            super::hint::give(same[0].destination);
        }
    }
    rows.iter().filter_map(|row| row.family.parts.as_deref()).for_each(hint);
}

async fn write_in_parts(tx: &mut PgConnection, rows: &[Row<'_>]) -> Result<Vec<Written>, Error> {
    let mut outcomes = Vec::with_capacity(rows.len());
    for positions in parts::cut(tx, rows).await? {
        let part: Vec<_> = positions.iter().map(|&at| &rows[at]).collect();
        let written = write_many(tx, &part).await?;
        outcomes.extend(positions.into_iter().zip(written));
    }
    outcomes.sort_unstable_by_key(|(at, _)| *at);
    Ok(outcomes.into_iter().map(|(_, outcome)| outcome).collect())
}

async fn write_one(tx: &mut PgConnection, row: &Row<'_>) -> Result<Written, Error> {
    let outcome = sqlx::query_scalar!(
        r#"
        -- enqueue::one
        select tailcar_outbox.tailcar_write_job($1, $2, $3, $4::text::jsonb, $5, $6, $7, $8, $9, $10, $11, null) as "outcome!"
        "#,
        row.job_id.as_str(),
        row.job_type,
        row.destination,
        row.payload.get(),
        row.max_attempts,
        row.max_age.map(interval),
        row.key,
        row.run_at,
        row.ordering_key,
        row.trace_header,
        row.group,
    )
    .fetch_one(tx)
    .fault_point("enqueue::one")
    .await
    .map_err(Error::of_writer)?;
    Ok(conflict::parse(&outcome)?)
}

async fn write_many(tx: &mut PgConnection, rows: &[&Row<'_>]) -> Result<Vec<Written>, Error> {
    let extras = |row: &Row<'_>| {
        (row.artifact.is_some() || row.window.is_some())
            .then(|| serde_json::json!({ "artifact": row.artifact, "window": row.window }))
    };
    let outcomes = sqlx::query_scalar!(
        r#"
        -- enqueue::enqueue
        select tailcar_outbox.tailcar_write_jobs($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12) as "outcomes!"
        "#,
        column(rows, |row| Some(row.job_id.as_str())) as _,
        column(rows, |row| Some(row.job_type)) as _,
        column(rows, |row| Some(row.destination)) as _,
        column(rows, |row| Some(Json(&*row.payload))) as _,
        column(rows, |row| Some(row.max_attempts)) as _,
        column(rows, |row| row.max_age.map(interval)) as _,
        column(rows, |row| row.key) as _,
        column(rows, |row| row.run_at) as _,
        column(rows, |row| row.ordering_key) as _,
        column(rows, |row| row.trace_header) as _,
        column(rows, |row| row.group) as _,
        column(rows, extras) as _,
    )
    .fetch_one(tx)
    .fault_point("enqueue::enqueue")
    .await
    .map_err(Error::of_writer)?;
    Ok(outcomes.iter().map(|outcome| conflict::parse(outcome)).collect::<Result<_, _>>()?)
}

/// Returns one field of all `rows`, or `None` if no row has a value, which spares PostgreSQL an array of nulls.
fn column<'r, 'a, T>(
    rows: &[&'r Row<'a>],
    field: impl Fn(&'r Row<'a>) -> Option<T>,
) -> Option<Vec<Option<T>>> {
    let values: Vec<_> = rows.iter().map(|row| field(row)).collect();
    values.iter().any(Option::is_some).then_some(values)
}
