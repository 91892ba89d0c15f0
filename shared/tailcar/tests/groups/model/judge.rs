//! What the limits promise, checked on the jobs' own rows and on the claims that were won.

use std::collections::{BTreeMap, BTreeSet};

use sqlx::PgPool;
use tailcar::Limit;

use crate::groups::outbox::{HOUR, SYNC};

/// In hours, of both rates.
const PERIOD: u32 = 3;
/// With more admitted jobs that have not started, no consumer is idle.
const UNSTARTED_MAX: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Turns {
    Free,
    Concurrency(u32),
    InOrder,
    Latest,
}

#[derive(Clone, Copy, Debug)]
pub struct Rules {
    pub turns: Turns,
    pub group_rate: Option<u32>,
    pub destination_rate: Option<u32>,
}

impl Rules {
    pub fn limits(self) -> Vec<Limit> {
        let turns = match self.turns {
            Turns::Free => None,
            Turns::Concurrency(jobs) => Some(Limit::concurrency(jobs)),
            Turns::InOrder => Some(Limit::in_order()),
            Turns::Latest => Some(Limit::latest(HOUR / 2, 2 * HOUR).replaces(&[SYNC])),
        };
        let of_group = self.group_rate.map(|jobs| Limit::group_rate(jobs, PERIOD * HOUR));
        let of_destination = self.destination_rate.map(|jobs| Limit::destination_rate(jobs, PERIOD * HOUR));
        [turns, of_group, of_destination].into_iter().flatten().collect()
    }
}

#[derive(Clone, Debug, sqlx::FromRow)]
#[expect(clippy::struct_excessive_bools, reason = "the columns of a query")]
pub struct Row {
    pub job_id: String,
    job_type: String,
    group_name: Option<String>,
    /// Its dead reason, or else its status.
    state: String,
    is_finished: bool,
    is_parked: bool,
    /// A job without a group has none if it has started before its destination had a limit.
    has_turn: bool,
    /// It has had its turn, and is on its way or runs.
    is_admitted: bool,
    /// It is parked and due.
    is_waiting: bool,
    /// Its group has not been quiet for long enough since.
    is_new: bool,
    /// In order, later jobs wait for it.
    holds: bool,
}

impl Row {
    /// Whether the limit `latest` may replace it.
    fn is_debounced(&self) -> bool {
        self.job_type == SYNC && self.group_name.is_some()
    }
}

/// Steps at which something happened to a job.
#[derive(Clone, Copy, Debug, Default)]
struct History {
    enqueued: usize,
    committed: Option<usize>,
    /// If it was never parked, when it was enqueued.
    admitted: usize,
    holds_since: Option<usize>,
}

struct Admission {
    job_id: String,
    group: Option<String>,
    hour: u32,
    /// The rules have not changed since.
    is_current: bool,
}

pub struct Judge {
    rules: Rules,
    /// Its relay lingers, and so keeps a part of a quota back.
    is_watched: bool,
    pub step: usize,
    pub hour: u32,
    rows: BTreeMap<String, Row>,
    histories: BTreeMap<String, History>,
    /// Without those that were lost before a start.
    admissions: Vec<Admission>,
    /// Each with its hour and group, since the rules changed.
    starts: Vec<(u32, Option<String>)>,
    /// The jobs that have paused their group, while nothing has ended that.
    pub pausing: BTreeMap<String, u32>,
    pub reached: BTreeSet<&'static str>,
}

impl Judge {
    pub fn new(rules: Rules, is_watched: bool) -> Self {
        Self {
            rules,
            is_watched,
            step: 0,
            hour: 0,
            rows: BTreeMap::new(),
            histories: BTreeMap::new(),
            admissions: Vec::new(),
            starts: Vec::new(),
            pausing: BTreeMap::new(),
            reached: BTreeSet::new(),
        }
    }

    pub fn change(&mut self, rules: Rules) {
        (self.rules, self.starts) = (rules, Vec::new());
        for admission in &mut self.admissions {
            admission.is_current = false;
        }
    }

    pub fn enqueued(&mut self, id: &str) {
        self.histories.insert(
            id.to_owned(),
            History { enqueued: self.step, admitted: self.step, ..History::default() },
        );
    }

    /// The job has said that its group is busy, for an hour. It takes the pause over from any other.
    pub fn paused(&mut self, id: &str) {
        let rows = &self.rows;
        if rows[id].group_name.is_none() {
            return;
        }
        self.pausing.retain(|other, _| rows[other].group_name != rows[id].group_name);
        self.pausing.insert(id.to_owned(), self.hour + 1);
    }

