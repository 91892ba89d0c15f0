//! Runs a whole job, with all its steps and parts, and does what an operator or a reader of its result would do.

use std::collections::HashSet;
use std::fmt;
use std::pin::Pin;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tailcar::attempt::claim::claim_suspect;
use tailcar::job::JobStatus;
use tailcar::repair::operator::order::{Order, Selection};
use tailcar::repair::operator::redrive::{Redriven, redrive};
use tailcar::{Handler, Job, JobId, Signal, Signalled};

use super::{HandlerKit, INVOCATION};

/// The unfinished jobs among `$1` and its parts at any depth, and among their failure and undo jobs. Those that wait for
/// their parts, a signal or the end of a sleep are left out.
const OPEN: &str = "
    with recursive family (job_id) as (
        select $1::text collate \"C\"
        union all
        select other.job_id
          from family join tailcar_outbox.job as other on other.parent_id = family.job_id or other.job_key = 'failure:' || family.job_id
    )
    select job_id, job_type, step, attempt_count, is_failure_job
      from family join tailcar_outbox.outbox using (job_id)
     where status <> 'SLEEPING' or enqueued_at <= now()
     order by sequence";

/// Releases the parents whose parts have ended, and wakes the jobs whose signals have come, as a relay or a worker does.
const RELEASE: &str = "
    select from (select destination from tailcar_outbox.job_waiting union select destination from tailcar_outbox.job_part_note) as waiting
     cross join tailcar_outbox.tailcar_admit(destination)";

/// A job's id and type, its numbers of steps and attempts, and whether it is a failure or undo job.
type Open = (String, String, i32, i32, bool);

/// A kit whose handler's type is erased.
trait AnyKit {
    fn runs(&self, job_type: &str) -> bool;

    fn take_step<'a>(&'a self, job: &'a JobId, crashes: bool) -> Pin<Box<dyn Future<Output = ()> + 'a>>;
}

impl<H: Handler> AnyKit for HandlerKit<H> {
    fn runs(&self, job_type: &str) -> bool {
        self.handler().job_type().name == job_type
    }

    fn take_step<'a>(&'a self, job: &'a JobId, crashes: bool) -> Pin<Box<dyn Future<Output = ()> + 'a>> {
        Box::pin(async move {
            if crashes {
                self.crash(job).await;
            }
            self.deliver(job).await;
        })
    }
}

/// The kits of the handlers that [`HandlerKit::with`] has added.
#[derive(Default)]
pub(super) struct Others(Vec<Box<dyn AnyKit + Send + Sync>>);

impl fmt::Debug for Others {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} handlers", self.0.len())
    }
}

impl<H: Handler> HandlerKit<H> {
    /// Adds the handler of another job type, with which [`run`](Self::run) runs the parts, failure jobs or undo jobs of that type.
    #[must_use]
    pub fn with(mut self, handler: impl Handler + 'static) -> Self {
        self.others.0.push(Box::new(HandlerKit::beside(self.db.clone(), handler)));
        self
    }

    /// Runs the job to its end: first its parts at any depth, and then all its steps. Returns its status afterwards.
    ///
    /// A job that fails is retried at once, until it is dead. The call returns early if nothing advances any more, as when a job
    /// snoozes, sleeps or waits for a signal, or a dead part holds its parent. Failure and undo jobs run too, if the pipeline is
    /// [declared](crate::declare) and the kit has their handlers.
    ///
    /// # Panics
    ///
    /// Panics if the kit has no handler for one of the jobs.
    pub async fn run(&self, job: &JobId) -> JobStatus {
        self.run_whole(job, false).await
    }

    /// Like [`run`](Self::run), but each step of the job and of its parts first dies once before its commit. That uses an attempt.
    pub async fn run_with_crashes(&self, job: &JobId) -> JobStatus {
        self.run_whole(job, true).await
    }

