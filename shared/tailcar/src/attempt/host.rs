//! What an attempt needs from its *host*, which is whatever runs it: a batch in a Lambda invocation, or a worker.
//!
//! The default methods are those of Lambda. A worker overrides most of them, because it has no deadline, can be interrupted,
//! and records the outcomes of many jobs in one statement.

use futures::FutureExt;
use futures::future::{BoxFuture, pending};
use sqlx::{PgConnection, PgPool};

use super::Unfinished;
use super::claim::Claim;
use super::deadline::Deadline;
use super::end::{End, Outcome};
use super::finish::Step;
use super::give_back;
use crate::Error;
use crate::database::bounded_pool::BoundedPool;
use crate::database::pool::Pools;
use crate::database::watchdog::ANSWER_TIME;

pub(crate) trait Host: Sync {
    fn pools(&self) -> &Pools;

    fn destination(&self) -> &'static str;

    fn deadline(&self) -> Deadline {
        Deadline::NONE
    }

    /// Resolves when the handler has to be stopped, with the reason.
    fn interruption(&self) -> BoxFuture<'_, Unfinished> {
        pending().boxed()
    }

    /// The connections for Tailcar's own statements.
    fn statements(&self) -> BoundedPool {
        BoundedPool::whole(&self.pools().main)
    }

    /// Asks the database to end `claim`, and stores `why` as the job's last error unless the job is done. It retries while the
    /// database is unavailable, because a claim that nobody ends looks like a crash, and costs the job an attempt.
    fn end<'a>(&'a self, claim: &'a Claim, end: End, why: &'a str) -> BoxFuture<'a, Result<Outcome, Error>> {
        let (db, deadline) = (&self.pools().main, self.deadline());
        match end {
            End::Finish(step) => step.with_retries(db, deadline, claim).boxed(),
            end => {
                async move { give_back::record_with_retries(db, deadline, claim, &end, why).await }.boxed()
            }
        }
    }

    /// Tells the host that a handler's own transaction has failed on a concurrent update, which a renewal of the lease may have
    /// caused. Returns advice for the user as an error if the next attempt would fail in the same way.
    fn avoid_conflict(&self) -> Result<(), &'static str> {
        Ok(())
    }

    /// Counts a failure in the stage `word`, or a release, for the host's metrics.
    fn count(&self, _word: &'static str) {}
}

impl dyn Host + '_ {
    pub fn db(&self) -> &PgPool {
        &self.pools().main
    }

    /// Runs `step`, and returns whether `claim` has completed its job.
    pub async fn finish(&self, claim: &Claim, step: Step) -> Result<bool, Error> {
        Ok(matches!(self.end(claim, End::Finish(step), "").await?, Outcome::Done))
    }

    /// Runs `work` unless it is interrupted.
    pub async fn guard<T>(&self, work: impl Future<Output = T>) -> Result<T, Unfinished> {
        let mut interruption = self.interruption();
        if let Some(unfinished) = interruption.as_mut().now_or_never() {
            return Err(unfinished);
        }
        tokio::select! {
            biased;
            value = work => Ok(value),
            unfinished = interruption => Err(unfinished),
        }
    }

    /// Runs one of Tailcar's own statements, once.
    pub async fn run<T>(
        &self,
        statement: impl AsyncFnOnce(&mut PgConnection) -> Result<T, Error>,
    ) -> Result<T, Error> {
        self.statements().run_within(self.deadline().remaining().max(ANSWER_TIME), statement).await
    }
}
