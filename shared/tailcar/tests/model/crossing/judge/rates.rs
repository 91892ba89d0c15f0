//! A rate admits no more than its jobs in a period. Each attempt and each step counts, and a job that never started does not.

use super::{Change, Job, Jobs};
use crate::model::crossing::Reached;
use crate::model::crossing::rules::{PERIOD_HOURS, Rules};

/// With more admitted jobs that have not started, no consumer is idle.
const UNSTARTED_MAX: usize = 5;

pub fn has_enough_unstarted(jobs: &Jobs) -> bool {
    jobs.values().filter(|job| job.is_admitted() && job.status != "CLAIMED").count() > UNSTARTED_MAX
}

struct Admission {
    job: Job,
    hour: u32,
    /// The rules have not changed since.
    is_current: bool,
    started: Option<u32>,
}

pub struct Rates {
    pub hour: u32,
    rules: Rules,
    is_watched: bool,
    /// Those that were given back are left out.
    admissions: Vec<Admission>,
}

impl Rates {
    pub fn new(rules: Rules, is_watched: bool) -> Self {
        Self { hour: 0, rules, is_watched, admissions: Vec::new() }
    }

    pub fn note_rules(&mut self, rules: Rules) {
        self.rules = rules;
        self.admissions.iter_mut().for_each(|admission| admission.is_current = false);
    }

    /// Gives the job's last admission back.
    pub fn refund(&mut self, job: &Job) {
        if let Some(last) = self.last_admission(job).filter(|_| job.has_turn) {
            self.admissions.remove(last);
        }
    }

    fn last_admission(&self, job: &Job) -> Option<usize> {
        self.admissions.iter().rposition(|admission| admission.job.id == job.id)
    }

    pub(super) fn check(&mut self, change: &Change<'_>, reached: &mut Reached) {
        for was in change.before.values().filter(|was| was.is_admitted() && was.status != "CLAIMED") {
            if !change.after.get(&was.id).is_some_and(Job::is_admitted) {
                self.refund(was);
                reached.note_if(self.rules.destination_rate.is_some(), "admission is given back");
            }
        }
        let is_new =
            |job: &&Job| job.is_admitted() && !change.before.get(&job.id).is_some_and(Job::is_admitted);
        for job in change.after.values().filter(is_new) {
            self.admissions.push(Admission {
                job: job.clone(),
                hour: self.hour,
                is_current: true,
                started: None,
            });
            let is_full = self.check_count(job, 1, |admission| Some(admission.hour));
            reached.note_if(is_full, "rate is used up");
            reached.note_if(
                self.rates_of(job).next().is_some() && job.step > 0,
                "step is admitted under a rate",
            );
        }
        for job in change.started().filter(|job| job.has_turn) {
            let last =
                self.last_admission(job).unwrap_or_else(|| panic!("{job} starts without an admission"));
            let started_before = self.admissions[last].started.replace(self.hour);
            let has_rate = self.rates_of(job).next().is_some();
            assert!(started_before.is_none() || !has_rate, "{job} starts twice on one admission");
            // One period's worth may have been admitted earlier, and not started.
            self.check_count(job, 2, |admission| admission.started);
        }
    }

    /// Each rate that applies to `job`, with whether it counts only the job's own group.
    fn rates_of(&self, job: &Job) -> impl Iterator<Item = (usize, bool)> {
        let of_group =
            self.rules.group_rate.filter(|_| !job.is_failure_job()).map(|rate| (rate as usize, true));
        of_group.into_iter().chain(self.rules.destination_rate.map(|rate| (rate as usize, false)))
    }

    /// Asserts that `hour_of` is in the last period for at most `periods` times each rate of `job`. Returns whether one is used up.
    fn check_count(&self, job: &Job, periods: usize, hour_of: fn(&Admission) -> Option<u32>) -> bool {
        let mut is_full = false;
        for (rate, is_of_group) in self.rates_of(job) {
            let counts = |past: &&Admission| {
                past.is_current
                    && hour_of(past).is_some_and(|hour| hour + PERIOD_HOURS > self.hour)
                    && (!is_of_group || past.job.shares_group_with(job))
            };
            let count = self.admissions.iter().filter(counts).count();
            assert!(count <= rate * periods, "{job} makes it {count} in a period, with {:?}", self.rules);
            is_full |= count == rate * periods;
        }
        is_full
    }

    /// Whether a rate may keep `job` from being admitted.
    pub fn holds_back(&self, job: &Job, jobs: &Jobs) -> bool {
        let is_used_up = |(rate, is_of_group): (usize, bool)| {
            let counts = |other: &Job| !is_of_group || other.shares_group_with(job);
            let recent = self
                .admissions
                .iter()
                .filter(|past| past.hour + PERIOD_HOURS > self.hour && counts(&past.job));
            recent.count().max(jobs.values().filter(|other| other.is_admitted() && counts(other)).count())
                >= rate
        };
        // Its group may have had its share of the destination's rate. A start is noticed only a moment later.
        let is_kept_back = self.is_watched
            && self.rules.destination_rate.is_some()
            && jobs.values().any(|other| other.is_admitted() && other.shares_group_with(job));
        is_kept_back || self.rates_of(job).any(is_used_up)
    }
}
