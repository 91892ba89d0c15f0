//! What a relay did for each destination, for the invocation's response and its log line.

use std::collections::BTreeMap;

use serde::Serialize;
use tracing::info;

use crate::process::function::is_lambda;
use crate::process::metrics::{Distribution, Line};

#[derive(Clone, Debug, Default, Serialize)]
pub struct RelayReport {
    pub destinations: BTreeMap<String, LaneReport>,
    /// The number of events that were made DEAD because the relay has no queue for their destination.
    pub unknown_destination: u64,
}

/// Why the relay last stopped sending to a destination.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Ending {
    /// Everything due was sent.
    #[default]
    Drained,
    OutOfTime,
    /// The destination's queue has refused a call or did not respond; see `last_error`.
    BackingOff,
    /// Another relay holds the destination's lease.
    Held,
    /// A database statement failed; see `last_error`.
    Failed,
}

#[derive(Clone, Debug, Default, Serialize)]
pub struct LaneReport {
    pub ending: Ending,
    /// The number of events that were sent and marked as published.
    pub published: u64,
    /// Events that were sent, but that somebody else had changed before this relay could mark them. Consumers tolerate the
    /// repeated messages.
    pub repeated: u64,
    /// The number of events whose sending has failed, and will be tried again.
    pub transient: u64,
    /// The number of events that were made DEAD.
    pub dead: u64,
    /// The number of SQS calls that sent messages, with or without a response.
    pub batches: u64,
    /// The number of refused SQS calls that were split in two and repeated.
    pub splits: u64,
    /// Reads of the outbox.
    pub reads: u64,
    /// Reads that found nothing.
    pub empty_reads: u64,
    /// The number of statements that made events PUBLISHED or DEAD, or postponed them.
    pub writes: u64,
    /// How often the relay has backed off because the queue failed.
    pub back_offs: u64,
    /// Time from an event's creation until SQS accepted it, for first sends only.
    #[serde(skip)]
    pub waits: Distribution,
    /// Times that a database statement failed.
    pub failures: u64,
    /// The last error of the destination's queue, or of a database statement.
    pub last_error: Option<String>,
}

impl LaneReport {
    pub(super) fn log(&self, destination: &str) {
        // Outside Lambda, reports are frequent and nobody reads them as invocations. So only those with an error or a dead event
        // are logged there.
        if !is_lambda() && self.dead == 0 && self.last_error.is_none() {
            return;
        }
        info!(
            destination,
            ending = ?self.ending,
            published = self.published,
            transient = self.transient,
            dead = self.dead,
            batches = self.batches,
            reads = self.reads,
            last_error = self.last_error,
            "lane {destination}: {} published, {} dead, {:?}",
            self.published,
            self.dead,
            self.ending,
        );
    }
}

impl RelayReport {
    /// Returns the number of failed database statements. Errors of a queue do not count, because the relay handles them by
    /// backing off from that queue.
    pub fn errors(&self) -> u64 {
        self.destinations.values().map(|lane| lane.failures).sum()
    }
}

/// Publishes metrics of a run: events published, and errors of the relay itself.
pub fn count(run: &Result<RelayReport, crate::Error>) {
    let Ok(report) = run else {
        return count_failure();
    };
    for (destination, lane) in &report.destinations {
        Line::stack()
            .field("Destination", destination.as_str())
            .count("Published", lane.published)
            .distribution("CreatedToPublishedMilliseconds", &lane.waits)
            .emit();
    }
    Line::stack().count("RelayErrors", report.errors()).emit();
}

/// Counts one error of the relay itself, such as a run that could not begin.
pub fn count_failure() {
    Line::stack().count("RelayErrors", 1).emit();
}
