//! One child. It leads a process group, so that whatever its handlers start ends with it.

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
use super::protocol::{Message, Start, VERSION};

/// What a process that is to end gets for its `finally` blocks and its last reports, before it is killed.
pub(super) const STOP_TIME: Duration = Duration::from_secs(3);
/// How long the end of its socket and its exit may be apart.
const EXIT_TIME: Duration = Duration::from_millis(500);

pub(super) struct Process {
    exit: Exit,
    id: Pid,
    socket: Lines<BufReader<UnixStream>>,
    _lifeline: PipeWriter,
}

impl Process {
    /// Starts an interpreter. With `--preload` that becomes the fork server.
    pub async fn start(options: &Options, shutdown: &PipeReader) -> io::Result<Self> {
        let ((ours, theirs), (lifeline, held)) = (socket_pair()?, io::pipe()?);
        for inherited in [&lifeline, shutdown] {
            fcntl_setfd(inherited, FdFlags::empty())?;
        }
        let child = Command::from(options.pipeline.child()).stdin(theirs).process_group(0).spawn()?;
        let start = Start {
            protocol: VERSION,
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

    /// Has this fork server fork. If that is cancelled, the new process ends with its lifeline.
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

    /// Never has to wait, since the fork server has read all earlier requests.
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

    /// Its next message, or how it has ended. Cancelling this loses neither.
    pub async fn receive(&mut self) -> Result<Message, String> {
        // A process that it has forked may keep the socket open.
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
            return serde_json::from_str(&line).map_err(|error| format!("broke the protocol: {error}"));
        }
        Err(match timeout(EXIT_TIME, self.exit.wait(self.id)).await {
            Ok(Some(status)) if status.signal() == Some(Signal::KILL.as_raw()) => {
                format!("ended with {status}, perhaps because memory ran out")
            }
            Ok(Some(status)) => format!("ended with {status}"),
            Ok(None) => "ended".to_owned(),
            Err(_) => "closed its connection to the worker".to_owned(),
        })
    }

    /// Has it stop its handler.
    pub fn interrupt(&self) {
        if !matches!(self.exit, Exit::Ended(_)) {
            let _ = kill_process(self.id, Signal::INT);
        }
    }

    /// Lets it exit by itself if it can, since that is when libraries send what they have buffered.
    pub async fn end(self) {
        self.end_by(Instant::now() + STOP_TIME).await;
    }

    /// The same, but kills it at `deadline`.
    pub async fn end_by(mut self, deadline: Instant) {
        drop(self.socket.get_mut().shutdown().await);
        drop(timeout_at(deadline, self.exit.wait(self.id)).await);
        let _ = kill_process_group(self.id, Signal::KILL);
        drop(timeout(EXIT_TIME, self.exit.wait(self.id)).await);
    }
}

/// Returns the worker's end and the child's.
fn socket_pair() -> io::Result<(UnixStream, OwnedFd)> {
    let (ours, theirs) = std::os::unix::net::UnixStream::pair()?;
    ours.set_nonblocking(true)?;
    Ok((UnixStream::from_std(ours)?, theirs.into()))
}