    pub fn unfinished(&self) -> Vec<&Row> {
        self.rows.values().filter(|row| row.holds || !row.is_finished).collect()
    }

    /// Reads the jobs. Those that are no longer parked were admitted at the step `admitted`.
    pub async fn observe(&mut self, db: &PgPool, admitted: usize) {
        let rows = sqlx::query_as::<_, Row>(
            "select job_id, job_type, group_name, coalesce(dead_reason, status) as state,
                    finished_at is not null as is_finished, is_parked, turn_group is not null as has_turn,
                    turn_group is not null and not is_parked and finished_at is null as is_admitted,
                    is_parked and greatest(next_attempt_at, enqueued_at) <= now() as is_waiting,
                    enqueued_at > now() - interval '30 min' as is_new,
                    case status when 'PENDING' then enqueued_at <= now()
                                when 'SUCCEEDED' then false
                                else dismissed_at is null and dead_reason is distinct from 'STALE'
                    end as holds
               from tailcar_job_detail",
        );
        let rows = rows.fetch_all(db).await.unwrap().into_iter().map(|row| (row.job_id.clone(), row));
        let before = std::mem::replace(&mut self.rows, rows.collect());
        for was in before.values().filter(|was| was.is_admitted && was.state != "CLAIMED") {
            if !self.rows.get(&was.job_id).is_some_and(|row| row.is_admitted) {
                let lost = self.admissions.iter().rposition(|admission| admission.job_id == was.job_id);
                self.admissions.remove(lost.unwrap());
                self.reached.extend(self.rules.destination_rate.and(Some("refund")));
            }
        }
        for row in self.rows.values().cloned().collect::<Vec<_>>() {
            let history = self.histories.get_mut(&row.job_id).unwrap();
            history.committed.get_or_insert(self.step);
            history.holds_since = row.holds.then(|| history.holds_since.unwrap_or(self.step));
            let Some(was) = before.get(&row.job_id) else { continue };
            if row.is_admitted && !was.is_admitted {
                history.admitted = admitted;
                self.admitted(&row);
            }
            if row.state == "STALE" && was.state != "STALE" {
                self.check_merge(&row);
            }
            self.reached.extend((row.state == "EXPIRED" && was.is_parked).then_some("expired"));
        }
        self.pausing.retain(|id, until| {
            *until > self.hour && self.rows.get(id).is_some_and(|row| row.state == "RETRY")
        });
    }

    fn admitted(&mut self, job: &Row) {
        let (job_id, group) = (job.job_id.clone(), job.group_name.clone());
        self.admissions.push(Admission { job_id, group, hour: self.hour, is_current: true });
        let current = self.admissions.iter().filter(|admission| admission.is_current);
        let current: Vec<_> = current.map(|admission| (admission.hour, admission.group.clone())).collect();
        self.reached.extend(self.check_rates(&current, job, 1).then_some("full rate"));
    }

    /// The admission has come to rest. Unless the consumers have work, each due job that is parked has a limit to wait for.
    pub fn check_waiting(&mut self) {
        if self.rows.values().filter(|row| row.is_admitted && row.state != "CLAIMED").count() > UNSTARTED_MAX
        {
            return;
        }
        for job in self.rows.values().filter(|row| row.is_waiting) {
            if !self.is_held_by_group(job) {
                let is_rated = self.is_used_up(self.rules.destination_rate, |_| true)
                    || self.is_used_up(self.rules.group_rate, |group| group == job.group_name.as_ref());
                assert!(
                    is_rated || self.is_kept_back(job),
                    "{job:?} waits for nothing, with {:?}",
                    self.rules
                );
                self.reached.insert("waits for a rate");
            }
        }
    }

    /// Whether its group may have had its share of a quota. A start is noticed only a moment later.
    fn is_kept_back(&self, job: &Row) -> bool {
        self.is_watched
            && self.rules.destination_rate.is_some()
            && self.rows.values().any(|row| row.is_admitted && row.group_name == job.group_name)
    }

    fn is_held_by_group(&self, job: &Row) -> bool {
        let group = || self.rows.values().filter(|row| row.group_name == job.group_name);
        let admitted = group().filter(|row| row.is_admitted).count();
        group().any(|row| self.pausing.contains_key(&row.job_id))
            || match self.rules.turns {
                Turns::Free => false,
                Turns::Concurrency(jobs) => admitted >= jobs as usize,
                Turns::InOrder => {
                    admitted > 0
                        || group().any(|row| row.holds && !row.is_waiting && !self.is_before(job, row))
                }
                Turns::Latest => {
                    admitted > 0
                        || group().any(|row| {
                            row.is_waiting && row.is_new && row.is_debounced() && job.is_debounced()
                        })
                }
            }
    }

