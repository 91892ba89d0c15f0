//! The outbox as a worker's queue, with neither a relay nor SQS between them.
//!
//! An *exchange* is the statement that completes finished jobs and claims new ones. PostgreSQL runs a statement on one core, so
//! in a backlog a destination splits a large exchange in two, if the worker has connections to spare.
//!
//! Each read begins at a cursor, where the last one ended. A read from the start could be slow: while an old snapshot is open, the
//! index keeps the entries of all finished jobs. But a job can become available at a position that the cursor has passed, because
//! its writer was slow, its row was locked, or its worker has crashed. So once there is no backlog, each read also covers the few
//! seconds before the cursor, and the `poller` searches for older jobs.

use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use sqlx::{Connection, PgConnection};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use super::exchange::{BEGIN, Exchange};
use super::search::Searches;
use super::{Done, Exchanged, Received, Room, Source};
use crate::Error;
use crate::attempt::answer::MessageAction;
use crate::database::bounded_pool::{Kept, SPARE_TIME};
use crate::database::throttle::Throttle;
use crate::fault::FaultPoint;
use crate::process::Failed;
use crate::relay::admission::Gate;
use crate::relay::outbox::Cursor;
use crate::worker::claims::offer::Offer;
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
/// While a destination runs as many jobs as it may, it waits this long before it runs a statement only
/// to apply group and rate limits. A job may end meanwhile, and the statement that fetches its replacement then does that work
/// too.
const CHORE_DELAY: Duration = Duration::from_millis(100);
/// How often a destination runs *admission* while it has no room for more jobs. Admission decides which jobs their group or rate
/// limits allow to run. It has to go on even then, or retries and scheduled jobs that become due meanwhile would lose their place
/// in line.
const ADMISSION_SPACING: Duration = Duration::from_secs(1);

pub(in crate::worker) struct Outbox {
    worker: Arc<Context>,
    destination: &'static str,
    gate: Gate,
    cursor: Option<Cursor>,
    /// Whether the last exchange has taken as many jobs as it asked for, so that more may be due. It is true before the first.
    has_backlog: bool,
    searches: Arc<Searches>,
    /// Spaces out the reads from an earlier position while they have to pass over the jobs of `searches`, which may be very many.
    rewinds: Throttle,
    /// Whether a job has ended since the last exchange, other than by being completed in one.
    has_ended: bool,
    exchanged_at: Instant,
    /// The connections of the last exchange, in case the next one follows closely. Only a split exchange uses the second.
    connections: [Option<Kept>; 2],
    /// Whether the latest jobs had attempts to spare, and needed nothing.
    were_plain: bool,
}

impl Outbox {
    pub fn new(worker: &Arc<Context>, destination: &'static str, concurrency: usize) -> Self {
        Self {
            worker: Arc::clone(worker),
            destination,
            gate: Gate::default(),
            cursor: None,
            has_backlog: true,
            searches: Arc::new(Searches::new(concurrency)),
            rewinds: Throttle::default(),
            has_ended: false,
            exchanged_at: Instant::now(),
            connections: [None, None],
            were_plain: true,
        }
    }

    async fn until_next_exchange(&self, room: Room) {
        let spacing = match (room, self.has_ended) {
            // A job has ended. It may have enqueued another, so the next exchange is due at once.
            (Room::For(1..), true) => return,
            (Room::For(1..), false) => {
                return tokio::select! {
                    _ = timeout(self.gate.wait(), self.worker.poller.until_due(self.destination)) => {}
                    () = self.searches.has_next.notified() => {}
                };
            }
            (Room::For(0), false) if !self.gate.has_work() => ADMISSION_SPACING,
            (Room::For(0), _) => CHORE_DELAY,
            (Room::Closed, _) => Duration::MAX,
        };
        sleep(spacing.saturating_sub(self.exchanged_at.elapsed())).await;
    }

    /// Whether to complete the finished jobs and claim the next ones at the same time. Under a group or rate limit that would gain
    /// nothing, since it is the completions that make room for further jobs.
    fn should_split(&self, done: usize, room: Room) -> bool {
        done.min(room.size()) >= SPLIT_MIN
            && self.has_backlog
            && !self.gate.is_used()
            && !self.worker.leases.server.isolates
            && self.worker.statements.free() + self.connections.iter().flatten().count() >= FREE_TO_SPLIT
    }

    /// Completes jobs with one statement while another claims new ones. Those start only after both have ended, so a crash repeats
    /// no more work than with a single statement.
    async fn exchange_split(&mut self, mut asked: Exchange<'_>, room: Room) -> Result<Exchanged, Error> {
        let (worker, [mut first, mut second]) = (Arc::clone(&self.worker), mem::take(&mut self.connections));
        let finished =
            Exchange { done: mem::take(&mut asked.done), ..Exchange::new(self.destination, asked.lease) };
        let ((claiming, claim_ended), (completing, completion_ended)) =
            (oneshot::channel(), oneshot::channel());
        let claim = async {
            let exchange = async |db: &mut PgConnection| self.exchange_on(db, asked, room).await;
            let claimed = worker.statements.run_keeping(&mut first, exchange).await;
            keep_briefly(&mut first, claiming, completion_ended).await;
            claimed
        };
        let complete = async {
            let completed =
                worker.statements.run_keeping(&mut second, async |db| finished.run(db).await).await;
            keep_briefly(&mut second, completing, claim_ended).await;
            completed
        };
        let (claimed, completed) = tokio::join!(claim, complete);
        self.connections = [first, second];
        // The claim could not see what the completions have made due, so the destination is not idle before it has looked again.
        worker.poller.unwatch(self.destination);
        // The claimed jobs have to start even if the other statement has failed. Each finished job then hands its completion to the
        // recorder, which retries it and reports a lasting error.
        Ok(Exchanged { completions: completed.unwrap_or_default().completions, ..claimed? })
    }

