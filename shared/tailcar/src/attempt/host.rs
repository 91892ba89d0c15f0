//! What an attempt needs of whoever runs it: a batch within an invocation, or a worker.

use futures::FutureExt;
use futures::future::{BoxFuture, pending};
use sqlx::{PgConnection, PgPool};

use super::Unfinished;
use super::claim::Claim;
use super::deadline::Deadline;
use super::finish::Step;
use super::give_back::{ClaimEnd, End};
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

    /// Returns when the handler has to be stopped, with the reason.
    fn interruption(&self) -> BoxFuture<'_, Unfinished> {
        pending().boxed()
    }

    /// The connections for Tailcar's own statements.
    fn statements(&self) -> BoundedPool {
        BoundedPool::whole(&self.pools().main)
    }

    /// Runs `step`, and waits out an outage. Returns whether `claim` has completed its job.
    fn finish<'a>(&'a self, claim: &'a Claim, step: Step) -> BoxFuture<'a, Result<bool, Error>> {
        step.patiently(&self.pools().main, self.deadline(), claim).boxed()
    }

    /// Ends a claim whose job was not done, and waits out an outage: a claim that nobody ends counts as an attempt.
    fn give_back<'a>(
        &'a self,
        claim: &'a Claim,
        end: End<'a>,
        why: &'a str,
    ) -> BoxFuture<'a, Result<ClaimEnd, Error>> {
        end.patiently(&self.pools().main, self.deadline(), claim, why).boxed()
    }

    /// The handler's own transaction has met a concurrent update. Fails with the advice if the next attempt would too.
    fn avoid_conflict(&self) -> Result<(), &'static str> {
        Ok(())
    }

    /// Counts a stage that has failed, or an obstacle.
    fn count(&self, _word: &'static str) {}
}

impl dyn Host + '_ {
    pub fn db(&self) -> &PgPool {
        &self.pools().main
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
