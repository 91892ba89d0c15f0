//! The connection on which a handler's `apply` writes its rows, together with its open transaction.
//!
//! A handler may change the session's role or search path. Tailcar's own statements depend on both, so this module reads them
//! at the start, and restores them before the job is completed.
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
use crate::database::pooled::Pooled;
use crate::database::watchdog::{ANSWER_TIME, silence, within};
use crate::fault::FaultPoint;

/// A column for a query of several statements that ends one transaction and begins the next. It gives the start time of the next
/// transaction, which is when the server received the query. A `select` inside the new transaction would fix its snapshot, and a
/// handler may want to lock a table before that happens.
pub(super) const NEXT_START: &str = "statement_timestamp() as next_start";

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

    fn tx(&mut self) -> &mut PgConnection {
        self.with_dependent_mut(|_, tx| tx.as_deref_mut().expect("the transaction has not ended"))
    }

    fn close(self) {
        self.into_owner().into_inner().close();
    }
}

/// A connection with an open transaction. It can pass from job to job, since the round trip that commits one job may begin the
/// transaction of the next.
pub(crate) struct Open {
    lent: Lent,
    /// The role and search path that the connection had when it came from the pool. They need not be the server's defaults.
    settings: Settings,
    /// The statements with which the current transaction has begun.
    beginning: String,
    begun_at: Instant,
    pub backend: Backend,
    /// When the transaction began, by the server's clock. It is `None` if the session has a `DateStyle` that sqlx cannot read.
    pub server_start: Option<DateTime<Utc>>,
}

impl Open {
    /// Begins a job's transaction with the statements `beginning`.
    ///
    /// A short transaction comes first, which reads the identity of the server process, the role and the search path. One round
    /// trip commits that transaction and begins the job's, so both run in the same server process, even behind a pooler.
    pub(crate) async fn begin(connection: Pooled, beginning: String) -> sqlx::Result<Self> {
        let (mut lent, begun_at) = (Lent::new(MutBorrow::new(connection), |_| None), Instant::now());
        let (backend, settings) = (Backend::COLUMNS, Settings::SHOW);
        let message =
            format!("-- transaction::begin\nselect {backend}, {NEXT_START}; {settings} commit; {beginning}");
        let begin = async {
            lent.begin().await?;
            let rows = sqlx::raw_sql(AssertSqlSafe(message))
                .fetch_all(lent.tx())
                .fault_point("transaction::begin")
                .await?;
            let (first, settings) = rows.split_first().ok_or(sqlx::Error::RowNotFound)?;
            Ok((Backend::read(first)?, Settings::read(settings)?, next_start(&rows)))
        };
        match within(ANSWER_TIME, begin).await.unwrap_or_else(|_| Err(silence())) {
            Ok((backend, settings, server_start)) => {
                Ok(Self { lent, settings, beginning, begun_at, backend, server_start })
            }
            Err(error) => {
                lent.close();
                Err(error)
            }
        }
    }

    /// Returns the connection. Panics after [`Self::commit_last`] or [`Self::roll_back`].
    pub(crate) fn tx(&mut self) -> &mut PgConnection {
        self.lent.tx()
    }

    /// Restores the connection's original role and search path, if the handler has changed them. `left` holds their values after
    /// the handler has run.
    pub(crate) async fn restore(&mut self, left: &Settings) -> sqlx::Result<()> {
        if *left == self.settings { Ok(()) } else { self.settings.clone().restore(self.tx()).await }
    }

    pub(crate) fn has_begun(&self, beginning: &str, not_before: Instant) -> bool {
        self.beginning == beginning && self.begun_at >= not_before
    }

    /// Builds one query that ends the current transaction with `ending` and begins another with `beginning`. The new transaction
    /// is recorded as begun, so the caller must send the query at once.
    pub(super) fn chain(&mut self, ending: &str, beginning: String) -> sqlx::RawSql {
        let message = format!("{ending}; {beginning}");
        (self.beginning, self.begun_at) = (beginning, Instant::now());
        sqlx::raw_sql(AssertSqlSafe(message))
    }

    /// Rolls back a transaction that has written nothing, and begins another in the same round trip.
    pub(crate) async fn restart(mut self, beginning: String) -> sqlx::Result<Self> {
        let message = self.chain(&format!("-- session::restart\nselect {NEXT_START}; rollback"), beginning);
        let restart = message.fetch_all(self.tx()).fault_point("session::restart");
        match within(ANSWER_TIME, restart).await.unwrap_or_else(|_| Err(silence())) {
            Ok(rows) => Ok(Self { server_start: next_start(&rows), ..self }),
            Err(error) => {
                self.close();
                Err(error)
            }
        }
    }

    /// Commits, and begins no other transaction.
    pub(crate) async fn commit_last(&mut self) -> sqlx::Result<()> {
        let commit = self.lent.with_dependent_mut(|_, tx| tx.take().map(|tx| tx.commit().boxed()));
        commit.expect("the transaction has not ended").fault_point("transaction::commit").await
    }

    /// Rolls the transaction back. It does nothing after [`Self::commit_last`], even if that has failed.
    pub(crate) async fn roll_back(&mut self) -> sqlx::Result<()> {
        match self.lent.with_dependent_mut(|_, tx| tx.take().map(|tx| tx.rollback().boxed())) {
            Some(rollback) => rollback.await,
            None => Ok(()),
        }
    }

    /// Closes the connection without telling the server, which may be busy or gone.
    pub(crate) fn close(self) {
        self.lent.close();
    }
}

/// Reads the start time of the new transaction from the result of a query that selects [`NEXT_START`] first.
pub(super) fn next_start(rows: &[PgRow]) -> Option<DateTime<Utc>> {
    rows.first()?.try_get("next_start").ok()
}

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Settings {
    role: String,
    search_path: String,
}

impl Settings {
    pub(crate) const SHOW: &str = "show role; show search_path;";

    /// Reads the rows of [`Self::SHOW`].
    pub(crate) fn read(rows: &[PgRow]) -> sqlx::Result<Self> {
        let [role, search_path] = rows else { return Err(sqlx::Error::RowNotFound) };
        Ok(Self { role: role.try_get(0)?, search_path: search_path.try_get(0)? })
    }

    /// Restores the settings for the whole session, in case `apply` has changed them without `LOCAL`.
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
