//! Where a worker gets its jobs: from the outbox table itself, or through the SQS queue of a deployed AWS stack.
//!
//! A destination's loop uses both through the trait `Source`. The module `outbox` implements it with the SQL statement in
//! `exchange`, which completes finished jobs and claims the next ones. `search` finds those that it had to leave, and `poller` wakes
//! that source when there is work. The module `sqs` implements the trait with long polls, and returns messages.
//!
//! To *settle* a message is to delete it, or to hide it until its job is due again.

pub mod exchange;
mod outbox;
mod poller;
mod search;
#[cfg(feature = "lambda")]
mod sqs;

use futures::future::BoxFuture;

pub(super) use self::outbox::Outbox;
pub(super) use self::poller::Poller;
pub(super) use self::search::Search;
#[cfg(feature = "lambda")]
pub(super) use self::sqs::Sqs;
use super::claims::offer::Offer;
use crate::attempt::answer::MessageAction;
use crate::attempt::claim::{Claim, ClaimedJob};
use crate::attempt::finish::Completion;
use crate::consumer::delivery::Delivery;
use crate::process::Failed;

pub(super) trait Source: Send + Sync {
    /// Waits until the caller should call [`exchange`](Self::exchange), for example because messages may have arrived. The future
    /// is cancel safe.
    fn until_due(&mut self, room: Room) -> BoxFuture<'_, ()>;

    /// Completes the jobs that are `done`, and returns as many new ones as there is `room` for. A source that claims them makes `offer`.
    fn exchange<'a>(
        &'a mut self,
        done: &'a [Done],
        room: Room,
        offer: &'a Offer,
    ) -> BoxFuture<'a, Result<Exchanged, Failed>>;

    /// Records that a task has ended other than by a completion in an exchange. If it has a message, this queues a request to delete
    /// or hide that. Should the request fail, the message is delivered again when its lease ends.
    fn settle(&mut self, message: Option<(String, MessageAction)>);

    /// Whether jobs may be fetched before they can start. That saves statements only if the source claims the jobs that it fetches.
    /// Under a rate limit, they would count as started, and might then start together with later ones.
    fn allows_prefetch(&self) -> bool {
        false
    }

    /// Carries out the queued requests to delete or hide messages, and closes the source.
    fn close(self: Box<Self>) -> BoxFuture<'static, Result<(), Failed>> {
        Box::pin(async { Ok(()) })
    }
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
    /// The receipt of the job's message, if it has come by one.
    pub receipt: Option<String>,
}

pub(super) struct Exchanged {
    /// For each finished job that was passed to [`Source::exchange`], whether it could be completed. The order is that of the
    /// jobs. The list is empty if the statement that completes them has failed.
    pub completions: Vec<Completion>,
    /// The new work, or `None` if the source has not read its queue in this call.
    pub received: Option<Vec<Received>>,
}

pub(super) enum Received {
    Claimed(Box<ClaimedJob>),
    /// A job is due that needs more than was offered.
    Search(Search),
    /// A message, whose job has yet to be claimed.
    #[cfg_attr(not(feature = "lambda"), expect(dead_code))]
    Message(Delivery),
}
