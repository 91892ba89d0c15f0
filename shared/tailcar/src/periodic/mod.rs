//! Periodic jobs. Each *tick*, which is a time at which a cron schedule is due, gets one job, without any leader election.
//!
//! `schedule` computes the ticks, and `progress` keeps a row for each job type that says up to what time its ticks have been
//! enqueued. One statement advances that row by compare-and-set and enqueues the ticks in between, so several processes may do
//! this at the same time, and any of them may die. Ticks are enqueued in advance, as scheduled jobs, so that they start on time.
//!
//! This file has the schedules that a pipeline *declares*, and `stored` has those that a service sets at run time.

mod progress;
mod schedule;
pub mod stored;
mod wall_clock;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use chrono::{DateTime, FixedOffset, TimeDelta, Utc};
use sqlx::PgPool;

use self::progress::{Offsets, Progress};
use self::schedule::Catching;
pub(crate) use self::schedule::OLDER_TICKS;
pub use self::schedule::Schedule;
use crate::database::bounded_pool::BoundedPool;
use crate::database::holds::Assignment;
use crate::job::payload::Refusal;
use crate::job::tick;
use crate::process::telemetry::panic_message;
use crate::{Error, JobRequest, JobType, Payload};

/// How far in advance a stack enqueues ticks. Its reconciler function runs once a minute, so this covers two runs, and one late run
/// delays no job.
pub(crate) const STACK_AHEAD: TimeDelta = TimeDelta::minutes(2);

/// The cron schedules of each job type.
///
/// The database records for each type, and not for each schedule, up to what time its jobs have been enqueued. So a deploy that
/// changes a schedule does not enqueue jobs for the same period again.
#[derive(Default)]
pub struct PeriodicJobs {
    by_type: BTreeMap<&'static str, Vec<Periodic>>,
}

impl PeriodicJobs {
    pub fn add<P: Payload>(
        &mut self,
        schedule: Schedule,
        payload: impl Fn(DateTime<FixedOffset>) -> P + 'static,
    ) {
        self.add_with(P::TYPE, schedule, OLDER_TICKS, move |tick, key| payload(tick).key(key));
    }

    /// Adds a schedule whose jobs are built by `make`, which receives the time at which the schedule is due, and the
    /// deduplication key that the job for that time must have. After an outage, it catches up on the last hour and on `older_ticks`
    /// before that.
    pub(crate) fn add_with(
        &mut self,
        job_type: JobType,
        schedule: Schedule,
        older_ticks: usize,
        make: impl Fn(DateTime<FixedOffset>, &str) -> JobRequest + 'static,
    ) {
        let schedules = self.by_type.entry(job_type.name).or_default();
        let number = schedules.len() + 1;
        let make = Box::new(move |tick, key: &str| make(tick, key).run_at(tick));
        let catching = Catching { older_ticks, max_age: job_type.max_age };
        schedules.push(Periodic { job_type, schedule, catching, number, make });
    }

    pub fn job_types(&self) -> impl Iterator<Item = &'static str> {
        self.by_type.keys().copied()
    }

    pub fn schedules_of(&self, job_type: &str) -> Vec<String> {
        self.by_type
            .get(job_type)
            .into_iter()
            .flatten()
            .map(|periodic| periodic.schedule.as_str().to_owned())
            .collect()
    }

    /// Names each schedule whose next job could not be stored. Otherwise that would show only when the job is due, which may be
    /// in a month.
    pub(crate) fn mistakes(&self) -> impl Iterator<Item = String> {
        self.by_type.values().flatten().filter_map(Periodic::mistake)
    }

    /// Enqueues a job for each *tick*, a time at which a schedule is due, up to `ahead` from now. Missed ticks that are too old
    /// get none.
    ///
    /// If the job of one tick cannot be built, the other ticks still get theirs, and the first error is returned at the end.
    pub async fn enqueue(&self, db: &PgPool, ahead: TimeDelta) -> Result<(), Error> {
        self.enqueue_on(&BoundedPool::whole(db), ahead, None).await
    }

    /// Like [`Self::enqueue`], for the job types whose schedules are in force. Two releases with different schedules would each move
    /// a type's row past the other's ticks.
    pub async fn enqueue_assigned(
        &self,
        db: &PgPool,
        ahead: TimeDelta,
        assignment: &Assignment,
    ) -> Result<(), Error> {
        self.enqueue_on(&BoundedPool::whole(db), ahead, Some(assignment)).await
    }

    pub(crate) async fn enqueue_on(
        &self,
        db: &BoundedPool,
        ahead: TimeDelta,
        assignment: Option<&Assignment>,
    ) -> Result<(), Error> {
        let is_assigned =
            |name: &str| assignment.is_none_or(|own| own.scheduled.iter().any(|each| each == name));
        let mut outcome = Ok(());
        for (job_type, schedules) in self.by_type.iter().filter(|(name, _)| is_assigned(name)) {
            outcome = outcome.and(enqueue_type(db, job_type, schedules, ahead).await);
        }
        outcome
    }
}

