//! Runs Tailcar's own statements on a pool that may be the service's, and takes only so many of its connections.
//!
//! A statement keeps its permit for as long as the server runs it, so the bound holds on the server too.

use std::sync::Arc;
use std::time::Duration;

use sqlx::pool::PoolConnection;
use sqlx::{PgConnection, PgPool, Postgres};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::watchdog::{ANSWER_TIME, Watchdog, silence, within};
use super::{login, pool};
use crate::Error;
use crate::job::error::is_read_only;

#[derive(Clone, Debug)]
pub(crate) struct BoundedPool {
    pub watchdog: Watchdog,
    /// The narrowest bound comes last, and is waited for first.
    bounds: Vec<Arc<Semaphore>>,
}

impl BoundedPool {
    /// All of `db`, bounded only by its size.
    pub fn whole(db: &PgPool) -> Self {
        Self::watched_by(Watchdog::new(db, ANSWER_TIME))
    }

    pub fn watched_by(watchdog: Watchdog) -> Self {
        Self { watchdog, bounds: Vec::new() }
    }

    /// A part of this pool with at most `connections`, which count towards this pool's own bound too.
    pub fn part(&self, connections: usize) -> Self {
        let mut part = self.clone();
        part.bounds.push(Arc::new(Semaphore::new(connections)));
        part
    }

    pub fn db(&self) -> &PgPool {
        &self.watchdog.db
    }

    /// Do not drop the future for being slow: its statement would go on, beyond the bound.
    pub async fn run<T>(
        &self,
        statements: impl AsyncFnOnce(&mut PgConnection) -> Result<T, Error>,
    ) -> Result<T, Error> {
        self.run_within(Duration::MAX, statements).await
    }

    /// Gives the statements up after `limit`, for a host that has a deadline.
    pub async fn run_within<T>(
        &self,
        limit: Duration,
        statements: impl AsyncFnOnce(&mut PgConnection) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let _permits = self.reserve().await;
        self.run_on(pool::acquire(self.db()).await?, limit, statements).await
    }

    /// After a failover, the open connections lead to a server that never answers, or that has become a reader. One of them
    /// stands for all, so the pool's idle connections are closed with it.
    pub async fn run_on<T>(
        &self,
        mut connection: PoolConnection<Postgres>,
        limit: Duration,
        statements: impl AsyncFnOnce(&mut PgConnection) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let watched = Box::pin(self.watchdog.watch(Box::pin(statements(&mut connection))));
        let error = match within(limit, watched).await.unwrap_or_else(|_| Err(silence())) {
            Ok(Err(Error::Database(error))) if is_read_only(&error) => error,
            Ok(answer) => return answer,
            Err(error) => error,
        };
        drop(connection.detach());
        pool::close_idle(self.db());
        login::report_failure();
        Err(error.into())
    }

    /// Waits for the right to one connection, which lasts until the result is dropped.
    pub async fn reserve(&self) -> Vec<OwnedSemaphorePermit> {
        let mut permits = Vec::new();
        for bound in self.bounds.iter().rev() {
            permits.extend(Arc::clone(bound).acquire_owned().await);
        }
        permits
    }
}
