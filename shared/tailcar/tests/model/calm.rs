//! What runs when nothing goes wrong any more. After some rounds every job must be finished.

use crate::model::operations::{Operation, Step};

/// Rounds of the schedule: enough for the longest silence and for every attempt.
pub const ROUNDS: usize = 8;
/// The most messages that a relay adds in a round, and the most claims: a case has fewer jobs.
const JOBS: usize = 12;

/// One round of the schedule, half a day after the last: janitor, reconciler, relay, consumers. They go
/// through the whole `queue`, because undecidable messages stay at its front.
pub fn round(queue: usize) -> Vec<Operation> {
    let mut operations = vec![Operation::Pass(13), Operation::Purge];
    operations.extend([Operation::BuryStrays, Operation::Reconcile]);
    let relay = [Step::Die, Step::Take, Step::Read, Step::Send, Step::Mark, Step::Recover, Step::Release];
    operations.extend(relay.map(|step| Operation::Relay(0, step)));
    operations.extend((0..queue + JOBS).map(Operation::ClaimSuspect));
    operations.extend((0..JOBS).map(Operation::Complete));
    operations
}
