//! Decides which jobs a destination may claim now, and waits for what the others need.
//!
//! Each statement that claims gets an [`Offer`]. It claims the jobs that need no more, such as new jobs and retries. Of any other it
//! returns the [`Needs`], and leaves the job free for other workers. In `alone`, a task then waits until it has those, and
//! claims with a better offer. `suspects` keeps jobs that may crash the process apart, and `solo` counts the processes that run one
//! job at a time.

mod alone;
pub mod offer;
mod solo;
mod suspects;

use std::sync::Arc;
use std::time::Instant;

use sqlx::PgConnection;
use tokio::sync::Semaphore;

use self::offer::{Need, Needs, Offer, Terms};
use self::solo::SoloQueue;
pub(crate) use self::suspects::Exclusion;
pub(super) use self::suspects::ExclusionGuard;
use self::suspects::LastAttempts;
use super::context::Context;
use super::leases::Hold;
use super::source::Search;
use super::source::exchange::Left;
use crate::Error;
use crate::attempt::answer::MessageAction;
use crate::attempt::claim::{self, Answered, ClaimedJob, JobRef, Row, Unmet};
use crate::consumer::delivery::{Delivery, Next};
use crate::fault::FaultPoint;
use crate::job::values::interval;
use crate::pipeline::router::Router;

/// The most bytes of large payloads (over 128 KiB each) that a destination keeps in memory at once. With the default concurrency
/// this limit is never reached, even if each payload has the maximum size.
const LARGE_BYTES_MAX: usize = 32 << 20;

/// Claims the jobs of one destination.
pub(super) struct Claims {
    worker: Arc<Context>,
    router: Arc<Router>,
    terms: Arc<Terms>,
    /// Limits how much of the destination's concurrency may wait for the jobs of crashed workers. A worker that has just started
    /// may not take such jobs over yet, and keeps room for them until it may. They get at most half, so that new jobs still run.
    takeover_slots: Semaphore,
    /// The bytes that are left of [`LARGE_BYTES_MAX`].
    large_bytes: Semaphore,
    solo: Option<SoloQueue>,
}

/// An offer for many jobs, with the lock that backs it.
pub(super) struct Grant {
    pub offer: Offer,
    last_attempts: Option<LastAttempts>,
    /// A time before the statement was sent.
    since: Instant,
}

/// What has come of trying to claim a job.
pub(super) enum Taken {
    Claimed(Box<ClaimedJob>, Arc<Hold>, ExclusionGuard),
    /// The job needs more than was offered.
    Unclaimed(Box<Unclaimed>),
    /// The job does not run here now. The action is for its message, if it has one.
    Answered(MessageAction),
}

/// A job that a statement has left, since it needs more than was offered.
pub(super) struct Unclaimed {
    pub job: JobRef,
    pub job_type: String,
    pub needs: Needs,
    /// Without a message, the worker is not bound to this job, and claims the first one with the same needs.
    pub search: Option<Search>,
}

impl Taken {
    fn unclaimed(job: &JobRef, Unmet { job_type, needs }: Unmet) -> Self {
        Self::Unclaimed(Box::new(Unclaimed { job: job.clone(), job_type, needs: Needs(needs), search: None }))
    }
}

impl From<Search> for Taken {
    fn from(search: Search) -> Self {
        let Left { job, job_type, needs, .. } = search.first.clone();
        Self::Unclaimed(Box::new(Unclaimed { job, job_type, needs, search: Some(search) }))
    }
}

impl Claims {
    pub fn new(worker: &Arc<Context>, router: &Arc<Router>, slots: usize) -> Self {
        let solo = SoloQueue::new(worker, router, slots);
        let types = |is_wanted: &dyn Fn(&str) -> bool| {
            router.declared_types().filter(|name| is_wanted(name)).collect()
        };
        let terms = Terms {
            job_types: types(&|_| true),
            transaction_types: types(&|name| router.is_transaction(name)),
            solo_types: types(&|name| solo.as_ref().is_some_and(|solo| solo.is_for(name))),
        };
        Self {
            worker: Arc::clone(worker),
            router: Arc::clone(router),
            terms: Arc::new(terms),
            takeover_slots: Semaphore::new(slots.div_ceil(2)),
            large_bytes: Semaphore::new(LARGE_BYTES_MAX),
            solo,
        }
    }

    /// Whether even a new job may need a process to itself.
    pub fn has_solo_types(&self) -> bool {
        self.solo.is_some()
    }

