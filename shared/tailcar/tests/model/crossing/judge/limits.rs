//! What the limits of a group promise: its concurrency, its order, that only its latest job runs, and its pause.

use std::collections::BTreeMap;

use super::{Cause, Change, Job, Jobs};
use crate::model::crossing::Reached;
use crate::model::crossing::rules::{PLAIN, Rules, Turns};

impl Job {
    /// Under a limit, the jobs without a group form one. Failure jobs form another, for which only the destination's rate holds.
    pub fn shares_group_with(&self, other: &Self) -> bool {
        self.group == other.group && self.is_failure_job() == other.is_failure_job()
    }

    /// It has had its turn, and is on its way or runs.
    pub fn is_admitted(&self) -> bool {
        self.has_turn && !self.is_parked && !self.is_finished()
    }

    pub fn is_waiting_for_turn(&self) -> bool {
        self.is_parked && self.is_due
    }

    /// Whether the limit `latest` applies to it.
    fn is_debounced(&self) -> bool {
        self.job_type == PLAIN.name && self.group.is_some() && !self.has_inherited_group
    }

    /// Whether the later jobs of an ordered group wait for it.
    fn blocks_its_group(&self) -> bool {
        self.has_turn && !self.is_settled() && (self.status != "PENDING" || self.is_due)
    }
}

/// The ticks at which something happened to a job.
#[derive(Clone, Copy, Debug)]
struct History {
    /// It has got its place in its group between these two ticks.
    placed_from: usize,
    placed_until: usize,
    /// It was admitted by a statement that saw all changes up to this tick.
    admitted_after: usize,
    blocks_since: Option<usize>,
}

impl History {
    fn new(placed_from: usize, placed_until: usize) -> Self {
        Self { placed_from, placed_until, admitted_after: 0, blocks_since: None }
    }
}

pub struct Limits {
    pub rules: Rules,
    /// The tick of each enqueue, by the job's key.
    enqueued: BTreeMap<String, usize>,
    histories: BTreeMap<String, History>,
    /// For each paused group, the job that has paused it.
    paused_by: BTreeMap<String, String>,
}

impl Limits {
    pub fn new(rules: Rules) -> Self {
        Self { rules, enqueued: BTreeMap::new(), histories: BTreeMap::new(), paused_by: BTreeMap::new() }
    }

    pub fn note_enqueue(&mut self, key: &str, tick: usize) {
        self.enqueued.insert(key.to_owned(), tick);
    }

    /// The job takes the pause over from any other. One without a group waits alone.
    pub fn note_group_pause(&mut self, job: &Job) {
        self.paused_by.extend(job.group.clone().map(|group| (group, job.id.clone())));
    }

    pub fn end_pause_by(&mut self, job: &Job) {
        self.paused_by.retain(|_, id| *id != job.id);
    }

    pub fn end_pauses(&mut self) {
        self.paused_by.clear();
    }

    /// An unrunnable job may go to the back of its group, unless that runs in order.
    pub fn note_unrunnable(&mut self, job: &Job, tick: usize) {
        if self.rules.turns != Turns::InOrder {
            self.histories.get_mut(&job.id).unwrap().placed_until = tick;
        }
    }

    /// A job without a group has no turn in a destination without a limit, so it may lose its place there.
    pub fn note_move(&mut self, job: &Job, tick: usize) {
        if job.group.is_none() {
            self.histories.insert(job.id.clone(), History::new(0, tick));
        }
    }

    pub(super) fn check(&mut self, change: &Change<'_>, reached: &mut Reached) {
        for job in change.started().filter(|job| !job.is_failure_job()) {
            self.check_start(job, change, reached);
        }
        self.record(change, reached);
        for (_, job) in change.pairs().filter(|(was, job)| job.is_stale() && !was.is_stale()) {
            if !job.is_failure_job() && !matches!(change.cause, Cause::Retention) {
                self.check_replacement(job, change.after);
                reached.note_if(true, "job is replaced by a later one");
                reached.note_if(job.parent_id.is_some(), "part is replaced by a later job");
            }
        }
        self.paused_by.retain(|_, id| change.after.get(id).is_some_and(|job| job.status == "RETRY"));
    }

