//! The loop that sends one destination's events during one invocation. It takes the destination's lease, sends what is due,
//! polls for more, and releases the lease.
//!
//! The lease is held only while the destination has work. In between, the loop waits until the poller in `watch` wakes it. A
//! queue that has failed is tried again after a backoff. A relay whose time is up releases its leases, so that the next relay
//! can continue at once. An error is recorded in the destination's report, and affects no other destination.

use std::sync::PoisonError;
use std::time::Duration;

use tokio::time::timeout;
use tracing::{info, warn};

use super::drain::{self, ReadPosition};
use super::lane::{Lane, Stop};
use super::lease::{self, Holder, LaneWrite, Lease, Taken};
use super::poll_schedule::PollSchedule;
use super::report::{Ending, LaneReport};
use super::sender::Sender;
use super::watch::Due;
use crate::process::telemetry::Chain;

/// The pause after a transient database error.
const DATABASE_PAUSE: Duration = Duration::from_secs(1);

/// When the relay next tries to take the destination's lease.
#[derive(Clone, Copy)]
enum Next {
    /// As soon as the poll of all destinations finds that this one has work.
    WhenDue,
    After(Duration),
    /// Not in this invocation.
    Never,
}

impl<S: Sender> Lane<'_, S> {
    /// Sends the destination's events until the invocation's time runs out or, if `Settings::linger` is zero, until nothing is
    /// due.
    pub(super) async fn run(self, mut due: Due) -> LaneReport {
        let mut goes_on = self.is_one_shot() || self.wait(Next::WhenDue, &mut due).await;
        while goes_on {
            let next = self.take_and_drain(&due).await.unwrap_or_else(|error| self.record_failure(&error));
            // `due` may have reported events that the line above has just sent. Mark it as seen, so that only a later poll
            // wakes this loop.
            due.mark_unchanged();
            goes_on = !self.is_one_shot() && self.wait(next, &mut due).await;
        }
        let report = self.report.into_inner().unwrap_or_else(PoisonError::into_inner);
        report.log(self.destination);
        report
    }

    /// Waits until it is time to take the destination's lease again. Returns `false` if the invocation ends first.
    async fn wait(&self, next: Next, due: &mut Due) -> bool {
        match next {
            Next::WhenDue => {
                while let Ok(Ok(())) = timeout(self.time.left(), due.changed()).await {
                    if self.is_due(due) {
                        return true;
                    }
                }
                false
            }
            Next::After(pause) => self.time.sleep(pause).await,
            Next::Never => false,
        }
    }

    fn is_due(&self, due: &Due) -> bool {
        due.borrow().iter().any(|destination| destination == self.destination)
    }

    /// Takes the destination's lease if it is free, and then sends its due events.
    async fn take_and_drain(&self, due: &Due) -> Result<Next, crate::Error> {
        let (destination, length) = (self.destination, self.settings.lease);
        match self.db.run(async |db| lease::take(db, destination, length, self.holder).await).await? {
            Taken::Ours(lease) => self.drain(lease, due).await,
            Taken::Held => Ok(self.ended(Ending::Held, None, Next::WhenDue)),
            Taken::BackingOff { wait, last_error } => {
                Ok(self.ended(Ending::BackingOff, Some(last_error), Next::After(wait)))
            }
        }
    }

    /// Reads and sends the destination's events again and again, until it is idle, time runs out, the lease is lost or an error
    /// occurs.
    async fn drain(&self, mut lease: Lease, due: &Due) -> Result<Next, crate::Error> {
        let (mut position, mut schedule) =
            (ReadPosition::new(self.rescans.start(self.destination)), PollSchedule::new());
        loop {
            match drain::pass(self, &lease, &mut position).await {
                Ok(Some(answered)) => {
                    schedule.found();
                    if answered && let Holder::Worker(worker) = self.holder {
                        worker.count_success();
                    }
                    // The queue counts as recovered only once it has answered a call. If all events were found unsendable
                    // before any call, nothing has shown yet that the queue works.
                    if answered && lease.failures() > 0 {
                        self.db.run(async |db| lease::recover(db, &mut lease).await).await?;
                        info!(destination = self.destination, "lane {} has recovered", self.destination);
                    }
                }
                Ok(None) if position.gate.has_work() => {}
                Ok(None) if self.is_one_shot() => {
                    return self.give_back(lease, Ending::Drained, Next::Never).await;
                }
                Ok(None) if schedule.is_idle() && !self.is_due(due) => {
                    return self.give_back(lease, Ending::Drained, Next::WhenDue).await;
                }
                Ok(None) => {
                    if !self.time.sleep(schedule.next_pause().min(position.gate.wait())).await {
                        return self.give_back(lease, Ending::Drained, Next::Never).await;
                    }
                }
                Err(stop) => return self.stop(lease, stop).await,
            }
        }
    }

    async fn stop(&self, lease: Lease, stop: Stop) -> Result<Next, crate::Error> {
        match stop {
            Stop::OutOfTime => self.give_back(lease, Ending::OutOfTime, Next::Never).await,
            Stop::BackOff(error) => {
                let (failures, error) = match self.holder {
                    Holder::Relay => (lease.failures().saturating_add(1), error),
                    Holder::Worker(worker) => {
                        (worker.count_failure(), format!("on {}: {error}", worker.name))
                    }
                };
                self.back_off(lease, error, self.delay(failures)).await
            }
            // SQS has refused one event for an unknown reason. Use the shortest backoff: the next try sends a different event,
            // and with a growing delay, several bad events at the front would hold up all others for long.
            Stop::Unclear(error) => self.back_off(lease, error, self.delay(1)).await,
            Stop::Lost => Ok(self.ended(Ending::Held, None, Next::WhenDue)),
            Stop::Database(error) => {
                // The database error that stopped the sending is the one to report. If the release fails too, the lease ends by
                // itself.
                let _ = self.db.run(async |db| lease::release(db, lease).await).await;
                Err(error)
            }
        }
    }

    async fn give_back(&self, lease: Lease, ending: Ending, next: Next) -> Result<Next, crate::Error> {
        let next = self.ended(ending, None, next);
        self.db.run(async |db| lease::release(db, lease).await).await?;
        Ok(next)
    }

    async fn back_off(&self, lease: Lease, error: String, delay: Duration) -> Result<Next, crate::Error> {
        let (destination, delay_s) = (self.destination, delay.as_secs_f64());
        warn!(destination, delay_s, "lane {destination} is backing off for {delay_s} s: {error}");
        let kept = self.db.run(async |db| lease::back_off(db, lease, delay, &error).await).await?;
        self.update_report(|report| report.back_offs += u64::from(kept == LaneWrite::Done));
        Ok(self.ended(Ending::BackingOff, Some(error), Next::After(delay)))
    }

    /// Logs a failed statement, and counts it in the report. The destination is tried again in this invocation only if the
    /// error is transient.
    fn record_failure(&self, error: &crate::Error) -> Next {
        let (destination, words) = (self.destination, Chain(error).to_string());
        warn!(destination, error = words, "lane {destination} stopped: a database statement failed");
        self.update_report(|report| report.failures += 1);
        let next = if error.is_transient() { Next::After(DATABASE_PAUSE) } else { Next::Never };
        self.ended(Ending::Failed, Some(words), next)
    }

    fn ended(&self, ending: Ending, error: Option<String>, next: Next) -> Next {
        self.update_report(|report| {
            report.ending = ending;
            report.last_error = error.or(report.last_error.take());
        });
        next
    }
}
