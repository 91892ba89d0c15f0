//! Where a worker gets its messages: from the outbox itself, or from the queue of a stack.
//!
//! A destination's loop sees either as a `Source`. `outbox` implements that with the statement in `exchange`, and relies on the
//! `poller` to wake it and on `reorder` for locked and crashed jobs. `sqs` implements it with long polls.
//!
//! To *settle* a message is to delete it, or to hide it until its job is due again.

#[doc(hidden)]
pub mod exchange;
mod outbox;
mod poller;
mod reorder;
#[cfg(feature = "lambda")]
mod sqs;

use futures::future::BoxFuture;

pub(super) use self::outbox::Outbox;
pub(super) use self::poller::Poller;
#[cfg(feature = "lambda")]
pub(super) use self::sqs::Sqs;
use crate::attempt::answer::MessageAction;
use crate::attempt::claim::{Claim, ClaimedJob};
use crate::attempt::finish::Completion;
use crate::consumer::delivery::Delivery;
use crate::process::Failed;

/// A queue that hides a received message for a lease, and delivers it again unless it was deleted by then.
pub(super) trait Source: Send + Sync {
    /// Returns when the source wants an exchange. Dropping the future loses nothing.
    fn until_due(&mut self, room: Room) -> BoxFuture<'_, ()>;

    /// Completes the jobs that are `done`, deletes their messages, and returns as many new messages as there is `room` for.
    fn exchange<'a>(&'a mut self, done: &'a [Done], room: Room) -> BoxFuture<'a, Result<Exchanged, Failed>>;

    /// Has a message deleted or hidden soon. If that fails, the message comes back when its lease ends.
    fn settle(&mut self, receipt: String, action: MessageAction);

    /// Hides a message whose job somebody has locked, each time for longer.
    fn postpone_locked(&mut self, receipt: String, receives: u32);

    /// Settles the messages that are left.
    fn close(self: Box<Self>) -> BoxFuture<'static, Result<(), Failed>>;
}

/// How many more messages a destination can take.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Room {
    /// The destination can take this many messages, perhaps none.
    For(usize),
    /// The worker stands by, stops, or pauses after an error.
    Closed,
}

impl Room {
    pub fn size(self) -> usize {
        if let Self::For(most) = self { most } else { 0 }
    }

    pub fn at_most(self, limit: usize) -> Self {
        if let Self::For(most) = self { Self::For(most.min(limit)) } else { self }
    }
}

/// A job that writes no rows and has done its work, so that only its completion is left.
pub(super) struct Done {
    pub claim: Claim,
    pub receipt: String,
}

pub(super) struct Exchanged {
    /// One completion for each job that was done, in the same order.
    pub completions: Vec<Completion>,
    /// `None` if the queue was not asked.
    pub received: Option<Vec<Received>>,
}

pub(super) struct Received {
    pub delivery: Delivery,
    /// The message's job, if the same statement has claimed it.
    pub job: Option<ClaimedJob>,
}
