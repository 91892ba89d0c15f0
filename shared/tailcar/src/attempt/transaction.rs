//! The transaction that commits the effects of a job, or of several that share it, with their completion.
//!
//! A transaction begins with a savepoint, runs `apply` for each job, completes the jobs, and commits. If a claim was lost
//! meanwhile, it rolls back, so that a job's rows are never written twice. The host provides the connection (`session`), and
//! decides whether a transaction that has failed is tried again.

use std::time::{Duration, Instant};

use sqlx::{AssertSqlSafe, Connection, PgConnection};
use tokio::time::timeout;
use tracing::warn;

use super::finish::complete;
use super::host::Host;
use super::own_commit::{has_ended, has_ended_before_stop};
use super::session::{NEXT_START, Open, Settings, next_start};
use super::{Ready, Unfinished};
use crate::database::watchdog::{silence, within};
use crate::fault::FaultPoint;
use crate::handler::Failure;
use crate::handler::FinishMode;
use crate::job::WindowRef;
use crate::job::error::{Obstacle, is_locked};
use crate::job::window::{self, WindowState};
use crate::process::telemetry::Chain;

/// A shared transaction is given up after this time, so that the jobs before a slow one can commit without it.
pub(crate) const SHARED_TIME_MAX: Duration = Duration::from_secs(2);
/// A shared transaction takes no further job after this time, so that it holds neither locks nor finished work for long.
const AGE_MAX: Duration = Duration::from_secs(1);

/// The least time that a commit or a rollback gets, also at the deadline.
const ENDING_TIME: Duration = Duration::from_secs(30);
/// How long to wait for the final error of a PostgreSQL backend that has ended. The wait can be short, since any such error was
/// sent long before the worker noticed the backend's absence.
const FATAL_ERROR_TIME: Duration = Duration::from_secs(1);

/// The statements that make a transaction fit for sharing.
///
/// The jobs of a shared transaction take their locks in no common order. So it has a short lock timeout, and gives up long
/// before PostgreSQL would look for a deadlock (after 1 s) and perhaps abort somebody else.
///
/// The cursor keeps `apply` from committing. A commit has to read a cursor `with hold`, and reading this one fails. So while it
/// is open, no `apply` can commit the other jobs' rows without their completion.
const SHARE: &str = "
    set local lock_timeout = '100ms';
    set local statement_timeout = '2s';
    declare tailcar_guard cursor with hold for select current_setting('apply must not commit');";

/// Why a transaction was not committed.
pub(crate) enum Aborted {
    /// The transaction was rolled back, or its commit was not confirmed.
    Unfinished(Unfinished),
    /// The `apply` of the job at this position has ended the transaction. No rows of other jobs are committed.
    EndedBy(usize),
    /// The time limit has passed. A statement may still be running, so the connection must be closed.
    TimedOut,
    /// The handler was stopped, or the server is silent. As after a timeout, the connection must be closed.
    Stopped(Unfinished),
}

impl Aborted {
    /// Returns why the job was not done, or `None` after a timeout. The host has to explain that: in Lambda it is the deadline,
    /// and in a worker the limit for transactions above read committed.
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

/// Why the savepoint cannot tell whether a failed `apply` has ended the transaction.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Interruption {
    /// Citus has lost another node. The savepoint is then gone on this node too, through no fault of `apply`.
    LostNode,
    /// The handler was stopped at its type's timeout, perhaps within a statement.
    Timeout,
}

/// One try to apply and complete a job, or several jobs that share the transaction.
pub(crate) struct Transaction<'a, 'd> {
    jobs: Vec<&'a Ready<'d>>,
    settings: &'a str,
    /// The position in the list of jobs of the last one whose `apply` has begun.
    last: usize,
    interruption: Option<Interruption>,
    /// Whether the savepoint should still exist. Tailcar releases it itself after the last `apply`.
    expects_savepoint: bool,
    names_its_claim: bool,
    is_chained: bool,
}

impl<'a, 'd> Transaction<'a, 'd> {
    /// Creates the transaction of `jobs`. There must be at least one, and all must have the same finish mode.
    pub(crate) fn of(jobs: impl IntoIterator<Item = &'a Ready<'d>>) -> Self {
        Self {
            jobs: jobs.into_iter().collect(),
            settings: "",
            last: 0,
            interruption: None,
            expects_savepoint: true,
            names_its_claim: false,
            is_chained: false,
        }
    }

    /// Begins the transaction with these statements, each with its semicolon.
    pub(crate) fn with_settings(self, settings: &'a str) -> Self {
        Self { settings, ..self }
    }

    /// Stores the claim's token in the setting `tailcar.claim`, which keeps the handler from cancelling its own job. This is
    /// not the default, since RDS Proxy pins a connection for a `SET`.
    pub(crate) fn naming_its_claim(self) -> Self {
        Self { names_its_claim: true, ..self }
    }

    /// Uses one message to complete the only job, commit, and begin the transaction of another job with the same finish mode.
    /// That saves two of five round trips.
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

    /// Applies the jobs, completes them and commits. Returns how many jobs that was, since a shared transaction may leave out
    /// the last ones. The handler is stopped after `limit`.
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

