//! Decides what becomes of a job that was not done, and of its message. The worker or the Lambda consumer then records the
//! decision.
//!
//! Only a failure of the job itself uses up an attempt. If something else was in the way, such as a lock or an outage, the job is
//! *released*, and only every 20th release in a row counts as an attempt. A job that is allowed only one attempt is the
//! exception, because it must never be started twice. Once its external work may have begun, any interruption uses up that
//! attempt.

use std::error::Error;
use std::time::Duration;

use sqlx::PgConnection;
use tokio::time::timeout;
use tracing::{error, info, warn};

use super::end::{End, Interruption, Outcome};
use super::host::Host;
use super::unfinished::{Logged, NO_TIME, ProcessError, Unrunnable};
use super::{Attempt, Unfinished, pause};
use crate::Failure;
use crate::job::error::{Obstacle, RetryAfter};
use crate::job::{Backoff, DeadReason};
use crate::process::telemetry::Chain;

/// The backoff of a job that was interrupted through no fault of its own. It is short, since a lock or a lost connection usually
/// passes quickly.
const BLOCKED: Backoff = Backoff { base: Duration::from_secs(2), cap: Duration::from_mins(1) };

/// A database that gives no connection in this time counts as unavailable.
const CONNECT_TIME: Duration = Duration::from_secs(3);

/// Decides what becomes of a job whose attempt did not succeed, and has the worker or the Lambda consumer (`host`) record that.
pub(super) struct Policy<'a> {
    pub host: &'a dyn Host,
    pub attempt: &'a Attempt,
}

