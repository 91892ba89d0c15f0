//! Derives the size, trend and composition of each backlog from the reconciler's [measurements](crate::monitor::backlog).
//!
//! A trend compares measurements that are about a minute apart. The time from one of those to the next is a *step*.

use std::collections::BTreeMap;

use chrono::{DateTime, TimeDelta, Utc};
use serde::Serialize;
use sqlx::PgExecutor;
use utoipa::ToSchema;

use super::format::{at_least, distance, duration, number};
use crate::Error;
use crate::fault::FaultPoint;
use crate::job::values::unsigned;
use crate::monitor::backlog::SIZE_MAX;

/// The least time between two measurements that are compared for a trend. On AWS the reconciler measures about once a minute.
/// With a full minute here, a measurement that came a moment early would be skipped.
const STEP_MIN: TimeDelta = TimeDelta::seconds(50);
/// The most time between two measurements that are compared for a trend. After a longer gap, the earlier measurement is taken to
/// be of another backlog that has ended. A measurement of a greater age also counts as outdated.
const STEP_MAX: TimeDelta = TimeDelta::minutes(3);
/// For how many minutes in a row a backlog must grow, or shrink, to have a trend. A shorter change is only a burst.
const TREND_STEPS: usize = 3;
/// For how many minutes in a row a backlog must grow to have a trend if its destination has a rate limit. This takes longer,
/// because a rate limit is meant to let a burst of jobs queue up.
const TREND_STEPS_UNDER_RATE: usize = 15;
/// Over how many minutes a backlog's arrivals are averaged. Even slow jobs should finish in that time.
const COURSE_STEPS: usize = 10;
const GROWING_JOBS_MIN: u64 = 100;
/// A backlog that needs longer than this to end does not count as draining.
const DRAIN_SECONDS_MAX: u64 = 12 * 3_600;

/// The jobs of a destination that were due and not finished when the reconciler last measured them.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Backlog {
    pub jobs: u64,
    /// True if counting stopped at 2,000,000 jobs, so the backlog may be larger.
    pub is_capped: bool,
    pub measured_at: DateTime<Utc>,
    /// True if no worker or reconciler has measured the backlog for three minutes. It may be larger or smaller by now.
    pub is_outdated: bool,
    /// By how many jobs a minute the backlog has grown over the last three minutes. Null during the backlog's first minute.
    pub growth_per_minute: Option<i64>,
    pub largest_type: Option<Part>,
    pub largest_group: Option<Part>,
    #[serde(skip)]
    trend: Trend,
    #[serde(skip)]
    pub course: Option<Course>,
}

/// When a backlog began, and how it has grown over its last [`COURSE_STEPS`].
#[derive(Clone, Copy, Debug)]
pub struct Course {
    /// When the backlog was first measured, but no more than an hour ago.
    pub began_at: DateTime<Utc>,
    pub since: DateTime<Utc>,
    pub growth_per_minute: f64,
}

impl Course {
    /// `marks` must have the newest measurement first. Returns `None` if that is the only one.
    fn of(marks: &[&Measurement]) -> Option<Self> {
        let (newest, older) = marks.split_first()?;
        // The backlog's first minute is left out if possible, since a part of it was still healthy.
        let earlier = older.get(older.len().saturating_sub(2).min(COURSE_STEPS - 1))?;
        let growth = f64::from(i32::try_from(newest.jobs - earlier.jobs).ok()?);
        Some(Self {
            began_at: older.last()?.measured_at,
            since: earlier.measured_at,
            growth_per_minute: 60.0 * growth / (newest.measured_at - earlier.measured_at).as_seconds_f64(),
        })
    }
}

/// The share that one job type or one group has in a backlog. A group's share is estimated from a sample.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Part {
    pub name: String,
    pub percent: i32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Trend {
    Growing,
    Shrinking,
    None,
}

struct Measurement {
    destination: String,
    measured_at: DateTime<Utc>,
    jobs: i64,
    job_type: Option<String>,
    type_percent: Option<i32>,
    group_name: Option<String>,
    group_percent: Option<i32>,
    has_rate: bool,
}

impl Backlog {
    /// Reads the backlogs of `destinations` that were measured in the last hour.
    pub async fn read(
        db: impl PgExecutor<'_>,
        destinations: &[&str],
    ) -> Result<BTreeMap<String, Self>, Error> {
        if destinations.is_empty() {
            return Ok(BTreeMap::new());
        }
        let measurements = sqlx::query_as!(
            Measurement,
            r#"
            -- pipeline::backlogs
            select destination, measured_at, jobs, job_type, (100 * type_share)::integer as type_percent,
                   group_name, (100 * group_share)::integer as group_percent,
                   exists (select from tailcar_outbox.tailcar_limit
                            where destination = backlog.destination and coalesce(rate, group_rate) is not null) as "has_rate!"
              from tailcar_outbox.tailcar_backlog as backlog
             where destination = any($1) and measured_at > now() - interval '1 hour'
             order by destination, measured_at desc
            "#,
            destinations as &[&str],
        );
        let measurements = measurements.fetch_all(db).fault_point("pipeline::backlogs").await?;
        let by_destination = measurements.chunk_by(|one, other| one.destination == other.destination);
        Ok(by_destination.map(|each| (each[0].destination.clone(), Self::of(each))).collect())
    }

