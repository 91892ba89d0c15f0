//! The worker's side of one thread of a child process: waits for a job from the pool, gives it to the thread, and stops it if
//! need be.
//!
//! A process that runs one job at a time counts as having one thread. In every process, a job's outcome is reported only when its
//! handler has ended, or its process has. Until then the worker keeps the claim, so neither a retry nor the next job of its group
//! can overtake it.

use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tailcar::foreign::Kind::{Blocked, Permanent, Transient};
use tailcar::foreign::{Assignment, Cause, Remote, Report};
use tokio::sync::{Mutex, oneshot};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tracing::{info, warn};

use super::Options;
use super::pool::{Dispatch, JobResult, Kind, Pool};
use super::process::STOP_TIME;
use super::protocol::{Answer, Done, Instruction, Refusal, Stop, Timeout, ToThread};
use super::shared_process::{Inbox, SharedProcess, UNEXPECTED_ANSWER};
use super::state::{Activity, Retirement};

/// How long a thread may take to become ready after a job, before its process is replaced. In that time the user's hook, a context
/// manager around each attempt, has to exit, and a login that was refused has to work again.
const READY_MAX: Duration = Duration::from_secs(30);
/// How long a thread waits to learn whether its failed job is dead. A lock on the job's row must not keep it from other jobs.
const RECORD_TIME: Duration = Duration::from_secs(2);
const PING_INTERVAL: Duration = Duration::from_secs(1);
/// A threaded process that takes longer than this to acknowledge a request to stop counts as blocked.
const RESPONSE_TIME: Duration = Duration::from_secs(1);
const SHUT_DOWN: &str = "it was stopped because its worker shut down";
const BLOCKED: &str = "a job blocked its process's interpreter or event loop";

pub(super) struct Thread {
    address: Address,
    answers: Inbox,
    pool: Arc<Pool>,
    options: Arc<Options>,
    /// Whether the child has reported a failure, and waits to be told what has become of its job.
    awaits_outcome: bool,
}

/// Identifies one thread of one process, and sends messages to it.
#[derive(Clone)]
pub(super) struct Address {
    pub process: Arc<SharedProcess>,
    pub kind: Kind,
    pub number: usize,
}

impl Thread {
    pub fn new(address: Address, answers: Inbox, pool: Arc<Pool>, options: Arc<Options>) -> Self {
        Self { address, answers, pool, options, awaits_outcome: false }
    }

    /// Runs jobs on this thread whenever its process takes jobs, until that process is retired.
    ///
    /// The threads with the same number in all processes of a slot share the lock `turn`. So those processes together never run
    /// more than `--threads` jobs.
    pub async fn serve(mut self, turn: Arc<Mutex<()>>) {
        let Address { process, kind, number } = self.address.clone();
        while !process.summary().is_retired {
            let _turn = tokio::select! {
                biased;
                () = process.until(|now| !now.takes_jobs) => {
                    process.until(|now| now.takes_jobs || now.is_retired).await;
                    continue;
                }
                turn = turn.lock() => turn,
            };
            let mut offer = self.pool.offer(kind, number);
            let dispatch = tokio::select! {
                biased;
                dispatch = &mut offer.dispatch => dispatch.ok(),
                () = process.until(|now| !now.takes_jobs) => None,
            };
            drop(offer);
            if let Some(dispatch) = dispatch {
                self.address.set(Activity::Running);
                self.handle(dispatch).await;
                self.address.set(Activity::Idle);
            }
        }
    }

    /// Runs a job, reports its outcome, and waits until the thread is ready for another. If the process ends before it has got the
    /// job, `dispatch` is dropped without a reply, and the pool finds the job another thread.
    async fn handle(&mut self, mut dispatch: Dispatch) {
        let process = Arc::clone(&self.address.process);
        if process.summary().is_ending {
            return;
        }
        // Other threads may have been given their jobs at the same moment, and still run them.
        if Some(process.count_job()) == self.options.max_jobs && process.retire(Retirement::WornOut) {
            info!(jobs = self.options.max_jobs, "a process is replaced after its running jobs");
        }
        let Some(outcome) = self.run(&mut dispatch).await else {
            process.retire(Retirement::Other);
            return;
        };
        if let Some(fault) = process.fault()
            && (fault.jobs == 1
                || self.address.is_quarantine() && process.state().newest_thread == self.address.number)
        {
            self.pool.blame(&dispatch.job);
        }
        match outcome {
            Ok(output) => drop(dispatch.reply.send(Ok(output))),
            Err(failure) => self.fail(dispatch, failure).await,
        }
        self.until_ready().await;
    }

