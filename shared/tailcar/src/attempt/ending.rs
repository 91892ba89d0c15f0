//! Ends an attempt that has not succeeded: reports to the database what has happened, and logs what the database has decided.

use std::time::Duration;

use tokio::time::timeout;
use tracing::{error, info, warn};

use super::end::{Arguments, End, Outcome};
use super::host::Host;
use super::report::{Cause, IDLE_TRANSACTION, Kind, Remote, Report};
use super::unfinished::{BACKEND_GONE, NO_TIME, transaction_ended};
use super::{Attempt, Unfinished};
use crate::Failure;
use crate::job::DeadReason;
use crate::job::error::{Obstacle, was_idle};
use crate::process::telemetry::Chain;

/// A database that gives no connection in this time counts as unavailable.
const CONNECT_TIME: Duration = Duration::from_secs(3);

pub(super) struct Ending<'a> {
    pub host: &'a dyn Host,
    pub attempt: &'a Attempt,
}

impl Ending<'_> {
    pub(super) async fn after(&self, unfinished: Unfinished) -> Outcome {
        let (stage, blocked) = (unfinished.stage(), |why| Report::new(Kind::Blocked, why));
        let report = match unfinished {
            Unfinished::Failed("apply" | "complete", Failure::Transient(source)) if was_idle(&*source) => {
                let why = format!("{} (move slow calls from `apply` to `prepare`)", Chain(&*source));
                Report::new(Kind::Transient, why).reason(IDLE_TRANSACTION)
            }
            Unfinished::Failed(_, failure) => Report::from(&failure),
            Unfinished::TransactionEnded => Report::from(&transaction_ended()),
            Unfinished::Unrunnable(why) => {
                Report::new(Kind::Unrunnable, why.to_string()).reason(why.dead_reason())
            }
            Unfinished::OutOfTime { why, after_crash, .. } => {
                Report::new(Kind::OutOfTime, why).wait(after_crash)
            }
            Unfinished::CutOff(_, why) => blocked(why).cause(Cause::Deadline),
            Unfinished::Blocked(why) => blocked(why),
            Unfinished::Stopped(why) => blocked(why).cause(Cause::Shutdown),
            Unfinished::BackendGone => blocked(BACKEND_GONE.to_owned()).cause(Cause::Connection),
            Unfinished::Unconnected { obstacle, why, .. } if self.own_database_explains(obstacle).await => {
                blocked(why).cause(Cause::Connection)
            }
            Unfinished::Unconnected { why, .. } | Unfinished::TimedOut(_, why) => {
                Report::new(Kind::Transient, why)
            }
            Unfinished::NoTime => Report::new(Kind::NotStarted, NO_TIME).wait(Duration::ZERO),
            Unfinished::Skipped(why) => Report::new(Kind::NotStarted, why),
            Unfinished::PutBack(why) => {
                Report::new(Kind::NotStarted, why).wait(Duration::ZERO).reason("PUT_BACK")
            }
            Unfinished::Remote(remote) => return self.report(stage, *remote).await,
            Unfinished::Lost => return self.lost(),
            Unfinished::Unrecorded(why) => return unknown(&why),
        };
        self.report(stage, report.into()).await
    }

    async fn report(&self, stage: &'static str, Remote { report, is_logged, on_death }: Remote) -> Outcome {
        // This comes before the statement, or a failure would leave no trace while the database is unavailable.
        if !is_logged && matches!(report.kind, Kind::Transient | Kind::OutOfTime) {
            warn!(error = report.error, stage, "the attempt failed");
        }
        let outcome = self.record(stage, &report).await;
        if matches!(outcome, Outcome::Dead)
            && on_death.is_none_or(|on_death| on_death.send(report.dead_reason().to_owned()).is_err())
        {
            log_death(stage, &report);
        }
        outcome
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

    async fn record(&self, stage: &'static str, report: &Report) -> Outcome {
        let Attempt { claim, job_type, .. } = self.attempt;
        let end = End::Fail(Arguments::new(report.clone(), self.attempt.has_started(), *job_type));
        let outcome = match self.host.end(claim, end).await {
            Ok(Outcome::Lost) => self.lost(),
            Ok(outcome) => outcome,
            Err(error) => unknown(&Chain(&error).to_string()),
        };
        match (report.kind, outcome) {
            (Kind::Permanent, _) if is_stale(report) => {}
            (Kind::Transient | Kind::OutOfTime | Kind::Permanent, _) | (_, Outcome::Dead) => {
                self.host.count(stage);
            }
            (Kind::Blocked, _) => self.host.count("blocked"),
            _ => {}
        }
        if let Outcome::GivenBack { due_in, .. } = outcome {
            self.log_wait(report, due_in);
        }
        outcome
    }

    fn log_wait(&self, report: &Report, due_in: Duration) {
        let (why, delay_s, destination) = (&report.error, due_in.as_secs_f64(), self.host.destination());
        match report.kind {
            Kind::Blocked => info!(why, delay_s, "the job was given back"),
            Kind::Later => info!(why, delay_s, "the job was snoozed"),
            Kind::Busy => warn!(why, delay_s, destination, "pausing {destination}: a handler reported busy"),
            Kind::GroupBusy => {
                info!(why, delay_s, group = self.attempt.claim.group(), "the job's group pauses");
            }
            Kind::Unrunnable => warn!(error = why, "the job is waiting for a release that can run it"),
            Kind::Transient | Kind::OutOfTime | Kind::Permanent | Kind::NotStarted => {}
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

fn log_death(stage: &str, report: &Report) {
    let message = match report.kind {
        Kind::Permanent if is_stale(report) => return info!("the job's subject has changed"),
        Kind::Permanent => "the job failed permanently",
        Kind::Unrunnable => "no release has run the job in an hour: it is DEAD",
        _ => "that was the last attempt: the job is DEAD",
    };
    error!(error = report.error, stage, job.dead_reason = report.dead_reason(), "{message}");
}

fn is_stale(report: &Report) -> bool {
    report.dead_reason() == DeadReason::Stale.as_str()
}

fn unknown(error: &str) -> Outcome {
    warn!(error, "the database did not confirm the job's outcome");
    Outcome::Unknown
}
