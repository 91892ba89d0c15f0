//! The job's state machine, as the specification against which the tests check the SQL.

use tailcar::JobStatus;

/// What can happen to a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transition {
    /// A consumer takes the job, or takes it over after the previous lease has ended.
    Claim,
    /// The holder of the claim commits the job's effects.
    Complete,
    /// The job's attempt has failed, and another attempt may succeed.
    Retry,
    /// The holder of the claim gives the job back to be run later, and the attempt does not count.
    Release,
    /// The job is given up.
    Bury,
    /// The job's message is sent again, because it was lost or has reached the dead-letter queue.
    Requeue,
    /// An operator has the dead job run again.
    Redrive,
    /// An operator acknowledges a dead job without running it again.
    Dismiss,
}

/// A transition that a job cannot make in its status.
#[derive(Debug, PartialEq, Eq)]
pub struct IllegalMove {
    pub from: JobStatus,
    pub transition: Transition,
}

impl Transition {
    pub const ALL: [Self; 8] = [
        Self::Claim,
        Self::Complete,
        Self::Retry,
        Self::Release,
        Self::Bury,
        Self::Requeue,
        Self::Redrive,
        Self::Dismiss,
    ];

    /// Returns the status of a job that makes this transition in the status `from`.
    ///
    /// The SQL also checks what this table cannot show: whether a lease has ended, whether a retry is due, and who may make a job
    /// DEAD while it is claimed.
    pub fn apply(self, from: JobStatus) -> Result<JobStatus, IllegalMove> {
        use JobStatus::{Claimed, Dead, Pending, Retry, Succeeded};
        match (from, self) {
            (Pending | Claimed | Retry, Self::Claim) => Ok(Claimed),
            (Claimed, Self::Complete) => Ok(Succeeded),
            (Claimed, Self::Retry | Self::Release) => Ok(Retry),
            (Pending | Claimed | Retry, Self::Bury) | (Dead, Self::Dismiss) => Ok(Dead),
            (Pending | Claimed | Retry, Self::Requeue) => Ok(from),
            (Dead, Self::Redrive) => Ok(Pending),
            (from, transition) => Err(IllegalMove { from, transition }),
        }
    }
}
