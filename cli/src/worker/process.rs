//! One child process of the worker: starts it, exchanges messages with it, and ends it.
//!
//! The child leads a process group, so that whatever its handlers start is killed with it.

use std::io::{self, IoSlice, PipeReader, PipeWriter};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::process::ExitStatusExt;
use std::time::Duration;

use rustix::io::{FdFlags, fcntl_setfd};
use rustix::net::{SendAncillaryBuffer, SendAncillaryMessage, SendFlags, sendmsg};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::net::UnixStream;
use tokio::process::Command;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::Options;
use super::exit::Exit;
use super::options::LogFormat;
use super::protocol::{Message, Start};

/// How long a process that is told to end gets before it is killed. It needs that time to run Python's `finally` blocks, and to
/// send what libraries such as Sentry have buffered.
pub(super) const STOP_TIME: Duration = Duration::from_secs(3);
/// After a process's socket has closed, how long to wait for its exit; and after its exit, how long to wait
/// for its last messages.
const EXIT_TIME: Duration = Duration::from_millis(500);

pub(super) struct Process {
    exit: Exit,
    id: Pid,
    socket: Lines<BufReader<UnixStream>>,
    /// The writing end of a pipe that the child watches. When this is dropped or the worker dies, the child
    /// kills its own process group.
    _lifeline: PipeWriter,
}

impl Process {
    /// Starts a Python process. With `--preload` it runs no jobs itself, and instead forks the processes that do.
    pub async fn start(options: &Options, shutdown: &PipeReader) -> io::Result<Self> {
        let ((ours, theirs), (lifeline, held)) = (socket_pair()?, io::pipe()?);
        // Clear close-on-exec, so that the child inherits both pipes.
        for inherited in [&lifeline, shutdown] {
            fcntl_setfd(inherited, FdFlags::empty())?;
        }
        let child = Command::from(options.pipeline.child()).stdin(theirs).process_group(0).spawn()?;
        let start = Start {
            protocol: tailcar::foreign::PROTOCOL,
            lifeline: lifeline.as_raw_fd(),
            shutdown: shutdown.as_raw_fd(),
            lease: options.lease,
            threads: options.threads,
            preload: options.preload,
            limits_memory: options.max_megabytes.is_some(),
            logs_json: options.log_format == LogFormat::Json,
        };
        drop(lifeline);
        let mut process = Self::new(child.id().unwrap_or_default(), Exit::Spawned(child), ours, held)?;
        process.write(&serde_json::to_string(&start)?).await?;
        Ok(process)
    }

    /// Asks this process to fork, and returns the new process. It must be the fork server, which `--preload` starts. If the
    /// future is cancelled, the `lifeline` pipe closes, and the new process notices that and kills itself.
    pub async fn fork(&mut self) -> io::Result<Self> {
        let ((ours, theirs), (lifeline, held)) = (socket_pair()?, io::pipe()?);
        let (mut status, their_status) = socket_pair()?;
        self.send_descriptors(&[theirs, lifeline.into(), their_status])?;
        Self::new(status.read_u32().await?, Exit::Forked(status), ours, held)
    }

    fn new(id: u32, exit: Exit, socket: UnixStream, lifeline: PipeWriter) -> io::Result<Self> {
        let id = Pid::from_raw(id.cast_signed()).ok_or(io::ErrorKind::NotFound)?;
        Ok(Self { exit, id, socket: BufReader::new(socket).lines(), _lifeline: lifeline })
    }

    /// Sends a fork request with its three file descriptors. `sendmsg` need not wait for room in the socket's buffer, since the
    /// forking process has read all earlier requests.
    fn send_descriptors(&mut self, descriptors: &[OwnedFd; 3]) -> io::Result<()> {
        let descriptors = descriptors.each_ref().map(AsFd::as_fd);
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(3))];
        let mut control = SendAncillaryBuffer::new(&mut space);
        control.push(SendAncillaryMessage::ScmRights(&descriptors));
        sendmsg(self.socket.get_ref().get_ref(), &[IoSlice::new(b"\n")], &mut control, SendFlags::empty())?;
        Ok(())
    }

    pub async fn write(&mut self, line: &str) -> io::Result<()> {
        self.socket.get_mut().write_all(format!("{line}\n").as_bytes()).await
    }

    /// Returns the process's next message, or else an error that says how the process has ended. This is
    /// cancel safe.
    pub async fn receive(&mut self) -> Result<Message, String> {
        // Watch for the exit as well as for the end of the socket, since a process that a handler has forked
        // may keep the socket open.
        let exited = async {
            self.exit.wait(self.id).await;
            sleep(EXIT_TIME).await;
        };
        let line = tokio::select! {
            biased;
            line = self.socket.next_line() => line.ok().flatten(),
            () = exited => None,
        };
        if let Some(line) = line {
            return Message::parse(&line).map_err(|error| format!("violated the protocol: {error}"));
        }
        Err(match timeout(EXIT_TIME, self.exit.wait(self.id)).await {
            Ok(Some(status)) if status.signal() == Some(Signal::KILL.as_raw()) => {
                format!("ended with {status}, possibly because it ran out of memory")
            }
            Ok(Some(status)) => format!("ended with {status}"),
            Ok(None) => "ended".to_owned(),
            Err(_) => "closed its connection to the worker".to_owned(),
        })
    }

    /// Sends SIGINT. A process that runs one job at a time then stops its running handler.
    pub fn interrupt(&self) {
        if !matches!(self.exit, Exit::Ended(_)) {
            let _ = kill_process(self.id, Signal::INT);
        }
    }

    /// Ends the process. It first gets `STOP_TIME` to exit by itself, since libraries such as Sentry send what they have
    /// buffered only at a normal exit.
    pub async fn end(self) {
        self.end_by(Instant::now() + STOP_TIME).await;
    }

    /// Closes the process's input, waits until `deadline` for it to exit, and then kills its whole process
    /// group.
    pub async fn end_by(mut self, deadline: Instant) {
        drop(self.socket.get_mut().shutdown().await);
        drop(timeout_at(deadline, self.exit.wait(self.id)).await);
        let _ = kill_process_group(self.id, Signal::KILL);
        drop(timeout(EXIT_TIME, self.exit.wait(self.id)).await);
    }
}

/// Creates a pair of connected sockets, and returns the worker's end and the child's.
fn socket_pair() -> io::Result<(UnixStream, OwnedFd)> {
    let (ours, theirs) = std::os::unix::net::UnixStream::pair()?;
    ours.set_nonblocking(true)?;
    Ok((UnixStream::from_std(ours)?, theirs.into()))
}
