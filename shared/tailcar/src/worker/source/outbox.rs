//! The outbox as a worker's queue, with neither a relay nor SQS between them.
//!
//! An *exchange* is the statement that completes finished jobs and claims new ones.
//!
//! Events are read after a cursor. While an old snapshot is open, the index keeps the entries of all finished events, and a
//! read from the start would have to pass them. But a writer may commit an event behind the cursor. So an exchange that has
//! caught up reads the last few seconds again, and the poller finds older events.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use sqlx::{Connection, PgConnection};
use tokio::time::{sleep, timeout};

use super::exchange::{Content, Exchange};
use super::poller::RECENT;
use super::reorder::Reorder;
use super::{Done, Exchanged, Received, Room, Source};
use crate::Error;
use crate::attempt::answer::MessageAction;
use crate::attempt::claim::JobRef;
use crate::consumer::delivery::Delivery;
use crate::fault::FaultPoint;
use crate::process::Failed;
use crate::relay::admission::Gate;
use crate::relay::outbox::{Cursor, EventKey};
use crate::worker::context::Context;

/// The most jobs that one statement claims. None of them starts before the statement has ended, so a larger batch would delay
/// them noticeably.
const TAKEN_MAX: usize = 500;
/// While all slots are taken, acknowledging messages and admitting jobs are put off for this long. A slot may become free
/// meanwhile, and one exchange can then do all of it.
const CHORE_DELAY: Duration = Duration::from_millis(100);
/// The time between two runs of admission while all slots are taken. Admission has to go on even then, so that the retries and
/// scheduled jobs of the destination's groups keep their turns.
const ADMISSION_SPACING: Duration = Duration::from_secs(1);
/// Begins an exchange's transaction. The idle timeout frees its locks if the worker freezes before its commit.
const BEGIN: &str =
    "begin isolation level read committed; set local idle_in_transaction_session_timeout = '10s'";

pub(in crate::worker) struct Outbox {
    worker: Arc<Context>,
    destination: &'static str,
    reorder: Reorder,
    gate: Gate,
    cursor: Option<Cursor>,
    /// What the next exchange has to do with each message. The key is the receipt, since only the last action for a message
    /// counts.
    unsettled: BTreeMap<String, MessageAction>,
    exchanged_at: Instant,
    has_failed: bool,
}

impl Outbox {
    pub fn new(worker: &Arc<Context>, destination: &'static str) -> Self {
        Self {
            worker: Arc::clone(worker),
            destination,
            reorder: Reorder::new(destination, worker.leases.length),
            gate: Gate::default(),
            cursor: None,
            unsettled: BTreeMap::new(),
            exchanged_at: Instant::now(),
            has_failed: false,
        }
    }

    /// Runs an exchange at read committed, whatever the server's default. At a higher isolation level, the exchanges of
    /// different workers would fail each other.
    async fn exchange_read_committed(
        &mut self,
        db: &mut PgConnection,
        asked: Exchange<'_>,
        room: Room,
    ) -> Result<Exchanged, Error> {
        if !self.worker.leases.server.isolates {
            return self.exchange_on(db, asked, room).await;
        }
        let mut tx = db.begin_with(BEGIN).await?;
        let exchanged = self.exchange_on(&mut tx, asked, room).await?;
        tx.commit().fault_point("exchange::commit").await?;
        Ok(exchanged)
    }

    async fn exchange_on(
        &mut self,
        db: &mut PgConnection,
        mut asked: Exchange<'_>,
        room: Room,
    ) -> Result<Exchanged, Error> {
        let wanted = if let Room::For(most) = room { most.min(TAKEN_MAX) } else { 0 };
        if room != Room::Closed
            && self.gate.open(&mut *db, self.destination).await?
            && !self.worker.leases.is_closing()
        {
            asked.most = wanted;
        }
        if room != Room::Closed && self.reorder.run(db).await? {
            self.cursor = None;
        }
        // Under a rate limit the exchange claims nothing, because the gate must first hold back the jobs that have had no turn.
        asked.may_claim = !self.gate.has_rate();
        asked.after = self.next_position();
        let mut answer = asked.run(&mut *db).await?;
        self.cursor = answer.cursor.or(self.cursor);
        if wanted > 0 {
            self.reorder.has_backlog = answer.events.len() == wanted;
        }
        if answer.events.len() < wanted {
            self.hand_to_poller(&asked, !answer.events.is_empty());
        }
        self.gate.sift(db, &mut answer.events, |(key, _)| &key.event_id).await?;
        let received = (room != Room::Closed).then(|| answer.events.into_iter().map(received).collect());
        Ok(Exchanged { completions: answer.completions, received })
    }

