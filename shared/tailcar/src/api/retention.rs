//! Reads the two things that make the tables grow beyond their retention. Either the janitor, which deletes old jobs, falls
//! behind, or an old snapshot keeps vacuum from freeing the deleted rows.

use chrono::{DateTime, Utc};
use sqlx::PgPool;

use crate::Error;
use crate::fault::FaultPoint;

/// The oldest snapshot on the server. Vacuum removes no row that this snapshot can still see.
#[derive(Debug)]
pub struct Snapshot {
    /// Who holds the snapshot, such as "the inactive replication slot replica1".
    pub holder: String,
    /// The snapshot is at least as old as this time. Its exact start is not known.
    pub since: DateTime<Utc>,
    /// How many jobs have succeeded since then, together with the integration events that were sent.
    pub jobs: i64,
}

/// Returns when the janitor last caught up, which means that it had deleted all rows that were past their retention.
///
/// If the janitor has never recorded such a time, the result is the time of the oldest row in `tailcar_throughput`, which shows
/// since when the pipeline has been running. But it is no earlier than the installation of migration 0036, because before that
/// the janitor could not record anything.
pub async fn caught_up_at(db: &PgPool) -> Result<Option<DateTime<Utc>>, Error> {
    let at = sqlx::query_scalar!(
        r#"
        -- pipeline::caught_up_at
        select coalesce((select caught_up_at from tailcar_outbox.tailcar_retention),
                        -- Janitors before this migration left no row.
                        (select greatest(min(counted_at), (select installed_on from tailcar_outbox._sqlx_migrations where version = 36))
                           from tailcar_outbox.tailcar_throughput
                         having count(*) > 0))
        "#
    );
    Ok(at.fetch_one(db).fault_point("pipeline::caught_up_at").await?)
}

/// Returns the oldest snapshot on the server. Its age is estimated from the rows that the reconciler writes each minute, so the
/// result is `None` if the snapshot is newer than all those rows.
pub async fn oldest_snapshot(db: &PgPool) -> Result<Option<Snapshot>, Error> {
    let snapshot = sqlx::query_as!(
        Snapshot,
        r#"
        -- pipeline::oldest_snapshot
        select holder as "holder!", since as "since!", jobs as "jobs!" from tailcar_outbox.tailcar_oldest_snapshot()
        "#
    );
    Ok(snapshot.fetch_optional(db).fault_point("pipeline::oldest_snapshot").await?)
}