    async fn exchange_whole(&mut self, asked: Exchange<'_>, room: Room) -> Result<Exchanged, Error> {
        let worker = Arc::clone(&self.worker);
        let mut connection = mem::take(&mut self.connections).into_iter().flatten().next();
        let exchange = async |db: &mut PgConnection| self.exchange_read_committed(db, asked, room).await;
        let exchanged = worker.statements.run_keeping(&mut connection, exchange).await;
        self.connections[0] = connection;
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
        let wanted = room.size().min(TAKEN_MAX);
        let is_open = room != Room::Closed
            && self.gate.open(&mut *db, self.destination).await?
            && !self.worker.leases.is_closing();
        // The jobs that earlier exchanges have left go first.
        let mut searches = self.searches.begin(if is_open { wanted } else { 0 });
        asked.most = if is_open { wanted - searches.len() } else { 0 };
        asked.offer.skipped = self.searches.skipped();
        asked.offer.skipped.retain(|needs| !asked.offer.granted.includes(needs));
        let skips = !asked.offer.skipped.is_empty();
        let (began, rewinds) = (Instant::now(), asked.most > 0 && (!skips || self.rewinds.is_due()));
        asked.after = self.next_position(rewinds);

        let answer = asked.run(&mut *db).await?;
        if skips && rewinds {
            self.rewinds.record(began.elapsed());
        }
        self.cursor = answer.cursor.or(self.cursor);
        if wanted > 0 {
            self.has_backlog = answer.read + searches.len() == wanted;
        }
        if answer.read + searches.len() < wanted {
            self.hand_to_poller(&asked, answer.read > 0);
        }
        if answer.read > 0 {
            self.were_plain = answer.left.is_empty()
                && answer.claimed.iter().all(|job| job.claim.attempt_count() < job.max_attempts);
        }
        self.searches.record(self.cursor.unwrap_or(Cursor::START), answer.left);
        searches.extend(self.searches.begin(asked.most - answer.claimed.len()));
        let claimed = answer.claimed.into_iter().map(|job| Received::Claimed(Box::new(job)));
        let received = searches.into_iter().map(Received::Search).chain(claimed);
        Ok(Exchanged {
            completions: answer.completions,
            received: (room != Room::Closed).then(|| received.collect()),
        })
    }

    /// Returns the position from which the next events are read. That is normally a few seconds before the cursor, to find events
    /// that were committed late. In a backlog it is the cursor itself, since those few seconds may contain very many events that
    /// every read would have to pass again.
    fn next_position(&mut self, rewinds: bool) -> Option<Cursor> {
        let rescans = &self.worker.poller.rescans;
        let Some(cursor) = &mut self.cursor else {
            rescans.add(self.destination);
            return None;
        };
        if rewinds {
            rescans.rewind(self.destination, cursor);
            self.searches.rewind(*cursor);
        }
        Some(if self.has_backlog { *cursor } else { cursor.with_overlap() })
    }

    /// Marks the destination as idle, so that the poller wakes it when it has work again. Call it after a statement that has
    /// fetched all due events.
    fn hand_to_poller(&mut self, asked: &Exchange<'_>, has_taken: bool) {
        let is_active = has_taken || !asked.done.is_empty() || self.has_ended;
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
            if self.connections.iter().any(Option::is_some) {
                let spare = SPARE_TIME.saturating_sub(self.exchanged_at.elapsed());
                if timeout(spare, self.until_next_exchange(room)).await.is_ok() {
                    return;
                }
                self.connections = [None, None];
            }
            self.until_next_exchange(room).await;
        })
    }

    fn exchange<'a>(
        &'a mut self,
        done: &'a [Done],
        room: Room,
        offer: &'a Offer,
    ) -> BoxFuture<'a, Result<Exchanged, Failed>> {
        Box::pin(async move {
            let worker = Arc::clone(&self.worker);
            worker.poller.unwatch(self.destination);
            let asked = Exchange {
                done: done.iter().map(|done| &done.claim).collect(),
                offer: offer.clone(),
                ..Exchange::new(self.destination, worker.leases.length)
            };
            if self.exchanged_at.elapsed() >= SPARE_TIME {
                self.connections = [None, None];
            }
            let exchanged = if self.should_split(done.len(), room) {
                self.exchange_split(asked, room).await
            } else {
                self.exchange_whole(asked, room).await
            };
            self.exchanged_at = Instant::now();
            if !exchanged.as_ref().is_err_and(Error::is_transient) {
                self.has_ended = false;
            }
            Ok(exchanged?)
        })
    }

    fn allows_prefetch(&self) -> bool {
        self.were_plain && !self.gate.counts_starts()
    }

    fn settle(&mut self, _: Option<(String, MessageAction)>) {
        self.has_ended = true;
    }
}

/// Signals that one statement of a split exchange has `ended`, and waits for the `other`. That may take long, and no idle connection
/// must wait for it.
async fn keep_briefly(
    connection: &mut Option<Kept>,
    ended: oneshot::Sender<()>,
    other: oneshot::Receiver<()>,
) {
    drop(ended);
    if timeout(SPARE_TIME, other).await.is_err() {
        *connection = None;
    }
}
