//! The task that a worker spawns for each job: it runs the job, and tells the destination's loop what to do with any
//! message. If the job commits a step, the task claims it again for the next one, which saves the way through the queue.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tracing::{debug, warn};

use super::claims::{Claims, Taken};
use super::context::Context;
use super::leases::Hold;
use super::reservation::Line;
use super::slot::Slot;
use super::transactions::Permit;
use crate::Error;
use crate::attempt::answer::MessageAction;
use crate::attempt::claim::{self, Claim, ClaimedJob, JobRef};
use crate::attempt::end::Outcome;
use crate::attempt::finish::{self, Completion};
use crate::attempt::{Attempt, Unfinished};
use crate::handler::Dispatch;
use crate::handler::mode::Writes;
use crate::job::event_id;
use crate::job::wake::wake_in_background;
use crate::pipeline::router::Router;
use crate::process::telemetry::Chain;

/// For how long a job's steps follow each other in one slot. After that the job queues behind those that have waited meanwhile.
const STEPS_TIME: Duration = Duration::from_secs(2);

/// A prefetched job that has waited longer asks whether it was cancelled or paused meanwhile. Asking for each would undo the gain.
const CLAIM_TRUSTED: Duration = Duration::from_millis(100);

const NO_PROCESS: &str = "not started: its worker had no process for it";

/// How the work on a claim has ended, as far as its message is concerned.
enum Handled {
    /// The message has been settled.
    Settled,
    /// The job has committed a step. The message is not settled yet.
    Stepped(JobRef),
}

/// Runs the jobs of one destination.
pub(super) struct Runner {
    pub claims: Claims,
    worker: Arc<Context>,
    router: Arc<Router>,
    /// It is set only if the destination's handlers run in child processes.
    line: Option<Arc<Line>>,
}

impl Runner {
    pub fn new(worker: &Arc<Context>, router: Router, slots: usize, line: Option<Arc<Line>>) -> Self {
        let router = Arc::new(router);
        Self { claims: Claims::new(worker, &router, slots), worker: Arc::clone(worker), router, line }
    }

    /// Handles one job, and keeps any message hidden from other workers until the job has ended.
    pub async fn handle(self: Arc<Self>, slot: Slot, taken: Taken) {
        tokio::select! {
            biased;
            () = self.run_steps(&slot, taken) => {}
            never = slot.keep_hidden(&self.worker.leases) => never,
        }
    }

    /// Handles a job that has to wait for a child process. It is claimed already only if it has attempts to spare, since a crash of the
    /// worker costs it one that never began. `taken` is `None` for a message.
    pub async fn handle_prefetched(self: Arc<Self>, slot: Slot, taken: Option<Taken>) {
        let began = Instant::now();
        let has_process = self.wait_for_process(&slot).await;
        let taken = match taken {
            Some(Taken::Claimed(job, hold, exclusion)) => {
                let may_start = match &self.line {
                    _ if !has_process => Err(Unfinished::PutBack(NO_PROCESS)),
                    Some(line) if line.has_failure_since(began) || began.elapsed() > CLAIM_TRUSTED => {
                        claim::check_standing(&*hold, &job.claim).await
                    }
                    _ => Ok(()),
                };
                if may_start.is_err() {
                    let outcome = end(&slot, &begin_attempt(&slot, &job), &hold, may_start).await;
                    return slot.settle(outcome.action(slot.receives()));
                }
                Taken::Claimed(job, hold, exclusion)
            }
            Some(taken) if has_process => taken,
            None if has_process => {
                let claimed = self.claims.claim_messages(&Vec::from_iter(&slot.message)).await;
                or_postponed(
                    &slot,
                    claimed.map(|mut taken| taken.pop().unwrap_or(Taken::Answered(MessageAction::Keep))),
                )
            }
            _ => Taken::Answered(MessageAction::keep_for(Duration::ZERO)),
        };
        self.handle(slot, taken).await;
    }

    async fn wait_for_process(&self, slot: &Slot) -> bool {
        let Some(line) = &self.line else { return true };
        let process = tokio::select! {
            biased;
            () = self.worker.leases.until_closing() => None,
            process = line.take() => process,
        };
        let has_process = process.is_some();
        slot.set_process(process);
        has_process
    }

    async fn run_steps(&self, slot: &Slot, mut taken: Taken) {
        let began = Instant::now();
        while let Handled::Stepped(job) = self.claim_and_run(slot, taken).await {
            let follows = began.elapsed() < STEPS_TIME
                && !slot.is_vacant()
                && !self.worker.leases.is_closing()
                && self.worker.status.runs(self.router.destination);
            taken = if follows {
                or_postponed(slot, Box::pin(self.claims.claim_next_step(&job)).await)
            } else {
                Taken::Answered(MessageAction::Delete)
            };
            // A relay that runs on demand may have exited while this worker ran the step, and has to send the new message.
            if !matches!(taken, Taken::Claimed(..)) {
                wake_in_background();
            }
        }
    }

    async fn claim_and_run(&self, slot: &Slot, taken: Taken) -> Handled {
        let Taken::Unclaimed(unclaimed) = taken else { return self.run(slot, taken, None).await };
        match Box::pin(self.claims.claim_alone(*unclaimed, slot.receives())).await {
            Ok((taken, mut reserved)) => self.run(slot, taken, reserved.permit.take()).await,
            Err(error) => self.run(slot, or_postponed(slot, Err(error)), None).await,
        }
    }

