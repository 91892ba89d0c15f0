//! The size and the trend of a backlog, which the [gauges](super::gauges) stop counting early.
//!
//! The reconciler measures it, so that neither a page nor a scrape pays for a million rows.

use sqlx::PgExecutor;

use crate::Error;
use crate::fault::FaultPoint;

/// The most jobs that are counted in one destination.
pub(crate) const SIZE_MAX: i64 = 2_000_000;

pub(crate) async fn measure(db: impl PgExecutor<'_>) -> Result<(), Error> {
    sqlx::query!("-- backlog::measure\nselect from tailcar_outbox.tailcar_measure_backlogs($1)", SIZE_MAX)
        .execute(db)
        .fault_point("backlog::measure")
        .await?;
    Ok(())
}