    /// Has the worker record `failure`. If the job dies of it, a Python process logs that, so that it reaches the service's own
    /// loggers. That is this thread if possible, which still has the exception.
    async fn fail(&mut self, Dispatch { job, reply, .. }: Dispatch, failure: Remote) {
        let ((on_death, mut death), error) = (oneshot::channel(), failure.report.error.clone());
        drop(reply.send(Err(Remote { on_death: Some(on_death), ..failure })));
        let mut recorded = None;
        if std::mem::take(&mut self.awaits_outcome) {
            recorded = timeout(RECORD_TIME, &mut death).await.ok();
            let is_dead = matches!(recorded, Some(Ok(_)));
            if self.address.send(Instruction::Recorded { is_dead }).await && is_dead {
                return;
            }
        }
        let pool = Arc::clone(&self.pool);
        tokio::spawn(async move {
            if let Ok(reason) = if let Some(recorded) = recorded { recorded } else { death.await } {
                pool.report_death(&job, reason, error).await;
            }
        });
    }

    /// Waits until the thread reports that it is ready for another job. If that takes too long, or the process has used too much
    /// memory, the process gets no more jobs and is replaced.
    async fn until_ready(&mut self) {
        let process = &self.address.process;
        loop {
            match self.pool.unless_over(timeout(READY_MAX, self.answers.recv())).await {
                Some(Ok(Some(Answer::Ready { megabytes }))) => {
                    if self.options.max_megabytes.is_some_and(|max| megabytes > max)
                        && process.retire(Retirement::WornOut)
                    {
                        info!(
                            jobs = process.jobs(),
                            megabytes, "a process is replaced after its running jobs"
                        );
                    }
                    return;
                }
                Some(Ok(Some(Answer::Refused(refusal)))) if refusal.is_waiting => {
                    self.address.pause(&refusal);
                    continue;
                }
                Some(Ok(Some(Answer::Waited { .. }))) => continue,
                Some(Ok(Some(_))) => warn!("a worker process {UNEXPECTED_ANSWER} after its job"),
                Some(Err(_)) => {
                    warn!("a worker process was not ready within {READY_MAX:?} of finishing its job");
                }
                Some(Ok(None)) | None => {}
            }
            process.retire(Retirement::Other);
            return;
        }
    }

    /// Runs one job, and stops it at its timeout, at a cancellation, or when the grace period of the worker's shutdown ends.
    /// Returns `None` if the job could not be sent to the process.
    async fn run(&mut self, dispatch: &mut Dispatch) -> Option<JobResult> {
        let (limit, is_default) = match dispatch.timeout {
            Timeout::Stated(limit) => (limit, false),
            Timeout::Default => (self.options.default_timeout(), true),
        };
        let waited_ms = AtomicU64::default();
        let answer = async {
            self.address.start(&dispatch.job).await.then_some(())?;
            self.address.process.update(|state| state.newest_thread = self.address.number);
            Some(final_answer(&mut self.answers, &waited_ms).await)
        };
        let stop = tokio::select! {
            biased;
            answer = answer => return Some(self.outcome(answer?).await),
            () = until_timeout(limit, &waited_ms) => Stop::Timeout,
            _ = self.pool.unless_over(dispatch.reply.closed()) => Stop::Interrupt,
            () = self.address.until_blocked(self.options.lease()) => {
                let Some(answer) = self.give_up(Activity::Blocked).await else { return Some(Err(self.stalled(BLOCKED))) };
                return Some(self.outcome(Some(answer)).await);
            }
        };

        let is_alone_in_quarantine = self.address.is_quarantine() && self.address.process.state().jobs() == 1;
        let (answer, has_responded) = self.stop(if is_default { Stop::Interrupt } else { stop }).await;
        let outcome = match answer {
            None if self.address.process.fault().is_none() => Err(self.crashed(&format!(
                "its process was killed because it did not stop at its {}timeout of {limit:?}",
                if is_default { "" } else { "type's " }
            ))),
            refused @ Some(Answer::Refused(_)) => return Some(self.outcome(refused).await),
            answer => self.outcome(answer).await,
        };
        let error = match outcome {
            Err(Remote { report: Report { kind: Transient | Blocked, ref error, .. }, .. }) => error.clone(),
            _ => return Some(outcome),
        };
        Some(match stop {
            // The job was interrupted because it was cancelled, or because the worker shuts down. After a cancellation nobody
            // reads this outcome. So always report a shutdown, which does not count as one of the job's attempts.
            Stop::Interrupt => Err(Report::new(Blocked, SHUT_DOWN).cause(Cause::Shutdown).into()),
            // The process did not respond to the request to stop, so another of its jobs may have blocked it. This timeout
            // therefore does not count as an attempt. The job runs in quarantine next, and if it times out there with no
            // other job beside it, that counts.
            Stop::Timeout if !has_responded && !is_alone_in_quarantine => Err(self.stalled(BLOCKED)),
            // The job may simply be long. Retrying it would then repeat its effects for a day, and it would never finish.
            Stop::Timeout if is_default => {
                let why = format!(
                    "it reached the worker's default timeout of {limit:?}: give its handler a `timeout`, or `timeout=None`, and \
                     redrive the job: {error}"
                );
                Err(Report { reason: Some("TIMEOUT".to_owned()), ..Report::new(Permanent, why) }.into())
            }
            Stop::Timeout => outcome,
        })
    }

