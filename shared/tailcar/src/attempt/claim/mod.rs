//! Claims the jobs that messages name. One statement claims a whole batch, and returns an [`Answer`] for each message. A
//! simpler and cheaper statement goes first, for the jobs that have never run.
//!
//! Both statements lock the jobs' rows, and skip those that are locked already. So overlapping batches neither wait nor
//! deadlock, and only one of several consumers wins a job. A message may be deleted only because of a row that was read under
//! its lock. A window's row is the exception: its generation only rises, so a job that was stale a moment ago still is.

mod row;

use std::collections::HashMap;
use std::time::Duration;

use chrono::{DateTime, Utc};
use sqlx::types::Uuid;
use sqlx::{PgExecutor, PgPool};
use tracing::warn;

pub(crate) use self::row::Row;
use super::Unfinished;
use super::answer::Answer;
use super::delegation::Delegation;
use super::host::Host;
use super::run_time::RunTime;
use crate::Error;
use crate::fault::FaultPoint;
use crate::handler::stop::Stop;
use crate::job::values::interval;
use crate::job::{Death, JobId, Part, WindowRef};
use crate::process::telemetry::Chain;

/// A job that starts within this time of its claim is not checked again for a cancellation or a pause.
const FRESH: Duration = Duration::from_secs(1);

/// Proof that this process holds a job. Each statement that ends the claim compares `job_id`, `claimed_by`,
/// `attempt_count` and `redrive_generation`, and the status.
///
/// After the lease somebody else may take the job over, and then the guards no longer match.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "a claim that is dropped blocks its job until the lease ends"]
pub struct Claim {
    job_id: JobId,
    claimed_by: Uuid,
    attempt_count: i32,
    redrive_generation: i32,
    workflow_generation: i32,
    blocked_count: i32,
    deferred_count: i32,
    is_only_attempt: bool,
    job_age: Duration,
    group: Option<String>,
    key: Option<String>,
    needs_own_process: bool,
    death: Option<Box<Death>>,
    delegation: Delegation,
    stop: Stop,
    run_time: RunTime,
}

impl Claim {
    /// The job that is claimed.
    pub fn job_id(&self) -> &JobId {
        &self.job_id
    }

    /// The claim's token, which is unique for each claim.
    pub fn claimed_by(&self) -> Uuid {
        self.claimed_by
    }

    /// Attempts of this redrive generation that count, including this one; at least 1.
    pub fn attempt_count(&self) -> i32 {
        self.attempt_count
    }

    /// Claims in a row, before this one, that were released for too little time, a lock or a connection.
    pub fn blocked_count(&self) -> u32 {
        u32::try_from(self.blocked_count).unwrap_or(0)
    }

    /// How often the handler said *later* or *busy* in this redrive generation.
    pub fn deferred_count(&self) -> u32 {
        u32::try_from(self.deferred_count).unwrap_or(0)
    }

    /// How often the job was redriven.
    pub fn redrive_generation(&self) -> i32 {
        self.redrive_generation
    }

    /// How long before this claim the job was enqueued or redriven, by the database's clock.
    pub fn job_age(&self) -> Duration {
        self.job_age
    }

    /// Whether the job's type allows only a single attempt.
    pub(crate) fn is_only_attempt(&self) -> bool {
        self.is_only_attempt
    }

    pub(crate) fn group(&self) -> Option<&str> {
        self.group.as_deref()
    }

    pub(crate) fn key(&self) -> Option<&str> {
        self.key.as_deref()
    }

    /// Whether the child process that ran the job's previous attempt has died or stopped responding. The job may be the cause, so
    /// it must not share a process with other jobs.
    #[cfg(feature = "pipeline")]
    pub(crate) fn needs_own_process(&self) -> bool {
        self.needs_own_process
    }

    pub(crate) fn death(&self) -> Option<&Death> {
        self.death.as_deref()
    }

    pub(crate) fn delegation(&self) -> &Delegation {
        &self.delegation
    }

    pub(crate) fn stop(&self) -> &Stop {
        &self.stop
    }

    pub(crate) fn run_time(&self) -> &RunTime {
        &self.run_time
    }

    pub(crate) fn workflow_generation(&self) -> i32 {
        self.workflow_generation
    }
}

