//! The usual ways to end a claim whose job was not done, each as a call of [`fail`].

use std::time::Duration;

use sqlx::PgExecutor;
use tailcar::attempt::claim::Claim;
use tailcar::attempt::report::{Kind, Report};
use tailcar::{DeadReason, Error};

/// What has become of a job whose claim was ended without completing it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClaimEnd {
    /// The job keeps its message, and is due after `wait`.
    Waiting {
        wait: Duration,
    },
    /// The job gets a new message when it is due.
    InOutbox,
    Dead,
    /// The claim no longer held the job.
    Lost,
}

/// Ends the claim of a job whose handler has started, and has ended as `report` says.
pub async fn fail(db: impl PgExecutor<'_>, claim: &Claim, report: Report) -> Result<ClaimEnd, Error> {
    let end = "select outcome, greatest(ceil(extract(epoch from due - clock_timestamp()) * 1000), 0)::bigint
                 from tailcar_outbox.tailcar_end_attempt($1, $2, $3, $4, make_interval(secs => case when $5::float8 > 3e10 then 3e10 else $5::float8 end), $6)";
    let (outcome, wait_ms): (String, i64) = sqlx::query_as(end)
        .bind(claim.job_id().as_str())
        .bind(claim.claimed_by())
        .bind(report.kind.as_str())
        .bind(report.error)
        .bind(report.wait.map(|wait| wait.as_secs_f64()))
        .bind(report.reason)
        .fetch_one(db)
        .await?;
    Ok(match outcome.as_str() {
        "waiting" => ClaimEnd::Waiting { wait: Duration::from_millis(wait_ms.unsigned_abs()) },
        "in_outbox" => ClaimEnd::InOutbox,
        "dead" => ClaimEnd::Dead,
        _ => ClaimEnd::Lost,
    })
}

/// Ends the claim of a job that ran out of time, or met a lock or a lost connection. The job runs again after `delay`.
///
/// This costs no attempt, except every 20th time in a row, when it does the same as [`retry`].
pub async fn release(
    db: impl PgExecutor<'_>,
    claim: &Claim,
    delay: Duration,
    why: &str,
) -> Result<ClaimEnd, Error> {
    fail(db, claim, Report { wait: Some(delay), ..Report::new(Kind::Blocked, why) }).await
}

/// Ends the claim of a job whose handler has snoozed it, or has reported a busy service. The job runs again after `delay`. This
/// costs no attempt, so only the job's `max_age` limits how often it can happen.
pub async fn defer(
    db: impl PgExecutor<'_>,
    claim: &Claim,
    delay: Duration,
    why: &str,
) -> Result<ClaimEnd, Error> {
    fail(db, claim, Report { wait: Some(delay), ..Report::new(Kind::Later, why) }).await
}

/// Snoozes the job like [`defer`], and also keeps the other jobs of its group from starting until this job is due again.
pub async fn pause_group(
    db: impl PgExecutor<'_>,
    claim: &Claim,
    delay: Duration,
    why: &str,
) -> Result<ClaimEnd, Error> {
    fail(db, claim, Report { wait: Some(delay), ..Report::new(Kind::GroupBusy, why) }).await
}

/// Ends the claim of a job whose handler was not started, for example because its destination was paused. The job runs again
/// after `delay`, and loses no attempt.
pub async fn skip(
    db: impl PgExecutor<'_>,
    claim: &Claim,
    delay: Duration,
    why: &str,
) -> Result<ClaimEnd, Error> {
    fail(db, claim, Report { wait: Some(delay), ..Report::new(Kind::NotStarted, why) }).await
}

/// Ends the claim of a job whose handler has failed. The job runs again after `delay`, or becomes DEAD with the reason
/// `ATTEMPTS_EXHAUSTED` if that was its last allowed attempt.
pub async fn retry(
    db: impl PgExecutor<'_>,
    claim: &Claim,
    delay: Duration,
    last_error: &str,
) -> Result<ClaimEnd, Error> {
    fail(db, claim, Report { wait: Some(delay), ..Report::new(Kind::Transient, last_error) }).await
}

/// Ends the claim and makes the job DEAD with `reason`. The job does not run again unless an operator redrives it.
pub async fn bury(
    db: impl PgExecutor<'_>,
    claim: &Claim,
    reason: &DeadReason,
    last_error: &str,
) -> Result<ClaimEnd, Error> {
    fail(
        db,
        claim,
        Report { reason: Some(reason.as_str().to_owned()), ..Report::new(Kind::Permanent, last_error) },
    )
    .await
}
