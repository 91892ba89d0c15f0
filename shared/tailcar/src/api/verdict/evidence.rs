//! Reads all the facts from which the pipeline's problems are found. They include the numbers that the overview shows, and the
//! [`Context`] that explains why the oldest jobs have not finished.

use chrono::{DateTime, Utc};
use sqlx::PgPool;

use super::deploys::{self, Disagreement};
use super::failing_worker::FailingWorker;
use super::steps::{self, Circling};
use super::stored_schedules::{self, Troubled};
use super::{Moment, parents};
use crate::Error;
use crate::api::groups::Blocked;
use crate::api::lock::{Blocking, Lock};
use crate::api::parents::Parent;
use crate::api::pipeline::Pipeline;
use crate::api::quarantine;
use crate::api::reason::{Context, Diagnosis};
use crate::api::retention::{self, Snapshot};
use crate::api::server::{self, Refusal};
use crate::database::bounded_pool::BoundedPool;
use crate::database::job_types::{self, Known};
use crate::monitor::failing::{self, FailingAttempts, FailingQueue};
use crate::monitor::survey::Class;

pub struct Evidence<'a> {
    pub pipeline: &'a Pipeline,
    pub now: DateTime<Utc>,
    pub context: Context,
    pub lock: Option<Lock>,
    pub refusal: Option<Refusal>,
    pub types: Vec<Known>,
    /// The job types for which most recent attempts have failed. An entry without a type is about a whole destination. The first
    /// entries cover the same span of time as the alarm on failing attempts, so that a finding quotes the same numbers as that
    /// alarm. Entries for a longer span may follow.
    pub failing: Vec<(Option<String>, FailingAttempts)>,
    pub failing_workers: Vec<FailingWorker>,
    pub blocked_groups: Vec<Blocked>,
    /// How many quarantined messages were seen recently.
    pub quarantined: u64,
    pub janitor_caught_up_at: Option<DateTime<Utc>>,
    pub oldest_snapshot: Option<Snapshot>,
    pub disagreements: Vec<Disagreement>,
    pub failing_queues: Vec<FailingQueue>,
    pub lagging_sequences: Vec<String>,
    pub troubled_schedules: Vec<Troubled>,
    pub troubled_parents: Vec<Parent>,
    pub circling: Vec<Circling>,
}

impl<'a> Evidence<'a> {
    /// Adds the state of the server and of housekeeping to `moment`. They are read outside its snapshot, since no job's start or
    /// end changes them, and the check for locks can take seconds.
    pub async fn read(db: &PgPool, pipeline: &'a Pipeline, moment: Moment) -> Result<Self, Error> {
        let Moment { context, failing, failing_workers, blocked_groups, .. } = moment;
        Ok(Self {
            pipeline,
            now: context.now,
            context,
            lock: Box::pin(Lock::lasting(&BoundedPool::whole(db), Blocking::Writes)).await?,
            refusal: server::refusal(db).await?,
            types: job_types::all(db).await?,
            quarantined: quarantine::recently_seen(db).await?,
            janitor_caught_up_at: retention::caught_up_at(db).await?,
            oldest_snapshot: retention::oldest_snapshot(db).await?,
            disagreements: deploys::disagreements(db).await?,
            failing_queues: failing::queues(db).await?,
            lagging_sequences: deploys::lagging_sequences(db).await?,
            troubled_schedules: stored_schedules::read(db).await?,
            troubled_parents: parents::read(db, pipeline).await?,
            circling: steps::read(db, pipeline).await?,
            failing,
            failing_workers,
            blocked_groups,
        })
    }

    /// Returns each class of a destination's jobs, with the reason of its oldest job. A *class* is a set of jobs of one type
    /// that are in the same situation.
    pub fn samples(&self, destination: &str) -> impl Iterator<Item = (&Class, Diagnosis<'_>)> {
        let classes =
            self.pipeline.survey.classes().iter().filter(move |class| class.destination == destination);
        classes.filter_map(|class| Some((class, Diagnosis::of(&class.oldest_id, &self.context)?)))
    }
}
