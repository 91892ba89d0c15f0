//! Polls all of a worker's idle destinations with one statement, and wakes those that have work.
//!
//! Each job has an *event*, a row in the outbox. A destination reads its events from an index, in the order of their due times,
//! and keeps its position in a *cursor*. An event is due from the start of the transaction that wrote it, but becomes visible
//! only at the commit. So an event that is committed late can appear at a position which the cursor has already passed.
//!
//! An ordinary poll sees only the events that became due in the last few seconds. A *rescan* reads further back, and so finds
//! the late events. It reads from the very start of the index whenever that is cheap. Reading from the start is slow while an
//! old snapshot keeps vacuum from removing dead rows, and most rescans then begin only two minutes back. They begin further back
//! in two cases: at an older event that the last rescan found still due, or at the start of an older transaction that has just
//! ended.
//!
//! The poller takes no jobs itself: it only wakes destinations and moves their cursors back. If its statement fails, it does both
//! for every destination. Each destination then runs its own statement, and reports the error if that fails too.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use sqlx::PgConnection;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::open_transactions::{OpenTransactions, Start};
use crate::Error;
use crate::database::bounded_pool::BoundedPool;
use crate::fault::FaultPoint;
use crate::job::hint;
use crate::job::values::interval;
use crate::relay::outbox::Cursor;
use crate::relay::poll_schedule::PollSchedule;
use crate::worker::throttle::Throttle;

/// The pause before the first poll after this process has enqueued a job. The enqueuing transaction has yet to commit, so that
/// poll may find nothing. Each further pause is twice as long.
const HINTED: Duration = Duration::from_millis(1);
/// The pause before the first poll after a destination has taken or finished a job.
const ACTIVE: Duration = Duration::from_millis(10);
/// The pause between two rescans, which search for events that were committed late. Slow rescans get a longer pause. Each rescan
/// also polls for new events, so this is how often an idle worker polls.
const IDLE: Duration = Duration::from_millis(300);
/// If no rescan (a search for events that were committed late) has ended for this long, the idle destinations get a separate
/// poll. The time is longer than [`IDLE`], so that no separate poll runs while rescans, which include a poll, keep their usual
/// pace.
const BETWEEN_RESCANS: Duration = Duration::from_millis(350);
/// How far back an ordinary poll reads. An event's due time is the start of the transaction that wrote it, so the poll finds the
/// events of transactions that took no longer than this. Events of longer transactions are found by a rescan, which reads further
/// back.
pub(super) const RECENT: Duration = Duration::from_secs(3);
/// How far back a rescan, which searches for events that were committed late, reads at least. It reads further back if
/// [`OpenTransactions`] reports that an older transaction has ended. This minimum covers the transactions that are never
/// reported, because they begin and end between two of its checks.
const RESCAN_REACH: Duration = Duration::from_mins(2);

/// The names of the destinations that have due events. If a destination was searched for older events too, its name comes with
/// the position at which its due events begin.
type Found = Vec<(String, Option<Cursor>)>;

/// The destinations to search for events that were committed late, each with the due time at which its search begins.
type Starts = BTreeMap<String, Start>;

#[derive(Default)]
pub(in crate::worker) struct Poller {
    idle: watch::Sender<BTreeSet<&'static str>>,
    activity: Notify,
    rescanned: Notify,
    /// For each destination, the position of its earliest due event, as found by a search for events that were committed late. It
    /// is `None` if no search has found one since the destination last called `take_first_due`.
    first_due: Mutex<BTreeMap<&'static str, Option<Cursor>>>,
}

impl Poller {
    /// Runs the poller's three loops.
    ///
    /// `db` has the few connections for the worker's own statements, and `upkeep` is the part of them that background work may
    /// use. `rescan` searches far back for events that were committed late, which can be slow. So it uses only `upkeep`, which
    /// leaves a connection for claiming and completing jobs.
    pub async fn run(&self, db: &BoundedPool, upkeep: &BoundedPool) -> Infallible {
        tokio::select! {
            never = self.rescan(upkeep) => never,
            never = self.poll_between_rescans(db) => never,
            never = self.poll_after_activity(db) => never,
        }
    }