struct Periodic {
    job_type: JobType,
    schedule: Schedule,
    catching: Catching,
    /// The position of this schedule among those of its job type, counted from 1. It goes into the jobs' deduplication keys, so
    /// that two schedules which are due at the same time get different jobs.
    number: usize,
    make: MakeJob,
}

type MakeJob = Box<dyn Fn(DateTime<FixedOffset>, &str) -> JobRequest>;

impl Periodic {
    /// A panic is no mistake, since it may concern only one tick.
    fn mistake(&self) -> Option<String> {
        let tick = self.schedule.next_in_zone(Utc::now())?.fixed_offset();
        let key = tick::key(tick.to_utc(), self.number);
        let error = catch_unwind(AssertUnwindSafe(|| (self.make)(tick, &key))).ok()?.row().err()?;
        Some(format!(
            "the schedule {:?} for job type {} cannot enqueue its jobs. A payload must be a struct with named fields, or \
             an enum with #[serde(tag = \"kind\")]. The error was: {error}",
            self.schedule.as_str(),
            self.job_type.name
        ))
    }

    /// Builds the job for `tick`, a time at which the schedule is due. Fails if the user's function that makes the payload
    /// panics, or if the job is invalid, so that a bad job is found here and does not fail the statement that enqueues all the
    /// others.
    fn job(&self, tick: DateTime<FixedOffset>) -> Result<JobRequest, Error> {
        let key = tick::key(tick.to_utc(), self.number);
        let job = catch_unwind(AssertUnwindSafe(|| (self.make)(tick, &key))).map_err(|panic| {
            let why = format!(
                "panicked while building the {} payload for {key}: {}",
                self.job_type.name,
                panic_message(&panic)
            );
            Refusal(why).of_job(self.job_type.identity().text("key", &key).job_id())
        })?;
        job.row()?;
        Ok(job)
    }
}

async fn enqueue_type(
    db: &BoundedPool,
    job_type: &str,
    schedules: &[Periodic],
    ahead: TimeDelta,
) -> Result<(), Error> {
    let expressions: Vec<_> = schedules.iter().map(|periodic| periodic.schedule.as_str()).collect();
    let progress = db.run(async |db| Progress::read(db, job_type, &expressions).await).await?;
    let until = progress.start().max(progress.now + ahead);
    let (mut jobs, mut reached, mut skipped, mut outcome) = (Vec::new(), until, None, Ok(()));
    for periodic in schedules {
        let due = periodic.schedule.due(
            progress.start_of(&periodic.schedule, &expressions),
            progress.now,
            until,
            periodic.catching,
        );
        if let Some(last) = due.skipped {
            tracing::warn!(job_type, %last, "skipping missed ticks that are too old");
        }
        skipped = skipped.max(due.skipped);
        for tick in due.ticks {
            match periodic.job(tick) {
                Ok(job) => jobs.push(job),
                // Record the schedules as enqueued only up to just before this due time, so that the next run tries it again. The
                // jobs of later times are enqueued all the same, and their keys keep that run from creating duplicates.
                Err(error) => {
                    reached = reached.min(tick.to_utc() - TimeDelta::seconds(1));
                    outcome = outcome.and(Err(error));
                }
            }
        }
    }
    let until = reached.max(progress.start());
    let offset_of = |Periodic { schedule, .. }: &Periodic| {
        let reached = reached.max(progress.start_of(schedule, &expressions));
        (schedule.as_str().to_owned(), wall_clock::offset_to_record(schedule, until, reached))
    };
    let offsets: Offsets = schedules.iter().map(offset_of).collect();
    if db.run(async |db| progress.advance(db, until, &expressions, &offsets, &jobs, skipped).await).await? > 0
    {
        crate::wake().await;
    }
    outcome
}

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Serialize};

    use super::*;

    #[derive(Serialize, Deserialize)]
    struct Unit;
    #[derive(Serialize, Deserialize)]
    struct Newtype(i64);
    #[derive(Serialize, Deserialize)]
    enum Plain {
        Tidy,
    }
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "kind")]
    enum Tagged {
        Tidy,
    }

    macro_rules! payloads {
        ($($name:ident)*) => { $(impl Payload for $name { const TYPE: JobType = JobType::new(stringify!($name)); })* };
    }
    payloads!(Unit Newtype Plain Tagged);

    #[test]
    fn only_schedules_whose_payload_cannot_be_stored_are_named_before_they_are_due() {
        let (mut periodic, yearly) = (PeriodicJobs::default(), || "0 0 1 1 *".parse().unwrap());
        periodic.add(yearly(), |_| Unit);
        periodic.add(yearly(), |_| Newtype(17));
        periodic.add(yearly(), |_| Plain::Tidy);
        periodic.add(yearly(), |_| Tagged::Tidy);

        let mistakes: Vec<_> = periodic.mistakes().collect();

        let [newtype, plain] = &mistakes[..] else { panic!("{mistakes:?}") };
        assert!(newtype.contains("0 0 1 1 *\" for job type Newtype"), "{newtype}");
        assert!(plain.contains("job type Plain") && plain.contains("not a JSON object"), "{plain}");
    }
}
