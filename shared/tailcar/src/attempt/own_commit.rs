//! Finds out whether a handler has itself committed or rolled back its job's transaction.
//!
//! If it has, the handler's rows may be committed without the job's completion, so the job must not run again. Each transaction
//! begins with a savepoint, and if that is gone, the handler has ended the transaction. It would be simpler to make such a commit
//! fail, with a cursor `with hold` whose query fails. But RDS Proxy stops sharing a connection that declares a cursor.

use std::time::Duration;

use sqlx::PgConnection;
use tokio::time::{sleep, timeout};

use super::host::Host;
use super::session::Open;
use crate::fault::FaultPoint;

/// If the connection of a stopped handler has not answered after this time, it probably still runs one of the handler's
/// statements. The server is then asked about the transaction on another connection.
pub(super) const BUSY_TIME: Duration = Duration::from_millis(100);
/// The timeout for finding out whether a stopped handler has ended its transaction. It must fit into the 5 s that a stopping
/// worker has for releasing its jobs.
const CHECK_TIME: Duration = Duration::from_secs(3);

/// Whether a handler that has returned has itself committed or rolled back the job's transaction. The check rolls back to the
/// savepoint from the start of the transaction, which works even after a failed statement, and fails if the transaction has
/// ended.
pub(super) async fn has_ended(tx: &mut PgConnection) -> sqlx::Result<bool> {
    const NO_TRANSACTION: &str = "25P01";
    const NO_SAVEPOINT: &str = "3B001";
    let probe = sqlx::raw_sql("-- transaction::has_ended\nrollback to tailcar_apply");
    match probe.execute(tx).fault_point("transaction::has_ended").await {
        Err(sqlx::Error::Database(error))
            if matches!(error.code().as_deref(), Some(NO_TRANSACTION | NO_SAVEPOINT)) =>
        {
            Ok(true)
        }
        probed => probed.map(|_| false),
    }
}

/// Whether a handler that was stopped midway had itself committed or rolled back the job's transaction. Its connection may still
/// be running a statement, so the server is also asked on another connection. If neither answers in time, the result is `false`.
///
/// The check on the handler's connection looks for a savepoint from the start of the transaction. Pass `false` for
/// `expects_savepoint` if Tailcar may have released that savepoint itself, which skips that check.
pub(super) async fn has_ended_before_stop(open: &mut Open, expects_savepoint: bool, host: &dyn Host) -> bool {
    let (backend, start, watchdog) = (open.backend, open.server_start, host.statements().watchdog);
    let from_outside = async {
        sleep(BUSY_TIME).await;
        let start = start?;
        watchdog.probe(async |db| backend.has_left(db, start).await).await.ok()
    };
    let first_answer = async {
        tokio::select! {
            Ok(has_ended) = has_ended(open.tx()), if expects_savepoint => has_ended,
            Some(has_ended) = from_outside => has_ended,
            else => false,
        }
    };
    timeout(CHECK_TIME.min(host.deadline().until_end() / 2), first_answer).await.unwrap_or(false)
}