impl Policy<'_> {
    pub(super) async fn after(&self, unfinished: Unfinished) -> Outcome {
        match unfinished {
            Unfinished::CutOff(stage, why) if self.attempt.claim.is_only_attempt() => {
                self.retry(stage, &why).await
            }
            Unfinished::CutOff(_, why) => self.release(Interruption::Deadline, &why).await,
            Unfinished::OutOfTime { stage, why, after_crash } => {
                warn!(error = why, stage, "the attempt failed");
                self.give_back(End::OutOfTime { backoff: self.count_attempt(stage), after_crash }, &why).await
            }
            Unfinished::Blocked(why) => self.release(Interruption::Other, &why).await,
            Unfinished::Stopped(why) => self.release(Interruption::Shutdown, &why).await,
            Unfinished::Stalled(why) => self.release(Interruption::Process, &why).await,
            Unfinished::BackendGone => {
                self.release(Interruption::Connection, "its transaction lost the database connection").await
            }
            Unfinished::NoTime => self.give_back(End::Skip(Duration::ZERO), NO_TIME).await,
            Unfinished::Skipped(why) => self.give_back(End::Skip(BLOCKED.base), why).await,
            Unfinished::PutBack(why) => self.give_back(End::PutBack, why).await,
            Unfinished::Failed(stage, failure) => self.fail(stage, failure).await,
            Unfinished::Unconnected { obstacle, why, .. } if self.own_database_explains(obstacle).await => {
                self.release(Interruption::Connection, &why).await
            }
            Unfinished::Unconnected { stage, why, .. } => self.retry(stage, &why).await,
            Unfinished::Lost => self.lost(),
            Unfinished::Unrecorded(why) => unknown(&why),
            Unfinished::TransactionEnded => {
                let why = "its apply committed or rolled back the transaction: fix the handler, \
                               check which rows exist, then redrive or dismiss the job";
                self.fail("apply", Failure::permanent("TRANSACTION_ENDED", why)).await
            }
        }
    }

    /// Whether a handler's connection error is explained by trouble with the database that stores the jobs. If so, the job should
    /// lose no attempt.
    ///
    /// The error does not say which database it is from. If the jobs' database is fine, the handler must have been calling
    /// another one. Another database counts as an external service, whose outage does use up attempts.
    async fn own_database_explains(&self, obstacle: Obstacle) -> bool {
        let (pools, limit) = (self.host.pools(), CONNECT_TIME.min(self.host.deadline().remaining()));
        (obstacle == Obstacle::PoolTimeout && pools.any_is_exhausted())
            || !matches!(timeout(limit, pools.ping()).await, Ok(Ok(())))
    }

    async fn fail(&self, stage: &'static str, failure: Failure) -> Outcome {
        match failure {
            Failure::Transient(source) if matches!(source.downcast_ref(), Some(ProcessError::Crashed(_))) => {
                let why = source.to_string();
                warn!(error = why, stage, "the attempt failed");
                self.give_back(End::Crash(self.count_attempt(stage)), &why).await
            }
            Failure::Transient(source) if crate::job::is_obstacle(&*source) => {
                let is_lock = Obstacle::of(&*source) == Some(Obstacle::Contention);
                let cause = if is_lock { Interruption::Lock } else { Interruption::Connection };
                self.release(cause, &with_causes(&*source)).await
            }
            Failure::Transient(source) => {
                let backoff = self.count_attempt(stage);
                let asked = source.downcast::<RetryAfter>();
                let RetryAfter { wait, source } =
                    asked.map_or_else(|source| RetryAfter { wait: backoff, source }, |asked| *asked);
                let why = with_causes(&*source);
                if source.is::<Logged>() {
                    return self.record(End::Retry(wait), &why).await;
                }
                warn!(error = why, stage, "the attempt failed");
                self.give_back(End::Retry(wait), &why).await
            }
            Failure::Permanent { reason, source } => {
                self.host.count(stage);
                let why = with_causes(&*source);
                if !source.is::<Logged>() {
                    error!(error = why, stage, job.dead_reason = %reason, "the job failed permanently");
                }
                self.record(End::Bury(reason), &why).await
            }
            Failure::Stale => {
                info!("the job's subject has changed");
                self.record(End::Bury(DeadReason::Stale), "its subject has changed").await
            }
            Failure::GroupBusy { after, source } => {
                let grown = || Backoff::DEFAULT.delay(self.attempt.claim.deferred_count() + 1, 1.0);
                let (delay, why) =
                    (pause::backoff(Some(after.unwrap_or_else(grown))).base, with_causes(&*source));
                info!(
                    why,
                    group = self.attempt.claim.group(),
                    delay_s = delay.as_secs_f64(),
                    "the job's group pauses"
                );
                self.give_back(End::PauseGroup(delay), &why).await
            }
            Failure::Later { after, source } => {
                if let Some(unrunnable) = source.downcast_ref() {
                    return self.wait_for_release(stage, unrunnable).await;
                }
                let grown =
                    || Backoff::DEFAULT.delay(self.attempt.claim.deferred_count() + 1, fastrand::f64());
                self.defer(after.unwrap_or_else(grown), &with_causes(&*source)).await
            }
            Failure::Busy { after, source } => {
                let backoff = pause::backoff(after);
                self.pause(backoff).await;
                // The job is postponed only by the shortest pause, and not until the destination's pause ends. An operator may
                // have set a much longer pause, and the job would then go on waiting even if the operator resumed the destination
                // early.
                self.defer(backoff.base, &with_causes(&*source)).await
            }
        }
    }

    async fn retry(&self, stage: &'static str, why: &str) -> Outcome {
        warn!(error = why, stage, "the attempt failed");
        self.give_back(End::Retry(self.count_attempt(stage)), why).await
    }

    /// Counts a failed attempt in the host's metrics, and returns the wait until the job's next attempt.
    fn count_attempt(&self, stage: &'static str) -> Duration {
        self.host.count(stage);
        let attempts = u32::try_from(self.attempt.claim.attempt_count()).unwrap_or(1);
        self.attempt.backoff.delay(attempts, fastrand::f64())
    }

    /// Ends the claim of a job that was interrupted through no fault of its own, normally without using up an attempt. A job that
    /// is allowed only one attempt does use it up if its external work may have begun, so that the work is never repeated.
    async fn release(&self, cause: Interruption, why: &str) -> Outcome {
        if self.attempt.claim.is_only_attempt() && self.attempt.has_prepared {
            return self.retry("prepare", why).await;
        }
        self.host.count("blocked");
        info!(why, "the job was given back");
        let delay = BLOCKED.delay(self.attempt.claim.blocked_count() + 1, fastrand::f64());
        self.give_back(End::Release(delay, cause), why).await
    }

    async fn defer(&self, delay: Duration, why: &str) -> Outcome {
        info!(why, delay_s = delay.as_secs_f64(), "the job was snoozed");
        self.give_back(End::Defer(delay), why).await
    }

    async fn wait_for_release(&self, stage: &'static str, unrunnable: &Unrunnable) -> Outcome {
        let (reason, why) = (unrunnable.dead_reason(), unrunnable.to_string());
        let outcome = self.record(End::Unrunnable(reason), &why).await;
        if matches!(outcome, Outcome::Dead) {
            self.host.count(stage);
            error!(
                error = why,
                job.dead_reason = reason,
                "no release has run the job in an hour: it is DEAD"
            );
        } else {
            warn!(error = why, "the job is waiting for a release that can run it");
        }
        outcome
    }

    async fn pause(&self, backoff: Backoff) {
        let destination = self.host.destination();
        let pause = async |db: &mut PgConnection| pause::pause(db, destination, backoff).await;
        match self.host.run(pause).await {
            Ok(pause) => {
                warn!(
                    destination,
                    pause_s = pause.as_secs_f64(),
                    "pausing {destination}: a handler reported busy"
                );
            }
            Err(error) => warn!(destination, error = %Chain(&error), "failed to pause {destination}"),
        }
    }

    /// Records that the job should run again later. If the job had no attempt left, the database makes it DEAD instead, and this
    /// function logs that.
    async fn give_back(&self, end: End, why: &str) -> Outcome {
        let outcome = self.record(end, why).await;
        if matches!(outcome, Outcome::Dead) {
            let reason = DeadReason::AttemptsExhausted;
            error!(error = why, job.dead_reason = %reason, "that was the last attempt: the job is DEAD");
        }
        outcome
    }

    async fn record(&self, end: End, why: &str) -> Outcome {
        match self.host.end(&self.attempt.claim, end, why).await {
            Ok(Outcome::Lost) => self.lost(),
            Ok(outcome) => outcome,
            Err(error) => unknown(&Chain(&error).to_string()),
        }
    }

    fn lost(&self) -> Outcome {
        // A handler that completes its job in a transaction of its own may have sent its commit just before it was stopped. The
        // log line then cannot promise that nothing was written.
        let unless = if self.attempt.claim.delegation().is_taken() {
            ", unless its handler has just completed the job"
        } else {
            ""
        };
        warn!(
            job.claimed_by = %self.attempt.claim.claimed_by(),
            "the claim was lost; nothing was written{unless}. The job was cancelled, or its lease expired"
        );
        Outcome::Lost
    }
}

fn unknown(error: &str) -> Outcome {
    warn!(error, "the database did not confirm the job's outcome");
    Outcome::Unknown
}

fn with_causes(error: &(dyn Error + Send + Sync + 'static)) -> String {
    Chain(error).to_string()
}
