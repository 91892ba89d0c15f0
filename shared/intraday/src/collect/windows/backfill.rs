//! What a backfill needs in order to add bars to a window that has had a job.

use chrono::{DateTime, Utc};
use sqlx::PgPool;
use tailcar::fault::FaultPoint;

use crate::job_types::{EXPLAIN, PRICE};

/// The windows with a job that is unfinished or may be redriven. A new generation would make it stale, and a backfill
/// enqueues none in its place.
pub(super) async fn windows_in_use(db: &PgPool, dataset: &str) -> Result<Vec<DateTime<Utc>>, sqlx::Error> {
    sqlx::query_scalar!(
        r#"
        -- collect::windows_in_use
        select distinct window_start as "start!"
          from (select job_id from tailcar_outbox.outbox where destination = any($2) and enqueued_at > '-infinity' and has_window
                union all
                select job_id from tailcar_outbox.job_death
                 where destination = any($2) and dead_reason <> 'STALE' and dismissed_at is null) as open
         cross join lateral (select window_start from tailcar_outbox.job where job_id = open.job_id and dataset = $1 limit 1) as job
        "#,
        dataset,
        &[PRICE.name, EXPLAIN.name] as &[&str],
    )
    .fetch_all(db)
    .fault_point("collect::windows_in_use")
    .await
}
