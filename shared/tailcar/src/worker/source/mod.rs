//! Where a worker gets its messages: from the outbox table itself, or from the SQS queue of a deployed AWS stack.
//!
//! A destination's loop uses both through the trait `Source`. The module `outbox` implements it with the SQL statement in
//! `exchange`, which completes finished jobs and fetches the next ones. `poller` wakes that source when there is work. The module
//! `sqs` implements the trait with long polls.
//!
//! To *settle* a message is to delete it, or to hide it until its job is due again.

pub mod exchange;
mod outbox;
mod poller;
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
    /// Waits until the caller should call [`exchange`](Self::exchange), for example because messages may have arrived. The future
    /// is cancel safe.
    fn until_due(&mut self, room: Room) -> BoxFuture<'_, ()>;

    /// Completes the jobs that are `done`, deletes their messages, and returns as many new messages as there is `room` for.
    fn exchange<'a>(&'a mut self, done: &'a [Done], room: Room) -> BoxFuture<'a, Result<Exchanged, Failed>>;

    /// Queues a request to delete or hide a message, as `action` says. If the request later fails, the message is delivered again
    /// when its lease ends.
    fn settle(&mut self, receipt: String, action: MessageAction);

    /// Keeps the source from claiming the jobs of the messages that it fetches, if it would otherwise do so.
    fn leave_jobs_unclaimed(&mut self) {}

    /// Whether jobs may be fetched before they can start. That saves statements only if the source claims the jobs that it fetches.
    /// Under a rate limit, they would count as started, and might then start together with later ones.
    fn allows_prefetch(&self) -> bool {
        false
    }

    /// Hides a message whose job's row is locked by another transaction. The wait grows with each delivery of the message.
    fn postpone_locked(&mut self, receipt: String, receives: u32);

    /// Carries out the queued requests to delete or hide messages, and closes the source.
    fn close(self: Box<Self>) -> BoxFuture<'static, Result<(), Failed>>;
}

/// How many more messages a destination can take.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Room {
    /// The destination can take this many messages, perhaps none.
    For(usize),
    /// The destination takes no messages at all, because the worker is on standby, is stopping, or is backing off after an error.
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
    /// For each finished job that was passed to [`Source::exchange`], whether it could be completed. The order is that of the
    /// jobs. The list is empty if the statement that completes them has failed.
    pub completions: Vec<Completion>,
    /// The new messages, or `None` if the source has not read its queue in this call.
    pub received: Option<Vec<Received>>,
}

pub(super) struct Received {
    pub delivery: Delivery,
    /// The message's job, if the statement that fetched the message has also claimed the job.
    pub job: Option<ClaimedJob>,
}
