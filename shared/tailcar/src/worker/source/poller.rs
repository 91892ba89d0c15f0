//! Polls all of a worker's idle destinations with one statement, and wakes those that have work.
//!
//! For a minute after a job, that statement is a *long poll*: it waits in the database until a job is committed.
//!
//! Some polls include a *rescan*, which searches for events that were committed late: see [`crate::relay::rescans`].
//!
//! The poller takes no jobs itself: it only wakes destinations and moves their cursors back. If its statement fails, it does both
//! for every destination. Each destination then runs its own statement, and reports the error if that fails too.

use std::collections::BTreeSet;
use std::time::Duration;

use sqlx::PgConnection;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::database::bounded_pool::BoundedPool;
use crate::fault::FaultPoint;
use crate::job::hint;
use crate::job::values::interval;
use crate::relay::rescans::{RECENT, Reader, Rescan, Rescans};
use crate::worker::status::Status;

/// The pause before the first poll after this process has enqueued a job. The enqueuing transaction has yet to commit, so that
/// poll may find nothing. Each further pause is twice as long.
const HINTED: Duration = Duration::from_millis(1);
/// The pause before the first poll after a destination has taken or finished a job.
const ACTIVE: Duration = Duration::from_millis(10);
/// How long a long poll waits, in a worker that has had a job within [`WARM_FOR`]. A destination that becomes idle meanwhile joins
/// only the next one. A single worker that cannot wait in the database pauses this long between its polls instead.
const WARM: Duration = Duration::from_millis(40);
const WARM_FOR: Duration = Duration::from_mins(1);
/// The pause between two rescans, which search for events that were committed late. Slow rescans get a longer pause. Each rescan
/// also polls for new events, so this is how often an idle worker polls.
const IDLE: Duration = Duration::from_millis(300);
/// If no rescan (a search for events that were committed late) has ended for this long, the idle destinations get a separate
/// poll. The time is longer than [`IDLE`], so that no separate poll runs while rescans, which include a poll, keep their usual
/// pace.
const BETWEEN_RESCANS: Duration = Duration::from_millis(350);

#[derive(Default)]
pub(in crate::worker) struct Poller {
    idle: watch::Sender<BTreeSet<&'static str>>,
    activity: Notify,
    rescanned: Notify,
    pub(super) rescans: Rescans,
}

impl Poller {
    /// Runs the poller's three loops.
    ///
    /// `db` has the few connections for the worker's own statements, and `upkeep` is the part of them that background work may
    /// use. `rescan` searches far back for events that were committed late, which can be slow. So it uses only `upkeep`, which
    /// leaves a connection for claiming and completing jobs.
    pub async fn run(&self, db: &BoundedPool, upkeep: &BoundedPool, status: &Status) -> ! {
        tokio::select! {
            never = self.rescan(upkeep) => never,
            never = self.poll_between_rescans(db) => never,
            never = self.poll_after_activity(db, status) => never,
        }
    }

    /// Searches again and again for events that were committed late, at a position which their destination's cursor has already
    /// passed. The longer a search takes, the longer the pause after it. Each search also polls the idle destinations, which
    /// saves a statement.
    async fn rescan(&self, db: &BoundedPool) -> ! {
        loop {
            if let Some(rescan) = self.rescans.due() {
                self.poll(db, Some(rescan)).await;
                self.rescanned.notify_one();
            }
            sleep(IDLE).await;
        }
    }

    /// Polls the idle destinations whenever [`rescan`](Self::rescan) has not done so for a while. That loop normally polls them
    /// as part of its search for events that were committed late, but it runs seldom while the search is slow.
    async fn poll_between_rescans(&self, db: &BoundedPool) -> ! {
        loop {
            if timeout(BETWEEN_RESCANS, self.rescanned.notified()).await.is_err() {
                self.poll(db, None).await;
            }
        }
    }

