//! The statements that complete jobs.
//!
//! Each statement compares the claim's token, `claimed_by`. So a claim that has lost its job, to a takeover or to a cancellation, can
//! no longer change the row. A claim whose lease has ended is still good as long as nobody has taken the job over, because nobody
//! else can have done the work.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use sqlx::types::Uuid;
use sqlx::{PgConnection, PgExecutor, PgPool};
use tokio::time::timeout;

use super::Unfinished;
use super::claim::Claim;
use super::deadline::Deadline;
use super::end::Outcome;
use super::host::Host;
use super::output::Output;
use crate::Error;
use crate::database::bounded_pool::BoundedPool;
use crate::database::pool;
use crate::database::retries::Retries;
use crate::fault::FaultPoint;
use crate::process::telemetry::Chain;

/// The lower and the upper bound of the timeout for a statement that completes jobs. In Lambda, handlers are stopped a second
/// before the invocation ends, and the lower bound fits into that second.
const COMPLETION_TIME: (Duration, Duration) = (Duration::from_millis(600), Duration::from_secs(5));

/// The SQLSTATE with which a statement refuses to complete a job that its claim no longer holds.
const CLAIM_LOST: &str = "TC001";

/// The result for one job of a statement that completes several.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Completion {
    /// The job has succeeded in this attempt.
    Done,
    /// The job was not completed, because another transaction has locked its row, perhaps to cancel it. The claim is still valid.
    Locked,
    /// The job was cancelled or taken over.
    Lost,
}

impl Completion {
    /// Returns the result for each of `claims`. `left` has the tokens of those that have not completed their job, each with the
    /// answer of `tailcar_standing`.
    pub(crate) fn of_all(claims: &[&Claim], left: &HashMap<Uuid, String>) -> Vec<Self> {
        let completion = |claim: &&Claim| match left.get(&claim.claimed_by()).map(String::as_str) {
            None => Self::Done,
            Some("held") => Self::Locked,
            Some(_) => Self::Lost,
        };
        claims.iter().map(completion).collect()
    }
}

/// The values that identify several claims, as parallel arrays for SQL.
pub(crate) struct Guards<'a> {
    pub job_ids: Vec<&'a str>,
    pub claimed_by: Vec<Uuid>,
}

