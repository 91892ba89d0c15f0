//! The transaction that commits a handler's rows together with the completion of its job. Several jobs can share one.
//!
//! A transaction begins with a savepoint, runs the handler's `apply` for each job, completes the jobs, and commits. If a claim
//! was lost meanwhile, it rolls back, so that a job's rows are never written twice. The caller, which is a worker or a Lambda
//! consumer, provides the connection (see `session`), and decides whether a failed transaction is tried again.

use std::time::{Duration, Instant};

use sqlx::{AssertSqlSafe, Connection, PgConnection};
use tokio::time::timeout;
use tracing::warn;

use super::finish::{self, complete_with_outputs};
use super::host::Host;
use super::own_commit::{has_ended, has_ended_before_stop};
use super::session::{NEXT_START, Open, Settings, next_start};
use super::{Ready, Unfinished};
use crate::Error;
use crate::database::watchdog::{silence, within};
use crate::fault::FaultPoint;
use crate::handler::Failure;
use crate::handler::FinishMode;
use crate::job::WindowRef;
use crate::job::error::{Obstacle, is_locked};
use crate::job::window::{self, WindowState};
use crate::process::telemetry::Chain;

/// A transaction that several jobs share is abandoned after this time. Each job then runs in a transaction of its own, so that
/// one slow job does not keep the others from committing.
pub(crate) const SHARED_TIME_MAX: Duration = Duration::from_secs(2);
/// A transaction that several jobs share starts no further job after this time, and commits those that it has run. So it does not
/// keep its locks, or finished work uncommitted, for long.
const AGE_MAX: Duration = Duration::from_secs(1);

/// The shortest timeout for a commit or a rollback. It applies even if the Lambda invocation's deadline is nearer.
const ENDING_TIME: Duration = Duration::from_secs(30);
/// How long to wait for the last error on a connection whose PostgreSQL server process has ended. The wait can be short: if the
/// process sent an error, it did so long before the worker noticed that the process was gone.
const FATAL_ERROR_TIME: Duration = Duration::from_secs(1);

/// The statements that run at the start of a transaction that several jobs share.
///
/// The jobs of a shared transaction take their locks in no common order. So it has a short lock timeout, and gives up long
/// before PostgreSQL would look for a deadlock (after 1 s) and perhaps abort somebody else.
///
/// The cursor keeps a handler's `apply` from committing. PostgreSQL evaluates the query of a cursor `with hold` at the commit,
/// and this query always fails. So while the cursor is open, no handler can commit the other jobs' rows without their completion.
const SHARE: &str = "
    set local lock_timeout = '100ms';
    set local statement_timeout = '2s';
    declare tailcar_guard cursor with hold for select current_setting('apply must not commit');";

/// Why a transaction was not committed.
pub(crate) enum Aborted {
    /// The transaction was rolled back, or its commit was not confirmed.
    Unfinished(Unfinished),
    /// The handler of the job at this position in the transaction's list has itself committed or rolled back. No rows of other
    /// jobs are committed.
    EndedBy(usize),
    /// The time limit has passed. A statement may still be running, so the connection must be closed.
    TimedOut,
    /// The handler was stopped, or the server does not respond. A statement may still be running, so the connection must be
    /// closed.
    Stopped(Unfinished),
}

impl Aborted {
    /// Returns why the job was not done, or `None` after a timeout. Only the caller knows which time limit it has set: in Lambda
    /// the invocation's deadline, and in a worker the limit for transactions above read committed.
    pub(crate) fn reason(self) -> Option<Unfinished> {
        match self {
            Self::Unfinished(unfinished) | Self::Stopped(unfinished) => Some(unfinished),
            Self::EndedBy(_) => Some(Unfinished::TransactionEnded),
            Self::TimedOut => None,
        }
    }

    /// Closes the connection if its state is unknown, or if its server may have become read-only, as after a failover.
    /// Otherwise the connection goes back to the pool.
    pub(crate) fn dispose_of(&self, open: Open) {
        if !matches!(self, Self::Unfinished(unfinished) if unfinished.obstacle() != Some(Obstacle::Refusal)) {
            open.close();
        }
    }
}

impl From<Unfinished> for Aborted {
    fn from(unfinished: Unfinished) -> Self {
        Self::Unfinished(unfinished)
    }
}

