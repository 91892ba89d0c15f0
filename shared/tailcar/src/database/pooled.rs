//! A connection from a pool, whose return to that pool has a timeout.
//!
//! sqlx pings a connection that is given back, in a task of its own and without a timeout. If the network has gone silent, that task
//! keeps the connection's permit for ever, and the pool has one connection fewer. No option of the pool prevents that, so Tailcar
//! takes its connections through [`pool::acquire`](super::pool::acquire), and does not use the pool itself as an executor.

use std::ops::{Deref, DerefMut};
use std::time::Duration;

use sqlx::pool::PoolConnection;
use sqlx::{PgConnection, Postgres};

use super::watchdog::within;

/// How long the ping and the pool's `after_release` hook may take, before the connection is closed instead. It is shorter than any of
/// Tailcar's pools lets a caller wait, so that the caller still gets a new connection.
const RETURN_TIME: Duration = Duration::from_secs(3);
const PRESENT: &str = "only `close` and `drop` take the connection";

pub(crate) struct Pooled(Option<PoolConnection<Postgres>>);

impl Pooled {
    pub(super) fn new(connection: PoolConnection<Postgres>) -> Self {
        Self(Some(connection))
    }

    /// Closes the connection without telling the server, which may be busy or gone.
    pub fn close(mut self) {
        drop(self.0.take().map(PoolConnection::detach));
    }
}

impl Drop for Pooled {
    fn drop(&mut self) {
        if let Some(mut connection) = self.0.take() {
            // This is the future that sqlx would spawn. Dropping it closes the socket and frees the permit.
            tokio::spawn(within(RETURN_TIME, connection.return_to_pool()));
        }
    }
}

impl Deref for Pooled {
    type Target = PgConnection;

    fn deref(&self) -> &PgConnection {
        self.0.as_ref().expect(PRESENT)
    }
}

impl DerefMut for Pooled {
    fn deref_mut(&mut self) -> &mut PgConnection {
        self.0.as_mut().expect(PRESENT)
    }
}
