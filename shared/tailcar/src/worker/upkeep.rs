//! Background maintenance, as loops for a worker and for a local run. A deployed AWS stack does the same in scheduled functions.
//! The loops recover lost jobs (the reconciler), enqueue periodic jobs, store the pipeline's job types and limits, record the
//! counts for the console's charts, and remove old rows (the janitor).
//!
//! An error is logged and the loop goes on, so that the process outlasts a restart of its database.

use std::convert::Infallible;
use std::error::Error;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use chrono::TimeDelta;
use tokio::time::sleep;

use super::leases::Contact;
use super::throttle::Throttle;
use crate::database::Declarations;
use crate::database::bounded_pool::BoundedPool;
use crate::monitor::{backlog, throughput};
use crate::periodic::PeriodicJobs;
use crate::process::telemetry::Chain;
use crate::process::time_left::TimeLeft;
use crate::repair::janitor::{self, Retention};
use crate::repair::reconciler::{self, Pace, Position, ReconcilerReport};

/// The time limit of one round of the reconciler or the janitor. No further statement begins after it.
pub(crate) const STEP: Duration = Duration::from_mins(1);
/// After an outage, workers of a newer release get this long to reconnect. Only then does this worker assume that their release
/// was rolled back, and replace their job types and limits with its own.
const ROLLBACK_TIME: Duration = Duration::from_secs(30);

const DECLARING: &str = "record of job types and limits";
const OTHER_PIPELINE: &str = "other workers have job types that this one lacks. Unless that is a deploy, give all workers \
                              the same pipeline and retention, and divide the work with `Worker::destinations` \
                              or `--destinations`";

pub(crate) struct Upkeep {
    pub db: BoundedPool,
    pub periodic: PeriodicJobs,
    pub declarations: Declarations,
    /// The pause between two rounds of the loop that enqueues periodic jobs. Most other maintenance loops wait for a multiple of
    /// it.
    pub tick: Duration,
    /// Tells for how long the worker's heartbeats have succeeded without a break. It is `None` in a local run, which has no
    /// heartbeat, and so does not wait for workers of a newer release to reconnect after an outage.
    pub contact: Option<Arc<Contact>>,
}

impl Upkeep {
    pub async fn reconcile(&self, pace: &Pace, position: &Mutex<Position>) -> Option<ReconcilerReport> {
        step("reconciler", reconciler::run_briefly(&self.db, pace, TimeLeft::lasting(STEP), position)).await
    }

    pub async fn enqueue_periodic(&self) -> Infallible {
        let ahead = TimeDelta::from_std(2 * self.tick).unwrap_or_default();
        loop {
            step("scheduler", self.periodic.enqueue_on(&self.db, ahead)).await;
            sleep(self.tick).await;
        }
    }

    /// Stores the pipeline's job types and limits in the database, and retries until that succeeds. The caller takes no jobs
    /// before this returns, so that no job starts without its limit.
    pub async fn declare(&self) {
        let declare = async || {
            self.db.run(async |db| self.declarations.add_missing_on(db).await).await?;
            self.write_declarations(Instant::now()).await
        };
        while step(DECLARING, declare()).await.is_none() {
            sleep(self.tick).await;
        }
    }

    pub async fn keep_declared(&self) -> Infallible {
        let began = Instant::now();
        loop {
            sleep(2 * self.tick).await;
            step(DECLARING, self.write_declarations(began)).await;
        }
    }

    /// Writes the job types and limits of this release of the pipeline to the database.
    ///
    /// If a newer release has replaced them and then gone silent, it may have been rolled back, and they are restored. But an
    /// outage silences the newer release too. So they are restored only after this worker's heartbeats have succeeded for
    /// [`ROLLBACK_TIME`] without a break, counted from `since` at the earliest.
    async fn write_declarations(&self, since: Instant) -> Result<(), crate::Error> {
        let has_had_contact = |contact: &Contact| {
            contact.uninterrupted_for(3 * self.tick).min(since.elapsed()) >= ROLLBACK_TIME
        };
        // The heartbeats are checked only after a connection has been acquired. The wait for one may span a whole outage, which
        // an earlier check would miss.
        let may_return = || self.contact.as_deref().is_none_or(has_had_contact);
        self.db.run(async |db| self.declarations.write(db, 5 * self.tick, may_return()).await).await
    }

    /// Logs a warning if workers with a different pipeline use this outbox, since the two pipelines would remove each other's
    /// schedules.
    pub async fn watch_for_other_pipeline(&self) -> Infallible {
        let mut known = Vec::new();
        loop {
            let read = self.db.run(async |db| self.declarations.foreign_types(db).await);
            if let Some(foreign) = step("check for other pipelines", read).await {
                if foreign.iter().any(|name| !known.contains(name)) {
                    tracing::warn!(job_types = ?foreign, "{OTHER_PIPELINE}");
                }
                known = foreign;
            }
            sleep(5 * self.tick).await;
        }
    }

    /// Records the counts for the console's charts. It does so only while this process `is_reconciler`, since each further
    /// process would count the same jobs again.
    pub async fn record_throughput(&self, is_reconciler: impl Fn() -> bool) -> Infallible {
        let mut throttle = Throttle::default();
        loop {
            sleep(5 * self.tick).await;
            if !is_reconciler() {
                continue;
            }
            step("record of throughput", throughput::record_on(&self.db)).await;
            if throttle.is_due() {
                let began = Instant::now();
                step("measurement of backlogs", self.db.run(async |db| backlog::measure(db).await)).await;
                throttle.record(began.elapsed());
            }
        }
    }

    pub async fn clean_up(&self, retention: Retention) -> Infallible {
        loop {
            let report =
                step("janitor", janitor::run_on(&self.db, &retention, TimeLeft::lasting(STEP))).await;
            let pause = match report {
                Some(report) if report.limit_reached => Duration::ZERO,
                Some(_) => Duration::from_mins(5),
                None => STEP,
            };
            sleep(pause).await;
        }
    }
}

pub(crate) async fn step<T>(
    component: &str,
    work: impl Future<Output = Result<T, impl Error + 'static>>,
) -> Option<T> {
    work.await
        .inspect_err(
            |error| tracing::warn!(error = %Chain(error), "the {component} failed and will try again"),
        )
        .ok()
}