    /// Returns where the next exchange begins to read. That is a few seconds before the cursor, to find events that committed
    /// late. In a backlog it is the cursor itself, since many events may have the same due time.
    fn next_position(&mut self) -> Option<Cursor> {
        let first_due = self.worker.poller.take_first_due(self.destination);
        let cursor = self.cursor.as_mut()?;
        *cursor = first_due.map_or(*cursor, |first| first.min(*cursor));
        let overlap = Cursor { next_attempt_at: cursor.next_attempt_at - RECENT, sequence: 0 };
        Some(if self.reorder.has_backlog { *cursor } else { overlap })
    }

    /// Hands the destination to the poller, after an exchange that has taken all that was due.
    fn hand_to_poller(&mut self, asked: &Exchange<'_>, has_taken: bool) {
        let is_active = has_taken || !asked.done.is_empty() || !asked.settled.is_empty();
        match self.gate.is_used() {
            // The next jobs of a group can be admitted only now that these are completed, so another exchange follows at once.
            true if !asked.done.is_empty() => return,
            // The destination was woken, but found no event. It may have got its first group, so the gate is reset, and the
            // next exchange runs admission.
            false if !is_active => self.gate = Gate::default(),
            _ => {}
        }
        self.worker.poller.watch(self.destination, is_active);
    }
}

impl Source for Outbox {
    fn until_due(&mut self, room: Room) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let spacing = match (room, self.unsettled.is_empty()) {
                // A job has ended, and may have enqueued the next.
                (Room::For(1..), false) => return,
                (Room::For(1..), true) => {
                    return drop(
                        timeout(self.gate.wait(), self.worker.poller.until_due(self.destination)).await,
                    );
                }
                (Room::For(0), true) if !self.gate.has_work() => ADMISSION_SPACING,
                (Room::Closed, is_settled) if is_settled || self.has_failed => Duration::MAX,
                _ => CHORE_DELAY,
            };
            sleep(spacing.saturating_sub(self.exchanged_at.elapsed())).await;
        })
    }

    fn exchange<'a>(&'a mut self, done: &'a [Done], room: Room) -> BoxFuture<'a, Result<Exchanged, Failed>> {
        Box::pin(async move {
            let worker = Arc::clone(&self.worker);
            worker.poller.unwatch(self.destination);
            let mut asked = Exchange::new(self.destination, worker.leases.length);
            for Done { claim, receipt } in done {
                self.unsettled.remove(receipt);
                asked.done.push((claim, key(receipt)?));
            }
            for (receipt, action) in &self.unsettled {
                asked.settled.push((key(receipt)?, action.wait()));
            }
            let exchange = async |db: &mut PgConnection| self.exchange_read_committed(db, asked, room).await;
            let exchanged = worker.statements.run(exchange).await;
            self.exchanged_at = Instant::now();
            self.has_failed = exchanged.is_err();
            if !exchanged.as_ref().is_err_and(Error::is_transient) {
                self.unsettled.clear();
            }
            Ok(exchanged?)
        })
    }

    fn settle(&mut self, receipt: String, action: MessageAction) {
        if action != MessageAction::Keep {
            self.unsettled.insert(receipt, action);
        }
    }

    fn postpone_locked(&mut self, receipt: String, _: u32) {
        let wait = self.reorder.record_lock(key(&receipt).map_or(0, |key| key.send_round));
        self.settle(receipt, MessageAction::keep_for(wait));
    }

    fn close(mut self: Box<Self>) -> BoxFuture<'static, Result<(), Failed>> {
        Box::pin(async move {
            if self.unsettled.is_empty() { Ok(()) } else { self.exchange(&[], Room::Closed).await.map(drop) }
        })
    }
}

fn received((EventKey { event_id, send_round }, content): (EventKey, Content)) -> Received {
    let receipt_handle = Some(format!("{send_round}:{event_id}"));
    match content {
        Content::Message(body) => {
            Received { delivery: Delivery::new(event_id, receipt_handle, 1, &body), job: None }
        }
        Content::Claimed(job) => {
            let asked = Ok(JobRef {
                job_id: job.claim.job_id().clone(),
                redrive_generation: job.claim.redrive_generation(),
            });
            Received {
                delivery: Delivery { message_id: event_id, receipt_handle, receives: 1, asked },
                job: Some(*job),
            }
        }
    }
}

fn key(receipt: &str) -> Result<EventKey, Failed> {
    let (round, event_id) = receipt.split_once(':').ok_or("the receipt has no round")?;
    Ok(EventKey { event_id: event_id.to_owned(), send_round: round.parse()? })
}
