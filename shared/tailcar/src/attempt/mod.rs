//! One attempt at a claimed job. The same code runs in Lambda and in a worker, and reaches what differs between them through the
//! trait `Host`.
//!
//! The handler's `prepare` does the slow external work, outside any transaction. Its `apply` then writes the job's rows, in the
//! transaction that also completes the job. If any step fails, the job is *given back*: its claim ends, and the job waits for
//! another attempt or becomes DEAD.
//!
//! ```text
//! claim ──▶ prepare ──▶ transaction: apply + complete ──▶ end
//!              │    └─▶ without rows: finish ───────────▶ end
//!              └─ unfinished ──▶ end: report it to the database
//! ```
//!
//! | module | purpose |
//! |---|---|
//! | `claim`, `answer` | claim the jobs of messages, and decide what happens to a message whose job was not claimed |
//! | `apply`, `transaction` | run `apply` and the completion in one transaction, for one job or for several |
//! | `session`, `own_commit` | lend a connection to `apply`, and notice if `apply` has ended the transaction itself |
//! | `finish` | the statements that complete jobs |
//! | `delegation` | handlers that complete their job in a transaction of their own |
//! | `unfinished`, `report`, `ending` | say why a job was not done, and report that to the database, which decides its fate |
//! | `end` | the types for what the database is told, and for what it has decided |
//! | `give_back` | the statement that ends the claim of an unfinished job |
//! | `host`, `deadline` | what differs between Lambda and a worker |
//! | `output` | the result or the checkpoint that the completion stores |
//! | `run_time` | measures how long the handler has run |

pub mod answer;
pub(crate) mod apply;
pub mod claim;
mod commit;
pub(crate) mod deadline;
pub(crate) mod delegation;
pub(crate) mod end;
mod ending;
pub mod finish;
pub(crate) mod give_back;
pub(crate) mod host;
pub mod output;
mod own_commit;
pub mod report;
mod run_time;
pub(crate) mod session;
pub(crate) mod transaction;
pub(crate) mod unfinished;

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use futures::FutureExt;
use sqlx::PgConnection;
use tokio::time::timeout;
use tracing::{Instrument, Span, info_span};

use self::claim::{Claim, ClaimedJob};
use self::end::Outcome;
use self::ending::Ending;
use self::host::Host;
pub(crate) use self::unfinished::Unfinished;
use self::unfinished::{Unprepared, Unrunnable};
use crate::handler::dispatch::{Dispatch, Effects};
use crate::handler::hook::Around;
use crate::job::WindowRef;
use crate::process::telemetry::panic_message;
use crate::{Failure, JobType};

/// The type of the test jobs that `make smoke` sends through a deployed AWS stack. They have no effect, so every consumer
/// completes them without calling a handler.
const SMOKE: &str = "tailcar-smoke";

const STARTED_BEFORE: &str = "not started: its type allows one attempt, and the job has had one";
const GAVE_UP: &str = "its handler returned after it had been told to stop, so its work may be incomplete";

/// An attempt whose handler has nothing more to do, with its result: `Ok` if the job is done, and otherwise the reason why not.
pub(crate) type Ended = (Attempt, Result<(), Unfinished>);

#[derive(Debug)]
pub(crate) struct Attempt {
    pub claim: Claim,
    pub claimed_at: Instant,
    /// The type that the job's handler declares, once that handler has been looked up.
    job_type: Option<JobType>,
    /// How long the handler may run, or [`Duration::MAX`] for any time.
    pub timeout: Duration,
    /// Whether `timeout` is the host's default, since the job's type states none.
    is_default_timeout: bool,
    /// Whether the handler's `apply` has begun.
    has_applied: AtomicBool,
    /// Whether the handler has a `prepare`, and so may have done external work that no rollback undoes.
    pub has_prepared: bool,
    /// The tracing span that adds the job's id, the attempt's number and the message's id to every log line of this attempt.
    pub span: Span,
    around: Around,
}

/// A job whose `prepare` has succeeded, so that only its transaction or its completion is left.
pub(crate) struct Ready<'d> {
    pub attempt: Attempt,
    pub window: Option<WindowRef>,
    pub effects: Box<dyn Effects + 'd>,
    pub prepared_in: Duration,
}

impl Attempt {
    pub(crate) fn new(message_id: &str, job: &ClaimedJob) -> Self {
        let span = info_span!(
            "job",
            job.id = %job.claim.job_id(),
            job.type = job.job_type,
            job.attempt = job.claim.attempt_count(),
            job.redrive_generation = job.claim.redrive_generation(),
            job.trace = job.trace_header,
            message.id = message_id,
        );
        Self {
            claim: job.claim.clone(),
            claimed_at: Instant::now(),
            job_type: None,
            timeout: Duration::MAX,
            is_default_timeout: false,
            has_applied: false.into(),
            has_prepared: false,
            span,
            around: Around::default(),
        }
    }

