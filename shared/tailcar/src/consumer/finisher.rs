//! Finishes the jobs that are ready, in the [mode](super::FinishMode) that their handler has chosen.
//!
//! What fails for several jobs is repeated for each alone, so only a job's own failure is held against it. If
//! a commit succeeded but its response was lost, the second try finds the job no longer CLAIMED and is rolled
//! back.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use futures::channel::mpsc;
use futures::future::{join, join_all};
use futures::{FutureExt, Stream, StreamExt};
use sqlx::PgPool;
use tokio::time::timeout;
use tracing::info;

use super::attempt::{Attempt, Ready, Undone};
use super::deadline::Deadline;
use super::finish::{complete, complete_alone};
use super::mode::Writes;
use super::session::Session;
use super::tally::Tally;
use super::transaction::{Aborted, Transaction};

/// A shared transaction is given up after this time, so that the jobs before a slow one can commit without it.
const SHARED_TIME_MAX: Duration = Duration::from_secs(2);
/// How many jobs are completed one by one at the same time. More would time out waiting for a connection.
const ALONE_AT_ONCE: usize = 100;

pub(super) struct Finisher<'a, R> {
    pub db: &'a PgPool,
    pub deadline: Deadline,
    pub tally: &'a Tally,
    /// Gets each outcome as soon as it is known, so that no job waits for its neighbours to be given back.
    pub report: R,
}

impl<'d, R: Fn(Attempt<'d>, Result<(), Undone>)> Finisher<'_, R> {
    /// Finishes each group of jobs that became ready at the same time.
    ///
    /// Transactions run one after another, so that they do not wait for each other's locks. But one that takes
    /// half of the time left is overtaken, or the jobs behind it would have been prepared in vain.
    pub(super) async fn finish(&self, mut groups: impl Stream<Item = Vec<Ready<'d>>> + Unpin) {
        let (overtake, overtaken) = mpsc::unbounded();
        let in_turn = async move {
            while let Some(jobs) = groups.next().await {
                let mut session = None;
                for ready in self.tally.timed(Box::pin(self.together(jobs))).await {
                    let mut alone = Box::pin(self.tally.timed(self.alone(session.take(), ready)));
                    match timeout(self.deadline.remaining() / 2, &mut alone).await {
                        Ok(kept) => session = kept,
                        Err(_) => drop(overtake.unbounded_send(alone)),
                    }
                }
            }
        };
        join(in_turn, overtaken.for_each_concurrent(None, |slow| slow.map(drop))).await;
    }

    /// Finishes what their handlers allow together; returns the jobs that need a transaction of their own.
    async fn together(&self, mut jobs: Vec<Ready<'d>>) -> Vec<Ready<'d>> {
        // Earlier windows first: the work on a later one may build on them.
        jobs.sort_by(|one, other| one.window.cmp(&other.window));
        let mut alone = Vec::new();
        while let Some(mode) = jobs.first().map(|ready| ready.effects.finish_mode()) {
            let mut alike: Vec<_> =
                jobs.extract_if(.., |ready| ready.effects.finish_mode() == mode).collect();
            match mode.writes {
                Writes::Alone => {}
                Writes::Shared => self.share(&mut alike).await,
                Writes::Nothing => self.in_one_statement(std::mem::take(&mut alike)).await,
            }
            alone.append(&mut alike);
        }
        alone
    }

    async fn alone(&self, mut session: Option<Session>, ready: Ready<'d>) -> Option<Session> {
        let began = Instant::now();
        let done = self.transact(&mut session, std::slice::from_ref(&ready), Duration::MAX).await;
        let outcome = done.map(drop).map_err(|aborted| match aborted {
            Aborted::Undone(undone) => undone,
            Aborted::EndedBy(_) => Undone::TransactionEnded,
            Aborted::TimedOut => self.deadline.missed("apply", ready.prepared_in + began.elapsed()),
        });
        (self.report)(ready.attempt, outcome);
        session
    }

    async fn share(&self, jobs: &mut Vec<Ready<'d>>) {
        // Only while there would be time to start over.
        while jobs.len() > 1 && self.deadline.remaining() > 2 * SHARED_TIME_MAX {
            match self.transact(&mut None, jobs, SHARED_TIME_MAX).await {
                Ok(done) => jobs.drain(..done).for_each(|ready| (self.report)(ready.attempt, Ok(()))),
                // Its own rows may be committed, so it must not be applied again.
                Err(Aborted::EndedBy(position)) => {
                    (self.report)(jobs.remove(position).attempt, Err(Undone::TransactionEnded));
                }
                Err(Aborted::Undone(_) | Aborted::TimedOut) => {
                    self.count_fallback(jobs.len());
                    break;
                }
            }
        }
    }

    async fn in_one_statement(&self, jobs: Vec<Ready<'d>>) {
        let claims: Vec<_> = jobs.iter().map(|ready| &ready.attempt.claim).collect();
        let outcomes = if let Ok(done) = complete(self.db, &claims).await {
            let done: HashSet<_> = done.into_iter().collect();
            let is_done = claims.iter().map(|claim| done.contains(&claim.claimed_by()));
            is_done.map(|is_done| if is_done { Ok(()) } else { Err(Undone::Lost) }).collect()
        } else {
            self.count_fallback(claims.len());
            let mut outcomes = Vec::new();
            for some in claims.chunks(ALONE_AT_ONCE) {
                outcomes.extend(join_all(some.iter().map(|claim| complete_alone(self.db, claim))).await);
            }
            outcomes
        };
        for (ready, outcome) in jobs.into_iter().zip(outcomes) {
            (self.report)(ready.attempt, outcome);
        }
    }

    /// Runs one transaction for at most `limit`. A session that has committed is left in `kept` for the next,
    /// which saves three round trips.
    async fn transact(
        &self,
        kept: &mut Option<Session>,
        jobs: &[Ready<'d>],
        limit: Duration,
    ) -> Result<usize, Aborted> {
        let mut session = self.session(kept.take()).await?;
        let limit = limit.min(self.deadline.remaining());
        let done = Transaction::of(jobs).run(&mut session, limit).await;
        match done {
            Ok(_) => *kept = Some(session),
            // Nobody knows what state these have left the connection in.
            Err(Aborted::TimedOut | Aborted::EndedBy(_)) => drop(session.connection.detach()),
            Err(_) => {}
        }
        done
    }

    async fn session(&self, kept: Option<Session>) -> Result<Session, Undone> {
        let too_late = || Undone::Blocked("no time was left to finish it".to_owned());
        match (self.deadline.remaining(), kept) {
            (Duration::ZERO, _) => Err(too_late()),
            (_, Some(session)) => Ok(session),
            (left, None) => timeout(left, Session::acquire(self.db))
                .await
                .map_err(|_| too_late())?
                .map_err(Undone::blocked),
        }
    }

    fn count_fallback(&self, jobs: usize) {
        self.tally.count("fallback");
        info!(jobs, "the jobs could not be finished together; each is finished alone");
    }
}