    /// Tells the job to stop, and waits for its end. Returns two values: the job's response, or `None` if its process ends
    /// first, and whether the process has acknowledged the request within [`RESPONSE_TIME`].
    async fn stop(&mut self, stop: Stop) -> (Option<Answer>, bool) {
        let (Address { process, kind, number }, deadline) =
            (self.address.clone(), Instant::now() + STOP_TIME);
        let pong = process.pong(number);
        match (kind, stop) {
            (Kind::Threaded | Kind::Quarantine(_), _) => self.address.tell(Instruction::Stop(stop)),
            // A process that runs one job at a time raises the timeout in its handler by itself. The worker only has to kill it
            // if it has not ended by the deadline.
            (Kind::Solo, Stop::Timeout) => process.kill_by(deadline),
            (Kind::Solo, Stop::Interrupt) => {
                process.interrupt();
                process.kill_by(deadline);
            }
        }
        let has_responded = kind == Kind::Solo || timeout(RESPONSE_TIME, pong).await.is_ok();
        if let Ok(answer) = timeout_at(deadline, final_answer(&mut self.answers, &AtomicU64::default())).await
        {
            if kind == Kind::Solo {
                self.end_process().await;
            }
            return (answer, has_responded);
        }
        if kind != Kind::Solo && !self.pool.is_over() {
            warn!(
                "a job did not stop; unless it finishes first, its process will be killed once the other jobs in it finish"
            );
        }
        (self.give_up(if has_responded { Activity::Stuck } else { Activity::Blocked }).await, has_responded)
    }

    /// Allows the process to be killed although this thread's job is running. Returns the job's response if that comes first.
    async fn give_up(&mut self, activity: Activity) -> Option<Answer> {
        self.address.set(activity);
        let answer = final_answer(&mut self.answers, &AtomicU64::default()).await;
        self.address.set(Activity::Running);
        answer
    }

    /// Converts the process's response into the job's outcome. It also ends the process if that cannot run jobs, has broken the
    /// protocol, or has had its handler interrupted. `answer` is `None` if the process has ended without a response.
    async fn outcome(&mut self, answer: Option<Answer>) -> JobResult {
        let failure = match answer {
            Some(Answer::Done(Done { output })) => {
                self.pool.record_refusal(None);
                return Ok(output);
            }
            Some(Answer::Failed(failed)) if !failed.was_stopped => {
                self.awaits_outcome = true;
                return Err(failed.into());
            }
            Some(Answer::Failed(failed)) => failed.into(),
            Some(Answer::Refused(refusal)) if refusal.is_waiting => {
                self.address.pause(&refusal);
                return Err(refusal.failure());
            }
            Some(Answer::Refused(refusal)) => {
                refusal.report();
                warn!(error = refusal.error, "failed to start a job in a worker process");
                self.pool.record_refusal(Some(&refusal));
                // No handler has begun, so the job need not wait for the process to end.
                self.address.process.retire(Retirement::Other);
                self.address.set(Activity::Idle);
                self.answers.close();
                return Err(refusal.failure());
            }
            Some(Answer::Ready { .. } | Answer::Pong {} | Answer::Waited { .. }) | None => {
                let fault = self.address.process.fault();
                let why = format!("its process {}", fault.map_or(UNEXPECTED_ANSWER, |fault| &fault.text));
                // A job in quarantine may have lost an attempt to another job's crash already. It loses no more for a crash that
                // may again be another's.
                let is_excused = self.address.is_quarantine() && fault.is_some_and(|fault| fault.jobs > 1);
                if is_excused { self.stalled(&why) } else { self.crashed(&why) }
            }
        };
        self.end_process().await;
        Err(failure)
    }

