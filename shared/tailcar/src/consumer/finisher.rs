//! Finishes the jobs of a batch whose `prepare` has succeeded, in the [mode](crate::FinishMode) that their handler has chosen:
//! each in its own transaction, several in a shared one, or in one statement if they write no rows.
//!
//! If finishing several jobs together fails, each is tried again alone, so that only a job's own failure is held against it. If
//! the commit had succeeded and only its response was lost, the second try finds the job no longer CLAIMED, and is rolled back.
//!
//! A lock, a deadlock or an outage must not waste the external work that `prepare` has done. So a job whose transaction fails
//! for such a reason is set aside, and only its transaction is repeated, for as long as there is time.
//!
//! Slow transactions [overlap](super::overlap). What one of them may have suffered from its neighbours is not held against its job.

use std::collections::HashSet;
use std::sync::PoisonError;
use std::time::{Duration, Instant};

use futures::channel::mpsc;
use futures::future::join;
use futures::lock::Mutex;
use futures::{FutureExt, Stream, StreamExt};
use tokio::sync::SemaphorePermit;
use tokio::time::timeout;
use tracing::info;

use super::overlap::Overlap;
use super::tally::Tally;
use crate::attempt::apply::{self, Transact};
use crate::attempt::deadline::Deadline;
use crate::attempt::finish::{Finish, record};
use crate::attempt::host::Host;
use crate::attempt::session::Open;
use crate::attempt::transaction::{Aborted, SHARED_TIME_MAX, Transaction};
use crate::attempt::{Attempt, Ready, Unfinished};
use crate::database::pool;
use crate::database::retries::Retries;
use crate::database::watchdog::{ANSWER_TIME, silence, within};
use crate::handler::mode::Writes;

/// How many jobs may be retrying their transaction or their completion at once, after a lock or an outage has made it fail.
/// More would time out waiting for a connection.
const ALONE_AT_ONCE: usize = 100;
/// A transaction that has timed out after more than this share of its time beside others may only have waited for their locks.
const CROWDED: f64 = 0.1;

type Start<'a> = &'a (dyn Fn(&Attempt) -> Result<(), Unfinished> + Sync);

/// Writes the rows of jobs whose `prepare` has succeeded, and marks the jobs as done. Each item of `groups` has the jobs whose
/// `prepare` ended at about the same time. At most `at_once` transactions overlap.
///
/// `report` gets each job's outcome as soon as it is known, so that a failed job is released for its retry without waiting for
/// the rest of the batch. A job without a `prepare` has done nothing yet, so its own transaction runs only if `start` allows it.
pub(super) async fn finish<'d>(
    host: &dyn Host,
    tally: &Tally,
    at_once: u32,
    groups: impl Stream<Item = Vec<Ready<'d>>> + Unpin,
    start: Start<'_>,
    report: impl Fn(Attempt, Result<(), Unfinished>) + Send + Sync,
) {
    let (aside, set_aside) = mpsc::unbounded();
    let finisher = Finisher {
        host,
        deadline: host.deadline(),
        tally,
        start,
        report,
        aside,
        overlap: Overlap::new(host.pools(), at_once, host.deadline()),
        turn: Mutex::new(()),
        quickest: None.into(),
    };
    let first_tries = async {
        finisher.try_all(groups).await;
        finisher.aside.close_channel();
    };
    join(first_tries, set_aside.for_each_concurrent(ALONE_AT_ONCE, |ready| finisher.repeat(ready)).boxed())
        .await;
}

