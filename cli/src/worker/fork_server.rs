//! With `--preload`, keeps the *fork server* running. That is a Python process which has imported the pipeline, and forks the
//! processes that run the jobs.
//!
//! Each forked process has its own socket, process group and *lifeline*, the pipe through which it notices that the worker has
//! died. So none of them depends on the fork server, and replacing the fork server disturbs no job.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::Options;
use super::pool::Pool;
use super::process::Process;
use super::shared_process::fault;
use super::slot::{self, RESTART};

/// A fork takes milliseconds, so a fork server that needs this long is taken to hang, and is replaced.
const FORK_MAX: Duration = Duration::from_secs(10);

type Requests = mpsc::UnboundedReceiver<oneshot::Sender<Process>>;

#[derive(Clone)]
pub(super) struct ForkServer(mpsc::UnboundedSender<oneshot::Sender<Process>>);

impl ForkServer {
    /// Returns a handle, and the future that keeps a fork server running. The future runs until the last
    /// clone of the handle is dropped, so that the server can report the end of every process that it has
    /// forked.
    pub fn new(pool: Arc<Pool>, options: Arc<Options>) -> (Self, impl Future<Output = ()>) {
        let (sender, requests) = mpsc::unbounded_channel();
        (Self(sender), keep_running(requests, pool, options))
    }

    /// Returns a newly forked process, or `None` if the fork has failed. If no fork server is running, this waits until one has
    /// started.
    pub async fn fork(&self) -> Option<Process> {
        let (reply, forked) = oneshot::channel();
        self.0.send(reply).ok()?;
        forked.await.ok()
    }
}

async fn keep_running(mut requests: Requests, pool: Arc<Pool>, options: Arc<Options>) {
    let mut failures = 0;
    while !pool.is_over() {
        let outdated = pool.until_outdated(pool.current_settings());
        if let Some(mut server) = slot::start(pool.main_kind, &pool, &options, None).await {
            if let Err(fault) = serve(&mut server, &mut requests, &pool, outdated).await {
                warn!("the fork server {fault}; replacing it");
            }
            server.end().await;
            failures = 0;
        }
        failures += 1;
        pool.unless_over(sleep(RESTART.delay(failures, 1.0))).await;
    }
}

async fn serve(
    server: &mut Process,
    requests: &mut Requests,
    pool: &Pool,
    outdated: impl Future<Output = ()>,
) -> Result<(), String> {
    let mut outdated = pin!(outdated);
    loop {
        let request = tokio::select! {
            biased;
            answer = server.receive() => return Err(fault(answer)),
            () = &mut outdated => return Ok(()),
            request = requests.recv() => request,
        };
        let Some(reply) = request else { return Ok(()) };
        if let Some(forked) = pool.unless_over(timeout(FORK_MAX, server.fork())).await {
            let forked = forked.map_err(|_| format!("did not fork within {FORK_MAX:?}"))?;
            drop(reply.send(forked.map_err(|error| format!("failed to fork: {error}"))?));
        }
    }
}