/// After a handler has failed, Tailcar normally rolls back to a savepoint, and concludes from a missing savepoint that the
/// handler has itself ended the transaction. These are the cases in which that simple check does not work.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Interruption {
    /// The database is a Citus cluster, and has lost its connection to another node. The savepoint is then gone on this node too,
    /// although the handler has not ended the transaction.
    LostNode,
    /// The handler was stopped at its type's timeout, perhaps within a statement.
    Timeout,
}

/// One try to apply and complete a job, or several jobs that share the transaction.
pub(crate) struct Transaction<'a, 'd> {
    jobs: Vec<&'a Ready<'d>>,
    settings: &'a str,
    /// The index in `jobs` of the last job whose `apply` has begun.
    last: usize,
    interruption: Option<Interruption>,
    /// Whether the savepoint from the start of the transaction should still exist, so that its absence means that a handler has
    /// ended the transaction. Tailcar releases the savepoint itself after the last `apply`.
    expects_savepoint: bool,
    names_its_claim: bool,
    is_chained: bool,
}

impl<'a, 'd> Transaction<'a, 'd> {
    /// Creates the transaction of `jobs`. There must be at least one, and all must have the same [`FinishMode`], which sets the
    /// isolation level.
    pub(crate) fn of(jobs: impl IntoIterator<Item = &'a Ready<'d>>) -> Self {
        let jobs: Vec<_> = jobs.into_iter().collect();
        Self {
            names_its_claim: jobs[0].attempt.applies_once(),
            jobs,
            settings: "",
            last: 0,
            interruption: None,
            expects_savepoint: true,
            is_chained: false,
        }
    }

    /// Begins the transaction with these statements, each with its semicolon.
    pub(crate) fn with_settings(self, settings: &'a str) -> Self {
        Self { settings, ..self }
    }

    /// Makes the transaction store the claim's token in the setting `tailcar.claim`. The database then recognises the job's own
    /// handler, and refuses to let it cancel that job. This is not the default, since a `SET` makes RDS Proxy pin the connection,
    /// which it can then no longer share between clients. A job that gets no second try always does it.
    pub(crate) fn naming_its_claim(self) -> Self {
        Self { names_its_claim: true, ..self }
    }

    /// If `is_chained`, a single round trip completes the job and commits. On a connection of Tailcar's own, it also begins a
    /// transaction of the same kind for the next job. It works only for a transaction with one job.
    pub(crate) fn chained(self, is_chained: bool) -> Self {
        debug_assert!(!self.is_shared());
        Self { is_chained, ..self }
    }

    pub(crate) fn is_chained(&self) -> bool {
        self.is_chained
    }

    pub(crate) fn beginning(&self) -> String {
        self.beginning_with(&self.preamble())
    }

    /// Runs each job's `apply`, completes the jobs and commits. Returns how many jobs were completed, since a transaction that
    /// several jobs share leaves out the last ones if it takes too long. A handler that still runs after `limit` is stopped.
    pub(crate) async fn run(
        mut self,
        open: &mut Open,
        limit: Duration,
        host: &dyn Host,
    ) -> Result<usize, Aborted> {
        self.signal_after(limit.min(self.jobs[0].time_to_apply()));
        let applied = host.guard(timeout(limit, self.apply(open.tx()))).await;
        self.signal_after(Duration::MAX);
        let stopped = match applied {
            Ok(Ok(Err(timed_out))) if self.interruption == Some(Interruption::Timeout) => {
                Aborted::Stopped(timed_out)
            }
            Ok(Ok(applied)) => return self.end_watched(open, applied, host).await,
            Ok(Err(_)) => Aborted::TimedOut,
            Err(Unfinished::BackendGone) => return Err(Aborted::Stopped(read_fatal_error(open.tx()).await)),
            Err(Unfinished::Lost) => return Err(Aborted::Stopped(Unfinished::Lost)),
            Err(stopped) => Aborted::Stopped(stopped),
        };
        let has_ended = Box::pin(has_ended_before_stop(open, self.expects_savepoint, host)).await;
        Err(if has_ended { Aborted::EndedBy(self.last) } else { stopped })
    }