    /// Ends the transaction, and gives up if the server has gone. A commit may wait long for a synchronous standby, so only a
    /// host with a deadline limits that wait.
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

    /// Sets the stop signal to fire after `time`. Jobs that share a transaction get no signal, since each gets another try
    /// alone.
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
        // Roll back now: a dropped transaction would stay open until a frozen sandbox runs again.
        if committed.is_err()
            && let Err(error) = open.roll_back().await
        {
            warn!(error = %Chain(&error), "the rollback was not confirmed");
        }
        committed.map(|()| self.last + 1)
    }

    pub(crate) fn mode(&self) -> FinishMode {
        self.jobs[0].effects.finish_mode()
    }

    /// Returns the statements that begin the transaction. The savepoint later shows whether an `apply` has ended the
    /// transaction.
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

    /// Runs `apply` for each job, until all are applied or the transaction is too old. Returns the session's settings as the
    /// handlers have left them.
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
            // This statement fails if `apply` has ended the transaction. Otherwise the next job's statements would commit one
            // by one.
            let still_open = sqlx::raw_sql("-- transaction::still_open\nmove 0 in tailcar_guard");
            still_open.execute(&mut *tx).fault_point("transaction::still_open").await?;
            self.last += 1;
        }
        let unguard = if self.is_shared() { "close tailcar_guard;" } else { "" };
        // Deferred triggers run here, while the handler's role and search path still hold.
        let applied = sqlx::raw_sql(AssertSqlSafe(format!(
            "-- transaction::applied\nset constraints all immediate; {} {unguard} release tailcar_apply",
            Settings::SHOW
        )));
        self.expects_savepoint = false;
        let rows = applied.fetch_all(tx).fault_point("transaction::applied").await;
        self.interruption = rows.as_ref().is_err_and(is_of_lost_node).then_some(Interruption::LostNode);
        Ok(Settings::read(&rows?)?)
    }

    /// Completes the jobs and commits. `left` are the settings that the handler has left.
    async fn commit(&self, open: &mut Open, left: &Settings) -> Result<(), Unfinished> {
        open.restore(left).await?;
        if self.is_chained {
            return self.commit_and_chain(open).await;
        }
        let claims: Vec<_> = self.jobs[..=self.last].iter().map(|ready| &ready.attempt.claim).collect();
        if complete(open.tx(), &claims).await?.len() < claims.len() {
            return Err(Unfinished::Lost);
        }
        Ok(open.commit_last().await?)
    }

    /// Completes the job, commits, and begins the next transaction, all in one message.
    ///
    /// A message with several statements takes no parameters, so the values are written into the SQL. That is safe, since they
    /// consist only of digits, letters and dashes.
    async fn commit_and_chain(&self, open: &mut Open) -> Result<(), Unfinished> {
        const CLAIM_LOST: &str = "TC001";
        let claim = &self.jobs[0].attempt.claim;
        let ending = format!(
            "-- transaction::chain\nselect tailcar_outbox.tailcar_complete_or_fail('{}', '{}', {}, {}, {}), {NEXT_START}; commit",
            claim.job_id(),
            claim.claimed_by(),
            claim.attempt_count(),
            claim.redrive_generation(),
            claim.run_time().as_millis().unwrap_or(0),
        );
        let message = open.chain(&ending, self.beginning_with(""));
        match message.fetch_all(open.tx()).fault_point("transaction::chain").await {
            Err(sqlx::Error::Database(error)) if error.code().as_deref() == Some(CLAIM_LOST) => {
                Err(Unfinished::Lost)
            }
            Err(error) if is_locked(&error) => Err(Unfinished::blocked(error)),
            rows => {
                open.server_start = next_start(&rows?);
                Ok(())
            }
        }
    }
}

/// Reads the error with which the server has ended the transaction's backend, if it sent one. If the handler had left its
/// transaction idle for too long, that error costs the job an attempt.
async fn read_fatal_error(tx: &mut PgConnection) -> Unfinished {
    match timeout(FATAL_ERROR_TIME, tx.ping()).await {
        Ok(Err(error)) => Unfinished::Failed("apply", Failure::transient(error)),
        _ => Unfinished::BackendGone,
    }
}

/// Citus reports a broken connection to another node as an internal error or a connection failure.
fn is_of_lost_node(error: &sqlx::Error) -> bool {
    let code = error.as_database_error().and_then(sqlx::error::DatabaseError::code);
    matches!(code.as_deref(), Some("XX000" | "08006"))
}

/// Fails unless the window has the generation that its job was made for.
async fn lock_window(tx: &mut PgConnection, window: &WindowRef) -> Result<(), Unfinished> {
    let failure = match window::lock(tx, &[window]).await.map_err(Unfinished::blocked)?[window] {
        WindowState::Current => return Ok(()),
        WindowState::Newer => Failure::Stale,
        WindowState::Missing => {
            Failure::later(None, "the job's window does not exist yet, or not in this generation")
        }
    };
    Err(Unfinished::Failed("apply", failure))
}
