//! Claims the jobs of messages that came without a claim. That applies to all messages from SQS. The statement that fetches
//! messages from the outbox claims most new jobs itself, but leaves others, such as retries, to this module.
//!
//! Most of these jobs are claimed in a batch, by [`Claims::claim`]. A job that may have crashed a worker, or that has one attempt
//! left, is claimed later in its own task, by [`Claims::claim_alone`]. `history` reads what has happened to a job so far, and
//! `suspects` decides from that how long the job waits, and beside which other jobs it may run.

mod history;
mod solo;
mod suspects;

use std::slice;
use std::sync::Arc;
use std::time::{Duration, Instant};

use sqlx::PgConnection;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;
use tracing::warn;

use self::history::{History, Lease};
use self::solo::SoloQueue;
pub(crate) use self::suspects::Exclusion;
use self::suspects::{ExclusionGuard, LAST_ATTEMPTS_LEASES};
use super::context::Context;
use super::leases::Hold;
use super::slot::Slot;
use super::transactions::Permit;
use crate::Error;
use crate::attempt::answer::{Answer, MessageAction};
use crate::attempt::claim::{self, Answered, ClaimedJob, JobRef};
use crate::consumer::delivery::{Delivery, Next};
use crate::pipeline::router::Router;

/// The most bytes of large payloads (over 128 KiB each) that a destination keeps in memory at once. With the default concurrency
/// this limit is never reached, even if each payload has the maximum size.
const LARGE_BYTES_MAX: usize = 32 << 20;

/// Claims the jobs of one destination.
pub(super) struct Claims {
    worker: Arc<Context>,
    destination: &'static str,
    router: Arc<Router>,
    /// Limits how much of the destination's concurrency the jobs of crashed workers may occupy while they wait. A worker that has
    /// just started may not take such jobs over yet, and keeps room for them until it may. They get at most half of the
    /// concurrency, so that new jobs still run.
    takeover_slots: Semaphore,
    /// The bytes that are left of [`LARGE_BYTES_MAX`]. A job with a large payload is never claimed in a batch, so its task can
    /// wait here for memory before it claims the job.
    large_bytes: Semaphore,
    solo: Option<SoloQueue>,
}

/// What a worker does with a message after it has tried to claim the message's job.
pub(super) enum Taken {
    Answered(MessageAction),
    Claimed(Box<ClaimedJob>, Arc<Hold>),
    /// Another transaction has locked the job's row, and it is not known for how long.
    Locked,
    /// The job is to be claimed later, in its own task. It may first have to wait until its previous worker can be presumed dead,
    /// or until other jobs have ended.
    Unclaimed(JobRef),
}

/// What a job has waited for before its claim, and keeps while it runs: the locks that keep possible causes of a crash apart from
/// other jobs, the permit to use a connection, memory for a large payload, and a child process to itself.
#[derive(Default)]
pub(super) struct Reserved<'a> {
    pub exclusion: ExclusionGuard<'a>,
    pub permit: Option<Permit>,
    pub payload_bytes: Option<SemaphorePermit<'a>>,
    pub process: Option<SemaphorePermit<'a>>,
}

impl Claims {
    pub fn new(worker: &Arc<Context>, router: &Arc<Router>, slots: usize) -> Self {
        Self {
            worker: Arc::clone(worker),
            destination: router.destination,
            router: Arc::clone(router),
            takeover_slots: Semaphore::new(slots.div_ceil(2)),
            large_bytes: Semaphore::new(LARGE_BYTES_MAX),
            solo: SoloQueue::new(worker, router, slots),
        }
    }

    /// Whether a job's type has to be known before the job is claimed, so that the source of the messages must claim none.
    pub fn depend_on_type(&self) -> bool {
        self.solo.is_some()
    }

    fn solo_queue_for(&self, history: &History) -> Option<&SoloQueue> {
        self.solo.as_ref().filter(|solo| solo.is_for(&history.job_type))
    }

    /// Registers a claimed job with the thread that renews leases. Its lease is renewed from now on, even if the job's task is
    /// slow to start.
    pub fn hold(&self, job: ClaimedJob, since: Instant) -> Taken {
        let hold = Hold::new(&self.worker, self.destination, &job, since);
        Taken::Claimed(Box::new(job), Arc::new(hold))
    }

