//! Finds out whether a connection has its PostgreSQL server process to itself.
//!
//! A pooler in transaction mode gives that process to another client after each transaction, together with any setting or
//! session-level lock that was left in it. No pooler reports its mode, so the mode has to be observed. The statements here are
//! never prepared, since a prepared statement would stay in the process too.

use std::time::Duration;

use sqlx::{AssertSqlSafe, ConnectOptions, PgConnection, PgPool, Row};
use tokio::time::timeout;

/// An SQL condition that holds if the server process was started for this very connection.
///
/// sqlx sends these three parameters when it connects. A pooler starts its processes with parameters of its own and applies each
/// client's with `set`, for which PostgreSQL reports another source.
pub(super) const IS_DIRECT: &str = "(select count(*) = 3 from pg_catalog.pg_settings
                                      where name in ('application_name', 'DateStyle', 'TimeZone') and source = 'client')";
/// Takes a session-level lock and releases it in the same statement. RDS Proxy shares a server process only until it sees such a
/// lock, and then reserves the process for that client.
const PIN: &str = "select pg_advisory_unlock(hashtext('tailcar_pin'), pg_backend_pid())
                    where pg_try_advisory_lock(hashtext('tailcar_pin'), pg_backend_pid())";
/// A busy pooler may pick the same process for a client a few times by chance, but not this often.
const ROUNDS: usize = 16;
/// A second connection that gets no server process within this time is taken to wait in the pooler's queue.
const QUEUED_AFTER: Duration = Duration::from_secs(3);

/// Whether `connection`, which must be outside a transaction, keeps its server process until it is closed. Behind a pooler, this
/// opens a second connection with the options of `db`. In doubt the result is `false`.
pub(super) async fn has_own_process(connection: &mut PgConnection, db: &PgPool) -> sqlx::Result<bool> {
    let is_direct = sqlx::raw_sql(AssertSqlSafe(format!("select {IS_DIRECT}")));
    if is_direct.fetch_one(&mut *connection).await?.try_get(0)? {
        return Ok(true);
    }
    sqlx::raw_sql(PIN).execute(&mut *connection).await?;
    let own = process_id(connection).await?;
    // Not from the pool, whose hooks may run a statement. That would wait in the pooler's queue, which is to be observed below.
    let options = db.connect_options();
    let Ok(Ok(mut rival)) = timeout(db.options().get_acquire_timeout(), options.connect()).await else {
        return Ok(false);
    };
    let mut is_queued = false;
    for _ in 0..ROUNDS {
        // A pooler that reuses the latest process gives ours to the rival. If the rival has to queue, it stays queued while our
        // statements are served, which only a pooler in session mode allows.
        if !is_queued {
            match timeout(QUEUED_AFTER, process_id(&mut rival)).await {
                Ok(Ok(process)) if process != own => {}
                Ok(_) => return Ok(false),
                Err(_) => is_queued = true,
            }
        }
        // A pooler that rotates its processes gives us another one, at the latest for the second statement in a row.
        if process_id(connection).await? != own || process_id(connection).await? != own {
            return Ok(false);
        }
    }
    Ok(!is_queued || timeout(QUEUED_AFTER, process_id(&mut rival)).await.is_err())
}

/// Returns another connection, if the pooler has a server process for it while the caller's open transaction keeps one.
pub(super) async fn second_connection(db: &PgPool) -> Option<PgConnection> {
    let mut second = db.acquire().await.ok()?.detach();
    timeout(QUEUED_AFTER, process_id(&mut second)).await.ok()?.ok()?;
    Some(second)
}

async fn process_id(connection: &mut PgConnection) -> sqlx::Result<i32> {
    sqlx::raw_sql("select pg_backend_pid()").fetch_one(connection).await?.try_get(0)
}
