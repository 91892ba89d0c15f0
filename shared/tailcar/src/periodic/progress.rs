//! Reads and advances a job type's row in `tailcar_schedule`, which says up to what time the jobs of the type's cron schedules
//! have been enqueued.

use std::collections::BTreeMap;

use chrono::{DateTime, TimeDelta, Utc};
use sqlx::PgConnection;
use sqlx::types::Json;

use super::schedule::{Schedule, resume_from};
use super::wall_clock;
use crate::fault::FaultPoint;
use crate::job::write;
use crate::{Error, JobRequest};

/// The longest that a schedule stands still between two releases, while the hold of the first runs out.
const HANDOVER: TimeDelta = TimeDelta::minutes(2);

/// The UTC offset of each schedule, by its expression. See [`wall_clock`].
pub(super) type Offsets = BTreeMap<String, i64>;

pub(super) struct Progress {
    job_type: String,
    enqueued_until: DateTime<Utc>,
    expressions: Vec<String>,
    utc_offsets: Option<Json<Offsets>>,
    pub now: DateTime<Utc>,
}

impl Progress {
    /// Reads the row of `job_type`. A missing row is created with the current time, so a new type gets no jobs for earlier times
    /// at which its schedules would have been due.
    pub(super) async fn read(
        db: &mut PgConnection,
        job_type: &str,
        expressions: &[&str],
    ) -> Result<Self, Error> {
        let progress = sqlx::query_as!(
            Self,
            r#"
            -- periodic::progress
            insert into tailcar_outbox.tailcar_schedule as known (job_type, enqueued_until, expressions, utc_offsets)
            values ($1, now(), $2, '{}')
                on conflict (job_type) do update set enqueued_until = known.enqueued_until
            returning job_type, enqueued_until, expressions, utc_offsets as "utc_offsets?: Json<Offsets>", now() as "now!"
            "#,
            job_type,
            expressions as &[&str],
        )
        .fetch_one(db)
        .fault_point("periodic::progress")
        .await?;
        if progress.start() != progress.enqueued_until {
            let until = progress.enqueued_until;
            tracing::warn!(job_type, %until, "the database's clock was ahead; the schedule resumes from the current time");
        }
        Ok(progress)
    }

    /// Returns the time up to which the jobs of the type's schedules have been enqueued, and from which enqueuing goes on.
    pub(super) fn start(&self) -> DateTime<Utc> {
        resume_from(self.enqueued_until, self.now)
    }

    /// Returns the time from which the jobs of `schedule` have to be enqueued, given all that its type now `declared`. That is
    /// `start`, unless its time zone or that zone's rules have changed. A schedule that is new or has changed otherwise does not
    /// catch up on an outage, and starts now after one.
    pub(super) fn start_of(&self, schedule: &Schedule, declared: &[&str]) -> DateTime<Utc> {
        let utc_offset = if self.expressions.iter().any(|text| text == schedule.as_str()) {
            self.recorded_offset(schedule)
        } else if let Some(former) = self.in_former_zone(schedule, declared) {
            self.recorded_offset(&former).or(Some(wall_clock::offset_at(&former, self.enqueued_until)))
        } else {
            return if self.start() > self.now - HANDOVER { self.start() } else { self.now };
        };
        wall_clock::start(schedule, self.enqueued_until, utc_offset, self.now)
    }

    fn recorded_offset(&self, schedule: &Schedule) -> Option<i64> {
        match &self.utc_offsets {
            Some(Json(offsets)) => offsets.get(schedule.as_str()).copied(),
            None => wall_clock::unrecorded_offset(schedule, self.enqueued_until),
        }
    }

    /// Returns the schedule that `schedule` replaces, if only the zone differs. A daily job would otherwise run twice on the day of
    /// the move, or not at all. A more frequent schedule just goes on, since it would stand still for hours.
    fn in_former_zone(&self, schedule: &Schedule, declared: &[&str]) -> Option<Schedule> {
        let removed = self.expressions.iter().filter(|text| !declared.contains(&text.as_str()));
        removed
            .filter_map(|text| text.parse::<Schedule>().ok())
            .find(|former| former.fields() == schedule.fields() && former.is_due_at_most_daily())
    }

    /// Enqueues `jobs`, and records in the same statement that the type's schedules are enqueued up to `until`. Returns how many
    /// jobs were created.
    ///
    /// Does nothing if another process has changed the recorded time since it was read, because that process has enqueued the
    /// jobs itself.
    pub(super) async fn advance(
        &self,
        db: &mut PgConnection,
        until: DateTime<Utc>,
        expressions: &[&str],
        utc_offsets: &Offsets,
        jobs: &[JobRequest],
        skipped_tick: Option<DateTime<Utc>>,
    ) -> Result<i64, Error> {
        let rows = jobs.iter().map(JobRequest::row).collect::<Result<Vec<_>, _>>()?;
        let enqueued = sqlx::query_scalar!(
            r#"
            -- periodic::advance
            with moved as (
                update tailcar_outbox.tailcar_schedule
                   set enqueued_until = $3, expressions = $5, utc_offsets = $7, skipped_tick = coalesce($6, skipped_tick),
                       skipped_at = case when $6 is null then skipped_at else now() end
                 where job_type = $1 and enqueued_until = $2
                returning $4::text::json as jobs
            )
            select count(*) as "enqueued!" from moved cross join tailcar_outbox.tailcar_insert_jobs(jobs) where outcome = 'CREATED'
            "#,
            self.job_type,
            self.enqueued_until,
            until,
            write::json(&rows)?,
            expressions as &[&str],
            skipped_tick,
            Json(utc_offsets) as _,
        )
        .fetch_one(db)
        .fault_point("periodic::advance")
        .await?;
        tracing::debug!(job_type = self.job_type, enqueued, %until, "periodic jobs are enqueued");
        Ok(enqueued)
    }
}