    /// Claims the jobs of these messages as a batch, except those that have to wait or to run alone. Returns what to do with each
    /// message.
    pub async fn claim(&self, slots: &[Slot]) -> Result<Vec<Taken>, Error> {
        let deliveries = || slots.iter().map(|slot| &slot.delivery);
        let asked: Vec<JobRef> = deliveries().flat_map(|delivery| &delivery.asked).cloned().collect();
        let since = Instant::now();
        let answers = self.worker.statements.run(async |db| self.answer(db, &asked).await).await?;
        let answered = deliveries().zip(Delivery::answers(deliveries(), answers));
        Ok(answered.map(|(delivery, answered)| self.taken(delivery, answered, since)).collect())
    }

    async fn answer(&self, db: &mut PgConnection, asked: &[JobRef]) -> Result<Vec<Answered>, Error> {
        if self.depend_on_type() {
            return self.answer_others(db, asked).await;
        }
        let won = claim::claim_new(&mut *db, self.destination, asked, self.worker.leases.length).await?;
        let left = claim::unanswered(asked, &won);
        let others = if left.is_empty() { Ok(Vec::new()) } else { self.answer_others(db, &left).await };
        claim::fill_in(won, others)
    }

    /// Tries to claim the jobs that `claim_new` has left, such as retries, and returns the result for each message.
    ///
    /// `claim_batch` takes a job over, or makes it DEAD, as soon as its lease has ended. But the worker that has the job may be
    /// alive, and must first get time to renew the lease. So jobs that are still claimed are not passed to `claim_batch`. Nor are
    /// jobs that have crashed repeatedly or need a process to themselves, which are claimed one by one later.
    async fn answer_others(&self, db: &mut PgConnection, asked: &[JobRef]) -> Result<Vec<Answered>, Error> {
        let set_aside = |history: History| {
            let is_aside = history.lease.is_some()
                || suspects::is_suspect(&history)
                || self.solo_queue_for(&history).is_some();
            let held = self
                .held(&history)
                .filter(|_| suspects::wait_in_slot(&history, &self.worker.leases).is_none());
            held.or(is_aside.then_some(Answered { answer: Answer::Suspect, wait: None, job: None }))
        };
        let aside: Vec<_> = history::read(db, asked).await?.into_iter().map(set_aside).collect();
        let left = claim::unanswered(asked, &aside);
        claim::fill_in(
            aside,
            claim::claim_batch(db, self.destination, &left, self.worker.leases.length).await,
        )
    }

    fn taken(&self, delivery: &Delivery, answered: Answered, since: Instant) -> Taken {
        if answered.answer == Answer::Held && answered.wait.is_none() {
            return Taken::Locked;
        }
        match (delivery.next(answered), &delivery.asked) {
            (Next::Respond(action), _) => Taken::Answered(action),
            (Next::Run(job), _) => self.hold(*job, since),
            (Next::RunAlone, Ok(asked)) => Taken::Unclaimed(asked.clone()),
            (Next::RunAlone, Err(_)) => Taken::Answered(MessageAction::Keep),
        }
    }

    /// Returns [`Answer::Held`], with the time to wait if that is known, for a job that another worker has claimed and that may
    /// not be taken over yet. Returns `None` for any other job.
    fn held(&self, history: &History) -> Option<Answered> {
        let wait = match history.lease {
            Some(Lease::Locked) => None,
            _ => Some(suspects::wait(history, &self.worker.leases)),
        };
        (wait != Some(Duration::ZERO)).then_some(Answered { answer: Answer::Held, wait, job: None })
    }