    /// Whether the rate of the groups that `counts` picks may be. An admission counts a little beyond its period.
    fn is_used_up(&self, rate: Option<u32>, counts: impl Fn(Option<&String>) -> bool) -> bool {
        let recent = self
            .admissions
            .iter()
            .filter(|past| past.hour + PERIOD >= self.hour && counts(past.group.as_ref()));
        let admitted = self.rows.values().filter(|row| row.is_admitted && counts(row.group_name.as_ref()));
        rate.is_some_and(|rate| recent.count().max(admitted.count()) >= rate as usize)
    }

    /// A claim of the job has been won. Call it before [`observe`](Self::observe).
    pub fn started(&mut self, id: &str) {
        let job = self.rows[id].clone();
        // Taking a job over from a consumer that has died is no new turn.
        if job.state == "CLAIMED" {
            return;
        }
        self.starts.push((self.hour, job.group_name.clone()));
        // One period's worth may have been admitted and not started.
        self.check_rates(&self.starts, &job, 2);
        self.reached.extend((!self.pausing.is_empty()).then_some("paused group"));
        let group: Vec<_> =
            self.rows.values().filter(|row| row.has_turn && row.group_name == job.group_name).collect();
        assert!(
            group.iter().all(|row| !self.pausing.contains_key(&row.job_id)),
            "{job:?} starts in a paused group"
        );
        let most = match self.rules.turns {
            Turns::Free => return,
            Turns::Concurrency(jobs) => jobs as usize,
            Turns::InOrder | Turns::Latest => 1,
        };
        assert!(job.has_turn, "{job:?} starts without a turn");
        let running = group.iter().filter(|row| row.state == "CLAIMED").count() + 1;
        assert!(running <= most, "{job:?} is one of {running} that run");

        let earlier: Vec<_> = group.into_iter().filter(|row| self.is_before(row, &job)).collect();
        let passed = earlier.iter().find(|row| {
            let held = self.histories[&row.job_id]
                .holds_since
                .is_some_and(|since| since < self.histories[id].admitted);
            held && match self.rules.turns {
                Turns::InOrder => true,
                Turns::Latest => row.is_debounced() && job.is_debounced() && !row.is_finished,
                _ => false,
            }
        });
        assert!(passed.is_none(), "{job:?} starts before {passed:?} has ended");
        let history = self.histories[id];
        self.reached.extend(
            (self.rules.turns == Turns::InOrder && !earlier.is_empty())
                .then_some("turn after an earlier job"),
        );
        self.reached.extend((running > 1 && running == most).then_some("full group"));
        self.reached.extend((history.committed > Some(history.enqueued)).then_some("late commit"));
    }

    /// Order follows the commits. A job without a group may be from before the limit, and then has the position of its enqueue.
    fn is_before(&self, one: &Row, other: &Row) -> bool {
        let History { enqueued, committed, .. } = self.histories[&other.job_id];
        let numbered = if other.group_name.is_some() { committed.unwrap() } else { enqueued };
        self.histories[&one.job_id].committed.is_some_and(|step| step < numbered)
    }

    /// The group still sees the change that `stale` stood for: a job that is no older has yet to start.
    fn check_merge(&mut self, stale: &Row) {
        assert_eq!(self.rules.turns, Turns::Latest, "{stale:?}");
        let stands_in = |row: &Row| {
            (&row.group_name, &row.job_type) == (&stale.group_name, &stale.job_type)
                && matches!(row.state.as_str(), "PENDING" | "RETRY")
                && !self.is_before(row, stale)
        };
        assert!(stale.is_debounced() && self.rows.values().any(stands_in), "nothing replaces {stale:?}");
        self.reached.insert("merged");
    }

    /// Asserts that the last period has at most `periods` times each rate of `job`; returns whether one is used up.
    fn check_rates(&self, events: &[(u32, Option<String>)], job: &Row, periods: u32) -> bool {
        let recent = || events.iter().filter(|(hour, _)| hour + PERIOD > self.hour);
        let of_group = recent().filter(|(_, group)| *group == job.group_name).count();
        let rates = [(self.rules.group_rate, of_group), (self.rules.destination_rate, recent().count())];
        let mut is_full = false;
        for (most, count) in
            rates.into_iter().filter_map(|(rate, count)| Some(((rate? * periods) as usize, count)))
        {
            assert!(count <= most, "{job:?} makes it {count} in a period, with {:?}", self.rules);
            is_full |= count == most;
        }
        is_full
    }
}
