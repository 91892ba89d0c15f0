//! What a relay did with each lane, for its response and its log line.

use std::collections::BTreeMap;

use serde::Serialize;
use tracing::info;

use crate::process::function::is_lambda;
use crate::process::metrics::{Distribution, Line};

#[derive(Clone, Debug, Default, Serialize)]
pub struct RelayReport {
    pub destinations: BTreeMap<String, LaneReport>,
    /// Events made DEAD because no relay drains their destination.
    pub unknown_destination: u64,
}

/// How the work on a lane ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Ending {
    /// Everything due was sent.
    #[default]
    Drained,
    OutOfTime,
    /// The lane's queue has refused a call or did not respond; see `last_error`.
    BackingOff,
    /// Another relay holds the lane.
    Held,
    /// A database statement failed; see `last_error`.
    Failed,
}

#[derive(Clone, Debug, Default, Serialize)]
pub struct LaneReport {
    pub ending: Ending,
    /// Events sent and marked.
    pub published: u64,
    /// Events that were sent, but that somebody else had changed before this relay could mark them. Consumers tolerate the
    /// repeated messages.
    pub repeated: u64,
    /// Entries that failed and will be tried again.
    pub transient: u64,
    /// Events that are DEAD now.
    pub dead: u64,
    pub dead_jobs: u64,
    /// Calls that sent messages, with or without a response.
    pub batches: u64,
    /// Calls that were split in two and repeated.
    pub splits: u64,
    /// Reads of the outbox.
    pub reads: u64,
    /// Reads that found nothing.
    pub empty_reads: u64,
    /// Statements that marked, postponed or buried events.
    pub writes: u64,
    /// Times the lane went into back-off.
    pub back_offs: u64,
    /// Time from an event's creation until SQS accepted it, for first sends only.
    #[serde(skip)]
    pub waits: Distribution,
    /// Times that a database statement failed.
    pub failures: u64,
    /// The lane's last error.
    pub last_error: Option<String>,
}

impl LaneReport {
    pub(super) fn log(&self, destination: &str) {
        // A local run makes a report each second, and its consumers already log each job. So it logs only the reports that show
        // trouble.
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
    /// Returns the number of failed database statements. Errors of a queue do not count, because its lane handles them by
    /// backing off.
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