    /// Commits or rolls back, and gives up if the server has gone. A commit may rightly wait long for a synchronous standby, so
    /// it has a timeout only in Lambda, where the invocation has a deadline.
    async fn end_watched(
        &self,
        open: &mut Open,
        applied: Result<Settings, Unfinished>,
        host: &dyn Host,
    ) -> Result<usize, Aborted> {
        let (watchdog, limit) = (host.statements().watchdog, host.deadline().remaining().max(ENDING_TIME));
        match within(limit, Box::pin(watchdog.watch(Box::pin(self.end(open, applied))))).await {
            Ok(Ok(ended)) => ended,
            _ => Err(Aborted::Stopped(Unfinished::blocked(silence()))),
        }
    }

    /// Schedules the signal that asks the handler to stop early, to fire after `time`. Jobs that share a transaction get no
    /// signal: if that transaction takes too long, each job runs again in its own, and must not find the signal already fired.
    fn signal_after(&self, time: Duration) {
        if let [only] = self.jobs[..] {
            only.attempt.claim.stop().set_after(time);
        }
    }

    /// Commits or rolls back.
    async fn end(&self, open: &mut Open, applied: Result<Settings, Unfinished>) -> Result<usize, Aborted> {
        let committed = match applied {
            Ok(left) => self.commit(open, &left).await.map_err(Aborted::from),
            Err(unfinished) if self.interruption == Some(Interruption::LostNode) => Err(unfinished.into()),
            Err(unfinished) => Err(match has_ended(open.tx()).await {
                Ok(true) => Aborted::EndedBy(self.last),
                Ok(false) => unfinished.of_other_connection().into(),
                Err(_) => unfinished.into(),
            }),
        };
        // The rollback is sent explicitly. sqlx rolls a dropped transaction back only in the background, and Lambda may freeze
        // the process before that. The transaction would then keep its locks.
        if committed.is_err()
            && let Err(error) = open.roll_back().await
        {
            warn!(error = %Chain(&error), "failed to confirm the rollback");
        }
        committed.map(|()| self.last + 1)
    }

    pub(crate) fn mode(&self) -> FinishMode {
        self.jobs[0].effects.finish_mode()
    }

    /// Returns the statements that begin the transaction. They end with a savepoint: if that is missing later, a handler has
    /// itself committed or rolled back.
    fn beginning_with(&self, preamble: &str) -> String {
        format!("{}; {} {preamble} savepoint tailcar_apply", self.mode().begin(), self.settings)
    }

    fn preamble(&self) -> String {
        if self.is_shared() {
            SHARE.to_owned()
        } else if self.names_its_claim {
            format!("set local tailcar.claim = '{}';", self.jobs[0].attempt.claim.claimed_by())
        } else {
            String::new()
        }
    }

    fn is_shared(&self) -> bool {
        self.jobs.len() > 1
    }

    /// Runs the handler's `apply` for each job, until all are applied or the transaction is older than [`AGE_MAX`]. Returns the
    /// session's role and search path as the handlers have left them.
    async fn apply(&mut self, tx: &mut PgConnection) -> Result<Settings, Unfinished> {
        let began = Instant::now();
        loop {
            let ready = self.jobs[self.last];
            if let Some(window) = &ready.window {
                lock_window(tx, window).await?;
            }
            let applied = timeout(ready.time_to_apply(), ready.apply(tx)).await;
            self.interruption = applied.is_err().then_some(Interruption::Timeout);
            applied.map_err(|_| ready.attempt.timed_out("apply"))??;
            if self.last + 1 == self.jobs.len() || began.elapsed() >= AGE_MAX {
                break;
            }
            // This statement uses a cursor that was declared at the start of the transaction, so it fails if the last handler has
            // ended the transaction. Without this check, the next job's statements would run outside any transaction, and commit
            // one by one.
            let still_open = sqlx::raw_sql("-- transaction::still_open\nmove 0 in tailcar_guard");
            still_open.execute(&mut *tx).fault_point("transaction::still_open").await?;
            self.last += 1;
        }
        let unguard = if self.is_shared() { "close tailcar_guard;" } else { "" };
        // `set constraints all immediate` runs the deferred triggers now, while the role and search path that the handler may
        // have set still apply. Both are reset before the commit.
        let applied = sqlx::raw_sql(AssertSqlSafe(format!(
            "-- transaction::applied\nset constraints all immediate; {} {unguard} release tailcar_apply",
            Settings::SHOW
        )));
        self.expects_savepoint = false;
        let rows = applied.fetch_all(tx).fault_point("transaction::applied").await;
        self.interruption = rows.as_ref().is_err_and(is_of_lost_node).then_some(Interruption::LostNode);
        Ok(Settings::read(&rows?)?)
    }

