//! One *pass* over a lane: reads the due events in batches, sends them, and records the results.
//!
//! The next batch is read while calls are in flight. When a batch's last call has returned, the batch is *settled*: its events
//! are marked in the database. A pass may have to stop because of an error, the deadline or a lost lease. It then starts
//! nothing new, but waits for the calls in flight and settles them. So everything that was sent is marked, and no statement is
//! cancelled.
//!
//! After a lane has backed off, its next pass is a *probe*, which sends a single event to find out whether the queue works
//! again.
//!
//! For a FIFO queue one batch follows the other, and one event of a key is in flight at a time. So whichever relay
//! sends an event for the first time, the earlier ones of its key were accepted before, or are DEAD.

use std::collections::{HashMap, HashSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use futures::future::join_all;
use futures::{StreamExt, stream};
use tokio::sync::Semaphore;

use super::admission::Gate;
use super::batch::{self, CALL_BYTES_MAX, Outgoing};
use super::burial::Unsendable;
use super::lane::{Lane, Stop};
use super::lease::{self, LaneWrite, Lease};
use super::outbox::{self, Bounds, Cursor, Event, EventKey, Postponed};
use super::rhythm::PASS_MAX;
use super::sender::Sender;

/// The limits of one read. A lane needs up to ten times these bytes in memory, for its batches and their requests.
const READ: Bounds = Bounds { events: 500, bytes: 2 * 1024 * 1024, body_bytes: CALL_BYTES_MAX };
/// A probe sends one event, so that no other event can make it fail.
const PROBE: Bounds = Bounds { events: 1, ..READ };
/// How many batches are in progress at the same time, so that the next is read while calls of the last are in flight.
const BATCHES: usize = 3;

/// How far the lane was read, kept from pass to pass.
pub(super) struct ReadPosition {
    cursor: Cursor,
    /// For a FIFO queue, the last ordering key that was read. The next read continues after this key, and starts over when it
    /// reaches the end.
    key: String,
    /// When the lane's lease was last renewed.
    renewed_at: Instant,
    /// How long the first read of the last pass took.
    pub first_read: Duration,
    pub gate: Gate,
}

impl ReadPosition {
    /// Returns the position for a lane that was just taken, which is the start.
    pub(super) fn new() -> Self {
        Self {
            cursor: Cursor::START,
            key: String::new(),
            renewed_at: Instant::now(),
            first_read: Duration::ZERO,
            gate: Gate::default(),
        }
    }

    pub(super) fn rewind(&mut self) {
        self.cursor = Cursor::START;
    }
}

/// Makes one pass. Returns `None` if nothing was due, and otherwise whether the queue has answered a call. A pass that only
/// finds events which can never be sent makes no call.
pub(super) async fn pass<S: Sender>(
    lane: &Lane<'_, S>,
    lease: &Lease,
    position: &mut ReadPosition,
) -> Result<Option<bool>, Stop> {
    let probes = lease.failures() > 0;
    let state = Mutex::new(PassState { position, found: false, answered: false, stop: None });
    let in_flight = Semaphore::new(lane.settings.in_flight);
    let pass = Pass { lane, lease, probes, started: Instant::now(), in_flight, state };
    let pass_ref = &pass;

    // The stream is buffered only once. With a second buffer, a read might not be polled while it holds a connection, and a
    // batch that needs that connection to settle would wait for ever.
    stream::unfold(true, |more| pass_ref.read(more))
        .map(|events| pass_ref.send_and_settle(events))
        .buffer_unordered(if lane.is_fifo() { 1 } else { BATCHES })
        .for_each(|()| std::future::ready(()))
        .await;

    let state = pass.state.into_inner().unwrap_or_else(PoisonError::into_inner);
    // A probe moves the cursor past its event, which may not have been sent. So the next pass reads from the start.
    if probes {
        state.position.rewind();
    }
    state.stop.map_or(Ok(state.found.then_some(state.answered)), Err)
}

/// What happened to some events. An event in none of the lists is unchanged.
#[derive(Debug, Default)]
pub(super) struct SendOutcome {
    pub sent: Vec<EventKey>,
    pub postponed: Vec<Postponed>,
    pub unsendable: Vec<Unsendable>,
}

impl SendOutcome {
    fn absorb(&mut self, other: Self) {
        self.sent.extend(other.sent);
        self.postponed.extend(other.postponed);
        self.unsendable.extend(other.unsendable);
    }
}

pub(super) struct Pass<'a, S> {
    pub lane: &'a Lane<'a, S>,
    lease: &'a Lease,
    /// Whether this pass is a probe, which sends only one event.
    pub probes: bool,
    started: Instant,
    /// Limits the calls in flight, over all batches of the pass.
    in_flight: Semaphore,
    state: Mutex<PassState<'a>>,
}

/// The state that the reads and the batches of a pass share. Its lock is never held across an await.
pub(super) struct PassState<'a> {
    position: &'a mut ReadPosition,
    /// Whether any read has returned an event.
    found: bool,
    /// Whether any call has returned a result for each of its entries.
    pub answered: bool,
    stop: Option<Stop>,
}

impl<'a, S: Sender> Pass<'a, S> {
    pub(super) fn state(&self) -> MutexGuard<'_, PassState<'a>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Stops the pass. If it has stopped already, the first reason is kept.
    pub(super) fn stop(&self, stop: Stop) {
        self.state().stop.get_or_insert(stop);
    }

    pub(super) fn is_stopped(&self) -> bool {
        if self.lane.time_left().is_zero() {
            self.stop(Stop::OutOfTime);
        }
        self.state().stop.is_some()
    }

