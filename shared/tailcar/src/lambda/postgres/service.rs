//! A connection pool for the user's own service, which logs in as Tailcar's Lambda functions do.

use std::sync::Arc;
use std::time::Duration;

use sqlx::PgPool;
use sqlx::postgres::PgPoolOptions;
use tokio::time::sleep;

use super::Login;
use crate::database::login::{Keeper, Source};
use crate::database::pool;
use crate::lambda::aws;
use crate::process::Failed;

const WATCH_INTERVAL: Duration = Duration::from_secs(1);

/// Connects a pool whose login stays valid: it signs new IAM tokens, and picks up the new password after a secret in Secrets
/// Manager is rotated.
///
/// ```no_run
/// # async fn example() -> Result<(), tailcar::Failed> {
/// let db = tailcar::connect(tailcar::sqlx::postgres::PgPoolOptions::new().max_connections(10)).await?;
/// # Ok(()) }
/// ```
///
/// In a function that returns an `anyhow::Result`, write `.await.map_err(anyhow::Error::from_boxed)?`.
///
/// The login comes from the same environment variables that Tailcar's Lambda functions read: `DATABASE_URL`, or else
/// `DATABASE_SECRET_ARN`, or `DATABASE_IAM_USER` with `DATABASE_HOST` and `DATABASE_NAME`. The pool changes no session settings,
/// so it suits your own statements and a [`Worker`](crate::Worker) alike.
///
/// A background task renews the login and keeps one connection ready, until you [close](PgPool::close) the pool.
///
/// # Errors
///
/// The variables are wrong, or the first connection fails. If the cause is that the AWS credentials have expired, the error
/// says so.
pub async fn connect(options: PgPoolOptions) -> Result<PgPool, Failed> {
    let login = Login::from_environment(&aws::load_without_calls().await)?;
    let db = options.connect_lazy_with(login.initial());
    let keeper = Keeper::new(db.clone(), Arc::new(login));
    sqlx::Connection::close(keeper.connect(db.options().get_acquire_timeout()).await?).await?;
    tokio::spawn(async move {
        tokio::select! {
            () = keeper.pool().close_event() => {}
            never = keeper.run() => never,
            never = notice_failures(keeper.pool()) => never,
        }
    });
    Ok(db)
}

/// Opens a connection whenever the pool has no idle connection and is not full, so that an outdated password is noticed.
///
/// The `Keeper`, which renews the login, has to be told that a login has failed. `pool::acquire` tells it, whereas the service's
/// own statements use the pool directly and do not.
async fn notice_failures(db: &PgPool) -> ! {
    loop {
        sleep(WATCH_INTERVAL).await;
        if db.num_idle() == 0 && db.size() < db.options().get_max_connections() {
            drop(pool::acquire(db).await);
        }
    }
}