    /// Claims a job that the batch has left [unclaimed](Taken::Unclaimed). It first waits for what the job needs to start, such
    /// as memory for its payload, or the end of jobs that it must not run beside.
    pub async fn claim_alone(
        &self,
        delivery: &Delivery,
        asked: &JobRef,
    ) -> Result<(Taken, Reserved<'_>), Error> {
        let (leases, statements) = (&self.worker.leases, &self.worker.statements);
        let (history, read_at) = self.history_after_wait(asked).await?;
        if let Some(held) = self.held(&history) {
            return Ok((self.taken(delivery, held, read_at), Reserved::default()));
        }
        let later = |wait| Ok((Taken::Answered(MessageAction::keep_for(wait)), Reserved::default()));
        let reserved = tokio::select! {
            biased;
            () = leases.until_closing() => return later(Duration::ZERO),
            reserved = self.reserve(asked, &history) => reserved,
        };
        let Some(reserved) = reserved else {
            // The job did not get what it needs in time, so its message is postponed. The wait is random, so that jobs which gave
            // up together come back one by one.
            let usual = self.solo_queue_for(&history).map_or(leases.length / 3, |_| solo::POSTPONEMENT);
            let spread = usual.mul_f64(0.5 + fastrand::f64());
            return later(MessageAction::next_turn(delivery.receives).wait().unwrap_or_default().max(spread));
        };
        let since = Instant::now();
        let claim = async |db: &mut PgConnection| {
            // If the job has waited for a while, its history is read again, because it may no longer be free to take. Another
            // worker may have claimed it, or a stall of the database may have kept its previous worker from renewing the lease.
            if read_at.elapsed() > leases.interval()
                && let Some(held) = self.held(&history_of(db, asked).await?)
            {
                return Ok(held);
            }
            self.claim_suspect(db, asked, &history).await
        };
        Ok((self.taken(delivery, statements.run(claim).await?, since), reserved))
    }

    /// Reads the job's lease, crashes and remaining attempts, and returns them with the time of reading.
    ///
    /// If the job's previous worker has crashed, and this worker has [started too recently](suspects::wait_in_slot) to take it
    /// over, this function waits until the takeover is allowed. It does not wait if too many other jobs already do.
    async fn history_after_wait(&self, asked: &JobRef) -> Result<(History, Instant), Error> {
        let (leases, mut slot) = (&self.worker.leases, None);
        loop {
            let read_at = Instant::now();
            let history = self.worker.statements.run(async |db| history_of(db, asked).await).await?;
            let Some(wait) = suspects::wait_in_slot(&history, leases) else { return Ok((history, read_at)) };
            slot = slot.or_else(|| self.takeover_slots.try_acquire().ok());
            if slot.is_none() || timeout(wait, leases.until_closing()).await.is_ok() {
                return Ok((history, read_at));
            }
        }
    }

    /// Waits for what the job needs before its claim, and returns `None` if that takes too long.
    ///
    /// A job with one attempt left gets its permit to use a connection before it is claimed. The claim counts the attempt, so a
    /// crash while the claimed job waited for the permit would make the job DEAD without running it.
    async fn reserve(&self, asked: &JobRef, history: &History) -> Option<Reserved<'_>> {
        let lease = self.worker.leases.length;
        let process = match self.solo_queue_for(history) {
            Some(solo) => Some(solo.reserve(lease / 3).await?),
            None => None,
        };
        // Memory is reserved before the locks below are taken. Otherwise a job that only waits for memory would hold those locks,
        // and block other jobs.
        let payload_bytes =
            timeout(lease, self.large_bytes.acquire_many(history.payload_bytes)).await.ok()?.ok();
        let exclusion = self.worker.exclusion.enter(&asked.job_id, history, lease / 3).await?;
        let mut permit = None;
        if history.attempts_left == 1 && self.router.is_transaction(&history.job_type) {
            let take = self.worker.transactions.permits.take(self.destination);
            permit = Some(timeout(lease * LAST_ATTEMPTS_LEASES, take).await.ok()?);
        }
        Some(Reserved { exclusion, permit, payload_bytes, process })
    }

    async fn claim_suspect(
        &self,
        db: &mut PgConnection,
        asked: &JobRef,
        history: &History,
    ) -> Result<Answered, Error> {
        if !self.router.declares(&history.job_type)
            && let Some(refused) = claim::refuse_without_handler(db, &*self.router, asked).await?
        {
            return Ok(refused);
        }
        let answered =
            claim::claim_suspect(&mut *db, self.destination, asked, self.worker.leases.length).await?;
        match answered.answer {
            Answer::Won if suspects::is_suspect(history) => warn!(
                job.id = %asked.job_id,
                crashes = history.crashes,
                "the job may kill its process; other suspect jobs and final attempts will wait until it finishes"
            ),
            Answer::Exhausted | Answer::Expired if suspects::is_culprit(history) => {
                history::blame(db, asked).await?;
            }
            _ => {}
        }
        Ok(answered)
    }
}

async fn history_of(db: &mut PgConnection, asked: &JobRef) -> Result<History, Error> {
    Ok(history::read(db, slice::from_ref(asked)).await?.pop().unwrap_or_default())
}
