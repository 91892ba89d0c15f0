//! Reports the times of a cron schedule (its *ticks*) that got no job, because no worker or reconciler ran in time to enqueue
//! one.

use chrono::TimeDelta;

use super::{Evidence, Finding, Kind};
use crate::api::schedules::{ScheduleFilter, Scheduled};

/// The shortest and the longest time for which a skipped tick is reported. An operator has no way to dismiss the report, so it
/// ends by itself at the schedule's next tick, but within these bounds.
pub const SHOWN: (TimeDelta, TimeDelta) = (TimeDelta::minutes(15), TimeDelta::days(1));
pub const ADVICE: &str = "No worker or reconciler ran in time, so no job was enqueued for this tick, and possibly for earlier ones. If \
                          that work is still needed, enqueue it. This warning clears after the next tick, or after a day at most.";

pub fn skipped(evidence: &Evidence) -> Vec<Finding> {
    Scheduled::all(&evidence.types).filter_map(|schedule| of_schedule(&schedule, evidence)).collect()
}

fn of_schedule(schedule: &Scheduled, evidence: &Evidence) -> Option<Finding> {
    let age = Some(evidence.now - schedule.of.skipped_at?).filter(|age| *age < SHOWN.1)?;
    let tick = schedule.skipped_tick()?;
    (age < SHOWN.0 || schedule.last_until(evidence.now) == Some(tick)).then(|| {
        let (job_type, expression) = (&schedule.of.job_type, schedule.expression());
        let summary = format!(
            "The schedule `{expression}` of {job_type} skipped its tick at {}",
            tick.format("%F %T UTC")
        );
        let finding = Finding::new(Kind::SkippedTick, summary, ADVICE);
        finding
            .in_destination(&schedule.of.destination)
            .of_type(job_type)
            .linking(ScheduleFilter::of_type(job_type).link())
    })
}
