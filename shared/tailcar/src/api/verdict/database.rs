//! Reports a database that accepts no writes. Heartbeats then stop and jobs pile up, but those are only symptoms, so this finding
//! replaces all others.

use chrono::TimeDelta;

use super::{Evidence, Finding, Kind};
use crate::api::LOCKED;
use crate::api::server::Refusal;

/// A relay that runs on a schedule writes at least this often.
const RELAY_PERIOD: TimeDelta = TimeDelta::minutes(1);

pub fn finding(evidence: &Evidence) -> Option<Finding> {
    if let Some(lock) = &evidence.lock {
        return Some(Finding::new(Kind::Locked, LOCKED.to_owned(), &lock.advice()));
    }
    // If a worker still writes its heartbeat, or a relay has just run, the server's settings evidently do not stop writes.
    let is_written = evidence.context.rows.workers.live().next().is_some()
        || evidence.context.relayed_at > Some(evidence.now - RELAY_PERIOD);
    let (summary, advice) = match evidence.refusal.filter(|_| !is_written)? {
        Refusal::ReadOnly => (
            "The database is read-only",
            "No job can be enqueued or run while `default_transaction_read_only` is on. Providers set it when the disk is full. \
             Free some space or enlarge the disk, then turn the setting off if the provider does not.",
        ),
        Refusal::MissingStandby => (
            "The database has no synchronous standby, so commits are blocked",
            "Jobs resume once a standby listed in `synchronous_standby_names` is back, or once you clear that setting.",
        ),
    };
    Some(Finding::new(Kind::Database, summary.to_owned(), advice))
}
