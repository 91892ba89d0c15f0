//! The limits of a destination, and the names of the groups that they count.

use std::time::Duration;

use super::payload::Refusal;

/// The characters of a group's name.
const NAME_MAX: usize = 256;
/// The database keeps admissions in fiftieths of a period, and has microseconds.
const PERIOD_MIN: Duration = Duration::from_millis(1);
const TIME_MAX: Duration = Duration::from_hours(366 * 24);
const JOBS_MAX: u32 = 999_999_999;

/// A rule for the jobs of a destination. Give it to `Pipeline::limit`.
///
/// All but [`destination_rate`](Self::destination_rate) count each [group](crate::JobRequest::group) apart, and leave jobs
/// without one alone. A job that waits for its turn stays in the database, and uses no attempt.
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

/// How the jobs of a group follow each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Turns {
    Concurrency(u32),
    InOrder,
    Latest { quiet: Duration, at_most: Duration },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rate {
    pub jobs: u32,
    pub period: Duration,
}

impl Limit {
    /// At most so many jobs of a group run at the same time. One that waits for a retry does not count.
    pub const fn concurrency(jobs: u32) -> Self {
        Self(Rule::Turns(Turns::Concurrency(jobs)))
    }

    /// The jobs of a group run one after the other, in the order in which they were enqueued.
    ///
    /// One that waits for a retry holds the others back. So does a dead one, until it is redriven, dismissed or cancelled.
    pub const fn in_order() -> Self {
        Self(Rule::Turns(Turns::InOrder))
    }

    /// Of the waiting jobs of one type in a group only the newest runs, and the others become `STALE`. It runs once none has
    /// been enqueued for `quiet`, or `at_most` after the first.
    ///
    /// A group runs one job at a time, and a job that is enqueued during a run causes another.
    pub const fn latest(quiet: Duration, at_most: Duration) -> Self {
        Self(Rule::Turns(Turns::Latest { quiet, at_most }))
    }

    /// Each group gets at most `jobs` attempts in any span of `period`.
    pub const fn group_rate(jobs: u32, period: Duration) -> Self {
        Self(Rule::GroupRate(Rate { jobs, period }))
    }

    /// The whole destination gets at most `jobs` attempts in any span of `period`, which its groups share in turn. Jobs
    /// without a group count too.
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
                Err("it must allow from 1 to 999999999 jobs; to stop them all, pause the destination")
            }
            Rule::GroupRate(Rate { period, .. }) | Rule::DestinationRate(Rate { period, .. })
                if !(PERIOD_MIN..=TIME_MAX).contains(&period) =>
            {
                Err("its period must be from a millisecond to a year")
            }
            Rule::Turns(Turns::Latest { quiet, at_most }) if quiet > at_most || at_most > TIME_MAX => {
                Err("at_most must be from the quiet time to a year")
            }
            _ => Ok(()),
        }
    }
}

/// All limits of one destination.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    pub(crate) turns: Option<Turns>,
    pub(crate) group_rate: Option<Rate>,
    pub(crate) destination_rate: Option<Rate>,
}

impl Limits {
    /// Fails with what is wrong with `limit`, alone or beside the others.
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
            Rule::GroupRate(rate) => set(&mut self.group_rate, rate, "it has a group_rate already"),
            Rule::DestinationRate(rate) => {
                set(&mut self.destination_rate, rate, "it has a destination_rate already")
            }
        }
    }
}

pub(crate) fn check_group(name: &str) -> Result<(), Refusal> {
    if name.is_empty() || name.chars().nth(NAME_MAX).is_some() || name.contains('\0') {
        return Err(Refusal(format!("a group's name must have 1 to {NAME_MAX} characters, and no NUL")));
    }
    Ok(())
}
