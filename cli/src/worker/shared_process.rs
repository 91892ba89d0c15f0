//! Shares one process among the tasks that drive [its threads](super::thread).
//!
//! One task owns the process. It writes the threads' messages to it, and passes each response on to the thread that it is for.
//! It ends the process when that fails, or when [its state](super::state) says so.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::process::{Process, STOP_TIME};
use super::protocol::{Answer, Message};
use super::state::{Activity, Retirement, State, Summary};

enum Request {
    /// Writes a line to the process. The oneshot channel gets a value once the line is written, and is closed if writing fails.
    Write(String, oneshot::Sender<()>),
    Interrupt,
}

/// How a process has failed.
pub(super) struct Fault {
    /// This is worded to continue a sentence that begins with "a process".
    pub text: String,
    /// How many jobs the process was running.
    pub jobs: usize,
}

pub(super) struct SharedProcess {
    requests: mpsc::UnboundedSender<Request>,
    pongs: Vec<Notify>,
    state: watch::Sender<State>,
    /// Wakes the process's slot whenever the summary of `state` changes.
    slot: Arc<Notify>,
    fault: OnceLock<Fault>,
    kill_at: OnceLock<Instant>,
    jobs: AtomicU64,
}

/// The responses of one thread. The channel closes only after the process and all programs that it started have ended.
pub(super) type Inbox = mpsc::UnboundedReceiver<Answer>;

impl SharedProcess {
    /// Shares `process` among the tasks that drive its threads. Returns their common handle, an inbox for each thread, and a
    /// future that owns the process and completes when the process has ended.
    pub fn new(
        mut process: Process,
        threads: usize,
        slot: Arc<Notify>,
    ) -> (Arc<Self>, Vec<Inbox>, impl Future<Output = ()>) {
        let (requests, unwritten) = mpsc::unbounded_channel();
        let (senders, inboxes): (Vec<_>, _) = (0..threads).map(|_| mpsc::unbounded_channel()).unzip();
        let shared = Arc::new(Self {
            requests,
            pongs: (0..threads).map(|_| Notify::new()).collect(),
            state: watch::Sender::new(State::new(threads)),
            slot,
            fault: OnceLock::new(),
            kill_at: OnceLock::new(),
            jobs: AtomicU64::default(),
        });
        (Arc::clone(&shared), inboxes, async move {
            tokio::select! {
                biased;
                () = shared.until(|now| now.is_ending) => {}
                text = shared.relay(&mut process, unwritten, &senders) => {
                    warn!("a process {text}");
                    let jobs = shared.state().jobs();
                    shared.fault.get_or_init(|| Fault { text, jobs });
                }
            }
            shared.retire(Retirement::Other);
            // A stuck job has had its time to stop already.
            let time = if shared.summary().has_stuck_job { Duration::ZERO } else { STOP_TIME };
            process.end_by(*shared.kill_at.get_or_init(|| Instant::now() + time)).await;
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

    pub fn state(&self) -> watch::Ref<'_, State> {
        self.state.borrow()
    }

    pub fn summary(&self) -> Summary {
        self.state().summary
    }

    /// Changes the process's state, and returns whether its summary has changed.
    pub fn update(&self, change: impl FnOnce(&mut State)) -> bool {
        let has_changed = self.state.send_if_modified(|state| {
            change(state);
            state.summarise()
        });
        if has_changed {
            self.slot.notify_one();
        }
        has_changed
    }

    /// Gives the process no more jobs, and has it exit after those that it runs. Returns `false` if that was decided before.
    pub fn retire(&self, why: Retirement) -> bool {
        self.update(|state| state.retirement = state.retirement.or(Some(why)))
    }

    pub async fn until(&self, condition: impl Fn(Summary) -> bool) {
        drop(self.state.subscribe().wait_for(|state| condition(state.summary)).await);
    }

    /// Completes when the process has run no job for `time`.
    pub async fn until_idle_for(&self, time: Duration) {
        let mut left = time;
        while !left.is_zero() {
            sleep(left).await;
            let state = self.state();
            left = if state.has(Activity::Running) {
                time
            } else {
                time.saturating_sub(state.last_job_at.elapsed())
            };
        }
    }

    /// Retires a process that runs one job at a time, and has it killed at `deadline` unless it has exited.
    pub fn kill_by(&self, deadline: Instant) {
        self.kill_at.get_or_init(|| deadline);
        self.retire(Retirement::Other);
    }

    pub fn fault(&self) -> Option<&Fault> {
        self.fault.get()
    }

    /// Counts a job that the process is given, and returns how many there have been.
    pub fn count_job(&self) -> u64 {
        self.jobs.fetch_add(1, Ordering::Relaxed) + 1
    }

    pub fn jobs(&self) -> u64 {
        self.jobs.load(Ordering::Relaxed)
    }
}

pub(super) const UNEXPECTED_ANSWER: &str = "violated the protocol: unexpected response";

/// Describes what a process did instead of sending the expected response: it either ended, or broke the
/// protocol.
pub(super) fn fault(message: Result<Message, String>) -> String {
    message.err().unwrap_or_else(|| UNEXPECTED_ANSWER.to_owned())
}