    /// Runs the handler's `prepare`, and returns the job ready for its transaction. `Err` means that no transaction follows, and
    /// holds the attempt's result. That result is a success if the job is already completed, for example by the handler itself.
    #[expect(
        clippy::result_large_err,
        reason = "`Ok` holds the same attempt, so a box would not make it smaller"
    )]
    pub(crate) async fn prepare<'d>(
        self,
        handlers: &Arc<impl Dispatch + ?Sized + 'd>,
        job: ClaimedJob,
        host: &dyn Host,
    ) -> Result<Ready<'d>, Ended> {
        if job.job_type == SMOKE {
            let done = Box::pin(finish::record(host, &self.claim)).await;
            return Err((self, done));
        }
        // A handler can ask for the SQL statement that completes its job, and run it in a transaction of its own. If it has asked
        // (`is_taken`), its result proves nothing, and only the database knows whether the job is done.
        let (attempt, unfinished) = match self.run_handler(handlers, job, host).await {
            Ok(ready) if ready.attempt.claim.delegation().is_taken() => (ready.attempt, None),
            Err((attempt, unfinished)) if attempt.claim.delegation().is_taken() => {
                (attempt, Some(unfinished))
            }
            prepared => return prepared.map_err(|(attempt, unfinished)| (attempt, Err(unfinished))),
        };
        let done = Box::pin(delegation::confirm_completion(host, &attempt, unfinished)).await;
        Err((attempt, done))
    }

    /// Ends the attempt. It signals any work that the handler has left running to stop, and reports the result to the user's
    /// hook. If `done` is an error, it also ends the claim, so that the job runs again later or becomes DEAD.
    pub(crate) async fn end(&self, host: &dyn Host, done: Result<(), Unfinished>) -> Outcome {
        self.claim.stop().set();
        match done {
            Ok(()) => {
                self.around.end(None);
                Outcome::Done
            }
            Err(unfinished) => {
                unfinished.as_failure(|failure| self.around.end(Some(failure)));
                Box::pin(Ending { host, attempt: self }.after(unfinished).instrument(self.span.clone())).await
            }
        }
    }

    #[expect(
        clippy::result_large_err,
        reason = "`Ok` holds the same attempt, so a box would not make it smaller"
    )]
    async fn run_handler<'d>(
        mut self,
        handlers: &Arc<impl Dispatch + ?Sized + 'd>,
        mut claimed: ClaimedJob,
        host: &dyn Host,
    ) -> Result<Ready<'d>, (Self, Unfinished)> {
        self.around = Around::begin(handlers.hook(), &claimed);
        let handler = match Arc::clone(handlers).handler_of(&claimed) {
            Ok(handler) => handler,
            Err(why) => return Err((self, Unfinished::Unrunnable(why))),
        };
        let job_type = *self.job_type.insert(handler.job_type());
        // The job may have been written while its type had more attempts.
        if job_type.max_attempts == 1 {
            if self.claim.attempt_count() > 1 {
                return Err((
                    self,
                    Unfinished::Failed("prepare", Failure::permanent("ATTEMPTS_EXHAUSTED", STARTED_BEFORE)),
                ));
            }
            self.claim.limit_to_one_attempt();
            claimed.claim.limit_to_one_attempt();
            claimed.max_attempts = 1;
        }
        self.has_prepared = handler.prepares();
        let stated = handlers.timeout_of(&claimed.job_type).or(job_type.timeout);
        (self.timeout, self.is_default_timeout) =
            (stated.unwrap_or(host.default_timeout()), stated.is_none());
        let window = claimed.window.clone();
        // Such a handler's `prepare` may stop early, and leave it to `apply` to commit a step for the work so far.
        let steps_in_apply = handler.outputs().has_steps() && handler.has_transaction();
        let prepare = self.around.run(caught(handler.prepare(claimed)));
        let (began, deadline) = (Instant::now(), host.deadline());
        let limit = deadline.remaining().min(self.timeout);
        self.claim.stop().set_after(limit);
        let prepared = match host.guard(timeout(limit, prepare.instrument(self.span.clone()))).await {
            Ok(prepared) => prepared,
            Err(stopped) => return Err((self, stopped)),
        };
        // The stop signal asks the handler to end early. It was set to fire at the type's timeout, but the wait for a transaction
        // that follows does not count towards that timeout. So it is reset to fire only at the Lambda invocation's deadline, if
        // any.
        self.claim.stop().set_after(deadline.remaining());
        let prepared_in = began.elapsed();
        self.claim.run_time().set(prepared_in);
        let unfinished = match prepared
            .map(|prepared| if steps_in_apply { prepared } else { self.unless_told_to_stop(prepared) })
        {
            Ok(Ok(effects)) => return Ok(Ready { attempt: self, window, effects, prepared_in }),
            Ok(Err(Unprepared::Unrunnable(bad @ Unrunnable::BadPayload(_))))
                if !host.expects_other_releases() =>
            {
                Unfinished::Failed("prepare", Failure::permanent(bad.dead_reason(), bad))
            }
            Ok(Err(Unprepared::Unrunnable(why))) => Unfinished::Unrunnable(why),
            Ok(Err(Unprepared::Remote(remote))) => Unfinished::Remote(remote),
            Ok(Err(Unprepared::Failed(failure)))
                if !self.is_reaction_to_stop(&failure, prepared_in >= limit) =>
            {
                Unfinished::Failed("prepare", failure).of_other_connection()
            }
            _ if prepared_in >= self.timeout => self.timed_out("prepare"),
            _ => Unfinished::cut_off("prepare", prepared_in),
        };
        Err((self, unfinished))
    }

    /// Whether the handler has probably failed only because it obeyed the signal to stop at its time limit. That is assumed if
    /// the limit has passed (`is_late`), the handler has subscribed to the signal, and the failure is transient. The caller then
    /// reports a timeout, as it does for a handler that had to be dropped.
    fn is_reaction_to_stop(&self, failure: &Failure, is_late: bool) -> bool {
        is_late && self.claim.stop().is_watched() && failure.is_retried()
    }

    /// A handler that has read its stop signal as set has probably left a loop early, so its success counts as a failure.
    /// A step does not claim that the work is complete, so it still commits.
    fn unless_told_to_stop<T, E: From<Failure>>(&self, result: Result<T, E>) -> Result<T, E> {
        result.and_then(|value| {
            let is_incomplete = self.claim.stop().was_seen() && !self.claim.output().is_step();
            if is_incomplete { Err(Failure::transient(GAVE_UP).into()) } else { Ok(value) }
        })
    }

    pub(crate) fn timed_out(&self, stage: &'static str) -> Unfinished {
        if !self.is_default_timeout {
            return Unfinished::TimedOut(
                stage,
                format!("it was stopped at its type's timeout of {:?}", self.timeout),
            );
        }
        // The job may simply be long. Retrying it would then repeat its effects for a day, and it would never finish.
        let why = format!(
            "it was stopped at the worker's default timeout of {:?}: state a timeout with `JobType::timeout`, or `no_timeout`, \
             and redrive the job",
            self.timeout
        );
        Unfinished::Failed(stage, Failure::permanent("TIMEOUT", why))
    }

    /// Whether any of the handler's code has run.
    fn has_started(&self) -> bool {
        self.has_prepared || self.has_applied.load(Ordering::Relaxed)
    }

    /// Whether `apply` must not run again after a rollback. That is so if it is the whole handler of a job with one attempt.
    pub(crate) fn applies_once(&self) -> bool {
        self.claim.is_only_attempt() && !self.has_prepared
    }
}

