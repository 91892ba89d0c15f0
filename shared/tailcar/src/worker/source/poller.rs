//! Polls all of a worker's idle destinations with one statement, and wakes those that have work.
//!
//! An ordinary poll, or *look*, sees only the events that became due in the last few seconds. A *rescan* reads each destination
//! from the start, and so finds the events that committed behind its cursor.
//!
//! The poller only wakes destinations and moves their cursors back. After an error it does so for all of them, and each then
//! reports its own error.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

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

/// The pause before the first look after an enqueue in this process, whose commit is still to come. Each further pause is twice
/// as long.
const HINTED: Duration = Duration::from_millis(1);
/// The pause before the first look after a destination has been active.
const ACTIVE: Duration = Duration::from_millis(10);
/// The pause between two rescans while they are cheap, which sets the pace of an idle worker.
const IDLE: Duration = Duration::from_millis(300);
/// The pause between two looks while no rescan ends. It is longer than [`IDLE`], so that no such look is made while rescans are
/// cheap.
const BETWEEN_RESCANS: Duration = Duration::from_millis(350);
/// How far back a look reads. An event is due from the start of its writer's transaction, so a look finds the events of
/// transactions that took no longer than this. A rescan finds the others.
pub(super) const RECENT: Duration = Duration::from_secs(3);

/// The destinations that have work. After a rescan, each comes with the position at which its due events begin.
type Found = Vec<(String, Option<Cursor>)>;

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
    /// While an old snapshot is open, a rescan has to pass every event since that snapshot, which is slow. So rescans have a
    /// loop of their own, and use the connections for `upkeep`. Otherwise a rescan and two slow repairs could take all
    /// connections from the jobs.
    pub async fn run(&self, db: &BoundedPool, upkeep: &BoundedPool) -> Infallible {
        tokio::select! {
            never = self.rescan(upkeep) => never,
            never = self.look_between_rescans(db) => never,
            never = self.look_after_activity(db) => never,
        }
    }

    /// Rescans as often as that is cheap. The same statement looks at the idle destinations.
    async fn rescan(&self, db: &BoundedPool) -> Infallible {
        let mut rhythm = Rhythm::new();
        loop {
            if rhythm.is_rescan_due() {
                let (began, all) = (Instant::now(), names(self.first_due().keys()));
                self.look(db, &all).await;
                rhythm.rescanned(began.into_std(), began.elapsed());
                self.rescanned.notify_one();
            }
            sleep(IDLE).await;
        }
    }

    /// Keeps up the steady pace of looks while rescans are slow or seldom.
    async fn look_between_rescans(&self, db: &BoundedPool) -> Infallible {
        loop {
            if timeout(BETWEEN_RESCANS, self.rescanned.notified()).await.is_err() {
                self.look(db, &[]).await;
            }
        }
    }

    /// Looks soon after a job or an enqueue, and then less and less often, until the steady pace is enough.
    async fn look_after_activity(&self, db: &BoundedPool) -> Infallible {
        let mut hints = hint::subscribe();
        let (mut pause, mut look_at) = (IDLE, Instant::now() + IDLE);
        loop {
            let was_resting = pause == IDLE;
            tokio::select! {
                () = sleep_until(look_at), if !was_resting => {
                    let has_woken = self.look(db, &[]).await;
                    pause = (pause * 2).clamp(if has_woken { ACTIVE } else { HINTED }, IDLE);
                    look_at = Instant::now() + pause;
                }
                () = self.activity.notified() => pause = pause.min(ACTIVE),
                hint = hints.recv() => {
                    if hint.map_or(true, |destination| self.idle.borrow().contains(&*destination)) {
                        pause = HINTED;
                    }
                }
            }
            let latest = Instant::now() + pause;
            look_at = if was_resting { latest } else { look_at.min(latest) };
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

    /// Looks at the idle destinations, and reads those of `rescanned` from the start. Returns whether any has work.
    async fn look(&self, db: &BoundedPool, rescanned: &[String]) -> bool {
        let idle = names(self.idle.borrow().iter());
        if idle.is_empty() && rescanned.is_empty() {
            return false;
        }
        let found = db.run(async |db| ask(db, &idle, rescanned).await).await.unwrap_or_else(|_| {
            let rewound = rescanned.iter().map(|name| (name.clone(), Some(Cursor::START)));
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

fn names<'a>(destinations: impl Iterator<Item = &'a &'static str>) -> Vec<String> {
    destinations.map(|name| (*name).to_owned()).collect()
}

async fn ask(db: &mut PgConnection, idle: &[String], rescanned: &[String]) -> Result<Found, Error> {
    let rows = sqlx::query!(
        r#"
        -- poller::ask
        select queue as "destination!", due_at, place from tailcar_outbox.tailcar_first_due($3)
         union all
        select unnest(tailcar_outbox.tailcar_due_destinations($1, $2)), null, null
        "#,
        idle,
        interval(RECENT),
        rescanned,
    );
    let rows = rows.fetch_all(db).fault_point("poller::ask").await?;
    // A cursor stands just before the event that is read next.
    let before = |(next_attempt_at, place): (_, i64)| Cursor { next_attempt_at, sequence: place - 1 };
    Ok(rows.into_iter().map(|row| (row.destination, row.due_at.zip(row.place).map(before))).collect())
}