    /// Completes the jobs and commits. `left` holds the role and search path as the handlers have left them, which are first
    /// reset if they have changed.
    async fn commit(&self, open: &mut Open, left: &Settings) -> Result<(), Unfinished> {
        open.restore(left).await?;
        if self.is_chained {
            return self.commit_and_chain(open).await;
        }
        let claims: Vec<_> = self.jobs[..=self.last].iter().map(|ready| &ready.attempt.claim).collect();
        match complete_with_outputs(open.tx(), &claims).await {
            Ok(done) if done.len() < claims.len() => Err(Unfinished::Lost),
            Ok(_) => Ok(open.commit_last().await?),
            // In a shared transaction the error may be about any job, but each then runs again in its own.
            Err(Error::Database(error)) if claims[0].output().is_some() => {
                Err(finish::unfinished(claims[0], error))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Completes the job, commits, and begins the next transaction, all in one round trip.
    ///
    /// PostgreSQL accepts no bind parameters in a query with several statements, so the values are written into the SQL. That is
    /// safe, since they consist only of digits, letters and dashes. An output is the user's text, so it is written in hexadecimal.
    async fn commit_and_chain(&self, open: &mut Open) -> Result<(), Unfinished> {
        let claim = &self.jobs[0].attempt.claim;
        let held = format!(
            "'{}', '{}', {}",
            claim.job_id(),
            claim.claimed_by(),
            claim.run_time().as_millis().unwrap_or(0)
        );
        let completion = match claim.output().get() {
            None => format!("tailcar_complete_or_fail({held})"),
            Some(output) => format!(
                "tailcar_complete_with({held}, pg_catalog.convert_from(pg_catalog.decode('{}', 'hex'), 'UTF8')::jsonb)",
                hex::encode(output.json())
            ),
        };
        let ending =
            format!("-- transaction::chain\nselect tailcar_outbox.{completion}, {NEXT_START}; commit");
        let message = open.chain(&ending, &self.beginning_with(""));
        match message.fetch_all(open.tx()).fault_point("transaction::chain").await {
            Err(error) if is_locked(&error) => Err(Unfinished::blocked(error)),
            Err(error) => Err(finish::unfinished(claim, error)),
            Ok(rows) => {
                open.server_start = next_start(&rows);
                Ok(())
            }
        }
    }
}

/// Reads the error, if any, that the server sent when it closed the connection of the job's transaction. The error shows whether
/// the job is at fault: if the handler had left its transaction idle for too long, the job loses an attempt.
async fn read_fatal_error(tx: &mut PgConnection) -> Unfinished {
    match timeout(FATAL_ERROR_TIME, tx.ping()).await {
        Ok(Err(error)) => Unfinished::Failed("apply", Failure::transient(error)),
        _ => Unfinished::BackendGone,
    }
}

/// Whether `error` may mean that a Citus cluster has lost its connection to another node. Citus reports that as an internal error
/// (`XX000`) or a connection failure (`08006`).
fn is_of_lost_node(error: &sqlx::Error) -> bool {
    let code = error.as_database_error().and_then(sqlx::error::DatabaseError::code);
    matches!(code.as_deref(), Some("XX000" | "08006"))
}

/// Locks the row of the job's *window*, which is the time span of a dataset that the job works on. A window's generation rises
/// whenever its data is corrected. This fails unless the window has the generation that the job was enqueued for.
async fn lock_window(tx: &mut PgConnection, window: &WindowRef) -> Result<(), Unfinished> {
    let failure = match window::lock(tx, &[window]).await.map_err(Unfinished::blocked)?[window] {
        WindowState::Current => return Ok(()),
        WindowState::Newer => Failure::Stale,
        WindowState::Missing => {
            Failure::later(None, "the job's window does not exist yet, or belongs to a different generation")
        }
    };
    Err(Unfinished::Failed("apply", failure))
}
