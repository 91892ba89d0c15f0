//! The schedules that pipelines have declared. A *tick* is one of the times at which a schedule enqueues a job.

use chrono::{DateTime, Utc};
use sqlx::PgPool;

use crate::Error;
use crate::database::job_types::Known;
use crate::fault::FaultPoint;
use crate::job::tick;

/// One schedule of a job type.
pub struct Scheduled<'a> {
    pub of: &'a Known,
    text: &'a str,
    /// The position among the type's schedules, from 1.
    number: usize,
}

impl<'a> Scheduled<'a> {
    pub fn all(types: &'a [Known]) -> impl Iterator<Item = Self> {
        types
            .iter()
            .flat_map(|of| (1..).zip(&of.schedules).map(move |(number, text)| Self { of, text, number }))
    }

    /// Returns the cron expression without the prefix for the default time zone, UTC.
    pub fn expression(&self) -> &'a str {
        self.text.trim_start_matches("CRON_TZ=UTC ")
    }

    pub fn next_after(&self, time: DateTime<Utc>) -> Option<DateTime<Utc>> {
        ticks_around(self.text, time).1
    }

    pub fn last_until(&self, time: DateTime<Utc>) -> Option<DateTime<Utc>> {
        ticks_around(self.text, time).0
    }

    /// Returns the schedule's first time for which no job has been enqueued yet.
    pub fn next_to_enqueue(&self) -> Option<DateTime<Utc>> {
        self.next_after(self.of.enqueued_until?)
    }

    /// Returns the last time of this schedule that got no job, because no worker or reconciler ran soon enough to enqueue one.
    /// The database keeps one such time for each job type, so this checks that it belongs to this schedule.
    pub fn skipped_tick(&self) -> Option<DateTime<Utc>> {
        self.of.skipped_tick.filter(|tick| self.last_until(*tick) == Some(*tick))
    }
}

/// Returns, for each of `schedules`, the id of the job that was enqueued for its last scheduled time up to `now`. An entry is
/// `None` if no such job exists.
pub async fn last_jobs(
    db: &PgPool,
    schedules: &[Scheduled<'_>],
    now: DateTime<Utc>,
) -> Result<Vec<Option<String>>, Error> {
    let job_types: Vec<_> = schedules.iter().map(|each| each.of.job_type.as_str()).collect();
    let keys: Vec<_> =
        schedules.iter().map(|each| Some(tick::key(each.last_until(now)?, each.number))).collect();
    let job_ids = sqlx::query_scalar!(
        r#"
        -- pipeline::last_ticks
        select (select job_id from tailcar_outbox.job where job_key = tick.key and job_type = tick.job_type limit 1)
          from unnest($1::text[], $2::text[]) with ordinality as tick (job_type, key, position)
         order by position
        "#,
        &job_types as &[&str],
        &keys as &[Option<String>],
    );
    Ok(job_ids.fetch_all(db).fault_point("pipeline::last_ticks").await?)
}

/// Returns the last time at which the cron `schedule` fires up to `time`, and the first time after it.
#[cfg(feature = "worker")]
fn ticks_around(schedule: &str, time: DateTime<Utc>) -> (Option<DateTime<Utc>>, Option<DateTime<Utc>>) {
    let Ok(schedule) = schedule.parse::<crate::periodic::Schedule>() else { return (None, None) };
    (schedule.last_until(time), schedule.next_after(time))
}

/// Returns no times, since a build without the feature `worker` cannot parse a cron schedule.
#[cfg(not(feature = "worker"))]
fn ticks_around(_: &str, _: DateTime<Utc>) -> (Option<DateTime<Utc>>, Option<DateTime<Utc>>) {
    (None, None)
}
