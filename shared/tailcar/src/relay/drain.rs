//! One *pass* over a destination's outbox events: reads the due events in batches, sends them, and records the results.
//!
//! The next batch is read while SQS calls are in flight. When a batch's last call has returned, its results are recorded in the
//! database. A pass may have to stop because of an error, the deadline or a lost lease. It then starts nothing new, but waits
//! for the calls in flight and records their results. So every event that was sent is marked as published, and no statement is
//! cancelled.
//!
//! After the relay has backed off from a failing queue, its next pass is a *probe*, which sends a single event to find out
//! whether the queue works again.
//!
//! For a FIFO queue, batches are sent one after another, and only one event of each ordering key is in flight at a time. So
//! when any relay first sends an event, SQS has already accepted all earlier events of its key, except those that are DEAD.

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
use super::rescans::Rescans;
use super::sender::{self, Sender};

/// The limits of one read from the outbox. Each destination needs up to ten times these bytes in memory, for its batches in
/// progress and their SQS requests.
const READ: Bounds = Bounds { events: 500, bytes: 2 * 1024 * 1024, body_bytes: CALL_BYTES_MAX };
/// The limits of a read that tests whether a failed queue works again. It takes a single event, so that no second, bad event
/// can make the test fail.
const PROBE: Bounds = Bounds { events: 1, ..READ };
/// How many batches of events are in progress at once, so that the next batch is read while earlier ones are being sent.
const BATCHES: usize = 3;
/// The longest time for which one pass keeps reading. Only between two passes can the cursor go back to an event that was
/// committed late, since within one it would meet the events that are being sent.
const PASS_MAX: Duration = Duration::from_secs(3);

/// How far the relay has read a destination's events. It is kept for as long as the relay holds the destination's lease.
pub(super) struct ReadPosition {
    cursor: Cursor,
    /// Whether a limit has ended the last read, so that more events may be due.
    has_backlog: bool,
    /// For a FIFO queue, the last ordering key that was read. The next read continues after this key, and starts over when it
    /// reaches the end.
    key: String,
    /// When the relay last renewed its lease on the destination.
    renewed_at: Instant,
    pub gate: Gate,
}

impl ReadPosition {
    pub(super) fn new(cursor: Cursor) -> Self {
        Self {
            cursor,
            has_backlog: false,
            key: String::new(),
            renewed_at: Instant::now(),
            gate: Gate::default(),
        }
    }

    /// Returns where the next pass begins. In a backlog it does not overlap with the last one, since a few seconds may then
    /// contain very many events that were sent already.
    fn begin_pass(&mut self, rescans: &Rescans, destination: &str) -> Cursor {
        rescans.rewind(destination, &mut self.cursor);
        if rescans.is_start_cheap() {
            Cursor::START
        } else if self.has_backlog {
            self.cursor
        } else {
            self.cursor.with_overlap()
        }
    }
}

/// Reads the destination's due events in batches, sends them, and records the results. Returns `None` if nothing was due, and
/// otherwise whether SQS has answered a call. No call is made if all events turn out to be unsendable.
pub(super) async fn pass<S: Sender>(
    lane: &Lane<'_, S>,
    lease: &Lease,
    position: &mut ReadPosition,
) -> Result<Option<bool>, Stop> {
    let probes = lease.failures() > 0;
    let start = if lane.is_fifo() {
        lane.floor().await.map_err(Stop::Database)?
    } else {
        position.begin_pass(lane.rescans, lane.destination)
    };
    let state = Mutex::new(PassState { position, found: false, answered: false, stop: None });
    let in_flight = Semaphore::new(lane.settings.in_flight);
    let pass = Pass { lane, lease, probes, started: Instant::now(), in_flight, state };
    let pass_ref = &pass;

    // Keep to a single `buffer_unordered`. With a second buffer, a read might not be polled while it holds a database
    // connection, and a batch that needs that connection to record its results would wait for ever.
    stream::unfold(Some(start), |after| pass_ref.read(after))
        .map(|events| pass_ref.send_and_record(events))
        .buffer_unordered(if lane.is_fifo() { 1 } else { BATCHES })
        .for_each(|()| std::future::ready(()))
        .await;

    let state = pass.state.into_inner().unwrap_or_else(PoisonError::into_inner);
    // With `probes`, a single event was read to test a queue that had failed. The cursor has moved past that event even if it
    // was not sent, so it has to go back.
    if probes {
        state.position.cursor = lane.rescans.start(lane.destination);
    }
    state.stop.map_or(Ok(state.found.then_some(state.answered)), Err)
}

/// The results of trying to send some events. An event that is in none of the lists stays due, unchanged.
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
    /// Whether the queue has failed before, so that only one event is sent, to test whether it works again.
    pub probes: bool,
    started: Instant,
    /// Limits the SQS calls in flight for this destination, over all batches.
    in_flight: Semaphore,
    state: Mutex<PassState<'a>>,
}

/// The state that the concurrent reads and sends for one destination share. Its lock is never held across an await.
pub(super) struct PassState<'a> {
    position: &'a mut ReadPosition,
    /// Whether any read has returned an event.
    found: bool,
    /// Whether any SQS call has succeeded as a whole, even if some of its entries were refused.
    pub answered: bool,
    stop: Option<Stop>,
}