    /// Sums up the measurements of one destination. There must be at least one, and the newest must come first.
    fn of(measurements: &[Measurement]) -> Self {
        let (newest, marks) = (&measurements[0], minute_marks(measurements));
        let keeps = |steps: usize, holds: fn(&i64, &i64) -> bool| {
            marks.len() > steps && marks[..=steps].windows(2).all(|pair| holds(&pair[0].jobs, &pair[1].jobs))
        };
        let trend = if keeps(if newest.has_rate { TREND_STEPS_UNDER_RATE } else { TREND_STEPS }, i64::gt) {
            Trend::Growing
        } else if keeps(TREND_STEPS, i64::lt) {
            Trend::Shrinking
        } else {
            Trend::None
        };
        let earlier = marks[TREND_STEPS.min(marks.len() - 1)];
        let seconds = (newest.measured_at - earlier.measured_at).num_seconds();
        let part = |name: &Option<String>, percent: Option<i32>| {
            Some(Part { name: name.clone()?, percent: percent? })
        };
        Self {
            jobs: unsigned(newest.jobs),
            is_capped: newest.jobs >= SIZE_MAX,
            measured_at: newest.measured_at,
            is_outdated: false,
            growth_per_minute: (60 * (newest.jobs - earlier.jobs)).checked_div(seconds),
            largest_type: part(&newest.job_type, newest.type_percent),
            largest_group: part(&newest.group_name, newest.group_percent),
            trend,
            course: Course::of(&marks),
        }
    }

    /// Returns a copy that says whether the measurement is outdated by `now`.
    pub fn as_of(&self, now: DateTime<Utc>) -> Self {
        Self { is_outdated: now - self.measured_at > STEP_MAX, ..self.clone() }
    }

    pub fn is_growing(&self) -> bool {
        self.trend == Trend::Growing && self.jobs >= GROWING_JOBS_MIN && !self.is_outdated
    }

    /// Returns the seconds until the backlog is gone at its present pace, if it is draining.
    pub fn drains_in(&self) -> Option<u64> {
        let seconds = (60 * self.jobs).checked_div(self.growth_per_minute?.unsigned_abs())?;
        (self.trend == Trend::Shrinking && seconds <= DRAIN_SECONDS_MAX && !self.is_outdated)
            .then_some(seconds)
    }

    /// Returns the size as text, such as `12,000`. A plus sign is added only if counting stopped at the cap. An outdated
    /// measurement gets none for its age, because the backlog may also have shrunk since.
    pub fn size(&self) -> String {
        at_least(self.jobs, self.is_capped)
    }

    /// Returns the pace as text, such as `shrinking by 300 a minute, and done in about 40 min`.
    pub fn pace(&self) -> Option<String> {
        let growth = self.growth_per_minute.filter(|growth| *growth != 0 && !self.is_outdated)?;
        let direction = if growth > 0 { "growing" } else { "shrinking" };
        let end = self.drains_in().map(|seconds| format!(", and done in about {}", duration(seconds)));
        Some(format!("{direction} by {} a minute{}", number(growth.unsigned_abs()), end.unwrap_or_default()))
    }

    /// Returns sentences about the backlog's size, pace and composition, with a space in front.
    pub fn description(&self, now: DateTime<Utc>) -> String {
        if self.is_outdated {
            let age = distance(self.measured_at, now);
            return format!(" The backlog had {} jobs when it was last measured, {age} ago.", self.size());
        }
        let pace = self.pace().map_or_default(|pace| format!(", {pace}"));
        let composition = self.composition().map_or_default(|text| format!(" {text}"));
        format!(" The backlog has {} jobs{pace}.{composition}", self.size())
    }

    /// Returns a sentence such as `97% of its jobs are of type newsletter, and 95% are in the group "acme".`
    pub fn composition(&self) -> Option<String> {
        let Part { name, percent } = self.largest_type.as_ref()?;
        let group = self.largest_group.as_ref().filter(|group| group.percent > 0);
        let group =
            group.map(|Part { name, percent }| format!(", and {percent}% are in the group \"{name}\""));
        Some(format!("{percent}% of its jobs are of type {name}{}.", group.unwrap_or_default()))
    }
}

/// Thins `measurements` out to about one a minute, newest first. The result ends at the first gap of more than [`STEP_MAX`].
fn minute_marks(measurements: &[Measurement]) -> Vec<&Measurement> {
    let earlier = |later: &&Measurement| {
        let gap = |other: &&Measurement| later.measured_at - other.measured_at;
        measurements.iter().find(|other| gap(other) >= STEP_MIN).filter(|other| gap(other) <= STEP_MAX)
    };
    std::iter::successors(measurements.first(), earlier).collect()
}
