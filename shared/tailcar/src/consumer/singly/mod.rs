//! Runs each job by itself, as a worker does: a job of hours must not keep its neighbours from being replaced.

use std::pin::pin;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};

use super::answer::MessageAction;
use super::batch::{Batch, Next};
use super::claim::{self, Answered, ClaimedJob, JobRef};
use super::delivery::Delivery;
use super::leases::Leases;
use super::{Answer, Dispatch, Engine, Limits};
use crate::database::pool::Pools;
use crate::process::telemetry::Chain;
use crate::process::time_left::TimeLeft;
use crate::{Error, JobState, job_state};

/// In effect, no limit.
pub(crate) const JOB_TIME_MAX: Duration = Duration::from_hours(365 * 24);

/// The engine of one destination of a worker.
pub(crate) struct Singly<H> {
    engine: Engine<H, ()>,
    /// Held for the first moments of a job that is taken over. If that job is what killed its last worker, those that
    /// died with it are not running when it does so again.
    takeover: Mutex<()>,
    takeover_time: Duration,
}

/// What happens to a message, and how the claim of its job has ended, if there was one.
pub(crate) type Ended = (MessageAction, Option<&'static str>);

impl<H: Dispatch> Singly<H> {
    pub fn new(pools: Pools, handler: H, takeover_time: Duration) -> Self {
        Self {
            engine: Engine::with_pools(pools, (), handler, Limits::default()),
            takeover: Mutex::new(()),
            takeover_time,
        }
    }

    pub fn destination(&self) -> &'static str {
        self.engine.handler.destination()
    }

    /// The database's answer to each message.
    pub async fn claim(&self, deliveries: &[Delivery], leases: &Leases) -> Result<Vec<Answered>, Error> {
        let asked: Vec<JobRef> = deliveries.iter().flat_map(|delivery| &delivery.asked).cloned().collect();
        let answers =
            claim::claim_new_first(&self.engine.db, self.destination(), &asked, leases.length).await?;
        Ok(Delivery::answers(deliveries, answers))
    }

    /// Does what the answer says.
    pub async fn follow(&self, delivery: &Delivery, answered: Answered, leases: &Leases) -> Ended {
        let next = self.batch().next(delivery, answered);
        match (next, &delivery.asked) {
            (Next::Respond(action), _) => (action, None),
            (Next::Run(job), _) => self.run(delivery, *job, leases).await,
            (Next::RunAlone, Ok(asked)) => {
                self.run_suspect(delivery, asked, leases).await.unwrap_or_else(|error| {
                    warn!(job.id = %asked.job_id, error = %Chain(&error), "the job was not claimed");
                    (MessageAction::after_outage(delivery.receives), None)
                })
            }
            (Next::RunAlone, Err(_)) => (MessageAction::Keep, None),
        }
    }

    async fn run_suspect(
        &self,
        delivery: &Delivery,
        asked: &JobRef,
        leases: &Leases,
    ) -> Result<Ended, Error> {
        let (db, mut turn) = (&self.engine.db, None);
        if job_state(db, &asked.job_id).await? == Some(JobState::Running) {
            // If its lease ended because the database was away, its holder lives and is about to renew it.
            sleep(3 * leases.interval()).await;
            turn = Some(self.takeover.lock().await);
        }
        if leases.is_closing() {
            return Ok((MessageAction::keep_for(Duration::ZERO), None));
        }
        let answered = claim::claim_suspect(db, self.destination(), asked, leases.length).await?;
        let (Answer::Won, Some(job)) = (answered.answer, answered.job) else {
            return Ok((answered.answer.action(answered.wait, delivery.receives), None));
        };
        let mut run = pin!(self.run(delivery, job, leases));
        if let Ok(ended) = timeout(self.takeover_time, &mut run).await {
            return Ok(ended);
        }
        drop(turn);
        Ok(run.await)
    }

    async fn run(&self, delivery: &Delivery, job: ClaimedJob, leases: &Leases) -> Ended {
        let (id, mut batch) = (job.claim.job_id().clone(), self.batch());
        batch.hold = Some(leases.hold(&job));
        let decided = Box::pin(batch.work(vec![(delivery, job)])).await.pop();
        debug!(job.id = %id, end = batch.tally.end(), "the attempt has ended");
        (decided.map_or(MessageAction::Keep, |(_, action)| action), batch.tally.end())
    }

    fn batch(&self) -> Batch<'_, H, ()> {
        Batch::new(&self.engine, TimeLeft::lasting(JOB_TIME_MAX))
    }
}
