//! The worker's side of one thread of a child process: waits for a job from the pool, gives it to the thread, and stops it if
//! need be.
//!
//! A process that runs one job at a time counts as having one thread. Two rules hold for every process:
//!
//! - A job's outcome is reported only when its handler has ended, or its process has. Until then the worker keeps the claim,
//!   so neither a retry nor the next job of its group can overtake it.
//! - A process with a handler that may still be running takes no more jobs, and is killed once its other jobs have ended.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use tailcar::Failure;
use tailcar::foreign::{Assignment, ProcessError};
use tokio::sync::{Mutex, mpsc};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tracing::{info, warn};

use super::Options;
use super::pool::{Dispatch, JobResult, Kind, Pool};
use super::process::STOP_TIME;
use super::protocol::{Answer, Instruction, Stop, ToThread};
use super::shared_process::{Inbox, KeepAlive, Phase, SharedProcess, UNEXPECTED_ANSWER};

/// How long the user's hook, a context manager around each attempt, may take to exit after its job has ended. If it takes
/// longer, the process is replaced.
const HOOK_MAX: Duration = Duration::from_secs(30);
/// With `--threads`, extra processes are started for jobs that need a process to themselves. Such a process exits after this
/// long without a job.
const IDLE_MAX: Duration = Duration::from_mins(5);
const PING_INTERVAL: Duration = Duration::from_secs(1);
/// A threaded process that takes longer than this to acknowledge a request to stop counts as blocked.
const RESPONSE_TIME: Duration = Duration::from_secs(1);
const SHUT_DOWN: &str = "it was stopped, because its worker shut down";
const BLOCKED: &str = "a job has blocked its process's interpreter or event loop";

pub(super) struct Thread {
    address: Address,
    answers: mpsc::UnboundedReceiver<Answer>,
    /// Keeps the process running. It is `None` once this thread no longer needs the process.
    keep_alive: Option<KeepAlive>,
    pool: Arc<Pool>,
    options: Arc<Options>,
}

/// Identifies one thread of one process, and sends messages to it.
#[derive(Clone)]
pub(super) struct Address {
    pub process: Arc<SharedProcess>,
    pub kind: Kind,
    pub number: usize,
}

impl Thread {
    pub fn new(
        address: Address,
        (answers, keep_alive): Inbox,
        pool: Arc<Pool>,
        options: Arc<Options>,
    ) -> Self {
        Self { address, answers, keep_alive: Some(keep_alive), pool, options }
    }

    /// Runs jobs on this thread until its process is retired, which means that it takes no more jobs.
    ///
    /// It first locks `turn`. The thread with the same number in the process that is being replaced holds that lock until its
    /// last job has ended. So the old and the new process together never run more than `--threads` jobs.
    pub async fn serve(mut self, turn: Arc<Mutex<()>>) {
        let process = Arc::clone(&self.address.process);
        let _turn = tokio::select! {
            biased;
            () = process.until(Phase::Retired) => return,
            turn = turn.lock() => turn,
        };
        let jobs_max = self.options.max_jobs.unwrap_or(u64::MAX);
        while process.phase() == Phase::Open {
            let Some(mut dispatch) = self.next_job().await else { return };
            // Other threads may have been given their jobs at the same moment, and still run them.
            if process.count_job() == jobs_max && process.advance(Phase::Retired) {
                info!(jobs = jobs_max, "a process is replaced after its running jobs");
            }
            let Some(outcome) = self.run(&mut dispatch).await else {
                process.advance(Phase::Retired);
                return;
            };
            drop(dispatch.reply.send(outcome));
            if self.keep_alive.is_some() {
                self.until_ready().await;
            }
        }
    }

    async fn next_job(&mut self) -> Option<Dispatch> {
        let Address { process, kind, number } = &self.address;
        let mut offer = self.pool.offer(*kind, *number);
        tokio::select! {
            biased;
            dispatch = self.pool.unless_over(&mut offer.dispatch) => dispatch?.ok(),
            () = process.until(Phase::Retired) => None,
            () = sleep(IDLE_MAX), if *kind != self.pool.main_kind => None,
        }
    }

    /// Waits until the thread reports that it is ready for another job. It does so once the user's hook, a context manager
    /// around each attempt, has exited. If that takes too long, or the process has used too much memory, the process gets no
    /// more jobs and is replaced.
    async fn until_ready(&mut self) {
        let process = &self.address.process;
        match self.pool.unless_over(timeout(HOOK_MAX, self.answers.recv())).await {
            Some(Ok(Some(Answer::Ready { megabytes }))) => {
                if self.options.max_megabytes.is_some_and(|max| megabytes > max)
                    && process.advance(Phase::Retired)
                {
                    info!(jobs = process.jobs(), megabytes, "a process is replaced after its running jobs");
                }
                return;
            }
            Some(Ok(Some(_))) => warn!("after its job, a process {UNEXPECTED_ANSWER}"),
            Some(Err(_)) => warn!("after its job, a process was not ready within {HOOK_MAX:?}"),
            Some(Ok(None)) | None => {}
        }
        process.advance(Phase::Retired);
    }

