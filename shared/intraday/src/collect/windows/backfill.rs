//! What a backfill needs in order to add bars to a window that has had a job.

use chrono::{DateTime, Utc};
use sqlx::{PgConnection, PgPool};
use tailcar::fault::FaultPoint;

use crate::job_types::{EXPLAIN, PRICE};

/// The windows with a job that is unfinished or may be redriven. A new generation would make it stale, and a backfill
/// enqueues none in its place.
pub(super) async fn windows_in_use(db: &PgPool, dataset: &str) -> Result<Vec<DateTime<Utc>>, sqlx::Error> {
    sqlx::query_scalar!(
        r#"
        -- collect::windows_in_use
        select window_start as "start!" from tailcar_outbox.job where destination = any($2) and dataset = $1 and finished_at is null
        union
        select window_start from tailcar_outbox.job
         where destination = any($2) and dataset = $1 and dead_reason <> 'STALE' and dismissed_at is null
        "#,
        dataset,
        &[PRICE.name, EXPLAIN.name] as &[&str],
    )
    .fetch_all(db)
    .fault_point("collect::windows_in_use")
    .await
}

/// Tells the price job that the window's count of bars includes some that it ignores.
pub(super) async fn mark(
    tx: &mut PgConnection,
    dataset: &str,
    start: DateTime<Utc>,
) -> Result<(), sqlx::Error> {
    sqlx::query!(
        r#"
        -- collect::mark_backfilled
        insert into backfilled_window (dataset, window_start) values ($1, $2) on conflict do nothing
        "#,
        dataset,
        start,
    )
    .execute(tx)
    .fault_point("collect::mark_backfilled")
    .await?;
    Ok(())
}
