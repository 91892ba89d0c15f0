//! The statements that end a claim whose job was not done. The job then waits for another attempt, or is DEAD.
//!
//! Each end is one statement, that of `tailcar_give_back`, with the same guards as in [`finish`](super::finish).
//!
//! The claim has already counted the attempt. After a failure of the job itself, [`retry`] leaves it counted, while
//! [`release`], [`defer`] and [`skip`] subtract it again. So two claims of a job can have the same attempt number. They never
//! have the same `claimed_by`, so the guards still tell them apart.
//!
//! A job waits in the outbox, and not in the queue, if its wait is over a minute, if it is in a group, or if its destination is
//! paused or has a rate. The same statement then makes the job's event NEW again, and the message can be deleted.

use std::time::Duration;

use sqlx::{PgConnection, PgExecutor, PgPool};
use tokio::time::timeout;

use super::claim::Claim;
use super::deadline::Deadline;
use super::end::{End, Interruption, Outcome};
use crate::Error;
use crate::database::bounded_pool::BoundedPool;
use crate::database::pool;
use crate::database::retries::Retries;
use crate::database::watchdog::ANSWER_TIME;
use crate::fault::FaultPoint;
use crate::job::DeadReason;
use crate::job::values::{error_text, interval};

/// The time at the end of an invocation that is reserved for telling the queue what to do with the message.
const RESERVE: Duration = Duration::from_millis(400);

/// What happened when a job was given back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use = "it says what to do with the message"]
pub enum ClaimEnd {
    /// RETRY, due after this wait on the database's clock.
    Waiting {
        /// In milliseconds, rounded up.
        wait: Duration,
    },
    /// RETRY, and its event is NEW again. Delete the message.
    InOutbox,
    /// DEAD: this was the last allowed attempt.
    Dead,
    /// The claim no longer holds the job; nothing was changed.
    Lost,
}

impl ClaimEnd {
    /// Converts an outcome for the callers of this module's public functions, which cannot complete a job.
    fn of(outcome: Outcome) -> Self {
        match outcome {
            Outcome::GivenBack { wait: Some(wait), .. } => Self::Waiting { wait },
            Outcome::GivenBack { wait: None, .. } => Self::InOutbox,
            Outcome::Dead => Self::Dead,
            Outcome::Done | Outcome::Lost | Outcome::Unknown => Self::Lost,
        }
    }
}

/// Gives back a job that could not be done because of time, a lock or a connection: RETRY after `delay`.
///
/// This costs no attempt, except every 20th time in a row, when it does the same as [`retry`].
pub async fn release(
    db: impl PgExecutor<'_>,
    claim: &Claim,
    delay: Duration,
    why: &str,
) -> Result<ClaimEnd, Error> {
    record(db, claim, &End::Release(delay, Interruption::Other), why).await.map(ClaimEnd::of)
}

/// Gives back a job whose handler said *later* or *busy*: RETRY after `delay`. Only the job's `max_age`
/// limits how often.
pub async fn defer(
    db: impl PgExecutor<'_>,
    claim: &Claim,
    delay: Duration,
    why: &str,
) -> Result<ClaimEnd, Error> {
    record(db, claim, &End::Defer(delay), why).await.map(ClaimEnd::of)
}

/// Like [`defer`], and no other job of its group starts until this one is due.
pub async fn pause_group(
    db: impl PgExecutor<'_>,
    claim: &Claim,
    delay: Duration,
    why: &str,
) -> Result<ClaimEnd, Error> {
    record(db, claim, &End::PauseGroup(delay), why).await.map(ClaimEnd::of)
}

/// Gives back a job that was not started, such as in a pause: RETRY after `delay`, and nothing is counted.
pub async fn skip(
    db: impl PgExecutor<'_>,
    claim: &Claim,
    delay: Duration,
    why: &str,
) -> Result<ClaimEnd, Error> {
    record(db, claim, &End::Skip(delay), why).await.map(ClaimEnd::of)
}

/// Gives back a job whose handler failed: RETRY, due after `delay`, or DEAD(`ATTEMPTS_EXHAUSTED`) if that was
/// the last allowed attempt.
pub async fn retry(
    db: impl PgExecutor<'_>,
    claim: &Claim,
    delay: Duration,
    last_error: &str,
) -> Result<ClaimEnd, Error> {
    record(db, claim, &End::Retry(delay), last_error).await.map(ClaimEnd::of)
}

/// Gives the job up: DEAD with `reason`, until an operator redrives it.
pub async fn bury(
    db: impl PgExecutor<'_>,
    claim: &Claim,
    reason: &DeadReason,
    last_error: &str,
) -> Result<ClaimEnd, Error> {
    record(db, claim, &End::Bury(reason.clone()), last_error).await.map(ClaimEnd::of)
}

/// Like [`record`], but repeats the statement while the database is unavailable, until just before the invocation ends.
pub(super) async fn record_with_retries(
    db: &PgPool,
    deadline: Deadline,
    claim: &Claim,
    end: &End,
    why: &str,
) -> Result<Outcome, Error> {
    let left = || deadline.until_end().saturating_sub(RESERVE);
    let mut retries = Retries::lasting(left());
    loop {
        let outcome = async {
            let connection = timeout(left().max(RESERVE), pool::acquire(db)).await;
            let connection = connection.unwrap_or(Err(sqlx::Error::PoolTimedOut))?;
            let statement = async |db: &mut PgConnection| record(db, claim, end, why).await;
            BoundedPool::whole(db).run_on(connection, left().max(ANSWER_TIME), statement).await
        };
        match outcome.await {
            Err(error) if error.is_transient() && !db.is_closed() && retries.wait().await => {}
            outcome => return outcome,
        }
    }
}

/// Gives the job back as `end` asks, and stores `why` as its last error.
async fn record(db: impl PgExecutor<'_>, claim: &Claim, end: &End, why: &str) -> Result<Outcome, Error> {
    if let End::PauseGroup(delay) = *end {
        let ended = sqlx::query!(
            r#"
            -- give_back::pause_group
            select outcome as "outcome!", ceil(extract(epoch from due - clock_timestamp()) * 1000)::bigint as wait_ms
              from tailcar_outbox.tailcar_pause_group($1, $2, $3, $4, $5, $6)
            "#,
            claim.job_id().as_str(),
            claim.claimed_by(),
            claim.attempt_count(),
            claim.redrive_generation(),
            interval(delay),
            error_text(why),
        );
        let ended = ended.fetch_one(db).fault_point("give_back::pause_group").await?;
        return Ok(end.outcome(&ended.outcome, ended.wait_ms));
    }
    let (ending, reason) = end.in_sql();
    let ended = sqlx::query!(
        r#"
        -- give_back::give_back
        select outcome as "outcome!", ceil(extract(epoch from due - clock_timestamp()) * 1000)::bigint as wait_ms
          from tailcar_outbox.tailcar_give_back($1, $2, $3, $4, $5, $6, $7, $8)
        "#,
        claim.job_id().as_str(),
        claim.claimed_by(),
        claim.attempt_count(),
        claim.redrive_generation(),
        ending,
        interval(end.delay()),
        error_text(why),
        reason,
    );
    let ended = ended.fetch_one(db).fault_point("give_back::give_back").await?;
    Ok(end.outcome(&ended.outcome, ended.wait_ms))
}
