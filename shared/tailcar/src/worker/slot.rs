//! A *slot* is one unit of a destination's concurrency, and each job or message that the worker has taken occupies one. Its
//! task uses its slot to send reports to [the destination's loop](super::destination).

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};

use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep;

use super::leases::Leases;
use super::reservation::Process;
use super::source::Done;
use crate::attempt::answer::MessageAction;
use crate::attempt::claim::Claim;
use crate::attempt::finish::Completion;
use crate::consumer::delivery::Delivery;

pub(super) enum Report {
    /// A job that writes no rows has done its work. The destination's loop should complete it with the next statement that
    /// fetches jobs, and reply through the sender. If that statement fails, the loop drops the sender.
    Complete(Box<Done>, oneshot::Sender<Completion>),
    /// The task is done with its job for now. If the job has come by a message, the one with this receipt should be deleted or hidden.
    Settle(Option<(String, MessageAction)>),
    /// The job no longer counts towards its destination's concurrency, so the loop may take another message.
    Vacant,
    /// Undoes `Vacant`: the job counts towards the concurrency again, because its completion could not be written. If the loop
    /// took more jobs instead, finished but unrecorded work would pile up, and a crash would repeat all of it.
    Occupied,
}

pub(super) struct Slot {
    /// The message from SQS that the task handles. A job from the outbox has none.
    pub message: Option<Delivery>,
    reports: mpsc::UnboundedSender<Report>,
    is_vacant: AtomicBool,
    /// Whether the statement that completed the job has also deleted its message, so that nothing is left to do for the message.
    is_deleted: AtomicBool,
    /// The child process for the job, if its handler runs in one. It is given up with the slot.
    process: Mutex<Option<Process>>,
}

impl Slot {
    pub fn new(message: Option<Delivery>, reports: mpsc::UnboundedSender<Report>) -> Self {
        Self {
            message,
            reports,
            is_vacant: false.into(),
            is_deleted: false.into(),
            process: Mutex::default(),
        }
    }

    pub fn set_process(&self, process: Option<Process>) {
        *self.process.lock().unwrap_or_else(PoisonError::into_inner) = process;
    }

    /// Asks the destination's loop to complete the job with its next statement. Returns `None` if that statement fails.
    ///
    /// The job stops counting towards the destination's concurrency at once, so that the same statement can claim a job to
    /// replace it.
    pub async fn complete(&self, claim: &Claim) -> Option<Completion> {
        let (reply, completion) = oneshot::channel();
        let done = Done { claim: claim.clone(), receipt: self.receipt() };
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
        if !self.is_deleted.load(Ordering::Relaxed) {
            self.send(Report::Settle(self.receipt().map(|receipt| (receipt, action))));
        }
    }

    /// How often the message has been delivered, or 1 if there is none.
    pub fn receives(&self) -> u32 {
        self.message.as_ref().map_or(1, |message| message.receives)
    }

    fn receipt(&self) -> Option<String> {
        self.message.as_ref()?.receipt_handle.clone()
    }

    /// Keeps the message, if there is one, hidden from other workers while its job runs, a lease at a time. If that fails, no
    /// harm is done: a worker that receives the message finds that the job is still claimed, and does not run it.
    ///
    /// It pauses while the worker cannot renew its leases. The renewal is also what tells a job that its connection is gone, so the
    /// job may be stuck, and only the message lets another worker take it over.
    pub async fn keep_hidden(&self, leases: &Leases) -> ! {
        while self.message.is_some() {
            sleep(leases.until_hiding()).await;
            if !leases.is_overdue() {
                self.settle(MessageAction::keep_for(leases.length));
            }
        }
        std::future::pending().await
    }

    pub fn is_vacant(&self) -> bool {
        self.is_vacant.load(Ordering::Relaxed)
    }

    pub fn vacate(&self) {
        if !self.is_vacant.swap(true, Ordering::Relaxed) {
            // The loop frees the process when it reads the report, so the process has to be idle by then.
            self.set_process(None);
            self.send(Report::Vacant);
        }
    }

    /// Sends a report to the destination's loop. An error is ignored: the loop waits for all its jobs' tasks, so it can be gone
    /// only if the whole worker was dropped.
    fn send(&self, report: Report) {
        drop(self.reports.send(report));
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.vacate();
    }
}
