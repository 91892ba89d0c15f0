//! A `Lane` is one destination as the relay sees it during one invocation: its queue, its limits and its report.
//!
//! The loop that sends a destination's events is in the module `work`.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use super::batch::CALL_BYTES_MAX;
use super::floor::Floor;
use super::lease::Holder;
use super::outbox::Cursor;
use super::report::LaneReport;
use super::rescans::Rescans;
use super::run_time::RunTime;
use super::sender::Sender;
use super::settings::Settings;
use crate::database::bounded_pool::BoundedPool;

/// Why the relay had to stop sending to a destination.
pub(super) enum Stop {
    OutOfTime,
    /// The queue has failed with this error, so the relay backs off from it.
    BackOff(String),
    /// The queue has refused a single event for an unknown reason. Either the queue or the event may be at fault.
    Unclear(String),
    /// Another relay has taken over the destination's lease.
    Lost,
    /// A statement failed.
    Database(crate::Error),
}

pub(super) struct Lane<'a, S> {
    pub db: &'a BoundedPool,
    pub holder: Holder<'a>,
    pub sender: &'a S,
    pub settings: &'a Settings,
    pub rescans: &'a Rescans,
    pub floor: &'a tokio::sync::Mutex<Floor>,
    pub destination: &'a str,
    pub queue_url: &'a str,
    /// The time that this invocation of the relay has left. When it is over, nothing more is read or sent.
    pub time: &'a RunTime,
    /// The size of the longest message that the queue takes. It is `None` until SQS has been asked, before the first send.
    pub message_bytes_max: Mutex<Option<usize>>,
    pub report: Mutex<LaneReport>,
}

impl<S: Sender> Lane<'_, S> {
    /// Returns the size of the longest message that the queue takes. If SQS refuses the request, as for a missing permission,
    /// its general maximum is assumed. If SQS does not respond at all, the error makes the relay back off from this queue.
    ///
    /// SQS is asked again if a message of `needed` bytes would not fit, since an operator may have raised the limit for it.
    pub(super) async fn message_bytes_max(&self, needed: usize) -> Result<usize, Stop> {
        let known = || self.message_bytes_max.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = known().filter(|known| *known >= needed) {
            return Ok(known);
        }
        let timeout = self.settings.send_timeout;
        let asked = self.sender.message_bytes_max(self.queue_url);
        let max = match tokio::time::timeout(timeout, asked).await {
            Ok(Ok(max)) => max,
            Ok(Err(error)) if error.code.is_some() => CALL_BYTES_MAX,
            Ok(Err(error)) => return Err(Stop::BackOff(error.to_string())),
            Err(_) => return Err(Stop::BackOff(format!("no response: timed out after {timeout:?}"))),
        };
        Ok(*known().insert(max))
    }

    /// Returns where the reads of a FIFO queue begin.
    pub(super) async fn floor(&self) -> Result<Cursor, crate::Error> {
        if self.rescans.is_start_cheap() {
            return Ok(Cursor::START);
        }
        let mut floor = self.floor.lock().await;
        // An event without an ordering key can still appear before the floor.
        self.rescans.rewind(self.destination, &mut floor.cursor);
        if floor.is_due() {
            self.db.run(async |db| floor.raise(db, self.destination).await).await?;
        }
        Ok(floor.cursor)
    }

    #[expect(
        clippy::case_sensitive_file_extension_comparisons,
        reason = "the name of a queue, not of a file"
    )]
    pub(super) fn is_fifo(&self) -> bool {
        self.destination.ends_with(".fifo")
    }

    /// Returns the backoff after `failures` failures in a row, with jitter.
    pub(super) fn delay(&self, failures: u32) -> Duration {
        self.settings.backoff.delay(failures, fastrand::f64())
    }

    pub(super) fn time_left(&self) -> Duration {
        self.time.left()
    }

    pub(super) fn update_report(&self, change: impl FnOnce(&mut LaneReport)) {
        change(&mut self.report.lock().unwrap_or_else(PoisonError::into_inner));
    }

    /// Whether this invocation of the relay ends as soon as nothing is due, and does not wait for new events.
    pub(super) fn is_one_shot(&self) -> bool {
        self.settings.linger.is_zero()
    }
}
