//! The connection on which a handler's `apply` writes its rows, together with its open transaction.
//!
//! No job inherits another's session. A connection of Tailcar's own is reset in the message that ends the job's transaction, which
//! reaches the same server process even behind a pooler, to the settings that were read from that process. A connection of the
//! service's pool goes back to that pool after each job, so that the pool's hooks run. Tailcar only restores its role and search
//! path, on which its own statements depend.
//!
//! A *message* here is one message of PostgreSQL's protocol. It can hold several statements, which then take a single round
//! trip.

use std::time::Instant;

use chrono::{DateTime, Utc};
use futures::FutureExt;
use self_cell::{MutBorrow, self_cell};
use sqlx::postgres::PgRow;
use sqlx::{AssertSqlSafe, Connection, PgConnection, PgTransaction, Row};

use crate::database::backend::Backend;
use crate::database::kept_settings::KeptSettings;
use crate::database::pool::Pools;
use crate::database::pooled::Pooled;
use crate::database::watchdog::{ANSWER_TIME, silence, within};
use crate::fault::FaultPoint;

/// A column for a query of several statements that ends one transaction and begins the next. It gives the start time of the next
/// transaction, which is when the server received the query. A `select` inside the new transaction would fix its snapshot, and a
/// handler may want to lock a table before that happens.
pub(super) const NEXT_START: &str = "statement_timestamp() as next_start";

const OPEN: &str = "the transaction has not ended";

type Begun<'c> = Option<PgTransaction<'c>>;

self_cell!(
    /// A transaction that owns its pooled connection, like one from `Pool::begin`. Unlike that one, it can also close the
    /// connection instead of returning it to the pool.
    struct Lent {
        owner: MutBorrow<Pooled>,
        #[not_covariant]
        dependent: Begun,
    }
);

impl Lent {
    async fn begin(&mut self) -> sqlx::Result<()> {
        let begin = self.with_dependent_mut(|connection, tx| {
            let begin = connection.borrow_mut().begin_with("-- session::acquire\nbegin");
            async move { begin.await.map(|begun| *tx = Some(begun)) }.boxed()
        });
        begin.fault_point("session::acquire").await
    }

    /// Sends the statements `before`, selects the facts of the session and `columns`, and begins the job's transaction.
    async fn begin_job(&mut self, before: &str, columns: &str, beginning: &str) -> sqlx::Result<Vec<PgRow>> {
        let (backend, settings) = (Backend::COLUMNS, Settings::SHOW);
        let message = format!(
            "-- transaction::begin\n{before}select {backend}, {NEXT_START}, {columns}; {settings}; commit; {beginning}"
        );
        sqlx::raw_sql(AssertSqlSafe(message)).fetch_all(self.tx()).fault_point("transaction::begin").await
    }

    /// Like [`Self::begin_job`], but also returns the settings that a reset has to keep.
    async fn begin_own_job(
        &mut self,
        beginning: &str,
        kept: &KeptSettings,
    ) -> sqlx::Result<(Vec<PgRow>, String)> {
        let mut before = "";
        if kept.knows_any() {
            let rows = self.begin_job(before, "null", beginning).await?;
            if let Some(known) = kept.of(Backend::read(first(&rows)?)?) {
                return Ok((rows, known));
            }
            // The connection is new. End the job's transaction first, or its local settings would be read as the session's.
            before = "commit; begin; ";
        }
        let rows = self.begin_job(before, &kept.columns(), beginning).await?;
        let read = kept.record(Backend::read(first(&rows)?)?, first(&rows)?)?;
        Ok((rows, read))
    }

    fn tx(&mut self) -> &mut PgConnection {
        self.with_dependent_mut(|_, tx| tx.as_deref_mut().expect(OPEN))
    }

    async fn commit(&mut self) -> sqlx::Result<()> {
        let commit = self.with_dependent_mut(|_, tx| tx.take().expect(OPEN).commit().boxed());
        commit.fault_point("session::commit").await
    }

