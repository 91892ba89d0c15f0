//! Reads the two things that make the tables grow beyond their retention: a janitor that falls behind, and an old snapshot that
//! holds vacuum back.

use chrono::{DateTime, Utc};
use sqlx::PgPool;

use crate::Error;
use crate::fault::FaultPoint;

/// The oldest snapshot on the server. Vacuum removes no row that this snapshot can still see.
#[derive(Debug)]
pub struct Snapshot {
    /// Who holds the snapshot, such as "the inactive replication slot replica1".
    pub holder: String,
    /// A time by which the snapshot had already been taken.
    pub since: DateTime<Utc>,
    /// How many jobs have succeeded since then, together with the integration events that were sent.
    pub jobs: i64,
}

/// Returns when the janitor last left nothing to do.
///
/// If the janitor has never recorded that, the time of the reconciler's oldest count stands in. That is never taken to be
/// before migration 0036, since earlier janitors recorded nothing.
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

/// Returns the oldest snapshot, or `None` if it is newer than the reconciler's last count.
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