    /// Gives the process no more jobs, and returns when it has ended. The caller has to wait for that, since threads and
    /// programs that the handler has started may run until then.
    async fn end_process(&mut self) {
        self.address.process.retire(Retirement::Other);
        self.address.set(Activity::Idle);
        while self.answers.recv().await.is_some() {}
    }

    /// The process has died or was killed, which uses up an attempt.
    fn crashed(&self, why: &str) -> Remote {
        Report::new(Transient, self.pool.with_consequence(why)).cause(Cause::Process).into()
    }

    /// The process has stopped responding, and it is not known which of its jobs is to blame.
    fn stalled(&self, why: &str) -> Remote {
        Report::new(Blocked, self.pool.with_consequence(why)).cause(Cause::Process).into()
    }
}

/// Returns the response that ends a job, and adds the waits that the job reports until then to `waited_ms`.
async fn final_answer(answers: &mut Inbox, waited_ms: &AtomicU64) -> Option<Answer> {
    loop {
        match answers.recv().await? {
            Answer::Waited { milliseconds } => waited_ms.fetch_add(milliseconds, Ordering::Relaxed),
            answer => return Some(answer),
        };
    }
}

/// Completes when a job has had `limit` for its own work, not counting the time in `waited_ms`.
async fn until_timeout(limit: Duration, waited_ms: &AtomicU64) {
    let mut timer = pin!(sleep(limit));
    loop {
        timer.as_mut().await;
        let waited @ 1.. = waited_ms.swap(0, Ordering::Relaxed) else { return };
        let deadline = timer.deadline() + Duration::from_millis(waited);
        timer.as_mut().reset(deadline);
    }
}

impl Address {
    fn is_quarantine(&self) -> bool {
        matches!(self.kind, Kind::Quarantine(_))
    }

    /// Records what this thread is doing, and returns whether that changes anything for its process as a whole.
    fn set(&self, activity: Activity) -> bool {
        self.process
            .update(|state| (state.threads[self.number], state.last_job_at) = (activity, Instant::now()))
    }

    /// Gives the process no jobs until this thread, whose login was refused, is ready again.
    fn pause(&self, refusal: &Refusal) {
        refusal.report();
        self.process.update(|state| state.login_error.clone_from(&refusal.error));
        if self.set(Activity::LoggingIn) {
            warn!(
                error = refusal.error,
                "a worker process will not take jobs until it can log in to the database"
            );
        }
    }

    /// Sends the job to the process, and returns whether it could be written.
    async fn start(&self, job: &Assignment) -> bool {
        match self.kind {
            Kind::Solo => self.process.send(job).await,
            Kind::Threaded | Kind::Quarantine(_) => self.send(Instruction::Run(job)).await,
        }
    }

    fn send<'a>(&self, instruction: Instruction<'a>) -> impl Future<Output = bool> + use<'a> {
        self.process.send(&ToThread { thread: self.number, instruction })
    }

    fn tell(&self, instruction: Instruction) {
        drop(self.send(instruction));
    }

    /// Completes when another job of the same process has ignored a request to stop, and this thread has then not responded to
    /// a ping for `patience`. The other job may hold Python's interpreter lock or block the event loop, so that this thread's
    /// job would never end.
    async fn until_blocked(&self, patience: Duration) {
        if self.kind == Kind::Solo {
            return pending().await;
        }
        loop {
            self.process.until(|now| now.has_stuck_job).await;
            let pong = self.process.pong(self.number);
            self.tell(Instruction::Ping {});
            if timeout(patience, pong).await.is_err() && self.process.summary().has_stuck_job {
                return;
            }
            sleep(PING_INTERVAL).await;
        }
    }
}