    async fn roll_back(&mut self) -> sqlx::Result<()> {
        self.with_dependent_mut(|_, tx| tx.take().expect(OPEN).rollback().boxed()).await
    }

    fn close(self) {
        self.into_owner().into_inner().close();
    }
}

/// A connection with an open transaction. If Tailcar owns it, it can pass from job to job, since the round trip that commits one job
/// may begin the transaction of the next.
pub(crate) struct Open {
    lent: Lent,
    /// The role and search path that the connection had when it came from the pool. They need not be the server's defaults.
    settings: Settings,
    /// Whether a job has committed, and left other `settings` in a session of the service's pool.
    is_altered: bool,
    /// The statement that gives the rest of a transaction the role in `settings`.
    own_role: String,
    /// The statements that make the session as it came from the pool. It is `None` for a connection of the service's pool.
    reset: Option<String>,
    pub backend: Backend,
    /// When the transaction began, by the server's clock. It is `None` if the session has a `DateStyle` that sqlx cannot read.
    pub server_start: Option<DateTime<Utc>>,
    /// When the connection came from its pool.
    pub lent_at: Instant,
    /// When the last commit was sent. A transaction that this has begun is no older.
    pub committed_at: Instant,
}

impl Open {
    /// Begins a job's transaction with the statements `beginning`.
    ///
    /// A short transaction comes first, which reads the identity of the server process, the role and the search path. One round
    /// trip commits that transaction and begins the job's, so both run in the same server process, even behind a pooler.
    pub(crate) async fn begin(connection: Pooled, beginning: String, pools: &Pools) -> sqlx::Result<Self> {
        let mut lent = Lent::new(MutBorrow::new(connection), |_| None);
        let begin = async {
            lent.begin().await?;
            let (rows, kept) = if pools.is_own {
                let (rows, kept) = lent.begin_own_job(&beginning, &pools.kept_settings).await?;
                (rows, Some(kept))
            } else {
                (lent.begin_job("", "null", &beginning).await?, None)
            };
            let first = first(&rows)?;
            let settings = Settings::read(&rows).ok_or(sqlx::Error::RowNotFound)?;
            let own_role = format!("set local role = \"{}\";", settings.role.replace('"', "\"\""));
            // Behind a pooler, a handler that has committed by itself may have moved on to another server process. That one must not
            // get the settings of this one.
            let pid: i32 = first.try_get("pid")?;
            let reset = kept.map(|kept| {
                format!("{own_role} select tailcar_outbox.tailcar_reset_session({kept}) where pg_catalog.pg_backend_pid() = {pid}")
            });
            Ok((Backend::read(first)?, settings, own_role, reset, next_start(&rows)))
        };
        match within(ANSWER_TIME, begin).await.unwrap_or_else(|_| Err(silence())) {
            Ok((backend, settings, own_role, reset, server_start)) => {
                let now = Instant::now();
                Ok(Self {
                    lent,
                    settings,
                    is_altered: false,
                    own_role,
                    reset,
                    backend,
                    server_start,
                    lent_at: now,
                    committed_at: now,
                })
            }
            Err(error) => {
                lent.close();
                Err(error)
            }
        }
    }

    /// Ends the empty transaction that the last commit has begun, and begins another with the statements `beginning`. Returns `None`
    /// if the connection no longer works.
    pub(crate) async fn begin_again(mut self, beginning: &str) -> Option<Self> {
        let message = format!("-- transaction::begin_again\nselect {NEXT_START}; commit; {beginning}");
        let begin = sqlx::raw_sql(AssertSqlSafe(message))
            .fetch_all(self.tx())
            .fault_point("transaction::begin_again");
        if let Ok(Ok(rows)) = within(ANSWER_TIME, begin).await {
            self.server_start = next_start(&rows);
            return Some(self);
        }
        self.close();
        None
    }

    /// Returns the connection. Panics after [`Self::roll_back`].
    pub(crate) fn tx(&mut self) -> &mut PgConnection {
        self.lent.tx()
    }

