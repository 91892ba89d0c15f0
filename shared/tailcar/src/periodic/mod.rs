//! Periodic jobs: one job for each tick, without a leader.
//!
//! A row says up to when a job type's ticks are enqueued. One statement moves it by compare-and-set and enqueues the
//! ticks in between, so runs may overlap or die. Ticks are enqueued ahead, as scheduled jobs, and so start on time.

mod schedule;

use std::collections::BTreeMap;

use chrono::{DateTime, FixedOffset, SecondsFormat, TimeDelta, Utc};
use sqlx::PgPool;

pub use self::schedule::Schedule;
use crate::fault::FaultPoint;
use crate::job::write;
use crate::{Error, JobRequest, Payload};

/// The schedules of each job type. They share the type's row, so a deploy that changes one repeats no tick.
#[derive(Default)]
pub struct PeriodicJobs(BTreeMap<&'static str, Vec<(Schedule, MakeJob)>>);

type MakeJob = Box<dyn Fn(DateTime<FixedOffset>) -> JobRequest>;

impl PeriodicJobs {
    pub fn add<P: Payload>(
        &mut self,
        schedule: Schedule,
        payload: impl Fn(DateTime<FixedOffset>) -> P + 'static,
    ) {
        let schedules = self.0.entry(P::TYPE.name).or_default();
        let suffix = if schedules.is_empty() { String::new() } else { format!("#{}", schedules.len() + 1) };
        let job = move |tick: DateTime<FixedOffset>| {
            let time = tick.to_utc().to_rfc3339_opts(SecondsFormat::Secs, true);
            payload(tick).key(format!("cron:{time}{suffix}")).run_at(tick)
        };
        schedules.push((schedule, Box::new(job)));
    }

    pub fn job_types(&self) -> impl Iterator<Item = &'static str> {
        self.0.keys().copied()
    }

    /// Enqueues the ticks up to `ahead` from now. A type that fails does not stop the others.
    pub async fn enqueue(&self, db: &PgPool, ahead: TimeDelta) -> Result<(), Error> {
        let mut outcome = Ok(());
        for (job_type, schedules) in &self.0 {
            outcome = outcome.and(enqueue_type(db, job_type, schedules, ahead).await);
        }
        outcome
    }
}

async fn enqueue_type(
    db: &PgPool,
    job_type: &str,
    schedules: &[(Schedule, MakeJob)],
    ahead: TimeDelta,
) -> Result<(), Error> {
    let Progress { enqueued_until, now } = progress(db, job_type).await?;
    let until = enqueued_until.max(now + ahead);
    let jobs = schedules.iter().flat_map(|(schedule, job)| {
        schedule.ticks(enqueued_until, now, until).into_iter().map(|tick| job(tick.fixed_offset()))
    });
    let jobs: Vec<JobRequest> = jobs.collect();
    let rows = jobs.iter().map(JobRequest::row).collect::<Result<Vec<_>, _>>()?;
    // No row is moved if another run was faster; then the jobs are that one's.
    let enqueued = sqlx::query_scalar!(
        r#"
        -- periodic::advance
        with moved as (
            update tailcar_outbox.tailcar_schedule
               set enqueued_until = $3
             where job_type = $1 and enqueued_until = $2
            returning $4::text::json as jobs
        )
        select count(*) as "enqueued!" from moved cross join tailcar_outbox.tailcar_write_jobs(jobs) where outcome = 'CREATED'
        "#,
        job_type,
        enqueued_until,
        until,
        write::json(&rows)?,
    )
    .fetch_one(db)
    .fault_point("periodic::advance")
    .await?;
    tracing::debug!(job_type, enqueued, %until, "periodic jobs are enqueued");
    Ok(())
}

struct Progress {
    enqueued_until: DateTime<Utc>,
    now: DateTime<Utc>,
}

/// A type that is new has no past: its ticks begin now.
async fn progress(db: &PgPool, job_type: &str) -> Result<Progress, Error> {
    let progress = sqlx::query_as!(
        Progress,
        r#"
        -- periodic::progress
        insert into tailcar_outbox.tailcar_schedule as known (job_type, enqueued_until)
        values ($1, now())
            on conflict (job_type) do update set enqueued_until = known.enqueued_until
        returning enqueued_until, now() as "now!"
        "#,
        job_type,
    )
    .fetch_one(db)
    .fault_point("periodic::progress")
    .await?;
    Ok(progress)
}