    /// Offers what any number of jobs can have without waiting. If the jobs may have to wait for a child process after their claim,
    /// it offers nothing, since a crash of the worker would cost them an attempt that they cannot spare.
    pub fn grant(&self, is_prefetching: bool) -> Grant {
        let last_attempts = self.worker.exclusion.try_last_attempts().filter(|_| !is_prefetching);
        let may_take_over = suspects::until_takeover(&self.worker.leases, false).is_zero();
        let granted = [
            (may_take_over && !is_prefetching, Need::Takeover),
            (last_attempts.is_some(), Need::LastAttempt),
        ];
        let mut offer = self
            .offer(granted.into_iter().filter_map(|(is_granted, need)| is_granted.then_some(need)).collect());
        if !may_take_over {
            // The statement then reports even a lease that has only just ended, so that the worker can keep room for its job.
            offer.grace = 0.0;
        }
        Grant { offer, last_attempts, since: Instant::now() }
    }

    /// Registers a job that was claimed under `grant` with the thread that renews leases. Its lease is renewed from now on, even
    /// if the job's task is slow to start.
    pub fn hold(&self, job: ClaimedJob, grant: &Grant) -> Taken {
        let is_last = job.claim.attempt_count() >= job.max_attempts;
        let exclusion =
            grant.last_attempts.clone().filter(|_| is_last).map_or_default(ExclusionGuard::LastAttempt);
        self.hold_with(job, grant.since, exclusion)
    }

    /// Claims the jobs of these messages as a batch, and returns what to do with each message.
    pub async fn claim_messages(&self, messages: &[&Delivery]) -> Result<Vec<Taken>, Error> {
        let asked: Vec<JobRef> = messages.iter().flat_map(|message| &message.asked).cloned().collect();
        let grant = self.grant(false);
        let answers = Delivery::answers(messages.iter().copied(), self.answer(&asked, &grant.offer).await?);
        let taken = messages.iter().zip(answers).map(|(message, mut answered)| {
            match (answered.unmet.take().zip(message.asked.as_ref().ok()), message.next(answered)) {
                (Some((unmet, job)), _) => Taken::unclaimed(job, unmet),
                (None, Next::Run(job)) => self.hold(*job, &grant),
                (None, Next::Respond(action)) => Taken::Answered(action),
                (None, Next::RunAlone) => Taken::Answered(MessageAction::Keep),
            }
        });
        Ok(taken.collect())
    }

    /// Claims a job that has just committed a step. The step has asked for a new message, so the old one is not needed if the job
    /// cannot run here now.
    pub async fn claim_next_step(&self, job: &JobRef) -> Result<Taken, Error> {
        let grant = self.grant(false);
        Ok(match self.answer(std::slice::from_ref(job), &grant.offer).await?.pop() {
            Some(Answered { job: Some(job), .. }) => self.hold(job, &grant),
            Some(Answered { unmet: Some(unmet), .. }) => Taken::unclaimed(job, unmet),
            _ => Taken::Answered(MessageAction::Delete),
        })
    }

    /// Claims the jobs in `asked`. A cheaper statement goes first, for those that have never run.
    async fn answer(&self, asked: &[JobRef], offer: &Offer) -> Result<Vec<Answered>, Error> {
        let (destination, lease) = (self.router.destination, self.worker.leases.length);
        let answer = async |db: &mut PgConnection| {
            let won = if self.has_solo_types() {
                vec![None; asked.len()]
            } else {
                claim::claim_new(&mut *db, destination, asked, lease).await?
            };
            let others = self.claim_offered(db, &claim::unanswered(asked, &won), offer, false).await;
            claim::fill_in(won, others)
        };
        self.worker.statements.run(answer).await
    }

    /// `is_take` says that the jobs have come from the outbox, without a message.
    async fn claim_offered(
        &self,
        db: &mut PgConnection,
        asked: &[JobRef],
        offer: &Offer,
        is_take: bool,
    ) -> Result<Vec<Answered>, Error> {
        if asked.is_empty() {
            return Ok(Vec::new());
        }
        let (job_ids, generations): (Vec<_>, Vec<_>) =
            asked.iter().map(|job| (job.job_id.as_str(), job.redrive_generation)).unzip();
        let claim = sqlx::query_file_as!(
            Row,
            "src/worker/claims/offered.sql",
            self.router.destination,
            &job_ids as &[&str],
            &generations,
            interval(self.worker.leases.length),
            offer.json()?,
            is_take,
        );
        let rows = claim.fetch_all(db).fault_point("claims::offered").await?;
        asked.iter().zip(rows).map(|(job, row)| row.answered(job)).collect()
    }

    fn offer(&self, granted: Needs) -> Offer {
        let grace = (3 * self.worker.leases.interval()).as_secs_f64();
        Offer { granted, skipped: Vec::new(), grace, terms: Arc::clone(&self.terms) }
    }

    fn hold_with(&self, job: ClaimedJob, since: Instant, exclusion: ExclusionGuard) -> Taken {
        let hold = Hold::new(&self.worker, self.router.destination, &job, since);
        Taken::Claimed(Box::new(job), Arc::new(hold), exclusion)
    }
}
