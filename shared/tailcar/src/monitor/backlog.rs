//! Measures the size and the trend of each destination's backlog, which the [gauges](super::gauges) count only up to a low limit.
//!
//! The reconciler, a regular maintenance task, takes this measurement and stores it, so that no page of the console and no scrape
//! of the metrics has to read a million rows.

use sqlx::PgExecutor;

use crate::Error;
use crate::fault::FaultPoint;

/// The most unfinished jobs that are counted when the backlog of one destination is measured.
pub(crate) const SIZE_MAX: i64 = 2_000_000;

pub(crate) async fn measure(db: impl PgExecutor<'_>) -> Result<(), Error> {
    sqlx::query!("-- backlog::measure\nselect from tailcar_outbox.tailcar_measure_backlogs($1)", SIZE_MAX)
        .execute(db)
        .fault_point("backlog::measure")
        .await?;
    Ok(())
}