/// Waits for the transaction of a job that was so slow that the following jobs were started without waiting for it. Its commit
/// may have begun a transaction for the next job. That one is rolled back, since the next job has opened its own.
async fn end_overtaken((slow, permit): (impl Future<Output = Option<Open>>, Option<SemaphorePermit<'_>>)) {
    roll_back_unused(slow.await).await;
    drop(permit);
}

async fn roll_back_unused(begun: Option<Open>) {
    if let Some(mut unused) = begun
        && !matches!(within(ANSWER_TIME, unused.roll_back()).await, Ok(Ok(())))
    {
        unused.close();
    }
}

fn too_late() -> Unfinished {
    Unfinished::Blocked("no time was left to finish it".to_owned())
}

struct Finisher<'a, 'd, R> {
    host: &'a dyn Host,
    deadline: Deadline,
    tally: &'a Tally,
    start: Start<'a>,
    report: R,
    /// Takes the jobs whose transaction or completion has failed because of a lock or an outage, to be tried again.
    aside: mpsc::UnboundedSender<Ready<'d>>,
    overlap: Overlap,
    /// A lock that is held during each repeated transaction, so that the repeats do not block each other again.
    turn: Mutex<()>,
    /// The shortest time in which a job's own transaction has committed so far.
    quickest: std::sync::Mutex<Option<Duration>>,
}

impl<'d, R: Fn(Attempt, Result<(), Unfinished>) + Send + Sync> Finisher<'_, 'd, R> {
    /// Tries to finish each job. Transactions run one after another, except that a slow one is overtaken.
    async fn try_all(&self, mut groups: impl Stream<Item = Vec<Ready<'d>>> + Unpin) {
        let (overtake, overtaken) = mpsc::unbounded();
        let in_turn = async move {
            while let Some(jobs) = groups.next().await {
                let mut begun = None;
                let mut jobs = self.tally.timed(Box::pin(self.together(jobs))).await.into_iter().peekable();
                while let Some(ready) = jobs.next() {
                    let mode = ready.effects.finish_mode();
                    let chains = self.host.pools().is_own
                        && jobs.peek().is_some_and(|next| next.effects.finish_mode() == mode);
                    // The work on a later window may build on this one's rows.
                    let keeps_its_place = ready.window.is_some() || ready.attempt.claim.is_only_attempt();
                    let mut alone = self.tally.timed(self.alone(begun.take(), ready, chains)).boxed();
                    tokio::select! {
                        biased;
                        next = &mut alone => begun = next,
                        permit = self.overlap.until_overtaken(keeps_its_place) => {
                            drop(overtake.unbounded_send((alone, permit)));
                        }
                    }
                }
            }
        };
        join(in_turn, overtaken.for_each_concurrent(None, end_overtaken).boxed()).await;
    }

    /// Finishes together the jobs whose handlers allow that. Returns the jobs that need a transaction of their own.
    async fn together(&self, mut jobs: Vec<Ready<'d>>) -> Vec<Ready<'d>> {
        // A job may belong to a window, which is one period of a time series. Jobs of earlier periods go first, because the
        // work on a later period may build on their rows.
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

    async fn alone(&self, mut begun: Option<Open>, ready: Ready<'d>, chains: bool) -> Option<Open> {
        // A job with a single attempt could not be tried again, so it gets no neighbour in the first place.
        let is_only_attempt = ready.attempt.claim.is_only_attempt();
        if is_only_attempt || self.overlap.is_closed() {
            // An open transaction must not sit idle during the wait.
            roll_back_unused(begun.take()).await;
        }
        let guards = if is_only_attempt {
            (self.overlap.without_others().await, None)
        } else {
            (None, self.overlap.beside_others().await)
        };
        if let Err(refused) = self.may_begin(&ready) {
            (self.report)(ready.attempt, Err(refused));
            roll_back_unused(begun).await;
            return None;
        }
        let began = Instant::now();
        let (mut outcome, crowded) = self.overlap.measure(self.apply(&mut begun, &ready, chains)).await;
        drop(guards);
        match outcome {
            Ok(()) => {
                let mut quickest = self.quickest.lock().unwrap_or_else(PoisonError::into_inner);
                *quickest = Some(began.elapsed().min(quickest.unwrap_or(Duration::MAX)));
            }
            Err(unfinished) if crowded > 0.0 && !is_only_attempt => {
                outcome = Box::pin(self.after_collision(&ready, unfinished, crowded)).await;
            }
            Err(_) => {}
        }
        match outcome {
            Err(unfinished) if unfinished.is_obstacle() && ready.attempt.has_prepared => {
                drop(self.aside.unbounded_send(ready));
            }
            outcome => (self.report)(ready.attempt, outcome),
        }
        begun
    }

    /// Returns the outcome of a job whose transaction has failed after the share `crowded` of its time beside others. They may have
    /// held a lock that it needed, or the last connection that the server allows.
    async fn after_collision(
        &self,
        ready: &Ready<'d>,
        unfinished: Unfinished,
        crowded: f64,
    ) -> Result<(), Unfinished> {
        match unfinished {
            _ if unfinished.is_obstacle() => {
                self.overlap.collide();
                let _alone = self.overlap.without_others().await;
                self.has_time_to_commit(ready)?;
                self.apply(&mut None, ready, false).await
            }
            // Its handler has been told to stop, so it cannot be repeated in this attempt.
            Unfinished::TimedOut(stage, _) if crowded > CROWDED => {
                self.overlap.collide();
                let timeout = ready.attempt.timeout;
                Err(Unfinished::CutOff(
                    stage,
                    format!("{stage} was stopped at its type's timeout of {timeout:?}"),
                ))
            }
            _ => Err(unfinished),
        }
    }

    /// A job whose calls have been made gets its transaction if that has any chance to commit. One that is stopped at the deadline
    /// loses its connection, and there may be no time to open another for releasing the job.
    fn may_begin(&self, ready: &Ready<'d>) -> Result<(), Unfinished> {
        if ready.attempt.has_prepared { self.has_time_to_commit(ready) } else { (self.start)(&ready.attempt) }
    }

    fn has_time_to_commit(&self, ready: &Ready<'d>) -> Result<(), Unfinished> {
        match *self.quickest.lock().unwrap_or_else(PoisonError::into_inner) {
            Some(quickest) if self.deadline.remaining() < quickest => {
                Err(Unfinished::cut_off("apply", ready.prepared_in))
            }
            _ => Ok(()),
        }
    }

    async fn repeat(&self, ready: Ready<'d>) {
        let outcome = match ready.effects.finish_mode().writes {
            Writes::Nothing => record(self.host, &ready.attempt.claim).await,
            Writes::Alone | Writes::Shared => self.apply_with_retries(&ready).await,
        };
        (self.report)(ready.attempt, outcome);
    }

    async fn apply_with_retries(&self, ready: &Ready<'d>) -> Result<(), Unfinished> {
        let mut retries = Retries::lasting(self.deadline.remaining());
        loop {
            let turn = (self.turn.lock().await, self.overlap.permit().await);
            let outcome = self.apply(&mut None, ready, false).await;
            drop(turn);
            match outcome {
                Err(unfinished)
                    if unfinished.is_obstacle() && !self.host.db().is_closed() && retries.wait().await => {}
                // The lock or the outage has used up the time, so the job is not too slow, and needs no invocation to itself.
                Err(Unfinished::CutOff(_, why)) => return Err(Unfinished::Blocked(why)),
                outcome => return outcome,
            }
        }
    }

    /// Runs a transaction for this job alone, or continues the one in `begun`. With `chains`, the round trip that commits it
    /// also begins the next job's transaction, which is left in `begun`.
    async fn apply(
        &self,
        begun: &mut Option<Open>,
        ready: &Ready<'d>,
        chains: bool,
    ) -> Result<(), Unfinished> {
        let began = Instant::now();
        let mut db = Connection { host: self.host, begun, chains, limit: Duration::MAX };
        apply::alone(&mut db, self.host, ready).await.map_err(|aborted| {
            aborted
                .reason()
                .unwrap_or_else(|| Unfinished::cut_off("apply", ready.prepared_in + began.elapsed()))
        })
    }

    async fn share(&self, jobs: &mut Vec<Ready<'d>>) {
        // A shared transaction is tried only while there would be time to repeat its jobs one by one.
        while jobs.len() > 1 && self.deadline.remaining() > 2 * SHARED_TIME_MAX {
            let mut db =
                Connection { host: self.host, begun: &mut None, chains: false, limit: SHARED_TIME_MAX };
            let decided = apply::together(&mut db, jobs).await;
            if decided.is_empty() {
                return self.tally.count("fallback");
            }
            for (ready, outcome) in decided {
                (self.report)(ready.attempt, outcome);
            }
        }
    }

    async fn in_one_statement(&self, jobs: Vec<Ready<'d>>) {
        let claims: Vec<_> = jobs.iter().map(|ready| &ready.attempt.claim).collect();
        let Ok(done) = Finish::Complete.once(self.host.db(), self.deadline, &claims).await else {
            self.tally.count("fallback");
            info!(
                jobs = jobs.len(),
                "the jobs could not be completed in one statement; each is completed alone"
            );
            return jobs.into_iter().for_each(|ready| drop(self.aside.unbounded_send(ready)));
        };
        let done: HashSet<_> = done.into_iter().collect();
        for ready in jobs {
            let is_done = done.contains(&ready.attempt.claim.claimed_by());
            (self.report)(ready.attempt, if is_done { Ok(()) } else { Err(Unfinished::Lost) });
        }
    }
}

/// Runs a transaction for at most `limit`, in the open transaction in `begun` if there is one. With `chains`, its commit also begins a
/// transaction for the next job, which is left in `begun`.
struct Connection<'a> {
    host: &'a dyn Host,
    begun: &'a mut Option<Open>,
    chains: bool,
    limit: Duration,
}

impl Transact for Connection<'_> {
    async fn transact(&mut self, transaction: Transaction<'_, '_>) -> Result<usize, Aborted> {
        let (host, transaction) = (self.host, transaction.chained(self.chains));
        let open = match (host.deadline().remaining(), self.begun.take()) {
            (Duration::ZERO, begun) => {
                begun.into_iter().for_each(Open::close);
                return Err(too_late().into());
            }
            (_, Some(mut open)) => match within(ANSWER_TIME, transaction.continue_in(&mut open)).await {
                Ok(Ok(())) => open,
                failed => {
                    open.close();
                    return Err(Unfinished::blocked(
                        failed.ok().and_then(Result::err).unwrap_or_else(silence),
                    )
                    .into());
                }
            },
            (left, None) => {
                let acquired = timeout(left, pool::acquire(host.db())).await.map_err(|_| too_late())?;
                let connection = acquired.map_err(Unfinished::blocked)?;
                Open::begin(connection, transaction.beginning(), host.pools())
                    .await
                    .map_err(Unfinished::blocked)?
            }
        };
        let committed = transaction.run(open, self.limit.min(host.deadline().remaining()), host).await?;
        *self.begun = committed.next;
        Ok(committed.jobs)
    }
}