    async fn run(&self, slot: &Slot, taken: Taken, permit: Option<Permit>) -> Handled {
        match taken {
            Taken::Claimed(job, hold, exclusion) => {
                return tokio::select! {
                    biased;
                    handled = self.run_claimed(slot, job, &hold, permit) => handled,
                    never = exclusion.expire(self.worker.leases.length) => never,
                };
            }
            Taken::Answered(action) => slot.settle(action),
            Taken::Unclaimed(_) => {}
        }
        Handled::Settled
    }

    async fn run_claimed(
        &self,
        slot: &Slot,
        job: Box<ClaimedJob>,
        hold: &Arc<Hold>,
        permit: Option<Permit>,
    ) -> Handled {
        let (status, destination) = (&self.worker.status, self.router.destination);
        // In the metrics, all job types that the pipeline does not know share one label. Whoever enqueues a job can name any
        // type, so the number of time series would otherwise have no limit.
        let job_type = self.router.known(&job.job_type).unwrap_or("(other)");
        let job_ref = job.claim.job_ref();
        let (run_time, output, began) =
            (job.claim.run_time().clone(), job.claim.output().clone(), Instant::now());
        status.update(destination, |activity| activity.running += 1);
        let outcome = Box::pin(self.attempt(slot, *job, hold, permit)).await;
        let run_time = run_time.get().unwrap_or_else(|| began.elapsed());
        status.update(destination, |activity| {
            activity.running -= 1;
            activity.attempts.entry(job_type).or_default().record(outcome.label(), run_time);
        });
        match (&self.line, outcome) {
            (Some(line), Outcome::Done) => line.record_success(run_time),
            (Some(line), _) => line.record_failure(),
            (None, _) => {}
        }
        if matches!(outcome, Outcome::Done) && output.is_step() {
            return Handled::Stepped(job_ref);
        }
        slot.settle(outcome.action(slot.receives()));
        Handled::Settled
    }

    async fn attempt(
        &self,
        slot: &Slot,
        job: ClaimedJob,
        hold: &Arc<Hold>,
        permit: Option<Permit>,
    ) -> Outcome {
        let attempt = begin_attempt(slot, &job);
        if let Some(build) = self.router.build_handler(&job, hold.lease()) {
            build.await;
        }
        let prepared = match hold.before_handler().await {
            Ok(()) => attempt.prepare(&self.router, job, &**hold).await,
            Err(unfinished) => Err((attempt, Err(unfinished))),
        };
        let ready = match prepared {
            Ok(ready) => Arc::new(ready),
            Err((attempt, done)) => {
                drop(permit);
                return end(slot, &attempt, hold, done).await;
            }
        };
        let transactions = &self.worker.transactions;
        let done = match (ready.effects.finish_mode().writes, permit) {
            (Writes::Nothing, _) => complete(slot, &ready.attempt.claim, hold).await,
            (Writes::Shared, None) => Box::pin(transactions.finish_shared(&ready, hold)).await,
            (_, permit) => Box::pin(transactions.finish(&ready, hold, permit)).await,
        };
        end(slot, &ready.attempt, hold, done).await
    }
}

fn begin_attempt(slot: &Slot, job: &ClaimedJob) -> Attempt {
    match &slot.message {
        Some(message) => Attempt::new(&message.message_id, job),
        None => {
            Attempt::new(&event_id(&job.job_type, job.claim.job_id(), job.claim.redrive_generation()), job)
        }
    }
}

/// If the statement that claims a job has failed, any message has to be kept, since the claim may have succeeded.
fn or_postponed(slot: &Slot, claimed: Result<Taken, Error>) -> Taken {
    claimed.unwrap_or_else(|error| {
        warn!(error = %Chain(&error), "failed to claim the job");
        Taken::Answered(MessageAction::after_outage(slot.receives()))
    })
}

/// Completes a job that writes no rows. The destination's loop normally does that in the statement that fetches its next jobs. If
/// that statement fails or finds the job's row locked, `finish::record` keeps trying with separate statements. It also
/// stores any output, so that the loop's statement costs other jobs nothing more.
async fn complete(slot: &Slot, claim: &Claim, hold: &Hold) -> Result<(), Unfinished> {
    let completion = if claim.output().is_some() { None } else { slot.complete(claim).await };
    match completion {
        Some(Completion::Done) => Ok(()),
        Some(Completion::Lost) => Err(Unfinished::Lost),
        Some(Completion::Locked) | None => free_slot_if_locked(slot, hold, finish::record(hold, claim)).await,
    }
}

/// Waits for `recording`, which writes a job's outcome. If the job's row turns out to be locked, the job stops counting towards
/// its destination's concurrency for the rest of the wait. Otherwise a few locked jobs could use up the concurrency, and stop the
/// destination.
async fn free_slot_if_locked<T>(slot: &Slot, hold: &Hold, recording: impl Future<Output = T>) -> T {
    let mut recording = std::pin::pin!(recording);
    tokio::select! {
        biased;
        recorded = &mut recording => return recorded,
        () = hold.found_locked.notified() => slot.vacate(),
    }
    recording.await
}

async fn end(slot: &Slot, attempt: &Attempt, hold: &Hold, done: Result<(), Unfinished>) -> Outcome {
    let ending = attempt.end(hold, done.map_err(|unfinished| hold.attribute_to_shutdown(unfinished)));
    let outcome = free_slot_if_locked(slot, hold, ending).await;
    debug!(job.id = %attempt.claim.job_id(), end = outcome.label(), "the attempt has ended");
    outcome
}