/// A claimed job, with what its handler needs.
#[derive(Clone, Debug, PartialEq)]
pub struct ClaimedJob {
    /// The right to finish or fail this attempt.
    pub claim: Claim,
    /// The name of its [`JobType`](crate::JobType).
    pub job_type: String,
    /// JSON. It is not parsed here: `jsonb` can hold numbers that Rust cannot read, such as `1e400`, and that
    /// must fail one job, not its whole batch.
    pub payload: String,
    /// The part of an object that the work reads.
    pub artifact: Option<Part>,
    /// The window that the job belongs to. It is checked again when the job's effects are written.
    pub window: Option<WindowRef>,
    /// The number of attempts after which the job is given up.
    pub max_attempts: i32,
    /// When the job was enqueued or last redriven.
    pub enqueued_at: DateTime<Utc>,
    /// The end of the lease, after which another consumer may take the job over.
    pub lease_until: DateTime<Utc>,
    /// The trace that caused the job, as an `AWSTraceHeader`.
    pub trace_header: Option<String>,
}

/// The job that a message names, in the message's generation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct JobRef {
    pub job_id: JobId,
    pub redrive_generation: i32,
}

/// The database's answer to one message.
#[derive(Clone, Debug, PartialEq)]
pub struct Answered {
    pub answer: Answer,
    /// With [`Answer::Held`] and [`Answer::Early`]: when to ask again, in whole milliseconds. `None` if the
    /// row was locked: nobody knows for how long.
    pub wait: Option<Duration>,
    /// The claimed job, if the answer is [`Answer::Won`].
    pub job: Option<ClaimedJob>,
}

/// Asks for a batch, and claims for `lease` those jobs that may run beside others.
///
/// Returns the answers in the order of `asked`:
///
/// - Of several messages for one job, at most one wins.
/// - A job that must run alone gets [`Answer::Suspect`], and is not changed.
/// - Stale, expired and exhausted jobs become DEAD.
/// - If a job has long to wait, its event becomes NEW again.
///
/// Do not call this function in a longer transaction, where the database's `now()` stands still.
///
/// # Errors
///
/// [`Error::Database`]. If the answer was lost, jobs may be claimed all the same; nobody runs them before the
/// lease ends.
pub async fn claim_batch(
    db: impl PgExecutor<'_>,
    destination: &str,
    asked: &[JobRef],
    lease: Duration,
) -> Result<Vec<Answered>, Error> {
    if asked.is_empty() {
        return Ok(Vec::new());
    }
    claim(db, destination, asked, lease, false).await
}

/// Gives the same answers as [`claim_batch`] for less work. A cheaper statement first claims the jobs that have never run, and
/// only the remaining messages go to [`claim_batch`].
///
/// If that second statement fails, its messages get [`Answer::Held`], so that the jobs which are already claimed still run.
pub async fn claim_new_first(
    db: &PgPool,
    destination: &str,
    asked: &[JobRef],
    lease: Duration,
) -> Result<Vec<Answered>, Error> {
    let mut connection = db.acquire().await?;
    let won = claim_new(&mut *connection, destination, asked, lease).await?;
    let left = unanswered(asked, &won);
    fill_in(won, claim_batch(&mut *connection, destination, &left, lease).await)
}

pub(crate) fn unanswered(asked: &[JobRef], answers: &[Option<Answered>]) -> Vec<JobRef> {
    asked.iter().zip(answers).filter(|(_, answer)| answer.is_none()).map(|(asked, _)| asked.clone()).collect()
}

/// Fills the gaps in `answers` with `others`, in order. If `others` is an error, the gaps get [`Answer::Held`]. The error is
/// returned only if no message has an answer yet.
pub(crate) fn fill_in(
    answers: Vec<Option<Answered>>,
    others: Result<Vec<Answered>, Error>,
) -> Result<Vec<Answered>, Error> {
    let mut others = match others {
        Err(error) if answers.iter().any(Option::is_some) => {
            let messages = answers.iter().filter(|answer| answer.is_none()).count();
            warn!(messages, error = %Chain(&error), "some jobs of the batch were not claimed");
            Vec::new().into_iter()
        }
        others => others?.into_iter(),
    };
    let held = || Answered { answer: Answer::Held, wait: None, job: None };
    Ok(answers.into_iter().map(|answer| answer.or_else(|| others.next()).unwrap_or_else(held)).collect())
}

