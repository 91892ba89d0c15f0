//! The outbox as a worker's queue, with neither a relay nor SQS between them.
//!
//! An *exchange* is the statement that completes finished jobs and claims new ones. PostgreSQL runs a statement on one core, so
//! in a backlog a destination splits a large exchange in two, if the worker has connections to spare.
//!
//! Each read of events begins at a cursor, where the last one ended. A read from the start could be slow: while an old snapshot
//! is open, the index keeps the entries of all finished events. But a slow writer may commit an event at a position that the
//! cursor has passed. So once there is no backlog, each read also covers the few seconds before the cursor, and the `poller`
//! searches for older events.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use sqlx::{Connection, PgConnection};
use tokio::time::{sleep, timeout};

use super::exchange::{Content, Exchange};
use super::reorder::Reorder;
use super::{Done, Exchanged, Received, Room, Source};
use crate::Error;
use crate::attempt::answer::MessageAction;
use crate::attempt::claim::JobRef;
use crate::consumer::delivery::Delivery;
use crate::database::bounded_pool::{Kept, SPARE_TIME};
use crate::fault::FaultPoint;
use crate::process::Failed;
use crate::relay::admission::Gate;
use crate::relay::outbox::{Cursor, EventKey};
use crate::worker::context::Context;

/// The most jobs that one statement claims. None of them starts before the statement has ended, so a much larger batch would delay
/// them noticeably. With a smaller one, the claim of a split exchange would often end long before the completions, and leave its
/// core idle.
const TAKEN_MAX: usize = 1_000;
/// The fewest finished jobs that are worth a statement of their own, beside the one that claims the next jobs.
const SPLIT_MIN: usize = 25;
/// An exchange is split only while this many of the worker's connections are free: two for itself, and one that is left to the
/// other destinations.
const FREE_TO_SPLIT: usize = 3;
/// While a destination runs as many jobs as it may, it waits this long before it runs a statement only to acknowledge messages or
/// to apply group and rate limits. A job may end meanwhile, and the statement that fetches its replacement then does that work
/// too.
const CHORE_DELAY: Duration = Duration::from_millis(100);
/// How often a destination runs *admission* while it has no room for more jobs. Admission decides which jobs their group or rate
/// limits allow to run. It has to go on even then, or retries and scheduled jobs that become due meanwhile would lose their place
/// in line.
const ADMISSION_SPACING: Duration = Duration::from_secs(1);
/// Begins a transaction for the statement that completes and fetches jobs. If the worker freezes before its commit, the idle
/// timeout ends the transaction and so frees its row locks.
const BEGIN: &str =
    "begin isolation level read committed; set local idle_in_transaction_session_timeout = '10s'";

