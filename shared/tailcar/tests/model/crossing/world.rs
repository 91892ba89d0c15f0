//! The database of a case, and what its services, relays, queue and consumers have in memory.

use std::time::Duration;

use fastrand::Rng;
use sqlx::postgres::PgPoolOptions;
use sqlx::{PgPool, Postgres, Transaction};
use tailcar::relay::outbox::EventKey;

use super::Reached;
use super::judge::{Cause, Job, Judge};
use super::moves::{self, Attempt, Request, WaitsFor, Writer};
use super::queue::Queue;
use super::rules::{PERIOD_HOURS, Rules};
use crate::groups::outbox::Outbox;

/// Each round frees every rate and ends every lease, so it ends at least one job of each group.
const CALM_ROUNDS_MAX: usize = 200;

/// This outlasts the short waits that the database chooses itself.
const MOMENT: Duration = Duration::from_secs(10);

pub struct World {
    pub db: PgPool,
    pub random: Rng,
    pub judge: Judge,
    pub queue: Queue,
    pub keys_used: usize,
    /// The committed requests that the service may repeat.
    pub requests: Vec<Request>,
    /// Open transactions that have enqueued new jobs, and hold no lock that another move needs.
    pub writers: Vec<Writer>,
    /// An open transaction that has added parts, and so holds their parent.
    pub adder: Option<Writer>,
    /// An admission that has not committed, with the judge's tick at its start.
    pub slow_relay: Option<(Transaction<'static, Postgres>, usize)>,
    /// The messages that a relay has sent, and whose fate it has yet to record.
    pub unmarked: Vec<EventKey>,
    pub attempts: Vec<Attempt>,
    /// The move has begun a wait of milliseconds or seconds. It is skipped, or the speed of the machine would decide what follows.
    pub has_short_wait: bool,
    _backup: Option<Transaction<'static, Postgres>>,
}

impl World {
    /// Returns a pool with room for all open transactions. A move that waits for one of them fails, and does not hang.
    pub async fn prepare(db: &PgPool) -> PgPool {
        // The table has no key, so that an effect which is applied twice shows.
        let create =
            r#"create table effect (job_id text collate "C" references job on delete cascade, step integer)"#;
        sqlx::query(create).execute(db).await.unwrap();
        let options = (*db.connect_options()).clone().options([("lock_timeout", "30s"), ("jit", "off")]);
        PgPoolOptions::new().max_connections(8).test_before_acquire(false).connect_lazy_with(options)
    }

    pub async fn new(db: &PgPool, seed: u64, reached: Reached) -> Self {
        let (mut random, outbox) = (Rng::with_seed(seed), Outbox { db: db.clone() });
        let empty = "truncate job, lane, operator_action, tailcar_limit, tailcar_admission, tailcar_group_look, tailcar_group_note,
                              tailcar_bookmark, tailcar_group_bookmark restart identity cascade;
                     insert into lane (destination) values ('sync')";
        outbox.execute(empty).await;
        let rules = Rules::draw(&mut random, seed);
        rules.declare(db).await;
        let is_watched = random.bool();
        if is_watched {
            outbox.execute("update lane set watched_until = now() + interval '1 year'").await;
        }
        // Half of the cases run beside a backup, with bookmarks of all ages.
        let has_backup = random.bool();
        outbox.take_bookmarks_if(if has_backup { "wasted % 3 = 0" } else { "false" }).await;
        let backup = if has_backup { Some(outbox.hold_snapshot().await) } else { None };
        outbox.admit().await;
        Self {
            db: outbox.db,
            random,
            judge: Judge::new(seed, rules, is_watched, reached),
            queue: Queue::default(),
            keys_used: 0,
            requests: Vec::new(),
            writers: Vec::new(),
            adder: None,
            slow_relay: None,
            unmarked: Vec::new(),
            attempts: Vec::new(),
            has_short_wait: false,
            _backup: backup,
        }
    }

