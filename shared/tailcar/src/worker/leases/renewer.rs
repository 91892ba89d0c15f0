//! The thread that renews a worker's leases and writes its heartbeat.
//!
//! The thread has a tokio runtime and a connection of its own. So leases are still renewed if a handler blocks a thread of the
//! service's runtime, or if the service takes every connection of its pool.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use sqlx::{PgConnection, PgPool};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use tracing::warn;

use crate::database::bounded_pool::BoundedPool;
use crate::database::pool::Pools;
use crate::database::watchdog::Watchdog;
use crate::process::telemetry::Chain;
use crate::worker::leases::{Heartbeat, Leases};

/// The timeout for connecting. It is also how long a statement may go unanswered before the watchdog checks whether the server
/// still has its connection.
const TRY_TIME: Duration = Duration::from_secs(4);
/// How long a stopping worker waits for its last heartbeat to be written.
const STOP_TIME: Duration = Duration::from_millis(500);

/// The handle of the thread that renews leases. The thread ends when the handle is dropped.
pub(in crate::worker) struct Renewer {
    /// Tells the thread to stop. The value sent is itself a sender, which the thread drops once it has written the last
    /// heartbeat, so that `stop` can wait for that.
    stop: oneshot::Sender<oneshot::Sender<!>>,
}

impl Renewer {
    pub fn start(pools: &Pools, leases: &Arc<Leases>, mut heartbeat: Heartbeat) -> io::Result<Self> {
        let (pools, leases) = (pools.clone(), Arc::clone(leases));
        let (stop, stopping) = oneshot::channel();
        let (report, failure) = std::sync::mpsc::channel();
        std::thread::Builder::new().name("tailcar-leases".to_owned()).spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let Ok(runtime) = runtime.map_err(|error| report.send(error)) else { return };
            drop(report);
            runtime.block_on(async {
                let own = BoundedPool::watched_by(Watchdog::new(&dedicated_pool(&pools.main), TRY_TIME));
                let stopped = tokio::select! {
                    stopped = stopping => stopped,
                    never = Box::pin(keep_renewing(&own, &pools, &leases, &mut heartbeat)) => never,
                };
                if let Ok(_is_writing) = stopped {
                    drop(own.run_within(TRY_TIME, async |db| heartbeat.write(db, &leases, true).await).await);
                }
                drop(timeout(TRY_TIME, own.db().close()).await);
            });
        })?;
        failure.recv().map_or(Ok(Self { stop }), Err)
    }

    /// Stops the thread, and waits briefly for its last heartbeat, which records that the worker has stopped cleanly.
    pub async fn stop(self) {
        let (is_writing, written) = oneshot::channel();
        drop(self.stop.send(is_writing));
        drop(timeout(STOP_TIME, written).await);
    }
}

/// Returns a separate pool of one connection, with the options of `pool`. The connection stays open while idle, since the server
/// may have reached `max_connections` by the time that a lease needs renewing.
fn dedicated_pool(pool: &PgPool) -> PgPool {
    let like_pool = pool.options().clone().min_connections(1).max_connections(1);
    like_pool.acquire_timeout(TRY_TIME).connect_lazy_with((*pool.connect_options()).clone())
}

async fn keep_renewing(own: &BoundedPool, pools: &Pools, leases: &Leases, heartbeat: &mut Heartbeat) -> ! {
    loop {
        // The login is copied in each round, since the service may have given its own pool a new password.
        own.db().set_connect_options(pools.share_login());
        let (claims, is_due) = (leases.long_running(), heartbeat.is_due(leases));
        let round = async |db: &mut PgConnection| {
            leases.renew(db, &claims).await?;
            if heartbeat.is_due(leases) { heartbeat.write(db, leases, false).await } else { Ok(()) }
        };
        if (!claims.is_empty() || is_due)
            && let Err(error) = own.run(round).await
            && !(claims.is_empty() && error.is_transient())
        {
            warn!(error = %Chain(&error), jobs = claims.len(), "failed to renew leases or send the heartbeat");
        }
        sleep(leases.interval()).await;
    }
}
