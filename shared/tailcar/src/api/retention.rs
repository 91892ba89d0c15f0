//! What makes the tables grow beyond their retention: a janitor that falls behind, or a vacuum that is held back.

use chrono::{DateTime, Utc};
use sqlx::PgPool;

use crate::Error;
use crate::fault::FaultPoint;

/// The oldest snapshot on the server. Vacuum removes nothing that it can see.
#[derive(Debug)]
pub struct Snapshot {
    /// Such as "process 1234 of the user shop".
    pub holder: String,
    /// It was taken before this.
    pub since: DateTime<Utc>,
    /// How many have succeeded meanwhile.
    pub jobs: i64,
}

/// When the janitor last left nothing to do; `None` before its first run.
pub async fn caught_up_at(db: &PgPool) -> Result<Option<DateTime<Utc>>, Error> {
    let at = sqlx::query_scalar!(
        r#"
        -- pipeline::caught_up_at
        select caught_up_at from tailcar_outbox.tailcar_retention
        "#
    );
    Ok(at.fetch_optional(db).fault_point("pipeline::caught_up_at").await?)
}

/// `None` if it is newer than the reconciler's last count.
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