    /// Searches again and again for events that were committed late, at a position which their destination's cursor has already
    /// passed. The longer a search takes, the longer the pause after it. Each search also polls the idle destinations, which
    /// saves a statement.
    async fn rescan(&self, db: &BoundedPool) -> Infallible {
        let (mut schedule, mut from_start, mut starts) =
            (PollSchedule::new(), Throttle::default(), Starts::new());
        let mut transactions = OpenTransactions::default();
        loop {
            let (began, is_from_start) = (Instant::now(), from_start.is_due());
            if is_from_start || schedule.is_rescan_due() {
                for name in self.first_due().keys() {
                    starts.entry((*name).to_owned()).or_default();
                }
                // A transaction that has just ended may have committed events that are due since it began, so search from that
                // time. If `ended` fails, nothing is lost: its next call reports the same transactions.
                if !is_from_start
                    && let Ok(ended) = db.run(async |db| transactions.ended(db).await).await
                    && let Some(earliest) = ended.into_iter().min()
                {
                    for start in starts.values_mut() {
                        *start = earliest.min(*start);
                    }
                }
                self.poll_and_rescan(db, &mut starts, is_from_start).await;
                if is_from_start {
                    from_start.record(began.elapsed());
                } else {
                    schedule.rescanned(began.into_std(), began.elapsed());
                }
                self.rescanned.notify_one();
            }
            sleep(IDLE).await;
        }
    }

    /// Polls the idle destinations whenever [`rescan`](Self::rescan) has not done so for a while. That loop normally polls them
    /// as part of its search for events that were committed late, but it runs seldom while the search is slow.
    async fn poll_between_rescans(&self, db: &BoundedPool) -> Infallible {
        loop {
            if timeout(BETWEEN_RESCANS, self.rescanned.notified()).await.is_err() {
                self.poll(db).await;
            }
        }
    }

    /// Polls within milliseconds after this process has run or enqueued a job, since more work is likely then. The pause doubles
    /// after each poll until it reaches [`IDLE`]. This loop then rests, and leaves the polling to `rescan` and
    /// `poll_between_rescans`.
    async fn poll_after_activity(&self, db: &BoundedPool) -> Infallible {
        let mut hints = hint::subscribe();
        let (mut pause, mut poll_at) = (IDLE, Instant::now() + IDLE);
        loop {
            let was_resting = pause == IDLE;
            tokio::select! {
                () = sleep_until(poll_at), if !was_resting => {
                    let has_woken = self.poll(db).await;
                    pause = (pause * 2).clamp(if has_woken { ACTIVE } else { HINTED }, IDLE);
                    poll_at = Instant::now() + pause;
                }
                () = self.activity.notified() => pause = pause.min(ACTIVE),
                hint = hints.recv() => {
                    if hint.map_or(true, |destination| self.idle.borrow().contains(&*destination)) {
                        pause = HINTED;
                    }
                }
            }
            let latest = Instant::now() + pause;
            poll_at = if was_resting { latest } else { poll_at.min(latest) };
        }
    }

    /// Returns the position of the earliest due event of `destination`, if the background search for events that were committed
    /// late has found one since the last call. The first call adds the destination to that search.
    pub(super) fn take_first_due(&self, destination: &'static str) -> Option<Cursor> {
        self.first_due().entry(destination).or_default().take()
    }

    pub(super) fn watch(&self, destination: &'static str, was_active: bool) {
        self.change_quietly(|idle| idle.insert(destination));
        if was_active {
            self.activity.notify_one();
        }
    }

    pub(super) fn unwatch(&self, destination: &str) {
        self.change_quietly(|idle| idle.remove(destination));
    }

    /// Waits until a poll finds work for `destination`. Returns at once unless [`watch`](Self::watch) has marked it as idle.
    pub(super) async fn until_due(&self, destination: &str) {
        drop(self.idle.subscribe().wait_for(|idle| !idle.contains(destination)).await);
    }

