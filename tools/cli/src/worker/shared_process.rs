//! Shares one process among the tasks that drive [its threads](super::thread), and decides when it ends.
//!
//! One task owns the process. It writes the threads' messages to it, and passes each response on to the thread that it is for.
//! The process is ended when it fails, or when no thread holds a [`KeepAlive`] any more. A thread whose job cannot be stopped
//! drops its `KeepAlive`, so that job is killed with the process as soon as the process's other jobs have ended.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::time::Instant;
use tracing::warn;

use super::process::{Process, STOP_TIME};
use super::protocol::{Answer, Message};

/// Whether a process still takes jobs. A process only ever moves on to a later phase.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    #[default]
    Open,
    /// The process takes no more jobs.
    Retired,
    /// The process takes no more jobs, and one of its jobs has not stopped although it was told to.
    Stuck,
}

enum Request {
    /// Writes a line to the process. The oneshot channel gets a value once the line is written, and is closed if writing fails.
    Write(String, oneshot::Sender<()>),
    Interrupt,
}

/// A process that has not failed is kept running for as long as one of these exists.
pub(super) type KeepAlive = watch::Receiver<()>;

pub(super) struct SharedProcess {
    requests: mpsc::UnboundedSender<Request>,
    pongs: Vec<Notify>,
    phase: watch::Sender<Phase>,
    /// How the process has failed, if it has, worded to continue a sentence that begins with "a process".
    fault: OnceLock<String>,
    /// When the process is killed if it has not exited. This is late enough for every job that was told to stop to clean up.
    kill_at: Mutex<Option<Instant>>,
    jobs: AtomicU64,
}

/// What the task that drives one thread of a process gets: a channel with that thread's responses, and a guard that keeps the
/// process running. The channel closes only after the process and all programs that it started have ended.
pub(super) type Inbox = (mpsc::UnboundedReceiver<Answer>, KeepAlive);

impl SharedProcess {
    /// Shares `process` among the tasks that drive its threads. Returns their common handle, an inbox for each thread, and a
    /// future that owns the process and completes when the process has ended.
    pub fn new(mut process: Process, threads: usize) -> (Arc<Self>, Vec<Inbox>, impl Future<Output = ()>) {
        let ((requests, unwritten), alive) = (mpsc::unbounded_channel(), watch::Sender::new(()));
        let inbox = |(sender, answers)| (sender, (answers, alive.subscribe()));
        let (senders, inboxes): (Vec<_>, _) = (0..threads).map(|_| inbox(mpsc::unbounded_channel())).unzip();
        let shared = Arc::new(Self {
            requests,
            pongs: (0..threads).map(|_| Notify::new()).collect(),
            phase: watch::Sender::default(),
            fault: OnceLock::new(),
            kill_at: Mutex::default(),
            jobs: AtomicU64::default(),
        });
        (Arc::clone(&shared), inboxes, async move {
            tokio::select! {
                biased;
                () = alive.closed() => {}
                fault = shared.relay(&mut process, unwritten, &senders) => {
                    warn!("a process {fault}");
                    shared.fault.get_or_init(|| fault);
                }
            }
            shared.advance(Phase::Retired);
            let kill_at = *shared.kill_at.lock().unwrap_or_else(PoisonError::into_inner);
            process.end_by(kill_at.unwrap_or_else(|| Instant::now() + STOP_TIME)).await;
        })
    }

    /// Passes messages between the threads and the process until the process fails, and returns how it has
    /// failed.
    async fn relay(
        &self,
        process: &mut Process,
        mut requests: mpsc::UnboundedReceiver<Request>,
        threads: &[mpsc::UnboundedSender<Answer>],
    ) -> String {
        loop {
            tokio::select! {
                biased;
                message = process.receive() => match message {
                    Ok(Message { thread, .. }) if thread >= threads.len() => return fault(message),
                    Ok(Message { thread, answer: Answer::Pong {} }) => self.pongs[thread].notify_waiters(),
                    Ok(Message { thread, answer }) => drop(threads[thread].send(answer)),
                    Err(fault) => return fault,
                },
                Some(request) = requests.recv() => match request {
                    Request::Interrupt => process.interrupt(),
                    Request::Write(line, written) => {
                        if process.write(&line).await.is_ok() {
                            let _ = written.send(());
                        }
                    }
                },
            }
        }
    }

    /// Queues `message` for the child process at once, even if the returned future is dropped. The future says whether the
    /// message was written to the process.
    pub fn send<M: serde::Serialize>(&self, message: &M) -> impl Future<Output = bool> + use<M> {
        let (sender, written) = oneshot::channel();
        if let Ok(line) = serde_json::to_string(message) {
            drop(self.requests.send(Request::Write(line, sender)));
        }
        async { written.await.is_ok() }
    }

    pub fn interrupt(&self) {
        drop(self.requests.send(Request::Interrupt));
    }

    /// Returns a future that completes when `thread` next sends `pong`, its response to a `ping` or `stop` message.
    pub fn pong(&self, thread: usize) -> impl Future<Output = ()> {
        self.pongs[thread].notified()
    }

    pub fn phase(&self) -> Phase {
        *self.phase.borrow()
    }

    /// Moves the process on to `phase`, unless it is in that phase or a later one already. Returns whether the phase has
    /// changed.
    pub fn advance(&self, phase: Phase) -> bool {
        self.phase.send_if_modified(|now| std::mem::replace(now, phase.max(*now)) < phase)
    }

    pub async fn until(&self, phase: Phase) {
        drop(self.phase.subscribe().wait_for(|now| *now >= phase).await);
    }

    /// Gives the process no more jobs, and has it killed at `deadline`, or later if one of its threads still runs a job. If
    /// this is called with several deadlines, the latest counts.
    pub fn kill_by(&self, deadline: Instant) {
        let mut kill_at = self.kill_at.lock().unwrap_or_else(PoisonError::into_inner);
        *kill_at = kill_at.max(Some(deadline));
        self.advance(Phase::Retired);
    }

    pub fn fault(&self) -> Option<&str> {
        self.fault.get().map(String::as_str)
    }

    /// Counts a job that the process is given, and returns how many there have been.
    pub fn count_job(&self) -> u64 {
        self.jobs.fetch_add(1, Ordering::Relaxed) + 1
    }

    pub fn jobs(&self) -> u64 {
        self.jobs.load(Ordering::Relaxed)
    }
}

pub(super) const UNEXPECTED_ANSWER: &str = "broke the protocol: its answer was unexpected";

/// Describes what a process did instead of sending the expected response: it either ended, or broke the
/// protocol.
pub(super) fn fault(message: Result<Message, String>) -> String {
    message.err().unwrap_or_else(|| UNEXPECTED_ANSWER.to_owned())
}
