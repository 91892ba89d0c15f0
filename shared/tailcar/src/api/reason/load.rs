//! Compares a destination's load with that before its backlog began, to show what has changed.
//!
//! A backlog has one of three causes: more jobs arrive, each takes longer, or fewer run at once. All three follow from what the
//! reconciler has counted anyway, in Lambda as in workers.

use sqlx::PgExecutor;

use crate::Error;
use crate::api::backlog::Backlog;
use crate::api::format::{milliseconds, number};
use crate::api::verdict::RECENT;
use crate::api::workers::Workers;
use crate::fault::FaultPoint;

/// A figure counts as changed once it differs from its earlier value by this factor.
const FACTOR_MIN: f64 = 1.5;

pub struct Load {
    now: Figures,
    /// This is `None` if no job has run without a wait in the last six hours.
    earlier: Option<Figures>,
    /// How long the recent jobs would take on average if each type were as fast as it was earlier.
    usual_run_ms: f64,
    /// How many jobs the workers can run now, and how many they could before the backlog, if those were more.
    lost_slots: Option<(u64, u64)>,
    is_shrinking: bool,
}

#[derive(Clone, Copy)]
struct Figures {
    arrivals_per_minute: f64,
    run_ms: f64,
    /// How many jobs were running on average, counting only attempts that succeeded. During a backlog, this is the capacity.
    at_once: f64,
}

/// What the figures say about the cause of a backlog.
#[derive(Clone, Copy)]
pub enum Change {
    MoreArrivals,
    SlowerJobs,
    /// No type has become slower, but slow types make up more of the jobs.
    OtherJobs,
    LessCapacity,
    /// The jobs run as they did, and there are just more of them than the consumers have room for.
    Nothing,
    Unknown,
}

impl Load {
    /// Returns `None` if the backlog is too new to have a pace, or if no job has succeeded lately.
    pub(super) async fn read(
        db: impl PgExecutor<'_>,
        destination: &str,
        backlog: &Backlog,
        workers: &Workers,
    ) -> Result<Option<Self>, Error> {
        let Some(course) = backlog.course.filter(|_| !backlog.is_outdated && !backlog.is_capped) else {
            return Ok(None);
        };
        let row = sqlx::query_file!(
            "src/api/reason/load.sql",
            destination,
            course.began_at,
            course.since,
            backlog.measured_at
        );
        let row = row.fetch_one(db).fault_point("pipeline::load").await?;
        let slots = workers.live().filter_map(|worker| worker.destinations.get(destination)).sum();
        let earlier_slots = workers.slots_at(course.began_at - RECENT, destination);
        Ok(Figures::new(row.per_minute, row.run_ms, course.growth_per_minute).map(|now| Self {
            now,
            earlier: Figures::new(row.earlier_per_minute, row.earlier_run_ms, 0.0),
            usual_run_ms: row.usual_run_ms.unwrap_or_default().max(1.0),
            lost_slots: (slots < earlier_slots).then_some((slots, earlier_slots)),
            is_shrinking: course.growth_per_minute < 0.0,
        }))
    }

    /// Returns the figure that has changed most for the worse.
    pub(super) fn change(&self) -> Change {
        let (now, Some(earlier)) = (self.now, self.earlier) else {
            return if self.is_shrinking { Change::Nothing } else { Change::Unknown };
        };
        let factors = [
            (FACTOR_MIN, if self.lost_slots.is_some() { Change::LessCapacity } else { Change::Nothing }),
            (now.arrivals_per_minute / earlier.arrivals_per_minute, Change::MoreArrivals),
            (now.run_ms / self.usual_run_ms, Change::SlowerJobs),
            (self.usual_run_ms / earlier.run_ms, Change::OtherJobs),
            (earlier.at_once / now.at_once, Change::LessCapacity),
        ];
        factors
            .into_iter()
            .max_by(|one, other| one.0.total_cmp(&other.0))
            .map_or(Change::Nothing, |(_, change)| change)
    }

    /// Returns a sentence with each figure beside its earlier value.
    pub(super) fn description(&self) -> String {
        let both = |show: fn(Figures) -> String| match self.earlier {
            Some(earlier) => format!("{} (previously {})", show(self.now), show(earlier)),
            None => show(self.now),
        };
        let slots = self
            .lost_slots
            .map(|(now, earlier)| format!(" The workers have room for {now} (previously {earlier})."));
        format!(
            "{} jobs arrive per minute, each takes {}, and {} run concurrently.{}",
            both(|figures| rounded(figures.arrivals_per_minute)),
            both(|figures| milliseconds(whole(figures.run_ms))),
            both(|figures| rounded(figures.at_once)),
            slots.unwrap_or_default(),
        )
    }
}

impl Figures {
    fn new(finished_per_minute: Option<f64>, run_ms: Option<f64>, growth_per_minute: f64) -> Option<Self> {
        // Run times are stored in whole milliseconds, and `Load::change` divides by them.
        let (finished, run_ms) = (finished_per_minute?, run_ms?.max(1.0));
        Some(Self {
            arrivals_per_minute: (finished + growth_per_minute).max(0.0),
            run_ms,
            at_once: finished * run_ms / 60_000.0,
        })
    }
}

fn rounded(value: f64) -> String {
    match value {
        0.0 | 9.95.. => number(whole(value)),
        ..0.1 => "under 0.1".to_owned(),
        _ => format!("{value:.1}").replace(".0", ""),
    }
}

#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "no figure is negative or huge")]
fn whole(value: f64) -> u64 {
    value.round() as u64
}
