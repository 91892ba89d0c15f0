//! What an operation returns, without ids and waits, which only the database knows.

use tailcar::attempt::answer::Answer;
use tailcar::attempt::finish::Completion;
use tailcar::job::window::{Correction, Opened};
use tailcar::relay::lease::LaneWrite;
use tailcar::repair::dead_letter::decide::Mismatch;
use tailcar::{Cancellation, Enqueued, Rescheduling};

use crate::model::reference::EventKey;
use crate::model::subject::Slot;

/// What an operation returns.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// There was nothing to do, or nothing to return.
    Nothing,
    Enqueued(Enqueued),
    Opened(Opened),
    Corrected(Correction),
    Answers(Vec<Answer>),
    /// What `tailcar_claim` says to do.
    Action(String),
    Ended(Ended),
    Released(Ended),
    /// The destination is paused, for the given number of times in a row.
    Paused {
        pauses: i32,
    },
    Took(Took),
    LaneWrite(LaneWrite),
    /// What a relay read, sorted by key.
    Read(Vec<EventKey>),
    /// What a worker has completed, and each event that it received with whether its job was claimed.
    Exchanged(Option<Completion>, Vec<(EventKey, bool)>),
    /// How many messages were postponed, or need not be sent again.
    Rows(u64),
    Buried(u64),
    Verdicts(Vec<Decision>),
    /// What happened to each job of an operator's order.
    Moved(Vec<(Slot, Moved)>),
    Cancellation(Cancellation),
    Rescheduling(Rescheduling),
    /// Whether the claim still holds its job.
    Renewed(bool),
    Woken(bool),
    Resumed(bool),
    Requeued(Vec<Slot>),
    Expired(Vec<Slot>),
    Removed(u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ended {
    Done,
    Waiting,
    InOutbox,
    Dead,
    Lost,
}

/// The answer to a relay that wanted the lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Took {
    Ours { failures: u32 },
    Held,
    BackingOff,
}

/// The verdict on a message in the dead-letter queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    Unmatched(Mismatch),
    Superseded,
    Finished,
    Held,
    Returned,
}

/// What happened to one job of an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Moved {
    Done,
    Already,
    Stale,
    NotDead,
    Missing,
}
