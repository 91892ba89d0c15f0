//! A *slot* is one unit of a destination's concurrency, and each message that the worker has taken occupies one. The message's
//! task uses its slot to send reports to [the destination's loop](super::destination).

use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep;

use super::leases::Leases;
use super::source::Done;
use crate::attempt::answer::MessageAction;
use crate::attempt::claim::Claim;
use crate::attempt::finish::Completion;
use crate::consumer::delivery::Delivery;

pub(super) enum Report {
    /// A job that writes no rows has done its work, and the next exchange should complete it. If the exchange fails, the loop
    /// drops the sender.
    Complete(Box<Done>, oneshot::Sender<Completion>),
    /// What to do with the message that has this receipt.
    Settle(String, MessageAction),
    /// The job's row is locked. The fields are the message's receipt and the number of its deliveries.
    Locked(String, u32),
    /// There is room for another message.
    Vacant,
    /// The slot is occupied again, because its job's completion has failed. Taking more jobs now would add to the work that a
    /// crash repeats.
    Occupied,
}

pub(super) struct Slot {
    pub delivery: Delivery,
    reports: mpsc::UnboundedSender<Report>,
    is_vacant: AtomicBool,
    /// Whether the exchange that completed the job has deleted the message too.
    is_deleted: AtomicBool,
}

impl Slot {
    pub fn new(delivery: Delivery, reports: mpsc::UnboundedSender<Report>) -> Self {
        Self { delivery, reports, is_vacant: false.into(), is_deleted: false.into() }
    }

    /// Asks the destination's loop to complete the job with its next statement. Returns `None` if that statement fails.
    ///
    /// The slot is vacated at once, so that the same statement can claim the next job for it.
    pub async fn complete(&self, claim: &Claim) -> Option<Completion> {
        let (reply, completion) = oneshot::channel();
        let done = Done { claim: claim.clone(), receipt: self.delivery.receipt_handle.clone()? };
        self.send(Report::Complete(Box::new(done), reply));
        self.vacate();
        let Ok(completion) = completion.await else {
            self.is_vacant.store(false, Ordering::Relaxed);
            self.send(Report::Occupied);
            return None;
        };
        self.is_deleted.store(completion == Completion::Done, Ordering::Relaxed);
        Some(completion)
    }

    pub fn settle(&self, action: MessageAction) {
        if let Some(receipt) = &self.delivery.receipt_handle
            && !self.is_deleted.load(Ordering::Relaxed)
        {
            self.send(Report::Settle(receipt.clone(), action));
        }
    }

    pub fn postpone_locked(&self) {
        if let Some(receipt) = &self.delivery.receipt_handle {
            self.send(Report::Locked(receipt.clone(), self.delivery.receives));
        }
    }

    /// Keeps the message hidden while its job runs. If that fails, no harm is done: whoever gets the message finds the job
    /// held.
    pub async fn keep_hidden(&self, leases: &Leases) -> Infallible {
        loop {
            sleep(leases.until_hiding()).await;
            self.settle(MessageAction::keep_for(leases.length));
        }
    }

    pub fn vacate(&self) {
        if !self.is_vacant.swap(true, Ordering::Relaxed) {
            self.send(Report::Vacant);
        }
    }

    /// Sends a report to the loop. That fails only if the whole worker was dropped, since the loop otherwise outlives its
    /// tasks.
    fn send(&self, report: Report) {
        drop(self.reports.send(report));
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.vacate();
    }
}
