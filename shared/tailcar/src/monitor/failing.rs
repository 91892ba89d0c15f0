//! Destinations and job types that get no work done right now: most attempts fail, or the consumer cannot start.
//!
//! The alarm and the console's verdict both read this, so they agree.

use std::time::Duration;

use chrono::{DateTime, Utc};
use sqlx::PgExecutor;

use super::gauges::COUNT_MAX;
use crate::Error;
use crate::fault::FaultPoint;
use crate::job::values::{interval, unsigned};

/// How far back attempts count. The starts of two runs of the monitor can be this far apart.
pub const SPAN: Duration = Duration::from_mins(2);
/// Fewer failed attempts are what retries are for.
pub const FAILURES_MIN: u32 = 5;
/// If fewer jobs of a type fail, the fault may be their own.
pub(crate) const JOBS_MIN: u32 = 3;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailingAttempts {
    pub destination: String,
    pub failed: u64,
    /// Fewer than `failed`.
    pub succeeded: u64,
    /// How many jobs the failed attempts belong to.
    pub jobs: u64,
    pub last_failed_at: DateTime<Utc>,
    /// The newest.
    pub error: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedStart {
    pub destination: String,
    pub failed_at: DateTime<Utc>,
    pub error: String,
}

/// The destinations whose attempts mostly fail.
pub async fn attempts(db: impl PgExecutor<'_>) -> Result<Vec<FailingAttempts>, Error> {
    let all = attempts_by_type(db, SPAN).await?.into_iter();
    Ok(all.filter(|(job_type, _)| job_type.is_none()).map(|(_, attempts)| attempts).collect())
}

/// The job types whose attempts have mostly failed within `span` and, without a type, the destinations.
///
/// Successes count only from the first failure on, so that a busy minute before an outage does not hide it.
pub(crate) async fn attempts_by_type(
    db: impl PgExecutor<'_>,
    span: Duration,
) -> Result<Vec<(Option<String>, FailingAttempts)>, Error> {
    let (failures_min, jobs_min) = (i64::from(FAILURES_MIN), i64::from(JOBS_MIN));
    let rows =
        sqlx::query_file!("src/monitor/failing.sql", interval(span), failures_min, COUNT_MAX, jobs_min)
            .fetch_all(db)
            .fault_point("gauges::failing_attempts")
            .await?;
    let failing = rows.into_iter().map(|row| {
        let attempts = FailingAttempts {
            destination: row.destination,
            failed: unsigned(row.failed),
            succeeded: unsigned(row.succeeded),
            jobs: unsigned(row.jobs),
            last_failed_at: row.last_failed_at,
            error: row.error,
        };
        (row.job_type, attempts)
    });
    Ok(failing.collect())
}

/// A failed start counts while a job that was due then is unfinished: warm sandboxes may have done the work, and the
/// consumers of earlier releases delete no row.
pub async fn starts(db: impl PgExecutor<'_>) -> Result<Vec<FailedStart>, Error> {
    let starts = sqlx::query_as!(
        FailedStart,
        r#"
        -- gauges::failed_starts
        select destination, failed_at, error
          from tailcar_outbox.tailcar_start_failure as failure
         where failed_at >= (select enqueued_at
                               from tailcar_outbox.job
                              where finished_at is null and destination = failure.destination
                              order by 1
                              limit 1)
         order by destination
        "#
    )
    .fetch_all(db)
    .fault_point("gauges::failed_starts")
    .await?;
    Ok(starts)
}
