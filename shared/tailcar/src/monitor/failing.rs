//! Finds the destinations and job types that get no work done right now, because most of their attempts fail, their consumer
//! cannot start, or the release cannot run their jobs.
//!
//! The CloudWatch alarm and the web console's list of problems both use this module, so that they agree.

use std::collections::BTreeSet;
use std::time::Duration;

use chrono::{DateTime, Utc};
use sqlx::PgExecutor;

use super::gauges::{COUNT_MAX, Unfinished};
use super::survey::{Class, Survey};
use crate::Error;
use crate::fault::FaultPoint;
use crate::job::values::{interval, unsigned};

/// How far back failed attempts are counted. Two consecutive runs of the monitor, the Lambda function that publishes the alarms'
/// metrics, can start this far apart, and no failure between them should be missed.
pub const SPAN: Duration = Duration::from_mins(2);
/// The fewest recent failed attempts for which a destination or a job type is reported as failing. Fewer than this are normal,
/// and retries deal with them.
pub const FAILURES_MIN: u32 = 5;
/// The fewest jobs that have to fail before their type is reported. With fewer, the fault may lie with those particular jobs.
pub(crate) const JOBS_MIN: u32 = 3;
/// For how long jobs have to be unrunnable before their type is reported. `tailcar_survey` counts such jobs.
const UNRUNNABLE_FOR: Duration = Duration::from_mins(5);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailingAttempts {
    pub destination: String,
    pub failed: u64,
    /// How many jobs have succeeded since the first of the failed attempts, or in the last 30 seconds if that is longer. This is
    /// always less than `failed`.
    pub succeeded: u64,
    /// How many jobs the failed attempts belong to.
    pub jobs: u64,
    pub last_failed_at: DateTime<Utc>,
    /// The error of the most recent failed attempt.
    pub error: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedStart {
    pub destination: String,
    pub failed_at: DateTime<Utc>,
    pub error: String,
}

/// Returns the destinations in which most attempts have failed within [`SPAN`].
pub async fn attempts(db: impl PgExecutor<'_>) -> Result<Vec<FailingAttempts>, Error> {
    let all = attempts_by_type(db, SPAN).await?.into_iter();
    Ok(all.filter(|(job_type, _)| job_type.is_none()).map(|(_, attempts)| attempts).collect())
}

/// Returns the job types in which most attempts have failed within `span`. An entry whose type is `None` is about a whole
/// destination.
///
/// Successes are counted only from the first failure on, so that a busy minute before an outage does not hide the outage. They
/// are always counted for at least the last 30 seconds.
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

/// Returns the destinations in which [`JOBS_MIN`] jobs of one type have been unrunnable for [`UNRUNNABLE_FOR`]. Such jobs wait without
/// failing, which must not hide a bad deploy. One is enough if it affects others, since a limit may let no more be tried.
pub(crate) async fn unrunnable(
    db: impl PgExecutor<'_>,
    unfinished: &[Unfinished],
) -> Result<BTreeSet<String>, Error> {
    // Under a limit, a job's age does not say for how long it has been unrunnable.
    let candidates = unfinished
        .iter()
        .filter(|jobs| jobs.oldest >= UNRUNNABLE_FOR || jobs.parked > 0 || jobs.status == "RETRY");
    let destinations: BTreeSet<_> = candidates.map(|jobs| jobs.destination.as_str()).collect();
    let survey = Survey::read(db, &Vec::from_iter(destinations)).await?;
    let is_failing = |class: &&Class| {
        let of_type = survey.select(|other| {
            other.is_unrunnable
                && (&other.destination, &other.job_type) == (&class.destination, &class.job_type)
        });
        of_type.old_jobs() >= JOBS_MIN.into() || class.affects_others && class.old_jobs > 0
    };
    let classes = survey.classes().iter().filter(|class| class.is_unrunnable);
    Ok(classes.filter(is_failing).map(|class| class.destination.clone()).collect())
}

/// Returns the destinations whose consumers have failed to start.
///
/// A consumer that cannot start writes a row to `tailcar_start_failure`. That is reported only while a job that was due at the
/// time is still unfinished. The row alone proves nothing: Lambda instances that had started earlier may have done the work.
pub async fn starts(db: impl PgExecutor<'_>) -> Result<Vec<FailedStart>, Error> {
    let starts = sqlx::query_as!(
        FailedStart,
        r#"
        -- gauges::failed_starts
        select destination, failed_at, error
          from tailcar_outbox.tailcar_start_failure as failure
         where failed_at >= (select enqueued_at
                               from tailcar_outbox.outbox
                              where destination = failure.destination and enqueued_at <= now()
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

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailingQueue {
    pub queue: String,
    /// This is `None` if nothing has failed, but no worker polls the queue.
    pub error: Option<String>,
    /// When a worker last polled the queue, or else when it was first declared.
    pub polled_at: DateTime<Utc>,
}

/// Returns the queues of other services that are not being received: a receiver has failed in the last minute, has stored nothing
/// since the database rejected a message, or no worker has polled for two minutes. One poll takes up to 20 s.
pub async fn queues(db: impl PgExecutor<'_>) -> Result<Vec<FailingQueue>, Error> {
    let failing = sqlx::query_as!(
        FailingQueue,
        r#"
        -- pipeline::failing_queues
        select queue, case when is_failing then error end as error, polled_at
          from tailcar_outbox.tailcar_received_queue,
               lateral (select has_unstored or failed_at > now() - interval '1 minute') as state (is_failing)
         where is_failing
            or poll_expected and polled_at < now() - interval '2 minutes'
         order by queue
        "#,
    );
    Ok(failing.fetch_all(db).fault_point("pipeline::failing_queues").await?)
}