impl Ready<'_> {
    /// Returns how much of the type's timeout is left for `apply`.
    pub(crate) fn time_to_apply(&self) -> Duration {
        self.attempt.timeout.saturating_sub(self.prepared_in)
    }

    /// Runs the handler's `apply`, which writes the job's rows in the transaction `tx`.
    pub(crate) async fn apply(&self, tx: &mut PgConnection) -> Result<(), Unfinished> {
        let (apply, began) = (self.attempt.around.run(caught(self.effects.apply(tx))), Instant::now());
        // The stored run time covers only `prepare` so far. It is cleared, so that it reads as unknown, and not as too short, if
        // this future is dropped during `apply`.
        self.attempt.claim.run_time().clear();
        self.attempt.has_applied.store(true, Ordering::Relaxed);
        let applied = apply.instrument(self.attempt.span.clone()).await;
        self.attempt.claim.run_time().set(self.prepared_in + began.elapsed());
        self.attempt.unless_told_to_stop(applied).map_err(|failure| {
            if self.attempt.is_reaction_to_stop(&failure, began.elapsed() >= self.time_to_apply()) {
                self.attempt.timed_out("apply")
            } else {
                Unfinished::Failed("apply", failure)
            }
        })
    }
}

/// Turns a handler's panic into a failure of its job, so that the process and the other jobs go on.
async fn caught<T, E: From<Failure>>(work: impl Future<Output = Result<T, E>>) -> Result<T, E> {
    let panicked = |panic| Failure::transient(format!("the handler panicked: {}", panic_message(&panic)));
    AssertUnwindSafe(work).catch_unwind().await.map_err(panicked)?
}
