//! Polls all of a worker's idle destinations with one statement, and wakes those that have work.
//!
//! An ordinary poll, or *look*, sees only the events that became due in the last few seconds. A *rescan* reads further back, and
//! so finds the events that committed behind a destination's cursor. It reads from the very start whenever that is cheap. While
//! an old snapshot makes that slow, most rescans begin two minutes back, or at an older event that is known to be due.
//!
//! The poller only wakes destinations and moves their cursors back. After an error it does so for all of them, and each then
//! reports its own error.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use chrono::{DateTime, Utc};
use sqlx::PgConnection;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::Error;
use crate::database::bounded_pool::BoundedPool;
use crate::fault::FaultPoint;
use crate::job::hint;
use crate::job::values::interval;
use crate::relay::outbox::Cursor;
use crate::relay::rhythm::Rhythm;
use crate::worker::throttle::Throttle;

/// The pause before the first look after an enqueue in this process, whose commit is still to come. Each further pause is twice
/// as long.
const HINTED: Duration = Duration::from_millis(1);
/// The pause before the first look after a destination has been active.
const ACTIVE: Duration = Duration::from_millis(10);
/// The pause between two rescans while they are cheap, which sets the pace of an idle worker.
const IDLE: Duration = Duration::from_millis(300);
/// If no rescan has ended for this long, the idle destinations are polled without one. The time is longer than [`IDLE`], so that
/// frequent rescans, which poll them too, make those polls unnecessary.
const BETWEEN_RESCANS: Duration = Duration::from_millis(350);
/// How far back a look reads. An event is due from the start of its writer's transaction, so a look finds the events of
/// transactions that took no longer than this. A rescan finds the others.
pub(super) const RECENT: Duration = Duration::from_secs(3);
/// How far back every rescan reads. The events of a transaction that took longer wait for a rescan from the very start.
const RESCAN_REACH: Duration = Duration::from_mins(2);

/// The destinations that have work. After a rescan, each comes with the position at which its due events begin.
type Found = Vec<(String, Option<Cursor>)>;

/// The destinations to rescan, each with the time from which to read it. `None` stands for the very start.
type Starts = BTreeMap<String, Option<DateTime<Utc>>>;

#[derive(Default)]
pub(in crate::worker) struct Poller {
    idle: watch::Sender<BTreeSet<&'static str>>,
    activity: Notify,
    rescanned: Notify,
    /// Every destination, with the first due event that a rescan has found since the destination last asked.
    first_due: Mutex<BTreeMap<&'static str, Option<Cursor>>>,
}

impl Poller {
    /// Runs the poller's three loops.
    ///
    /// `db` has the few connections for the worker's own statements, and `upkeep` is the part of them that background work
    /// may use. Rescans can be slow, so they keep to that part, which leaves a connection for claiming and completing jobs.
    pub async fn run(&self, db: &BoundedPool, upkeep: &BoundedPool) -> Infallible {
        tokio::select! {
            never = self.rescan(upkeep) => never,
            never = self.poll_between_rescans(db) => never,
            never = self.poll_after_activity(db) => never,
        }
    }

    /// Searches again and again for events that have committed behind the destinations' cursors. The longer a search takes, the
    /// longer the pause after it. Each search also polls the idle destinations, which saves a statement.
    async fn rescan(&self, db: &BoundedPool) -> Infallible {
        let (mut rhythm, mut from_start, mut starts) = (Rhythm::new(), Throttle::default(), Starts::new());
        loop {
            let (began, is_from_start) = (Instant::now(), from_start.is_due());
            if is_from_start || rhythm.is_rescan_due() {
                for name in self.first_due().keys() {
                    starts.entry((*name).to_owned()).or_default();
                }
                self.poll_and_rescan(db, &mut starts, is_from_start).await;
                if is_from_start {
                    from_start.record(began.elapsed());
                } else {
                    rhythm.rescanned(began.into_std(), began.elapsed());
                }
                self.rescanned.notify_one();
            }
            sleep(IDLE).await;
        }
    }

    /// Goes on polling the idle destinations while rescans are too slow or too seldom to do that.
    async fn poll_between_rescans(&self, db: &BoundedPool) -> Infallible {
        loop {
            if timeout(BETWEEN_RESCANS, self.rescanned.notified()).await.is_err() {
                self.poll(db).await;
            }
        }
    }

    /// Polls within milliseconds after a job or an enqueue, since more work is likely then. The pause doubles until it reaches
    /// [`IDLE`], from where the other two loops take over.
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

    /// Returns where the due events of `destination` began at the last rescan. Each such position is returned only once. The
    /// first call registers the destination for rescans.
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

    /// Waits until a look finds work for `destination`. Returns at once if the destination is not watched.
    pub(super) async fn until_due(&self, destination: &str) {
        drop(self.idle.subscribe().wait_for(|idle| !idle.contains(destination)).await);
    }

    fn first_due(&self) -> MutexGuard<'_, BTreeMap<&'static str, Option<Cursor>>> {
        self.first_due.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the set of idle destinations without waking those that wait on it. A destination changes only its own entry,
    /// which concerns no other.
    fn change_quietly(&self, change: impl FnOnce(&mut BTreeSet<&'static str>) -> bool) {
        self.idle.send_if_modified(|idle| {
            change(idle);
            false
        });
    }

    /// Looks at the idle destinations. Returns whether any has work.
    async fn poll(&self, db: &BoundedPool) -> bool {
        self.poll_and_rescan(db, &mut Starts::new(), false).await
    }

    /// Like [`poll`](Self::poll), but also rescans each destination in `starts`, and stores there where its next rescan begins.
    async fn poll_and_rescan(&self, db: &BoundedPool, starts: &mut Starts, is_from_start: bool) -> bool {
        let idle: Vec<_> = self.idle.borrow().iter().map(|name| (*name).to_owned()).collect();
        if idle.is_empty() && starts.is_empty() {
            return false;
        }
        let found =
            db.run(async |db| ask(db, &idle, starts, is_from_start).await).await.unwrap_or_else(|_| {
                // Each cursor goes back only to the time in `starts`. If reading the whole index has just timed out, the statement
                // that takes the jobs would time out on it too.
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
        &since as &[Option<DateTime<Utc>>],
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
        // The rescan has a row for every destination, and the look only for those that have work.
        if first.is_some() || !is_rescan {
            found.push((row.destination, first));
        }
    }
    Ok(found)
}