pub(in crate::worker) struct Outbox {
    worker: Arc<Context>,
    destination: &'static str,
    reorder: Reorder,
    gate: Gate,
    cursor: Option<Cursor>,
    /// The messages that the next statement has to delete or hide. They are keyed by receipt, so that a later action for a
    /// message replaces an earlier one.
    unsettled: BTreeMap<String, MessageAction>,
    exchanged_at: Instant,
    /// The connection of the last exchange, in case the next one follows closely.
    connection: Option<Kept>,
    has_failed: bool,
    may_claim: bool,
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
            connection: None,
            has_failed: false,
            may_claim: true,
        }
    }

    async fn until_next_exchange(&self, room: Room) {
        let spacing = match (room, self.unsettled.is_empty()) {
            // A message waits to be deleted or hidden, which usually means that its job has ended. That job may have enqueued
            // another, so the next fetch is due at once.
            (Room::For(1..), false) => return,
            (Room::For(1..), true) => {
                return drop(timeout(self.gate.wait(), self.worker.poller.until_due(self.destination)).await);
            }
            (Room::For(0), true) if !self.gate.has_work() => ADMISSION_SPACING,
            (Room::Closed, is_settled) if is_settled || self.has_failed => Duration::MAX,
            _ => CHORE_DELAY,
        };
        sleep(spacing.saturating_sub(self.exchanged_at.elapsed())).await;
    }

    /// Whether to complete the finished jobs and claim the next ones at the same time. Under a group or rate limit that would gain
    /// nothing, since it is the completions that make room for further jobs.
    fn should_split(&self, done: usize, room: Room) -> bool {
        done.min(room.size()) >= SPLIT_MIN
            && self.reorder.has_backlog
            && !self.gate.is_used()
            && !self.worker.leases.server.isolates
            && self.worker.statements.free() + usize::from(self.connection.is_some()) >= FREE_TO_SPLIT
    }

    /// Completes jobs with one statement while another claims new ones. Those start only after both have ended, so a crash repeats
    /// no more work than with a single statement.
    async fn exchange_split(&mut self, mut asked: Exchange<'_>, room: Room) -> Result<Exchanged, Error> {
        let worker = Arc::clone(&self.worker);
        let finished =
            Exchange { done: mem::take(&mut asked.done), ..Exchange::new(self.destination, asked.lease) };
        let complete = async |db: &mut PgConnection| finished.run(db).await;
        let claim = async {
            let claimed = self.exchange_whole(asked, room).await;
            // The completions may take long, and no idle connection must wait for them.
            self.connection = None;
            claimed
        };
        let (claimed, completed) = tokio::join!(claim, worker.statements.run(complete));
        // The claim could not see what the completions have made due, so the destination is not idle before it has looked again.
        worker.poller.unwatch(self.destination);
        // The claimed jobs have to start even if the other statement has failed. Each finished job then hands its completion to the
        // recorder, which retries it and reports a lasting error.
        Ok(Exchanged { completions: completed.unwrap_or_default().completions, ..claimed? })
    }

    async fn exchange_whole(&mut self, asked: Exchange<'_>, room: Room) -> Result<Exchanged, Error> {
        let worker = Arc::clone(&self.worker);
        let mut connection = self.connection.take().filter(|_| self.exchanged_at.elapsed() < SPARE_TIME);
        let exchange = async |db: &mut PgConnection| self.exchange_read_committed(db, asked, room).await;
        let exchanged = worker.statements.run_keeping(&mut connection, exchange).await;
        self.connection = connection;
        exchanged
    }

    /// Runs the statement that completes finished jobs and fetches new ones at read committed, whatever the server's default. At
    /// a higher isolation level, workers that run it at the same time would cause each other serialization failures.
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
        // Under a rate limit the statement only fetches events, and claims no job. Some of their jobs may not have been counted
        // against the rate yet, and `gate.sift` below must first take those out.
        asked.may_claim = self.may_claim && !self.gate.has_rate();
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

    /// Returns the position from which the next events are read. That is normally a few seconds before the cursor, to find events
    /// that were committed late. In a backlog it is the cursor itself, since those few seconds may contain very many events that
    /// every read would have to pass again.
    fn next_position(&mut self) -> Option<Cursor> {
        let rescans = &self.worker.poller.rescans;
        let Some(cursor) = &mut self.cursor else {
            rescans.add(self.destination);
            return None;
        };
        rescans.rewind(self.destination, cursor);
        Some(if self.reorder.has_backlog { *cursor } else { cursor.with_overlap() })
    }

    /// Marks the destination as idle, so that the poller wakes it when it has work again. Call it after a statement that has
    /// fetched all due events.
    fn hand_to_poller(&mut self, asked: &Exchange<'_>, has_taken: bool) {
        let is_active = has_taken || !asked.done.is_empty() || !asked.settled.is_empty();
        match self.gate.is_used() {
            // The destination has group or rate limits, and the jobs just completed may have made room for others. So it is not
            // marked as idle, and fetches again at once.
            true if !asked.done.is_empty() => return,
            // The destination was woken, but found no event. The cause may be its first job with a group, which gets no due event
            // until the gate has checked the group's limits. Resetting the gate makes the next fetch run that check.
            false if !is_active => self.gate = Gate::default(),
            _ => {}
        }
        self.worker.poller.watch(self.destination, is_active);
    }
}

impl Source for Outbox {
    fn until_due(&mut self, room: Room) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if self.connection.is_some() {
                let spare = SPARE_TIME.saturating_sub(self.exchanged_at.elapsed());
                if timeout(spare, self.until_next_exchange(room)).await.is_ok() {
                    return;
                }
                self.connection = None;
            }
            self.until_next_exchange(room).await;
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
            let exchanged = if self.should_split(done.len(), room) {
                self.exchange_split(asked, room).await
            } else {
                self.exchange_whole(asked, room).await
            };
            self.exchanged_at = Instant::now();
            self.has_failed = exchanged.is_err();
            if !exchanged.as_ref().is_err_and(Error::is_transient) {
                self.unsettled.clear();
            }
            Ok(exchanged?)
        })
    }

    fn leave_jobs_unclaimed(&mut self) {
        self.may_claim = false;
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