    fn record(&mut self, change: &Change<'_>, reached: &mut Reached) {
        let tick = change.tick;
        let seen = if let Cause::Admission { began } = change.cause { began } else { tick - 1 };
        for job in change.created() {
            let enqueued = self.enqueued.remove(&job.key).unwrap_or(seen + 1);
            reached.note_if(enqueued < tick && job.group.is_some(), "writer commits late");
            let placed_from = match job.group {
                // A copy of old work goes before the jobs that could replace it.
                Some(_) if change.is_copy(job) && self.rules.turns == Turns::Latest => 0,
                // Order follows the commits.
                Some(_) => tick,
                // The job may be from before the limit, and then has the position of its enqueue.
                None => enqueued,
            };
            self.histories.insert(job.id.clone(), History::new(placed_from, tick));
        }
        for (was, job) in change.pairs() {
            // A parent joins its group at its release. A job that returns keeps its place, if it had one.
            if job.is_released && !was.is_released || job.generation > was.generation && !was.has_turn {
                self.histories.insert(job.id.clone(), History::new(seen + 1, tick));
            }
        }
        for job in change.after.values() {
            let history = self.histories.get_mut(&job.id).unwrap();
            history.blocks_since = job.blocks_its_group().then(|| history.blocks_since.unwrap_or(tick));
            if job.is_admitted() && !change.before.get(&job.id).is_some_and(Job::is_admitted) {
                history.admitted_after = seen;
            }
        }
    }

    fn check_start(&self, job: &Job, change: &Change<'_>, reached: &mut Reached) {
        assert!(!self.is_paused(job), "{job} starts in a paused group");
        reached.note_if(!self.paused_by.is_empty(), "job starts beside a paused group");
        let most = match self.rules.turns {
            Turns::Free => return,
            Turns::Concurrency(jobs) => jobs as usize,
            Turns::InOrder | Turns::Latest => 1,
        };
        assert!(job.has_turn, "{job} starts without a turn");
        let is_peer = |other: &&Job| other.has_turn && other.shares_group_with(job);
        let running = change.after.values().filter(is_peer).filter(|other| other.status == "CLAIMED").count();
        assert!(running <= most, "{job} is one of {running} that run in its group");
        reached.note_if(running > 1 && running == most, "group is full");

        let admitted_after = self.histories[&job.id].admitted_after;
        for earlier in change.before.values().filter(is_peer).filter(|other| self.is_before(other, job)) {
            let blocks =
                self.histories[&earlier.id].blocks_since.is_some_and(|since| since <= admitted_after);
            let goes_first = match self.rules.turns {
                Turns::InOrder => true,
                Turns::Latest => earlier.is_debounced() && job.is_debounced() && !earlier.is_finished(),
                Turns::Free | Turns::Concurrency(_) => false,
            };
            assert!(!(blocks && goes_first), "{job} starts before {earlier} has ended");
            reached.note_if(self.rules.turns == Turns::InOrder, "job starts after an earlier one");
        }
    }

    /// The group still sees the change that `stale` stood for: a job that is no older has yet to start.
    fn check_replacement(&self, stale: &Job, jobs: &Jobs) {
        let may_be_replaced = self.rules.turns == Turns::Latest && stale.is_debounced() && stale.step == 0;
        assert!(may_be_replaced, "{stale} was replaced, with {:?}", self.rules);
        let stands_in = |job: &Job| {
            (&job.group, &job.job_type) == (&stale.group, &stale.job_type)
                && matches!(job.state(), "PENDING" | "RETRY" | "SLEEPING")
                && !self.is_before(job, stale)
        };
        assert!(jobs.values().any(stands_in), "nothing replaces {stale}");
    }

    /// Whether a limit of its group may keep `job` from being admitted.
    pub fn holds_back(&self, job: &Job, jobs: &Jobs) -> bool {
        if job.is_failure_job() {
            return false;
        }
        let group = || jobs.values().filter(|other| other.shares_group_with(job));
        let admitted = group().filter(|other| other.is_admitted()).count();
        let is_in_the_way = |other: &Job| {
            other.blocks_its_group() && !other.is_waiting_for_turn() && !self.is_before(job, other)
        };
        let is_not_quiet =
            |other: &Job| other.is_waiting_for_turn() && other.is_recent && other.is_debounced();
        self.is_paused(job)
            || match self.rules.turns {
                Turns::Free => false,
                Turns::Concurrency(jobs) => admitted >= jobs as usize,
                Turns::InOrder => admitted > 0 || group().any(is_in_the_way),
                Turns::Latest => {
                    admitted > 0
                        || job.is_debounced() && group().any(is_not_quiet)
                        // A newer job waits for one that it cannot replace.
                        || group().any(|other| matches!(&*other.status, "RETRY" | "SLEEPING") && (other.step > 0 || other.has_inherited_group) && !other.is_due)
                }
            }
    }

    fn is_paused(&self, job: &Job) -> bool {
        job.group.as_ref().is_some_and(|group| self.paused_by.contains_key(group))
    }

    /// Whether `one` certainly has an earlier place than `other`.
    fn is_before(&self, one: &Job, other: &Job) -> bool {
        self.histories[&one.id].placed_until < self.histories[&other.id].placed_from
    }
}
