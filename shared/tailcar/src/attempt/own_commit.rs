//! Finds out whether a handler has itself committed or rolled back its job's transaction.
//!
//! The handler's rows may then be committed without the job's completion, so the job must not run again. Each transaction
//! begins with a savepoint, and if that is gone, the handler has ended the transaction. A cursor that makes such a commit fail
//! would be simpler, but RDS Proxy pins each connection that declares one.

use std::time::Duration;

use sqlx::PgConnection;
use tokio::time::{sleep, timeout};

use super::host::Host;
use super::session::Open;
use crate::fault::FaultPoint;

/// A connection that has not answered after this time probably still runs a statement of the stopped handler.
const BUSY_TIME: Duration = Duration::from_millis(100);
/// The timeout of the check on a stopped handler. It must fit into the time that a worker's shutdown has for releasing jobs.
const CHECK_TIME: Duration = Duration::from_secs(3);

/// Whether a handler that has returned has ended the transaction. The check rolls back to the savepoint, which works even after
/// a failed statement.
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

/// Whether a handler that was stopped has ended the transaction. Its connection may still be running a statement, so the server
/// is also asked on another connection. Without an answer in time, the handler is not blamed.
///
/// `expects_savepoint` is false if Tailcar may have released the savepoint itself.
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