    fn first_due(&self) -> MutexGuard<'_, BTreeMap<&'static str, Option<Cursor>>> {
        self.first_due.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the set of idle destinations without waking the tasks that wait in `until_due`. Each destination has one task,
    /// which waits only for its own name to leave the set. A task that calls this changes only its own name, and is not waiting,
    /// so there is nobody to wake.
    fn change_quietly(&self, change: impl FnOnce(&mut BTreeSet<&'static str>) -> bool) {
        self.idle.send_if_modified(|idle| {
            change(idle);
            false
        });
    }

    /// Polls the idle destinations, and wakes those that have work. Returns whether any has.
    async fn poll(&self, db: &BoundedPool) -> bool {
        self.poll_and_rescan(db, &mut Starts::new(), false).await
    }

    /// Polls the idle destinations and wakes those that have work. The same statement searches each destination in `starts` for
    /// older due events, which its cursor may have passed. `starts` is updated with the time at which each next search should
    /// begin. Returns whether any destination has work.
    async fn poll_and_rescan(&self, db: &BoundedPool, starts: &mut Starts, is_from_start: bool) -> bool {
        let idle: Vec<_> = self.idle.borrow().iter().map(|name| (*name).to_owned()).collect();
        if idle.is_empty() && starts.is_empty() {
            return false;
        }
        let found =
            db.run(async |db| ask(db, &idle, starts, is_from_start).await).await.unwrap_or_else(|_| {
                // After an error, every destination is treated as having work. Its cursor goes back only to its time in `starts`,
                // and not to the start of the index. The error may be a timeout from reading the whole index, and the statement
                // that takes the jobs would then time out too.
                let at = |next_attempt_at| Cursor { next_attempt_at, sequence: 0 };
                let rewound =
                    starts.iter().map(|(name, start)| (name.clone(), Some(start.map_or(Cursor::START, at))));
                idle.iter().map(|name| (name.clone(), None)).chain(rewound).collect()
            });
        for (name, first) in &found {
            if let Some(known) = self.first_due().get_mut(name.as_str()) {
                *known = first.or(*known);
            }
        }
        self.idle.send_if_modified(|idle| {
            idle.retain(|name| found.iter().all(|(due, _)| due != name));
            !found.is_empty()
        })
    }
}

async fn ask(
    db: &mut PgConnection,
    idle: &[String],
    starts: &mut Starts,
    is_from_start: bool,
) -> Result<Found, Error> {
    let (rescanned, since): (Vec<_>, Vec<_>) =
        starts.iter().map(|(name, start)| (name.clone(), start.filter(|_| !is_from_start))).unzip();
    let rows = sqlx::query!(
        r#"
        -- poller::ask
        select queue as "destination!", due_at, place, next_start from tailcar_outbox.tailcar_first_due($3, $4, $5)
         union all
        select unnest(tailcar_outbox.tailcar_due_destinations($1, $2)), null, null, null
        "#,
        idle,
        interval(RECENT),
        &rescanned,
        &since as &[Start],
        interval(RESCAN_REACH),
    );
    let mut found = Found::new();
    for row in rows.fetch_all(db).fault_point("poller::ask").await? {
        // A cursor stands just before the event that is read next.
        let before = |(next_attempt_at, place): (_, i64)| Cursor { next_attempt_at, sequence: place - 1 };
        let (first, is_rescan) = (row.due_at.zip(row.place).map(before), row.next_start.is_some());
        if is_rescan {
            starts.insert(row.destination.clone(), row.next_start);
        }
        // Keep only the destinations that have work. A row with `is_rescan` comes from the SQL function `tailcar_first_due`,
        // which returns a row for each destination in `starts`, and leaves `first` empty if it has found no event to take. Any
        // other row comes from `tailcar_due_destinations`, which returns only destinations that have work.
        if first.is_some() || !is_rescan {
            found.push((row.destination, first));
        }
    }
    Ok(found)
}