    /// Runs one job, and stops it at its timeout, at a cancellation, or when the grace period of the worker's shutdown ends.
    /// Returns `None` if the handler has not begun.
    async fn run(&mut self, dispatch: &mut Dispatch) -> Option<JobResult> {
        let limit = dispatch.timeout.unwrap_or(Duration::MAX);
        let answer = async {
            if self.address.start(&dispatch.job).await { Some(self.answers.recv().await) } else { None }
        };
        let stop = tokio::select! {
            biased;
            answer = answer => return self.outcome(answer?).await,
            () = sleep(limit) => Stop::Timeout,
            _ = self.pool.unless_over(dispatch.reply.closed()) => Stop::Interrupt,
            () = self.address.until_blocked(self.options.lease()) => {
                self.keep_alive = None;
                let Some(answer) = self.answers.recv().await else { return Some(Err(self.stalled())) };
                return self.outcome(Some(answer)).await;
            }
        };

        let (answer, has_responded) = self.stop(stop).await;
        let outcome = match answer {
            None if self.address.process.fault().is_none() => Err(self.crashed(&format!(
                "its process was killed, since it did not stop at its type's timeout of {limit:?}"
            ))),
            answer => self.outcome(answer).await?,
        };
        Some(match (outcome, stop) {
            // The job was interrupted because it was cancelled, or because the worker shuts down. After a cancellation nobody
            // reads this outcome. So always report a shutdown, which does not count as one of the job's attempts.
            (Err(Failure::Transient(_)), Stop::Interrupt) => {
                Err(ProcessError::Blocked(SHUT_DOWN.to_owned()).into())
            }
            // The process did not respond to the request to stop, so another of its jobs may have blocked it. This timeout
            // therefore does not count as an attempt. The job's next attempt gets a process to itself, and if it times out
            // there too, that counts.
            (Err(Failure::Transient(_)), Stop::Timeout) if !has_responded => Err(self.stalled()),
            (outcome, _) => outcome,
        })
    }

    /// Tells the job to stop, and waits for its end. Returns two values: the job's response, or `None` if its process ends
    /// first, and whether the process has acknowledged the request within [`RESPONSE_TIME`].
    async fn stop(&mut self, stop: Stop) -> (Option<Answer>, bool) {
        let (Address { process, kind, number }, deadline) =
            (self.address.clone(), Instant::now() + STOP_TIME);
        let pong = process.pong(number);
        match (kind, stop) {
            (Kind::Threaded, _) => self.address.tell(Instruction::Stop(stop)),
            // A process that runs one job at a time raises the timeout in its handler by itself. The worker only has to kill it
            // if it has not ended by the deadline.
            (Kind::Solo, Stop::Timeout) => process.kill_by(deadline),
            (Kind::Solo, Stop::Interrupt) => {
                process.interrupt();
                process.kill_by(deadline);
            }
        }
        let has_responded = kind == Kind::Solo || timeout(RESPONSE_TIME, pong).await.is_ok();
        if let Ok(answer) = timeout_at(deadline, self.answers.recv()).await {
            if kind == Kind::Solo {
                self.end_process().await;
            }
            return (answer, has_responded);
        }
        process.kill_by(deadline);
        if process.advance(Phase::Stuck) && kind == Kind::Threaded && !self.pool.is_over() {
            warn!(
                "a job has not stopped, so its process is replaced, and is killed once its other jobs have ended"
            );
        }
        self.keep_alive = None;
        (self.answers.recv().await, has_responded)
    }

    /// Converts the process's response into the job's outcome. It also ends the process if that has refused the job, has broken
    /// the protocol, or has had its handler interrupted.
    ///
    /// `answer` is `None` if the process has ended without a response. The result is `None` if the handler
    /// has not begun.
    async fn outcome(&mut self, answer: Option<Answer>) -> Option<JobResult> {
        let outcome = match answer {
            Some(Answer::Done {}) => return Some(Ok(())),
            Some(Answer::Failed(failed)) if !failed.was_stopped => return Some(Err(failed.into())),
            Some(Answer::Failed(failed)) => Some(Err(failed.into())),
            Some(Answer::Refused(refusal)) => {
                refusal.report();
                warn!(error = refusal.error, "a process cannot begin its job");
                None
            }
            Some(Answer::Ready { .. } | Answer::Pong {}) | None => {
                let fault = self.address.process.fault().unwrap_or(UNEXPECTED_ANSWER);
                Some(Err(self.crashed(&format!("its process {fault}"))))
            }
        };
        self.end_process().await;
        outcome
    }

    /// Gives the process no more jobs, and returns when it has ended. The caller has to wait for that, since threads and
    /// programs that the handler has started may run until then.
    async fn end_process(&mut self) {
        self.address.process.advance(Phase::Retired);
        self.keep_alive = None;
        while self.answers.recv().await.is_some() {}
    }

    fn crashed(&self, why: &str) -> Failure {
        ProcessError::Crashed(self.pool.with_consequence(why)).into()
    }

    fn stalled(&self) -> Failure {
        ProcessError::Stalled(self.pool.with_consequence(BLOCKED)).into()
    }
}

impl Address {
    /// Sends the job to the process, and returns whether it could be written.
    async fn start(&self, job: &Assignment) -> bool {
        match self.kind {
            Kind::Solo => self.process.send(job).await,
            Kind::Threaded => {
                self.process.send(&ToThread { thread: self.number, instruction: Instruction::Run(job) }).await
            }
        }
    }

    fn tell(&self, instruction: Instruction) {
        drop(self.process.send(&ToThread { thread: self.number, instruction }));
    }

    /// Completes when another job of the same process has ignored a request to stop, and this thread has then not responded to
    /// a ping for `patience`. The other job may hold Python's interpreter lock or block the event loop, so that this thread's
    /// job would never end.
    async fn until_blocked(&self, patience: Duration) {
        if self.kind == Kind::Solo {
            return pending().await;
        }
        self.process.until(Phase::Stuck).await;
        loop {
            let pong = self.process.pong(self.number);
            self.tell(Instruction::Ping {});
            if timeout(patience, pong).await.is_err() {
                return;
            }
            sleep(PING_INTERVAL).await;
        }
    }
}
