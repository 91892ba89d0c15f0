//! Identifies the *backend*, the PostgreSQL server process, that runs a job's transaction, and checks on it from outside.
//!
//! While a handler's statement runs, only another connection can find out what has become of its transaction. Waiting for the
//! statement does not help: it may take hours, and if its server has died, no response ever comes.

use chrono::{DateTime, Utc};
use sqlx::postgres::PgRow;
use sqlx::{PgConnection, Row};

use crate::fault::FaultPoint;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Backend {
    pid: i32,
    /// When the server was started. After a restart or a failover, an unrelated backend may have the same pid.
    server_started_ms: i64,
}

impl Backend {
    /// The select list with which a statement identifies its own backend. `read` parses the result.
    pub const COLUMNS: &str = "pg_backend_pid() as pid, (extract(epoch from pg_postmaster_start_time()) * 1000)::bigint as server_started_ms";

    pub fn read(row: &PgRow) -> sqlx::Result<Self> {
        Ok(Self { pid: row.try_get("pid")?, server_started_ms: row.try_get("server_started_ms")? })
    }

    /// Returns those of `backends` that do not exist on the server to which `connection` is connected.
    pub async fn gone(connection: &mut PgConnection, mut backends: Vec<Self>) -> sqlx::Result<Vec<Self>> {
        let pids: Vec<_> = backends.iter().map(|backend| backend.pid).collect();
        let alive = sqlx::query_as!(
            Self,
            r#"
            -- backend::gone
            select pid as "pid!", (extract(epoch from pg_postmaster_start_time()) * 1000)::bigint as "server_started_ms!"
              from pg_stat_get_activity(null)
             where pid = any($1)
            "#,
            &pids
        );
        let alive = alive.fetch_all(connection).fault_point("backend::gone").await?;
        backends.retain(|backend| !alive.contains(backend));
        Ok(backends)
    }

    /// If this backend is working on the message that commits a job, returns when its present transaction began. Waiting for a
    /// synchronous standby does not count as work.
    pub async fn committing(self, connection: &mut PgConnection) -> sqlx::Result<Option<DateTime<Utc>>> {
        sqlx::query_scalar!(
            r#"
            -- backend::committing
            select max(xact_start)
              from pg_stat_get_activity($1)
             where (extract(epoch from pg_postmaster_start_time()) * 1000)::bigint = $2
               and state = 'active' and starts_with(query, '-- commit::send') and wait_event is distinct from 'SyncRep'
            "#,
            self.pid,
            self.server_started_ms,
        )
        .fetch_one(connection)
        .fault_point("backend::committing")
        .await
    }

    /// Whether this PostgreSQL backend is no longer in the transaction that began at `start`, or is running SQL that contains a
    /// `commit`.
    ///
    /// This shows, from another connection, whether a handler has itself ended its job's transaction, which only Tailcar should
    /// do.
    pub async fn has_left(self, connection: &mut PgConnection, start: DateTime<Utc>) -> sqlx::Result<bool> {
        sqlx::query_scalar!(
            r#"
            -- backend::has_left
            select exists (select from pg_stat_get_activity($1)
                            where (extract(epoch from pg_postmaster_start_time()) * 1000)::bigint = $2
                              and state <> 'disabled'
                              and (xact_start is distinct from $3
                                   or state = 'active' and query ~* '(^|;)\s*commit\s*(;|$)')) as "has_left!"
            "#,
            self.pid,
            self.server_started_ms,
            start,
        )
        .fetch_one(connection)
        .fault_point("backend::has_left")
        .await
    }
}
