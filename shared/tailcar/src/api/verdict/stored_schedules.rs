//! Reports the stored schedules that fail, that nobody enqueues, or that have skipped a tick.
//!
//! A service may have a schedule for each customer, and they tend to break together. So a finding is about a job type, names one of
//! its schedules and counts the others.

use chrono::{DateTime, TimeDelta, Utc};
use sqlx::PgPool;

use super::{Finding, Kind, RECENT, ticks};
use crate::Error;
use crate::api::format::{at_least, distance, quoted};
use crate::api::schedules::ScheduleFilter;
use crate::fault::FaultPoint;
use crate::monitor::gauges::COUNT_MAX;

const OVERDUE: &str = "Start a worker, or in a stack check the reconciler function's log. If one is running, a transaction that has \
    set or removed the schedule is still open, and has to end. Find it with `select pid, usename, xact_start from pg_locks join \
    pg_stat_activity using (pid) where datname = current_database() and relation = \
    'tailcar_outbox.tailcar_stored_schedule'::regclass order by xact_start`.";

/// The schedules of one job type that are in the same trouble.
pub struct Troubled {
    /// `failing`, `overdue` or `skipped`.
    trouble: String,
    job_type: String,
    schedules: i64,
    is_capped: bool,
    /// The key of the schedule that has been in trouble for longest. The remaining fields are about that one.
    key: String,
    /// When it began to fail, when it was due, or the tick that it has skipped.
    at: DateTime<Utc>,
    error: Option<String>,
}

pub async fn read(db: &PgPool) -> Result<Vec<Troubled>, Error> {
    let [recent, shortest, longest] = [RECENT, ticks::SHOWN.0, ticks::SHOWN.1].map(TimeDelta::as_seconds_f64);
    let troubled = sqlx::query_file_as!(
        Troubled,
        "src/api/verdict/stored_schedules.sql",
        COUNT_MAX,
        recent,
        shortest,
        longest
    );
    Ok(troubled.fetch_all(db).fault_point("pipeline::troubled_schedules").await?)
}

impl Troubled {
    pub fn finding(&self, now: DateTime<Utc>) -> Finding {
        let Self { job_type, key, at, .. } = self;
        let subject = format!("The schedule \"{key}\" of {job_type}");
        let others = match self.schedules.unsigned_abs() - 1 {
            0 => String::new(),
            others => format!(", like {} more", at_least(others, self.is_capped)),
        };
        let mut list = ScheduleFilter::of_type(job_type);
        let finding = match self.trouble.as_str() {
            "failing" => {
                list.failing = true;
                Finding::new(
                    Kind::FailingSchedule,
                    format!("{subject} cannot enqueue its jobs{others}"),
                    &self.remedy(),
                )
            }
            "overdue" => {
                let summary = format!("{subject} has been overdue for {}{others}", distance(*at, now));
                Finding::new(Kind::OverdueSchedule, summary, OVERDUE)
            }
            _ => {
                let summary = format!("{subject} skipped its tick at {}{others}", at.format("%F %T UTC"));
                Finding::new(Kind::SkippedTick, summary, ticks::ADVICE)
            }
        };
        if self.schedules == 1 {
            list.contains.clone_from(key);
        }
        finding.of_type(job_type).linking(list.link())
    }

    fn remedy(&self) -> String {
        format!(
            "Its error{}. If its job type is not declared, start or deploy a pipeline that handles it. Otherwise correct the \
             cause, or have the service set other values. It is retried within five minutes. If it is no longer wanted, run \
             `select tailcar_outbox.tailcar_remove_schedule({}, {})` as the service's database user. `tailcar schedules --failing` \
             lists all such schedules.",
            quoted(self.error.as_deref()),
            literal(&self.job_type),
            literal(&self.key),
        )
    }
}

/// Quotes `text` for SQL. Unusual characters are written as escapes, so that a terminal or a page shows the statement unchanged, and
/// it can be pasted into a shell's double quotes.
fn literal(text: &str) -> String {
    let is_plain = |character: char| character.is_alphanumeric() || "_-.:/@+=,#".contains(character);
    if text.chars().all(is_plain) {
        return format!("'{text}'");
    }
    let escaped = |character| {
        if is_plain(character) { String::from(character) } else { format!("\\+{:06X}", u32::from(character)) }
    };
    format!("U&'{}'", text.chars().map(escaped).collect::<String>())
}
