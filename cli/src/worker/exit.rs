//! How the worker learns that a child process has ended. The kernel reports a process that the worker has spawned. With
//! `--preload`, the processes are forked by a helper process, the fork server, which reports their ends.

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
    /// The process has outlived its parent, the fork server. Nobody reports its end, so the worker has to poll for that.
    Orphaned,
    Ended(Option<ExitStatus>),
}

impl Exit {
    /// Waits for the process to end, and returns its exit status. The status is `None` if it is unknown, as when the process
    /// was forked and its parent has died before it. This is cancel safe.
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
                        // If the worker is PID 1 of a container, it has become the orphan's parent and must reap it. Otherwise
                        // the zombie would keep this loop going for ever.
                        let _ = waitpid(Some(id), WaitOptions::NOHANG);
                        sleep(ORPHAN_POLL_INTERVAL).await;
                    }
                    Self::Ended(None)
                }
            };
        }
    }
}
