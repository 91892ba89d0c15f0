//! Runs Tailcar's own statements on a pool that may belong to the service, and limits how many of its connections they use.
//!
//! Each statement takes a permit from a semaphore, and keeps it for as long as the server runs the statement. So the bound also
//! holds for the number of busy processes on the server.

use std::sync::Arc;
use std::time::{Duration, Instant};

use sqlx::{PgConnection, PgPool};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::pooled::Pooled;
use super::watchdog::{ANSWER_TIME, Watchdog, silence, within};
use super::{login, pool};
use crate::Error;
use crate::job::error::is_read_only;

/// A connection is kept from one use to the next for at most this long. Then it goes back to the pool, so that the pool's health
/// checks and maximum lifetime still apply to it.
const LOAN_TIME: Duration = Duration::from_secs(1);
/// How long a kept connection may wait for its next use, before it goes back to the pool.
pub(crate) const SPARE_TIME: Duration = Duration::from_millis(20);

/// A connection that is kept for the next statement. It counts towards the bound until it is dropped.
pub(crate) struct Kept {
    connection: Pooled,
    permits: Vec<OwnedSemaphorePermit>,
    acquired_at: Instant,
}

#[derive(Clone, Debug)]
pub(crate) struct BoundedPool {
    pub watchdog: Watchdog,
    /// The semaphores that limit the connections in use, one for each call of `part` that led to this value. The narrowest comes
    /// last, and its permit is acquired first.
    bounds: Vec<Arc<Semaphore>>,
}

impl BoundedPool {
    /// Wraps `db` with no bound other than the pool's own size.
    pub fn whole(db: &PgPool) -> Self {
        Self::watched_by(Watchdog::new(db, ANSWER_TIME))
    }

    pub fn watched_by(watchdog: Watchdog) -> Self {
        Self { watchdog, bounds: Vec::new() }
    }

    /// Returns a handle to the same pool that uses at most `connections` at a time. They also count towards any bound of `self`.
    pub fn part(&self, connections: usize) -> Self {
        let mut part = self.clone();
        part.bounds.push(Arc::new(Semaphore::new(connections)));
        part
    }

    /// Returns how many statements could start now without waiting for a connection that is in use.
    pub fn free(&self) -> usize {
        let unopened = self.db().options().get_max_connections().saturating_sub(self.db().size());
        let in_pool = self.db().num_idle() + unopened as usize;
        self.bounds.iter().map(|bound| bound.available_permits()).fold(in_pool, usize::min)
    }

    pub fn db(&self) -> &PgPool {
        &self.watchdog.db
    }

    /// Runs `statements` on one connection, without a time limit.
    ///
    /// Do not drop the future because it is slow. That would free its semaphore permit while the server still runs the statement,
    /// so more statements could run at a time than this pool allows.
    pub async fn run<T>(
        &self,
        statements: impl AsyncFnOnce(&mut PgConnection) -> Result<T, Error>,
    ) -> Result<T, Error> {
        self.run_within(Duration::MAX, statements).await
    }

    /// Like `run`, but gives up on the statements after `limit`. This is for a caller with a deadline, such as a Lambda function.
    pub async fn run_within<T>(
        &self,
        limit: Duration,
        statements: impl AsyncFnOnce(&mut PgConnection) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let _permits = self.reserve().await;
        self.run_on(pool::acquire(self.db()).await?, limit, statements).await
    }

    /// Like `run`, but uses the connection in `kept`, and leaves it there as long as another one is free. This saves the two round
    /// trips with which the pool tests a connection. The caller has to drop it once it has been unused for [`SPARE_TIME`].
    pub async fn run_keeping<T>(
        &self,
        kept: &mut Option<Kept>,
        statements: impl AsyncFnOnce(&mut PgConnection) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let (permits, connection, acquired_at) = match kept.take() {
            Some(Kept { connection, permits, acquired_at }) => (permits, connection, acquired_at),
            None => (self.reserve().await, pool::acquire(self.db()).await?, Instant::now()),
        };
        let (answer, connection) = self.run_and_return(connection, Duration::MAX, statements).await?;
        if self.free() > 0 && acquired_at.elapsed() < LOAN_TIME {
            *kept = Some(Kept { connection, permits, acquired_at });
        }
        Ok(answer)
    }

    /// Runs `statements` on a connection that the caller has acquired.
    pub async fn run_on<T>(
        &self,
        connection: Pooled,
        limit: Duration,
        statements: impl AsyncFnOnce(&mut PgConnection) -> Result<T, Error>,
    ) -> Result<T, Error> {
        Ok(self.run_and_return(connection, limit, statements).await?.0)
    }

    /// Runs `statements`, and gives the connection back to the caller if they succeed.
    ///
    /// After a failover, open connections lead to a server that never responds, or that has become read-only. If this connection
    /// shows either symptom, the pool's other connections probably have it too, so the idle ones are closed along with it.
    async fn run_and_return<T>(
        &self,
        mut connection: Pooled,
        limit: Duration,
        statements: impl AsyncFnOnce(&mut PgConnection) -> Result<T, Error>,
    ) -> Result<(T, Pooled), Error> {
        let watched = Box::pin(self.watchdog.watch(Box::pin(statements(&mut connection))));
        let error = match within(limit, watched).await.unwrap_or_else(|_| Err(silence())) {
            Ok(Err(Error::Database(error))) if is_read_only(&error) => error,
            Ok(answer) => return Ok((answer?, connection)),
            Err(error) => error,
        };
        connection.close();
        pool::close_idle(self.db());
        login::report_failure();
        Err(error.into())
    }

    /// Waits for permission to use one connection. The permission lasts until the returned permits are dropped.
    pub async fn reserve(&self) -> Vec<OwnedSemaphorePermit> {
        let mut permits = Vec::new();
        for bound in self.bounds.iter().rev() {
            permits.extend(Arc::clone(bound).acquire_owned().await);
        }
        permits
    }
}
