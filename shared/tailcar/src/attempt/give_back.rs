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
use crate::Error;
use crate::database::bounded_pool::BoundedPool;
use crate::database::pool;
use crate::database::retries::Retries;
use crate::database::watchdog::ANSWER_TIME;
use crate::fault::FaultPoint;
use crate::job::DeadReason;
use crate::job::values::{error_text, interval, milliseconds};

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
    pub(crate) fn read(outcome: &str, wait_ms: Option<i64>) -> Self {
        match outcome {
            "waiting" => Self::Waiting { wait: milliseconds(wait_ms.unwrap_or(0)) },
            "in_outbox" => Self::InOutbox,
            "dead" => Self::Dead,
            _ => Self::Lost,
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
    End::Release(delay, Interruption::Other).record(db, claim, why).await
}

/// Gives back a job whose handler said *later* or *busy*: RETRY after `delay`. Only the job's `max_age`
/// limits how often.
pub async fn defer(
    db: impl PgExecutor<'_>,
    claim: &Claim,
    delay: Duration,
    why: &str,
) -> Result<ClaimEnd, Error> {
    End::Defer(delay).record(db, claim, why).await
}

/// Like [`defer`], and no other job of its group starts until this one is due.
pub async fn pause_group(
    db: impl PgExecutor<'_>,
    claim: &Claim,
    delay: Duration,
    why: &str,
) -> Result<ClaimEnd, Error> {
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
    )
    .fetch_one(db)
    .fault_point("give_back::pause_group")
    .await?;
    Ok(ClaimEnd::read(&ended.outcome, ended.wait_ms))
}

/// Gives back a job that was not started, such as in a pause: RETRY after `delay`, and nothing is counted.
pub async fn skip(
    db: impl PgExecutor<'_>,
    claim: &Claim,
    delay: Duration,
    why: &str,
) -> Result<ClaimEnd, Error> {
    End::Skip(delay).record(db, claim, why).await
}

/// Gives back a job whose handler failed: RETRY, due after `delay`, or DEAD(`ATTEMPTS_EXHAUSTED`) if that was
/// the last allowed attempt.
pub async fn retry(
    db: impl PgExecutor<'_>,
    claim: &Claim,
    delay: Duration,
    last_error: &str,
) -> Result<ClaimEnd, Error> {
    End::Retry(delay).record(db, claim, last_error).await
}

/// Gives the job up: DEAD with `reason`, until an operator redrives it.
pub async fn bury(
    db: impl PgExecutor<'_>,
    claim: &Claim,
    reason: &DeadReason,
    last_error: &str,
) -> Result<ClaimEnd, Error> {
    End::Bury(reason).record(db, claim, last_error).await
}

/// How a host asks for a claim to end. A duration is the wait until the job's next attempt.
#[derive(Clone, Copy)]
pub(crate) enum End<'a> {
    Retry(Duration),
    Release(Duration, Interruption),
    Defer(Duration),
    /// Like `Defer`, but the job has no handler. Unlike a snooze, that wait makes it late.
    AwaitHandler(Duration),
    PauseGroup(Duration),
    Skip(Duration),
    Bury(&'a DeadReason),
}

/// What has ended an attempt through no fault of its job. The job's row keeps it, so that the console can give the right advice.
#[derive(Clone, Copy)]
pub(crate) enum Interruption {
    Lock,
    Connection,
    Shutdown,
    Deadline,
    Other,
}

impl<'a> End<'a> {
    /// The arguments `ending` and `reason` of `tailcar_give_back` and `tailcar_end_claims`.
    pub(crate) fn in_sql(self) -> (&'static str, Option<&'a str>) {
        match self {
            Self::Retry(_) => ("retry", None),
            Self::Release(_, Interruption::Lock) => ("block", Some("LOCK")),
            Self::Release(_, Interruption::Connection) => ("block", Some("CONNECTION")),
            Self::Release(_, Interruption::Shutdown) => ("block", Some("SHUTDOWN")),
            Self::Release(_, Interruption::Deadline) => ("block", Some("DEADLINE")),
            Self::Release(_, Interruption::Other) => ("block", None),
            Self::Defer(_) => ("defer", None),
            Self::AwaitHandler(_) => ("defer", Some("UNKNOWN_JOB_TYPE")),
            Self::PauseGroup(_) => ("pause_group", None),
            Self::Skip(_) => ("skip", None),
            Self::Bury(reason) => ("bury", Some(reason.as_str())),
        }
    }

    /// The label under which logs and metrics count it.
    pub(crate) fn metric(self) -> &'static str {
        match self {
            Self::Retry(_) => "retried",
            Self::Release(..) | Self::Skip(_) => "released",
            Self::Defer(_) | Self::AwaitHandler(_) | Self::PauseGroup(_) => "deferred",
            Self::Bury(_) => "dead",
        }
    }

    pub(crate) fn delay(self) -> Duration {
        match self {
            Self::Retry(delay)
            | Self::Release(delay, _)
            | Self::Defer(delay)
            | Self::AwaitHandler(delay)
            | Self::PauseGroup(delay)
            | Self::Skip(delay) => delay,
            Self::Bury(_) => Duration::ZERO,
        }
    }

    /// Records it, and repeats the statement while the database is unavailable, until just before the invocation ends.
    pub(super) async fn with_retries(
        self,
        db: &PgPool,
        deadline: Deadline,
        claim: &Claim,
        why: &str,
    ) -> Result<ClaimEnd, Error> {
        let left = || deadline.until_end().saturating_sub(RESERVE);
        let mut retries = Retries::lasting(left());
        loop {
            let ended = async {
                let connection = timeout(left().max(RESERVE), pool::acquire(db)).await;
                let connection = connection.unwrap_or(Err(sqlx::Error::PoolTimedOut))?;
                let end = async |db: &mut PgConnection| self.record(db, claim, why).await;
                BoundedPool::whole(db).run_on(connection, left().max(ANSWER_TIME), end).await
            };
            match ended.await {
                Err(error) if error.is_transient() && !db.is_closed() && retries.wait().await => {}
                ended => return ended,
            }
        }
    }

    async fn record(self, db: impl PgExecutor<'_>, claim: &Claim, why: &str) -> Result<ClaimEnd, Error> {
        if let Self::PauseGroup(delay) = self {
            return pause_group(db, claim, delay, why).await;
        }
        let (ending, reason) = self.in_sql();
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
            interval(self.delay()),
            error_text(why),
            reason,
        )
        .fetch_one(db)
        .fault_point("give_back::give_back")
        .await?;
        Ok(ClaimEnd::read(&ended.outcome, ended.wait_ms))
    }
}
