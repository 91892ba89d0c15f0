//! Runs Tailcar's own statements on a pool that may be the service's, and so checks no connection.
//!
//! After a failover, the open connections lead to a server that never answers, or that has become a reader. One of them
//! stands for all, so the pool's idle connections are closed with it.

use std::io::ErrorKind;
use std::pin::pin;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use sqlx::pool::PoolConnection;
use sqlx::{PgConnection, PgPool, Postgres};
use tokio::time::error::Elapsed;
use tokio::time::timeout;

use super::pool;
use crate::Error;
use crate::job::error::is_read_only;

/// For a statement that neither waits for a lock nor does much.
pub(crate) const ANSWER_TIME: Duration = Duration::from_secs(10);
const DOUBLINGS_MAX: u32 = 6;

#[derive(Debug)]
pub(crate) struct Watchdog {
    limit: Duration,
    /// Each doubles the limit. A statement that only waits for a lock keeps its backend after it is given up, so a
    /// fixed limit would fill the server with those.
    silences: AtomicU32,
}

impl Default for Watchdog {
    fn default() -> Self {
        Self::after(ANSWER_TIME)
    }
}

impl Watchdog {
    pub fn after(limit: Duration) -> Self {
        Self { limit, silences: AtomicU32::new(0) }
    }

    pub async fn run<T>(
        &self,
        db: &PgPool,
        statements: impl AsyncFnOnce(&mut PgConnection) -> Result<T, Error>,
    ) -> Result<T, Error> {
        self.run_on(db, pool::acquire(db).await?, statements).await
    }

    pub async fn run_on<T>(
        &self,
        db: &PgPool,
        mut connection: PoolConnection<Postgres>,
        statements: impl AsyncFnOnce(&mut PgConnection) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let silences = self.silences.load(Ordering::Relaxed).min(DOUBLINGS_MAX);
        let answer = within(self.limit * (1 << silences), statements(&mut connection)).await;
        self.silences.store(if answer.is_ok() { 0 } else { silences + 1 }, Ordering::Relaxed);
        let error = match answer {
            Ok(Err(Error::Database(error))) if is_read_only(&error) => error,
            Ok(answer) => return answer,
            Err(_) => silence(),
        };
        drop(connection.detach());
        pool::close_idle(db);
        Err(error.into())
    }
}

/// A timeout that blames no server for a handler that has blocked this thread: however long, that uses up one slice.
pub(crate) async fn within<T>(limit: Duration, answer: impl Future<Output = T>) -> Result<T, Elapsed> {
    const SLICES: u32 = 10;
    let mut answer = pin!(answer);
    for _ in 1..SLICES {
        if let Ok(answer) = timeout(limit / SLICES, &mut answer).await {
            return Ok(answer);
        }
    }
    timeout(limit / SLICES, answer).await
}

pub(crate) fn silence() -> sqlx::Error {
    std::io::Error::new(ErrorKind::TimedOut, "the server did not answer").into()
}