    /// Returns the statement that undoes a handler's change of role until the end of the transaction. That role may lack the privileges
    /// for Tailcar's own statements.
    pub(super) fn own_role(&self) -> &str {
        &self.own_role
    }

    /// Returns the statements that commit. They also begin another transaction, since sqlx still believes that one is open, and so that
    /// a pooler does not pass the session on before it is clean.
    ///
    /// On a connection of Tailcar's own they reset the session, and `next` then begins the transaction of another job.
    pub(super) fn commit_and(&self, next: Option<&str>) -> String {
        match (&self.reset, next) {
            // The reset has a transaction of its own. Otherwise it would become part of the next, whose rollback would undo it.
            (Some(reset), Some(next)) => format!("commit; begin; {reset}; commit; {next}"),
            (Some(reset), None) => format!("commit; begin; {reset}"),
            (None, _) => format!("commit; begin; {}", Settings::SHOW),
        }
    }

    /// Takes the rows of a message that selects [`NEXT_START`] first, and ends with [`Self::commit_and`].
    pub(super) fn note_commit(&mut self, rows: &[PgRow]) {
        self.server_start = next_start(rows);
        self.is_altered = self.reset.is_none() && Settings::read(rows).as_ref() != Some(&self.settings);
    }

    /// Returns the connection after its job has committed, if the caller `keeps_open` the transaction that has begun since.
    /// Otherwise it [releases](Self::release) it.
    pub(super) async fn after_commit(self, keeps_open: bool) -> Option<Self> {
        if keeps_open && !self.is_altered {
            return Some(self);
        }
        self.release().await;
        None
    }

    /// Ends the transaction that the last commit has begun, and gives the connection back to its pool, or closes it if the session
    /// may not be clean.
    pub(crate) async fn release(mut self) {
        let end = async {
            if self.is_altered {
                self.settings.restore(self.lent.tx()).await?;
            }
            self.lent.commit().await
        };
        if !matches!(within(ANSWER_TIME, end).await, Ok(Ok(()))) {
            self.close();
        }
    }

    pub(crate) async fn roll_back(&mut self) -> sqlx::Result<()> {
        let Some(reset) = &self.reset else { return self.lent.roll_back().await };
        // A rollback needs the reset too, since it releases no session-level lock, and the handler may have committed before.
        let message =
            sqlx::raw_sql(AssertSqlSafe(format!("-- session::roll_back\nrollback; begin; {reset}")));
        message.execute(self.lent.tx()).fault_point("session::roll_back").await?;
        self.lent.commit().await
    }

    /// Closes the connection without telling the server, which may be busy or gone.
    pub(crate) fn close(self) {
        self.lent.close();
    }
}

fn first(rows: &[PgRow]) -> sqlx::Result<&PgRow> {
    rows.first().ok_or(sqlx::Error::RowNotFound)
}

/// Reads the start time of the new transaction from the result of a query that selects [`NEXT_START`] first.
fn next_start(rows: &[PgRow]) -> Option<DateTime<Utc>> {
    rows.first()?.try_get("next_start").ok()
}

#[derive(PartialEq, Eq)]
struct Settings {
    role: String,
    search_path: String,
}

impl Settings {
    const SHOW: &str = "show role; show search_path";

    /// Reads the rows of a message that ends with [`Self::SHOW`].
    fn read(rows: &[PgRow]) -> Option<Self> {
        let [role, search_path] = rows.last_chunk()?;
        Some(Self { role: role.try_get(0).ok()?, search_path: search_path.try_get(0).ok()? })
    }

    /// Restores the settings after `apply` has changed them without `LOCAL`.
    async fn restore(&self, tx: &mut PgConnection) -> sqlx::Result<()> {
        sqlx::query!(
            r#"
            -- session::restore
            select from pg_catalog.set_config('role', $1, false) as role,
                        pg_catalog.set_config('search_path', $2, false) as search_path
            "#,
            self.role,
            self.search_path,
        )
        .execute(tx)
        .fault_point("session::restore")
        .await
        .map(drop)
    }
}