    /// Polls within milliseconds after this process has run or enqueued a job, since more work is likely then. The pause doubles
    /// after each poll, up to [`longest_pause`]. Once that is [`IDLE`], this loop rests, and leaves the polling to `rescan` and
    /// `poll_between_rescans`. A long poll needs no pause after it.
    async fn poll_after_activity(&self, db: &BoundedPool, status: &Status) -> ! {
        let mut hints = hint::subscribe();
        let (mut pause, mut poll_at, mut active_at) = (IDLE, Instant::now() + IDLE, None);
        let mut is_watching = false;
        loop {
            let was_resting = pause == IDLE;
            tokio::select! {
                () = sleep_until(poll_at), if !was_resting => {
                    let since_job = active_at.as_ref().map(Instant::elapsed);
                    // A long poll must leave a connection for claiming and completing jobs.
                    let may_wait = since_job.is_some_and(|since| since < WARM_FOR) && db.free() > 1;
                    let has_woken;
                    (has_woken, is_watching) = if may_wait { self.long_poll(db).await } else { (self.poll(db, None).await, false) };
                    pause = match (has_woken, is_watching) {
                        (false, true) => Duration::ZERO,
                        _ => (pause * 2).clamp(if has_woken { ACTIVE } else { HINTED }, longest_pause(since_job, status.fleet_size())),
                    };
                    poll_at = Instant::now() + pause;
                }
                () = self.activity.notified() => {
                    (pause, active_at) = (pause.min(if is_watching { HINTED } else { ACTIVE }), Some(Instant::now()));
                }
                hint = hints.recv() => {
                    if hint.map_or(true, |destination| self.idle.borrow().contains(&*destination)) {
                        pause = pause.min(HINTED);
                    }
                }
            }
            let latest = Instant::now() + pause;
            poll_at = if was_resting { latest } else { poll_at.min(latest) };
        }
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
    async fn poll(&self, db: &BoundedPool, rescan: Option<Rescan>) -> bool {
        let idle = self.idle_names();
        if idle.is_empty() && (rescan.is_none() || self.rescans.is_empty()) {
            return false;
        }
        let poll = async |db: &mut PgConnection| {
            let began = Instant::now();
            let polled = self.rescans.poll(db, Reader::Worker, &idle, rescan).await;
            if let Some(rescan) = rescan {
                self.rescans.record(rescan, began.elapsed());
            }
            polled
        };
        let polled = db.run(poll).await;
        if polled.is_err() && rescan.is_some() {
            self.rescans.rewind_all();
        }
        self.wake(&polled.map_or(idle, |polled| polled.due))
    }

    /// Like [`poll`](Self::poll), but waits in the database for up to [`WARM`]. The second result is false if it could not, as when
    /// another worker is waiting for the same destinations.
    async fn long_poll(&self, db: &BoundedPool) -> (bool, bool) {
        let idle = self.idle_names();
        if idle.is_empty() {
            return (false, false);
        }
        let poll = async |db: &mut PgConnection| {
            let poll = sqlx::query!(
                r#"
                -- poller::long_poll
                select due, is_watching as "is_watching!" from tailcar_outbox.tailcar_await_work($1, $2, $3)
                "#,
                &idle,
                interval(RECENT),
                interval(WARM),
            );
            Ok(poll.fetch_one(db).fault_point("poller::long_poll").await?)
        };
        match db.run(poll).await {
            Ok(polled) => (self.wake(&polled.due.unwrap_or_default()), polled.is_watching),
            Err(_) => (self.wake(&idle), false),
        }
    }

    fn idle_names(&self) -> Vec<String> {
        self.idle.borrow().iter().map(|name| (*name).to_owned()).collect()
    }

    /// Returns whether there is any destination to wake.
    fn wake(&self, due: &[String]) -> bool {
        self.idle.send_if_modified(|idle| {
            idle.retain(|name| due.iter().all(|due| due != name));
            !due.is_empty()
        })
    }
}

/// Returns the longest pause between the polls of a worker whose last job was `since_job` ago. Any worker of a fleet can take a
/// new job, so they share the frequent polls among them. From eight workers on, their idle polls are enough.
fn longest_pause(since_job: Option<Duration>, fleet_size: u32) -> Duration {
    if since_job.is_some_and(|since| since < WARM_FOR) { IDLE.min(WARM * fleet_size.max(1)) } else { IDLE }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_small_fleet_with_a_recent_job_polls_more_often_than_an_idle_worker() {
        let pause =
            |seconds: Option<u64>, fleet| longest_pause(seconds.map(Duration::from_secs), fleet).as_millis();

        assert_eq!([0, 1, 2, 7, 8, 20].map(|fleet| pause(Some(59), fleet)), [40, 40, 80, 280, 300, 300]);
        assert_eq!([pause(Some(60), 1), pause(None, 1)], [300, 300]);
    }
}