    /// Reads the next batch, and returns it with whether another read should follow. `None` ends the pass.
    async fn read(&self, more: bool) -> Option<(Vec<Event>, bool)> {
        if !more || self.is_stopped() {
            return None;
        }
        self.try_read().await.map_err(|stop| self.stop(stop)).ok()
    }

    async fn try_read(&self) -> Result<(Vec<Event>, bool), Stop> {
        self.keep_lane().await?;
        let Some(gate) = self.admit().await.map_err(Stop::Database)? else { return Ok((Vec::new(), false)) };
        let (cursor, began) = (self.state().position.cursor, Instant::now());
        let bounds = if self.probes { PROBE } else { READ };
        let Lane { db, destination, .. } = *self.lane;
        let batch = if self.lane.is_fifo() {
            let key = std::mem::take(&mut self.state().position.key);
            outbox::read_ordered(db, destination, &key, bounds).await
        } else {
            outbox::read_due(db, destination, cursor, bounds).await
        };
        let mut batch = batch.map_err(Stop::Database)?;
        gate.sift(db, &mut batch.events, |event| &event.key.event_id).await.map_err(Stop::Database)?;
        let is_empty = batch.events.is_empty();
        self.lane.update_report(|report| {
            report.reads += 1;
            report.empty_reads += u64::from(is_empty);
        });
        let mut state = self.state();
        if !state.found {
            state.position.first_read = began.elapsed();
        }
        state.position.cursor = batch.cursor;
        if let Some(last) = batch.events.last() {
            state.position.key = last.ordering_key.clone().unwrap_or_default();
            state.found = true;
        }
        // A probe that found nothing after the last key of a FIFO lane still has to try the first.
        let goes_on = batch.more && (!self.probes || is_empty) && self.started.elapsed() < PASS_MAX;
        Ok((batch.events, goes_on))
    }

    /// Admits parked jobs. Returns the lane's gate if events may be read now.
    async fn admit(&self) -> Result<Option<Gate>, crate::Error> {
        let mut gate = self.state().position.gate;
        // A FIFO queue carries only integration events, so it has no jobs to admit.
        let is_open = self.lane.is_fifo() || gate.open(self.lane.db, self.lane.destination).await?;
        self.state().position.gate = gate;
        Ok(is_open.then_some(gate))
    }

    /// Renews the lease when a third of it is over. Called before each read and each call, so that slow calls
    /// do not outlast it.
    async fn keep_lane(&self) -> Result<(), Stop> {
        let lease = self.lane.settings.lease;
        {
            // The time is set before the renewal, so that no concurrent caller renews too. If the renewal fails, the pass stops
            // anyway.
            let position = &mut *self.state().position;
            if position.renewed_at.elapsed() < lease / 3 {
                return Ok(());
            }
            position.renewed_at = Instant::now();
        }
        match lease::renew(self.lane.db, self.lease, lease).await {
            Ok(LaneWrite::Done) => Ok(()),
            Ok(LaneWrite::LeaseLost) => Err(Stop::Lost),
            Err(error) => Err(Stop::Database(error)),
        }
    }

    /// Sends a batch and settles it.
    async fn send_and_settle(&self, events: Vec<Event>) {
        if let Err(stop) = self.try_send_and_settle(events).await {
            self.stop(stop);
        }
    }

    async fn try_send_and_settle(&self, events: Vec<Event>) -> Result<(), Stop> {
        if events.is_empty() {
            return Ok(());
        }
        let bytes_max = self.lane.message_bytes_max().await?;
        let (mut outgoing, mut outcome) = (Vec::with_capacity(events.len()), SendOutcome::default());
        for event in events {
            match batch::prepare(event, bytes_max) {
                Ok(event) => outgoing.push(event),
                Err(unsendable) => outcome.unsendable.push(unsendable),
            }
        }
        if self.lane.is_fifo() {
            self.send_in_order(outgoing, &mut outcome).await;
        } else {
            self.send_all(outgoing, &mut outcome).await;
        }
        self.settle(&outcome).await.map_err(Stop::Database)
    }

    /// Sends the first event of each ordering key, then the second, and so on. If an event is not accepted, the later events of
    /// its key are not sent, so that none of them overtakes it.
    async fn send_in_order(&self, outgoing: Vec<Outgoing>, outcome: &mut SendOutcome) {
        let mut left: Vec<_> = outgoing.into_iter().map(Outgoing::ordered).collect();
        while !left.is_empty() {
            let mut turns = HashMap::new();
            let (first, others): (Vec<_>, Vec<_>) = left.into_iter().partition(|event| {
                let turn = turns.entry(event.entry.group_id.clone()).or_insert_with(|| event.key.clone());
                *turn == event.key
            });
            self.send_all(first, outcome).await;
            let sent: HashSet<_> = outcome.sent.iter().collect();
            turns.retain(|_, key| sent.contains(key));
            left = others.into_iter().filter(|event| turns.contains_key(&event.entry.group_id)).collect();
        }
    }

    async fn send_all(&self, outgoing: Vec<Outgoing>, outcome: &mut SendOutcome) {
        let calls = batch::pack(outgoing).into_iter().take(if self.probes { 1 } else { usize::MAX });
        let sends = calls.map(|call| async {
            let _permit = self.in_flight.acquire().await;
            if let Err(stop) = self.keep_lane().await {
                self.stop(stop);
            }
            self.send(call).await
        });
        for sent in join_all(sends).await {
            outcome.absorb(sent);
        }
    }
}