    /// Returns false if the move has found nothing to do in the database.
    pub async fn make_any_move(&mut self) -> bool {
        let by_weight = moves::ALL.iter().flat_map(|each| std::iter::repeat_n(each, each.weight));
        let drawn = self.random.choice(by_weight.collect::<Vec<_>>()).unwrap();
        self.end_transactions(drawn.waits_for).await;
        let tick = self.judge.tick;
        self.judge.log(drawn.name);
        (drawn.make)(self).await;
        if self.has_short_wait {
            self.elapse(MOMENT).await;
        }
        let has_acted = self.judge.tick > tick;
        if has_acted {
            self.check_rows_and_messages().await;
        }
        has_acted
    }

    /// Everybody works and nothing fails, until all jobs have ended.
    pub async fn finish_all_jobs(&mut self) {
        self.judge.log("the calm begins");
        while !self.writers.is_empty() || self.adder.is_some() {
            self.end_writer().await;
        }
        for _ in 0..CALM_ROUNDS_MAX {
            self.pass_hours(PERIOD_HOURS + 1).await;
            self.reconcile().await;
            loop {
                self.relay().await;
                self.mark_sent().await;
                while self.deliver_batch().await {}
                if !self.attempts.is_empty() {
                    self.complete_all().await;
                    continue;
                }
                // The operator comes last, so that each dead job first holds its parent and its group for as long as it can.
                let Some(dead) = self.pick(Job::awaits_operator) else { break };
                self.dismiss_job(&dead).await;
            }
            self.check_rows_and_messages().await;
            if self.judge.jobs.values().all(Job::is_settled) {
                return;
            }
        }
        let left: Vec<_> = self.judge.jobs.values().filter(|job| !job.is_settled()).collect();
        panic!("some jobs never end: {left:#?}");
    }

    /// Has the judge read the jobs. Call it after each statement that may have changed one.
    pub async fn observe(&mut self, cause: Cause<'_>) {
        let released = |judge: &Judge| judge.jobs.values().filter(|job| job.is_released).count();
        let released_before = released(&self.judge);
        self.judge.observe(&self.db, cause).await;
        // The admission that releases a parent leaves it to a later one.
        self.has_short_wait |= released(&self.judge) > released_before;
        // A job that is enqueued again counts its rounds anew, so the key of a deleted one could match by chance.
        self.unmarked.retain(|key| self.judge.jobs.contains_key(key.event_id.as_str()));
    }

    async fn check_rows_and_messages(&self) {
        let broken = testkit::jobs::inconsistencies(&self.db).await;
        assert!(broken.is_empty(), "{broken:#?}");
        self.queue.assert_no_needed_message_was_deleted(&self.judge.jobs);
    }

    /// Ends the open transactions whose locks the next statement may need.
    pub async fn end_transactions(&mut self, waits_for: WaitsFor) {
        if waits_for != WaitsFor::Nobody {
            self.end_slow_relay().await;
        }
        if waits_for == WaitsFor::Everybody
            && let Some(adder) = self.adder.take()
        {
            self.commit_or_roll_back(adder).await;
        }
    }

    pub async fn elapse(&mut self, time: Duration) {
        self.end_transactions(WaitsFor::Everybody).await;
        testkit::elapse(&self.db, time).await;
        self.has_short_wait = false;
        self.observe(Cause::Nothing).await;
    }

    /// Returns any job for which `is_wanted` holds. It goes by their keys, since some ids are random.
    pub fn pick(&mut self, is_wanted: impl Fn(&Job) -> bool) -> Option<Job> {
        let mut wanted: Vec<_> = self.judge.jobs.values().filter(|job| is_wanted(job)).collect();
        wanted.sort_by_key(|job| (&job.key, job.reported_generation));
        self.random.choice(wanted).cloned()
    }

    /// Like [`pick`](Self::pick), but now and then it returns a job in any state, which the move must refuse or leave alone.
    pub fn pick_mostly(&mut self, is_wanted: impl Fn(&Job) -> bool) -> Option<Job> {
        let takes_any = self.one_in(5);
        self.pick(|job| takes_any || is_wanted(job))
    }

    pub fn one_in(&mut self, times: u8) -> bool {
        self.random.u8(..times) == 0
    }

    /// The job as the last observation has found it.
    pub fn now(&self, job: &Job) -> &Job {
        &self.judge.jobs[&job.id]
    }
}

pub fn take_any<T>(random: &mut Rng, from: &mut Vec<T>) -> Option<T> {
    (!from.is_empty()).then(|| from.swap_remove(random.usize(..from.len())))
}
