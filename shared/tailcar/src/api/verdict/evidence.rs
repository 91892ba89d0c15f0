//! Reads all the facts from which the pipeline's problems are found. They include the numbers that the overview shows, and the
//! [`Context`] that explains why the oldest jobs have not finished.

use chrono::{DateTime, Utc};
use sqlx::PgPool;

use super::RECENT;
use crate::Error;
use crate::api::destination::Rows;
use crate::api::groups::{self, Blocked};
use crate::api::lock::{Blocking, Lock};
use crate::api::pipeline::Pipeline;
use crate::api::quarantine;
use crate::api::reason::{Context, Diagnosis};
use crate::api::retention::{self, Snapshot};
use crate::api::server::{self, Refusal};
use crate::database::bounded_pool::BoundedPool;
use crate::database::job_types::{self, Known};
use crate::monitor::failing::{self, FailingAttempts};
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
    pub blocked_groups: Vec<Blocked>,
    /// How many quarantined messages were seen recently.
    pub quarantined: u64,
    pub janitor_caught_up_at: Option<DateTime<Utc>>,
    pub oldest_snapshot: Option<Snapshot>,
}

impl<'a> Evidence<'a> {
    pub async fn read(db: &PgPool, pipeline: &'a Pipeline, rows: Rows) -> Result<Self, Error> {
        let mut failing = failing::attempts_by_type(db, failing::SPAN).await?;
        // A destination with little traffic may make too few attempts within `failing::SPAN` to count as failing. So if any
        // destination has more failures than successes, the longer span `RECENT` is counted too.
        if pipeline.destinations.iter().any(|each| each.recently_failed > each.recently_succeeded) {
            failing.extend(failing::attempts_by_type(db, RECENT.to_std().unwrap_or_default()).await?);
        }
        let blocked_groups = groups::blocked(db).await?;
        let oldest = pipeline.survey.classes().iter().map(|class| class.oldest_id.as_str());
        let job_ids: Vec<_> = oldest.chain(first_of_each_destination(&blocked_groups)).collect();
        Ok(Self {
            pipeline,
            now: rows.read_at,
            context: Box::pin(Context::read(db, rows, &job_ids)).await?,
            lock: Box::pin(Lock::lasting(&BoundedPool::whole(db), Blocking::Writes)).await?,
            refusal: server::refusal(db).await?,
            types: job_types::all(db).await?,
            quarantined: quarantine::recently_seen(db).await?,
            janitor_caught_up_at: retention::caught_up_at(db).await?,
            oldest_snapshot: retention::oldest_snapshot(db).await?,
            failing,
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

fn first_of_each_destination(groups: &[Blocked]) -> impl Iterator<Item = &str> {
    groups.chunk_by(|one, other| one.destination == other.destination).map(|groups| groups[0].holder.as_str())
}
