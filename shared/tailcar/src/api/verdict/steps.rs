//! Reports the jobs whose steps change neither their checkpoint nor their progress.
//!
//! That may be correct code, such as one that deletes rows until none is left. So nothing stops such a job, and this is only a warning.

use chrono::{DateTime, Utc};
use sqlx::PgPool;

use super::{Finding, Kind, RECENT};
use crate::Error;
use crate::api::format::{distance, number};
use crate::api::pipeline::Pipeline;
use crate::fault::FaultPoint;
use crate::job::values::unsigned;
use crate::monitor::gauges::COUNT_MAX;

/// The oldest job of a type that has stepped without any change for [`RECENT`].
pub struct Circling {
    pub destination: String,
    pub job_type: String,
    job_id: String,
    steps: i64,
    changed_at: DateTime<Utc>,
}

pub async fn read(db: &PgPool, pipeline: &Pipeline) -> Result<Vec<Circling>, Error> {
    let with_jobs = pipeline.destinations.iter().filter(|each| each.unfinished > 0);
    let destinations: Vec<_> = with_jobs.map(|each| each.destination.as_str()).collect();
    let circling = sqlx::query_as!(
        Circling,
        r#"
        -- pipeline::circling
        --
        -- Only a step that changes something renews enqueued_at.
        select distinct on (name, job_type)
               name as "destination!", job_type, job_id, step::bigint as "steps!", enqueued_at as changed_at
          from unnest($1::text[]) as name
         cross join lateral (select job_id, job_type, step, enqueued_at
                               from tailcar_outbox.outbox
                              where destination = name and enqueued_at <= now() - make_interval(secs => $2)
                              order by enqueued_at
                              limit (select $3::bigint)) as oldest
         where step > 0
           and (select stepped_at from tailcar_outbox.job_step where job_id = oldest.job_id) >= enqueued_at + make_interval(secs => $2)
         order by name, job_type, enqueued_at
        "#,
        &destinations as &[&str],
        RECENT.as_seconds_f64(),
        COUNT_MAX,
    );
    Ok(circling.fetch_all(db).fault_point("pipeline::circling").await?)
}

impl Circling {
    pub fn finding(&self, now: DateTime<Utc>) -> Finding {
        let Self { destination, job_type, job_id, .. } = self;
        let summary = format!(
            "The {job_type} job {job_id:.12} has made no progress for {}",
            distance(self.changed_at, now)
        );
        let advice = format!(
            "It keeps committing steps, {} so far, but its checkpoint and its progress stay the same. If it repeats the same work, \
             run `tailcar cancel {job_id:.12} --why looping`, and fix its handler. If it does get somewhere, have each step report \
             its progress.",
            number(unsigned(self.steps))
        );
        Finding::new(Kind::NoProgress, summary, &advice)
            .in_destination(destination)
            .of_type(job_type)
            .linking(format!("/pipeline/jobs/{job_id}"))
    }
}