    /// Sends the job a signal, as your service would. [`run`](Self::run) then goes on if the job was waiting for it.
    pub async fn signal<T: Serialize + DeserializeOwned>(
        &self,
        job: &JobId,
        signal: Signal<T>,
        value: &T,
    ) -> Signalled {
        tailcar::signal(&mut self.db.acquire().await.unwrap(), job, signal, value).await.unwrap()
    }

    /// Lets the time of the job's sleep or wait run out, so that [`run`](Self::run) goes on without the signal.
    ///
    /// # Panics
    ///
    /// Panics if the job is not sleeping or waiting for a signal.
    pub async fn time_out(&self, job: &JobId) {
        assert_eq!(
            self.status(job).await,
            JobStatus::Sleeping,
            "job {job} does not sleep or wait for a signal"
        );
        self.let_time_pass(job).await;
    }

    /// Redrives a dead job as an operator does, so that it can be delivered again. It keeps its checkpoint.
    ///
    /// # Panics
    ///
    /// Panics if the redrive is refused, as for a job that is not dead, or for a part whose parent no longer waits.
    pub async fn redrive(&self, job: &JobId) {
        let selection = Selection::Ids(vec![job.clone()]);
        let order =
            Order { selection, dry_run: false, who: "the test kit".to_owned(), why: "a test".to_owned() };
        let outcomes = redrive(&self.db, &order, None).await.unwrap().outcomes;
        assert!(
            matches!(outcomes[..], [(_, Redriven::Pending { .. })]),
            "the redrive was refused: {outcomes:?}"
        );
    }

    /// Returns the job's [result](tailcar::Returns), or `None` unless it has succeeded with one.
    ///
    /// # Panics
    ///
    /// Panics if the result is not a `T`.
    pub async fn result<T: DeserializeOwned>(&self, job: &JobId) -> Option<T> {
        tailcar::job_status(&self.db, job).await.unwrap()?.result_as().unwrap()
    }

    async fn run_whole(&self, job: &JobId, with_crashes: bool) -> JobStatus {
        let (mut before, mut crashed) = (Vec::new(), HashSet::new());
        loop {
            let open = self.open_jobs(job).await;
            if open == before {
                return self.status(job).await;
            }
            for (id, job_type, step, _, is_failure_job) in &open {
                let Some(kit) = self.kit_for(job_type) else {
                    assert!(is_failure_job, "the kit has no handler for {job_type} jobs: add it with `with`");
                    continue;
                };
                let crashes = with_crashes && crashed.insert((id.clone(), *step));
                kit.take_step(&id.parse().unwrap(), crashes).await;
            }
            before = open;
        }
    }

    pub(super) async fn admit(&self) {
        // Above read committed, the first call only marks a parent as ready.
        for _ in 0..2 {
            sqlx::query(RELEASE).execute(&self.db).await.unwrap();
        }
    }

    async fn open_jobs(&self, job: &JobId) -> Vec<Open> {
        self.admit().await;
        sqlx::query_as(OPEN).bind(job.as_str()).fetch_all(&self.db).await.unwrap()
    }

    fn kit_for(&self, job_type: &str) -> Option<&dyn AnyKit> {
        let others = self.others.0.iter().map(|kit| &**kit as &dyn AnyKit);
        std::iter::once(self as &dyn AnyKit).chain(others).find(|kit| kit.runs(job_type))
    }

    /// Like [`die_before_commit`](Self::die_before_commit), but accepts that the job cannot be claimed or that its handler fails.
    /// The delivery that follows meets the same obstacle, and records it.
    async fn crash(&self, job: &JobId) {
        self.let_time_pass(job).await;
        let (handler, asked) = (self.handler(), self.asked(job).await);
        let answered =
            claim_suspect(&self.db, handler.job_type().destination, &asked, INVOCATION).await.unwrap();
        if let Some(Ok(claimed)) = answered.job.map(|claimed| Job::read_for(handler, claimed))
            && let Ok(prepared) = handler.prepare(&claimed).await
        {
            let mut tx = self.db.begin_with(handler.finish_mode().begin()).await.unwrap();
            drop(handler.apply(&mut tx, &claimed, prepared).await);
            tx.rollback().await.unwrap();
        }
    }
}