impl<'a> Guards<'a> {
    pub fn of(claims: &[&'a Claim]) -> Self {
        let (job_ids, claimed_by) =
            claims.iter().map(|claim| (claim.job_id().as_str(), claim.claimed_by())).unzip();
        Self { job_ids, claimed_by }
    }
}

/// Marks the jobs of `claims` SUCCEEDED, in the transaction in which their handlers have written their rows. Returns the
/// `claimed_by` tokens of the claims that still held their job. If a token is missing and that job has written rows, the caller
/// must roll back.
///
/// The statement fails within 50 ms if another transaction has locked one of the jobs to cancel it, so that the two transactions
/// cannot deadlock.
pub async fn complete(tx: impl PgExecutor<'_>, claims: &[&Claim]) -> Result<Vec<Uuid>, Error> {
    let guards = Guards::of(claims);
    let runs_ms: Vec<_> = claims.iter().map(|claim| claim.run_time().as_millis()).collect();
    let done = sqlx::query_scalar!(
        r#"
        -- finish::complete
        select tailcar_outbox.tailcar_complete($1, $2, $3) as "claimed_by!"
        "#,
        &guards.job_ids as &[&str],
        &guards.claimed_by,
        &runs_ms as &[Option<i64>],
    )
    .fetch_one(tx)
    .fault_point("finish::complete")
    .await?;
    Ok(done)
}

/// Like [`complete`], but stores the claims' outputs: a job with a result succeeds with it, and one with a checkpoint commits a
/// step. If any claim has an output, the statement completes all jobs or none, and fails if a claim is [lost](is_lost).
pub(crate) async fn complete_with_outputs(
    tx: &mut PgConnection,
    claims: &[&Claim],
) -> Result<Vec<Uuid>, Error> {
    if !claims.iter().any(|claim| claim.output().is_some()) {
        return complete(tx, claims).await;
    }
    let guards = Guards::of(claims);
    let runs_ms: Vec<_> = claims.iter().map(|claim| claim.run_time().as_millis()).collect();
    let outputs: Vec<_> = claims.iter().map(|claim| claim.output().get()).collect();
    sqlx::query!(
        r#"
        -- finish::complete_with_outputs
        select count(case when output is null then tailcar_outbox.tailcar_complete_or_fail(id, holder, run_ms)
                          else tailcar_outbox.tailcar_complete_with(id, holder, run_ms, output::jsonb)
                     end)
          from unnest($1::text[], $2::uuid[], $3::bigint[], $4::text[]) as claim (id, holder, run_ms, output)
        "#,
        &guards.job_ids as &[&str],
        &guards.claimed_by,
        &runs_ms as &[Option<i64>],
        &outputs.iter().map(|output| output.as_ref().map(Output::json)).collect::<Vec<_>>()
            as &[Option<&str>],
    )
    .fetch_one(tx)
    .fault_point("finish::complete_with_outputs")
    .await?;
    Ok(guards.claimed_by)
}

/// Whether a statement has failed because its claim no longer holds the job.
pub(super) fn is_lost(error: &sqlx::Error) -> bool {
    error.as_database_error().is_some_and(|error| error.code().as_deref() == Some(CLAIM_LOST))
}

/// Says why the job of `claim` is not done, after the statement that should complete it has failed with `error`.
pub(super) fn unfinished(claim: &Claim, error: sqlx::Error) -> Unfinished {
    match claim.output().get().and_then(|output| output.refusal(&error)) {
        Some(refusal) => Unfinished::Failed("complete", refusal),
        None if is_lost(&error) => Unfinished::Lost,
        None => error.into(),
    }
}

/// Completes jobs that write no rows and have no output, and returns an outcome for each. A locked job is skipped, so that
/// it delays no other.
pub async fn complete_unlocked(db: impl PgExecutor<'_>, claims: &[&Claim]) -> Result<Vec<Completion>, Error> {
    let guards = Guards::of(claims);
    let left = sqlx::query!(
        r#"
        -- finish::complete_unlocked
        select token as "token!", standing as "standing!" from tailcar_outbox.tailcar_complete_unlocked($1, $2)
        "#,
        &guards.job_ids as &[&str],
        &guards.claimed_by,
    );
    let left = left.fetch_all(db).fault_point("finish::complete_unlocked").await?;
    Ok(Completion::of_all(claims, &left.into_iter().map(|row| (row.token, row.standing)).collect()))
}

/// Returns the `claimed_by` of those `claims` that have completed their job.
pub(crate) async fn confirm(db: impl PgExecutor<'_>, claims: &[&Claim]) -> Result<Vec<Uuid>, Error> {
    let guards = Guards::of(claims);
    let done = sqlx::query_scalar!(
        r#"
        -- finish::confirm
        select holder as "claimed_by!"
          from unnest($1::text[], $2::uuid[]) as claim (id, holder)
         where tailcar_outbox.tailcar_standing(id, holder) = 'done'
        "#,
        &guards.job_ids as &[&str],
        &guards.claimed_by,
    )
    .fetch_all(db)
    .fault_point("finish::confirm")
    .await?;
    Ok(done)
}

/// Completes a job that writes no rows. While the database is unavailable it tries again: in Lambda until the invocation's
/// deadline, and in a worker without a limit.
pub(crate) async fn record(host: &dyn Host, claim: &Claim) -> Result<(), Unfinished> {
    match host.finish(claim, Finish::Complete).await {
        Ok(true) => Ok(()),
        Ok(false) => Err(Unfinished::Lost),
        Err(error) if error.is_transient() => Err(Unfinished::Unrecorded(Chain(&error).to_string())),
        Err(Error::Database(error)) if claim.output().is_some() => Err(unfinished(claim, error)),
        Err(error) => Err(error.into()),
    }
}

/// Which of the two statements [`complete`] and [`confirm`] to run for jobs that have no open transaction.
#[derive(Clone, Copy)]
pub(crate) enum Finish {
    /// Completes jobs that write no rows.
    Complete,
    /// Asks whether handlers have completed their jobs in transactions of their own.
    Confirm,
}

impl Finish {
    /// Completes the job of `claim`, or checks whether its handler has. While the database is unavailable, the statement is
    /// repeated until the deadline.
    pub(super) async fn with_retries(
        self,
        db: &PgPool,
        deadline: Deadline,
        claim: &Claim,
    ) -> Result<Outcome, Error> {
        let mut retries = Retries::lasting(deadline.remaining());
        loop {
            match self.once(db, deadline, &[claim]).await {
                Err(error) if error.is_transient() && !db.is_closed() && retries.wait().await => {}
                done => return Ok(if done?.is_empty() { Outcome::Lost } else { Outcome::Done }),
            }
        }
    }

    pub(crate) async fn once(
        self,
        db: &PgPool,
        deadline: Deadline,
        claims: &[&Claim],
    ) -> Result<Vec<Uuid>, Error> {
        let limit = deadline.remaining().clamp(COMPLETION_TIME.0, COMPLETION_TIME.1);
        self.within(db, claims, limit).await
    }

    /// Completes the jobs of `claims`, or checks whether their handlers have, without retries. It gives up after `limit`, since a
    /// connection to a server that has died may stay silent for ever.
    pub(crate) async fn within(
        self,
        db: &PgPool,
        claims: &[&Claim],
        limit: Duration,
    ) -> Result<Vec<Uuid>, Error> {
        let began = Instant::now();
        let connection = timeout(limit, pool::acquire(db)).await.map_err(|_| sqlx::Error::PoolTimedOut)??;
        let statement = async |db: &mut PgConnection| match self {
            Self::Complete => match complete_with_outputs(db, claims).await {
                // An earlier try may have succeeded, and only its response was lost.
                Err(Error::Database(error)) if is_lost(&error) && claims.len() == 1 => {
                    confirm(db, claims).await
                }
                done => done,
            },
            Self::Confirm => confirm(db, claims).await,
        };
        BoundedPool::whole(db).run_on(connection, limit.saturating_sub(began.elapsed()), statement).await
    }
}