impl<'a, S: Sender> Pass<'a, S> {
    pub(super) fn state(&self) -> MutexGuard<'_, PassState<'a>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Lets no further read or SQS call start. If this is called more than once, the first reason is kept.
    pub(super) fn stop(&self, stop: Stop) {
        self.state().stop.get_or_insert(stop);
    }

    pub(super) fn is_stopped(&self) -> bool {
        if self.lane.time_left().is_zero() {
            self.stop(Stop::OutOfTime);
        }
        self.state().stop.is_some()
    }

    /// Reads the next batch of events, and returns it with the position of the following read, if there should be one. Returns
    /// `None`, which ends the stream of batches, if there is no position, sending has been stopped, or the read fails.
    async fn read(&self, after: Option<Cursor>) -> Option<(Vec<Event>, Option<Cursor>)> {
        let after = after.filter(|_| !self.is_stopped())?;
        self.try_read(after).await.map_err(|stop| self.stop(stop)).ok()
    }

    async fn try_read(&self, after: Cursor) -> Result<(Vec<Event>, Option<Cursor>), Stop> {
        self.renew_lease_if_due().await?;
        let Some(gate) = self.admit().await.map_err(Stop::Database)? else { return Ok((Vec::new(), None)) };
        let bounds = if self.probes { PROBE } else { READ };
        let Lane { db, destination, .. } = *self.lane;
        let batch = if self.lane.is_fifo() {
            let key = std::mem::take(&mut self.state().position.key);
            db.run(async |db| outbox::read_ordered(db, destination, after, &key, bounds).await).await
        } else {
            db.run(async |db| outbox::read_due(db, destination, after, bounds).await).await
        };
        let mut batch = batch.map_err(Stop::Database)?;
        if gate.has_rate() && !batch.events.is_empty() {
            let sift = db.run(async |db| gate.sift(db, &mut batch.events, |event| &event.key.event_id).await);
            sift.await.map_err(Stop::Database)?;
        }
        let is_empty = batch.events.is_empty();
        self.lane.update_report(|report| {
            report.reads += 1;
            report.empty_reads += u64::from(is_empty);
        });
        let mut state = self.state();
        state.position.has_backlog = batch.more;
        if batch.cursor != after {
            state.position.cursor = batch.cursor;
        }
        if let Some(last) = batch.events.last() {
            state.position.key = last.ordering_key.clone().unwrap_or_default();
            state.found = true;
        }
        // A test of a failed queue (`probes`) reads no further once it has an event. But it goes on after an empty read: for a
        // FIFO queue, that read began after some ordering key, and the keys before it may still have events.
        let goes_on = batch.more && (!self.probes || is_empty) && self.started.elapsed() < PASS_MAX;
        Ok((batch.events, goes_on.then_some(batch.cursor)))
    }

    /// Makes waiting jobs due as far as the destination's concurrency and rate limits allow. Returns `None` if no events may be
    /// read yet, and otherwise the `Gate`, which removes rate-limited events from a batch.
    async fn admit(&self) -> Result<Option<Gate>, crate::Error> {
        let (mut gate, Lane { db, destination, .. }) = (self.state().position.gate, self.lane);
        // A FIFO queue carries only integration events, so it has no jobs to admit.
        let is_open = self.lane.is_fifo()
            || gate.is_known_open()
            || db.run(async |db| gate.open(db, destination).await).await?;
        self.state().position.gate = gate;
        Ok(is_open.then_some(gate))
    }

    /// Renews the relay's lease on the destination once a third of it is over. This is called before each read and each SQS
    /// call, so that the lease does not end during a slow call.
    async fn renew_lease_if_due(&self) -> Result<(), Stop> {
        let lease = self.lane.settings.lease;
        {
            // Set the time before the renewal, so that no concurrent caller renews too. If the renewal fails, sending stops
            // anyway.
            let position = &mut *self.state().position;
            if position.renewed_at.elapsed() < lease / 3 {
                return Ok(());
            }
            position.renewed_at = Instant::now();
        }
        match self.lane.db.run(async |db| lease::renew(db, self.lease, lease).await).await {
            Ok(LaneWrite::Done) => Ok(()),
            Ok(LaneWrite::LeaseLost) => Err(Stop::Lost),
            Err(error) => Err(Stop::Database(error)),
        }
    }

    /// Sends a batch of events, and records the results in the outbox. An error stops all further reads and sends.
    async fn send_and_record(&self, events: Vec<Event>) {
        if let Err(stop) = self.try_send_and_record(events).await {
            self.stop(stop);
        }
    }

    async fn try_send_and_record(&self, events: Vec<Event>) -> Result<(), Stop> {
        if events.is_empty() {
            return Ok(());
        }
        let size =
            |event: &Event| event.body.as_ref().map_or(0, String::len) + sender::bytes(&event.attributes);
        let bytes_max = self.lane.message_bytes_max(events.iter().map(size).max().unwrap_or(0)).await?;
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
        self.record_outcome(&outcome).await.map_err(Stop::Database)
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
            if let Err(stop) = self.renew_lease_if_due().await {
                self.stop(stop);
            }
            self.send(call).await
        });
        for sent in join_all(sends).await {
            outcome.absorb(sent);
        }
    }
}