/// Asks for one job and claims it for `lease`, even if it must run alone.
///
/// Call it right before the handler: if the job kills this process, only its own attempts are used up.
pub async fn claim_suspect(
    db: impl PgExecutor<'_>,
    destination: &str,
    asked: &JobRef,
    lease: Duration,
) -> Result<Answered, Error> {
    let answers = claim(db, destination, std::slice::from_ref(asked), lease, true).await?;
    answers.into_iter().next().ok_or(Error::Database(sqlx::Error::RowNotFound))
}

/// What has become of a claim since it was won.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    Held,
    /// The claim still holds, but the job must not start: its destination or its group is paused, or it has expired.
    Paused,
    /// The job was cancelled or taken over.
    Lost,
}

pub async fn standing(db: impl PgExecutor<'_>, claim: &Claim) -> Result<Standing, Error> {
    let is_paused = sqlx::query_scalar!(
        r#"
        -- claim::standing
        select exists (select from tailcar_outbox.lane where lane.destination = job.destination and paused_until > now())
               or (enqueued_at + max_age <= now()) is true
               -- It parks no job that is claimed.
               or group_name is not null and tailcar_outbox.tailcar_park_if_barred(job_id, destination, group_name)
                   as "is_paused!"
          from tailcar_outbox.job
         where job_id = $1 and claimed_by = $2
        "#,
        claim.job_id.as_str(),
        claim.claimed_by,
    )
    .fetch_optional(db)
    .fault_point("claim::standing")
    .await?;
    Ok(match is_paused {
        Some(false) => Standing::Held,
        Some(true) => Standing::Paused,
        None => Standing::Lost,
    })
}

/// Fails if a job that has waited for its start was cancelled or paused meanwhile, or has expired.
pub(crate) async fn may_start(host: &dyn Host, claim: &Claim, waited: Duration) -> Result<(), Unfinished> {
    if waited < FRESH {
        return Ok(());
    }
    match ask_standing(host, claim).await.map_err(Unfinished::blocked)? {
        Standing::Held => Ok(()),
        Standing::Paused => Err(Unfinished::Skipped(
            "not started: it has expired, or its group or its destination was paused",
        )),
        Standing::Lost => Err(Unfinished::Lost),
    }
}

pub(crate) async fn is_held(host: &dyn Host, claim: &Claim) -> bool {
    ask_standing(host, claim).await.is_ok_and(|standing| standing != Standing::Lost)
}

async fn ask_standing(host: &dyn Host, claim: &Claim) -> Result<Standing, Error> {
    host.run(async |db| standing(db, claim).await).await
}

/// Claims the jobs that have never run and may run now. Returns an answer for the first message of each such job, and `None`
/// for all other messages.
pub(crate) async fn claim_new(
    db: impl PgExecutor<'_>,
    destination: &str,
    asked: &[JobRef],
    lease: Duration,
) -> Result<Vec<Option<Answered>>, Error> {
    fn if_first_generation(asked: &JobRef) -> Option<&str> {
        (asked.redrive_generation == 0).then(|| asked.job_id.as_str())
    }
    let job_ids: Vec<&str> = asked.iter().filter_map(if_first_generation).collect();
    let rows = sqlx::query_file_as!(
        Row,
        "src/attempt/claim_new.sql",
        destination,
        &job_ids as &[&str],
        interval(lease)
    )
    .fetch_all(db)
    .fault_point("claim::claim_new")
    .await?;
    let mut won: HashMap<String, Row> = rows.into_iter().map(|row| (row.job_id.clone(), row)).collect();
    let answer = |asked| Some(won.remove(if_first_generation(asked)?)?.answered(asked));
    asked.iter().map(answer).map(Option::transpose).collect()
}

/// Runs the general claim statement. `alone` says whether it may claim a job that must run alone.
async fn claim(
    db: impl PgExecutor<'_>,
    destination: &str,
    asked: &[JobRef],
    lease: Duration,
    alone: bool,
) -> Result<Vec<Answered>, Error> {
    let job_ids: Vec<&str> = asked.iter().map(|asked| asked.job_id.as_str()).collect();
    let generations: Vec<i32> = asked.iter().map(|asked| asked.redrive_generation).collect();
    let rows = sqlx::query_file_as!(
        Row,
        "src/attempt/claim.sql",
        destination,
        &job_ids as &[&str],
        &generations,
        interval(lease),
        alone,
    )
    .fetch_all(db)
    .fault_point("claim::claim")
    .await?;
    asked.iter().zip(rows).map(|(asked, row)| row.answered(asked)).collect()
}
