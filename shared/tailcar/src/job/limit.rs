//! The limits on how many jobs of a destination may run, how often and in which order. This module only describes and validates
//! limits and the names of groups; the database enforces the limits.

use std::time::Duration;

use super::payload::Refusal;

/// The most characters in a group's name.
const NAME_MAX: usize = 256;
/// The name under which the console shows the group that the jobs without a group form. It is that of `tailcar_no_group`.
#[cfg(feature = "_engine")]
pub(crate) const NO_GROUP: &str = "(no group)";
/// The shortest period of a rate. The database counts the jobs that it has allowed to start in buckets of a fiftieth of the
/// period, and its times are only exact to a microsecond.
const PERIOD_MIN: Duration = Duration::from_millis(1);
const TIME_MAX: Duration = Duration::from_hours(366 * 24);
const JOBS_MAX: u32 = 999_999_999;

/// A limit on the concurrency, the order or the rate of a destination's jobs. Pass it to `Pipeline::limit`.
///
/// Every limit except [`destination_rate`](Self::destination_rate) applies to each [group](crate::JobRequest::group) separately,
/// and the jobs without a group count as one group. A job that a limit does not yet allow to start stays in the database, and uses
/// no attempt.
///
/// ```
/// # use std::time::Duration;
/// # use tailcar::{Limit, Pipeline};
/// let pipeline = Pipeline::new()
///     .limit("sync", Limit::concurrency(3))
///     .limit("sync", Limit::destination_rate(10, Duration::from_secs(1)));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use = "a limit does nothing until a pipeline has it"]
pub struct Limit(Rule);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rule {
    Turns(Turns),
    GroupRate(Rate),
    DestinationRate(Rate),
}

/// The rule that decides which jobs of a group may run at the same time. A destination has at most one such rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Turns {
    Concurrency(u32),
    InOrder,
    /// `replaces` is empty unless the limit names its job types.
    Latest {
        quiet: Duration,
        at_most: Duration,
        replaces: &'static [&'static str],
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rate {
    pub jobs: u32,
    pub period: Duration,
}

impl Limit {
    /// Lets at most `jobs` jobs of each group run at the same time. A job that is waiting for a retry does not count.
    pub const fn concurrency(jobs: u32) -> Self {
        Self(Rule::Turns(Turns::Concurrency(jobs)))
    }

    /// Runs the jobs of each group one after the other, in the order in which they were committed.
    ///
    /// A job that is waiting for a retry holds back the later jobs of its group. So does a dead job, until it is cancelled, or an
    /// operator runs it again (a redrive) or accepts its death (a dismissal).
    pub const fn in_order() -> Self {
        Self(Rule::Turns(Turns::InOrder))
    }

    /// Debounces jobs: of the waiting jobs of one type in a group, only the newest runs, and the others become `STALE`.
    ///
    /// The newest job becomes due when no further job has been enqueued for `quiet`, or `at_most` after the first was enqueued,
    /// whichever comes first.
    ///
    /// A group runs one job at a time. A job that is enqueued during a run causes another run afterwards. Jobs without a group
    /// never replace each other.
    ///
    /// If the destination has several job types, name the debounced ones with [`replaces`](Self::replaces).
    pub const fn latest(quiet: Duration, at_most: Duration) -> Self {
        Self(Rule::Turns(Turns::Latest { quiet, at_most, replaces: &[] }))
    }

    /// Names the job types that a [`latest`](Self::latest) limit debounces. Every job of the destination's other types runs.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use tailcar::Limit;
    /// let limit = Limit::latest(Duration::from_secs(10), Duration::from_mins(2)).replaces(&["reindex"]);
    /// ```
    ///
    /// # Panics
    ///
    /// If this is another kind of limit, or `job_types` is empty.
    pub const fn replaces(self, job_types: &'static [&'static str]) -> Self {
        assert!(!job_types.is_empty(), "`replaces` requires at least one job type");
        let Rule::Turns(Turns::Latest { quiet, at_most, .. }) = self.0 else {
            panic!("only a `latest` limit replaces jobs");
        };
        Self(Rule::Turns(Turns::Latest { quiet, at_most, replaces: job_types }))
    }

    /// Lets each group start at most `jobs` attempts in any span of `period`.
    pub const fn group_rate(jobs: u32, period: Duration) -> Self {
        Self(Rule::GroupRate(Rate { jobs, period }))
    }

    /// Lets the whole destination start at most `jobs` attempts in any span of `period`. Its groups take turns at that rate, and
    /// jobs without a group count too.
    pub const fn destination_rate(jobs: u32, period: Duration) -> Self {
        Self(Rule::DestinationRate(Rate { jobs, period }))
    }

    fn check(self) -> Result<(), &'static str> {
        match self.0 {
            Rule::Turns(Turns::Concurrency(jobs))
            | Rule::GroupRate(Rate { jobs, .. })
            | Rule::DestinationRate(Rate { jobs, .. })
                if !(1..=JOBS_MAX).contains(&jobs) =>
            {
                Err("it must allow between 1 and 999999999 jobs; to stop them all, pause the destination")
            }
            Rule::GroupRate(Rate { period, .. }) | Rule::DestinationRate(Rate { period, .. })
                if !(PERIOD_MIN..=TIME_MAX).contains(&period) =>
            {
                Err("its period must be between one millisecond and one year")
            }
            Rule::Turns(Turns::Latest { quiet, at_most, .. }) if quiet > at_most || at_most > TIME_MAX => {
                Err("at_most must be between the quiet time and one year")
            }
            _ => Ok(()),
        }
    }
}

/// All limits on the concurrency, order and rate of the jobs of one destination (one named queue).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    pub(crate) turns: Option<Turns>,
    pub(crate) group_rate: Option<Rate>,
    pub(crate) destination_rate: Option<Rate>,
}

impl Limits {
    /// Adds `limit`. Fails with an explanation if the limit is invalid, or if the destination has one of its kind already.
    pub fn add(&mut self, limit: Limit) -> Result<(), &'static str> {
        fn set<T>(place: &mut Option<T>, rule: T, error: &'static str) -> Result<(), &'static str> {
            place.replace(rule).map_or(Ok(()), |_| Err(error))
        }
        limit.check()?;
        match limit.0 {
            Rule::Turns(turns) => set(
                &mut self.turns,
                turns,
                "a destination can have only one of concurrency, in_order and latest",
            ),
            Rule::GroupRate(rate) => set(&mut self.group_rate, rate, "it already has a group_rate"),
            Rule::DestinationRate(rate) => {
                set(&mut self.destination_rate, rate, "it already has a destination_rate")
            }
        }
    }
}

pub(crate) fn check_group(name: &str) -> Result<(), Refusal> {
    if name.is_empty() || name.chars().nth(NAME_MAX).is_some() || name.contains('\0') {
        return Err(Refusal(format!(
            "a group name must be 1 to {NAME_MAX} characters long and must not contain NUL"
        )));
    }
    Ok(())
}
