//! How the worker learns that a process has ended: from the kernel, or from the fork server that is its parent.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::Duration;

use rustix::process::{Pid, WaitOptions, test_kill_process, waitpid};
use tokio::io::AsyncReadExt;
use tokio::net::UnixStream;
use tokio::process::Child;
use tokio::time::sleep;

const ORPHAN_POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) enum Exit {
    Spawned(Child),
    /// The process was forked. The fork server, which is its parent, writes its wait status to this socket.
    Forked(UnixStream),
    /// The process has outlived its fork server, so its end can be detected only by polling.
    Orphaned,
    Ended(Option<ExitStatus>),
}

impl Exit {
    /// Waits for the process to end, and returns its status, or `None` if that was lost with the fork server.
    /// This is cancel safe.
    pub async fn wait(&mut self, id: Pid) -> Option<ExitStatus> {
        loop {
            *self = match self {
                Self::Ended(status) => return *status,
                Self::Spawned(child) => Self::Ended(child.wait().await.ok()),
                Self::Forked(socket) => {
                    let mut status = [0; 4];
                    match socket.read(&mut status).await {
                        Ok(4) => Self::Ended(Some(ExitStatus::from_raw(i32::from_be_bytes(status)))),
                        _ => Self::Orphaned,
                    }
                }
                Self::Orphaned => {
                    while test_kill_process(id).is_ok() {
                        // A worker that is its container's first process has inherited the orphan, and must reap it.
                        let _ = waitpid(Some(id), WaitOptions::NOHANG);
                        sleep(ORPHAN_POLL_INTERVAL).await;
                    }
                    Self::Ended(None)
                }
            };
        }
    }
}
