//! The loop of one lane during one invocation: it takes the lane's lease, sends what is due, polls for more, and releases the
//! lease.
//!
//! The lease is held only while the lane has work. In between, the loop waits until `watch` wakes it. A lane that backs off is
//! tried again after its delay. A relay whose time is up releases its lanes, so that the next relay can continue at once. An
//! error is recorded in the lane's report, and affects no other lane.

use std::sync::PoisonError;
use std::time::{Duration, Instant};

use tracing::{info, warn};

use super::drain::{self, ReadPosition};
use super::lane::{Lane, Stop};
use super::lease::{self, LaneWrite, Lease, Taken};
use super::report::{Ending, LaneReport};
use super::rhythm::Rhythm;
use super::sender::Sender;
use super::watch::Due;
use crate::process::telemetry::Chain;

/// The pause after a transient database error.
const DATABASE_PAUSE: Duration = Duration::from_secs(1);

/// When the lane is taken again.
#[derive(Clone, Copy)]
enum Next {
    /// When the watch reports that the destination has work.
    WhenDue,
    After(Duration),
    /// Not in this invocation.
    Never,
}

impl<S: Sender> Lane<'_, S> {
    /// Works until time runs out or, with a linger of zero, until nothing is due.
    pub(super) async fn run(self, mut due: Due) -> LaneReport {
        let mut goes_on = self.is_one_shot() || self.wait(Next::WhenDue, &mut due).await;
        while goes_on {
            let next = self.turn(&due).await.unwrap_or_else(|error| self.leave(&error));
            // What the watch reported during this turn may have been sent by now, so only a later report wakes the lane.
            due.mark_unchanged();
            goes_on = !self.is_one_shot() && self.wait(next, &mut due).await;
        }
        let report = self.report.into_inner().unwrap_or_else(PoisonError::into_inner);
        report.log(self.destination);
        report
    }

    /// Waits until the lane should be taken again. Returns `false` if the invocation ends first.
    async fn wait(&self, next: Next, due: &mut Due) -> bool {
        match next {
            Next::WhenDue => {
                while due.changed().await.is_ok() {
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

    /// Takes the lane if it is free, and drains it.
    async fn turn(&self, due: &Due) -> Result<Next, crate::Error> {
        match lease::take(self.db, self.destination, self.settings.lease).await? {
            Taken::Ours(lease) => self.drain(lease, due).await,
            Taken::Held => Ok(self.ended(Ending::Held, None, Next::WhenDue)),
            Taken::BackingOff { wait, last_error } => {
                Ok(self.ended(Ending::BackingOff, Some(last_error), Next::After(wait)))
            }
        }
    }

    /// Passes over the lane until it is empty, time runs out, the lease is lost or an error occurs.
    async fn drain(&self, mut lease: Lease, due: &Due) -> Result<Next, crate::Error> {
        let (mut position, mut rhythm) = (ReadPosition::new(), Rhythm::new());
        loop {
            let (began, rescans) = (Instant::now(), self.is_one_shot() || rhythm.is_rescan_due());
            if rescans {
                position.rewind();
            }
            let passed = drain::pass(self, &lease, &mut position).await;
            if rescans {
                rhythm.rescanned(began, position.first_read);
            }
            match passed {
                Ok(Some(answered)) => {
                    rhythm.found();
                    // Only an answer from the queue ends the backoff. If the pass has buried its events without a call, the
                    // queue still needs a probe.
                    if answered && lease.failures() > 0 {
                        lease::recover(self.db, &mut lease).await?;
                        info!(destination = self.destination, "lane {} has recovered", self.destination);
                    }
                }
                Ok(None) if position.gate.has_work() => {}
                Ok(None) if self.is_one_shot() => {
                    return self.give_back(lease, Ending::Drained, Next::Never).await;
                }
                Ok(None) if rhythm.is_idle() && !self.is_due(due) => {
                    return self.give_back(lease, Ending::Drained, Next::WhenDue).await;
                }
                Ok(None) => {
                    if !self.time.sleep(rhythm.next_pause().min(position.gate.wait())).await {
                        return self.give_back(lease, Ending::Drained, Next::Never).await;
                    }
                }
                Err(stop) => return self.stop(lease, stop).await,
            }
        }
    }

    async fn stop(&self, lease: Lease, stop: Stop) -> Result<Next, crate::Error> {
        let failures = lease.failures().saturating_add(1);
        match stop {
            Stop::OutOfTime => self.give_back(lease, Ending::OutOfTime, Next::Never).await,
            Stop::BackOff(error) => self.back_off(lease, error, self.delay(failures)).await,
            // The delay does not grow here. The next probe sends a different event, and should come soon, since several bad
            // events may be at the front.
            Stop::Unclear(error) => self.back_off(lease, error, self.delay(1)).await,
            Stop::Lost => Ok(self.ended(Ending::Held, None, Next::WhenDue)),
            Stop::Database(error) => {
                // The first error is the one to report. If the release fails too, the lease ends by itself.
                let _ = lease::release(self.db, lease).await;
                Err(error)
            }
        }
    }

    async fn give_back(&self, lease: Lease, ending: Ending, next: Next) -> Result<Next, crate::Error> {
        let next = self.ended(ending, None, next);
        lease::release(self.db, lease).await?;
        Ok(next)
    }

    async fn back_off(&self, lease: Lease, error: String, delay: Duration) -> Result<Next, crate::Error> {
        let (destination, delay_s) = (self.destination, delay.as_secs_f64());
        warn!(destination, delay_s, "lane {destination} backs off for {delay_s} s: {error}");
        let kept = lease::back_off(self.db, lease, delay, &error).await?;
        self.update_report(|report| report.back_offs += u64::from(kept == LaneWrite::Done));
        Ok(self.ended(Ending::BackingOff, Some(error), Next::After(delay)))
    }

    /// Reports a failed statement. The lane is tried again in this invocation only if the error is transient.
    fn leave(&self, error: &crate::Error) -> Next {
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
