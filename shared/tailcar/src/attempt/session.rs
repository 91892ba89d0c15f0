//! The connection on which a handler's `apply` writes its rows, together with its open transaction.
//!
//! A handler may change the session's role or search path. Tailcar's own statements depend on both, so this module reads them
//! at the start, and restores them before the job is completed.
//!
//! No job inherits another's session. A connection of the service's pool goes back to that pool after each job, so that the pool's
//! hooks run. A connection of Tailcar's own is reset in the message that ends the job's transaction, which reaches the same server
//! process even behind a pooler.
//!
//! A *message* here is one message of PostgreSQL's protocol. It can hold several statements, which then take a single round
//! trip.

use chrono::{DateTime, Utc};
use futures::FutureExt;
use self_cell::{MutBorrow, self_cell};
use sqlx::postgres::PgRow;
use sqlx::{AssertSqlSafe, Connection, PgConnection, PgTransaction, Row};

use crate::database::backend::Backend;
use crate::database::pool::SESSION;
use crate::database::pooled::Pooled;
use crate::database::watchdog::{ANSWER_TIME, silence, within};
use crate::fault::FaultPoint;

/// A column for a query of several statements that ends one transaction and begins the next. It gives the start time of the next
/// transaction, which is when the server received the query. A `select` inside the new transaction would fix its snapshot, and a
/// handler may want to lock a table before that happens.
pub(super) const NEXT_START: &str = "statement_timestamp() as next_start";

/// The settings that `reset all` must not change, besides the limits of [`SESSION`]. Tailcar sets the first one, and a pooler applies
/// the others with `set`, which it would not repeat after a reset.
const KEPT_SETTINGS: [&str; 6] =
    ["idle_session_timeout", "application_name", "client_encoding", "DateStyle", "TimeZone", "search_path"];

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

/// A connection with an open transaction. If Tailcar owns it, it can pass from job to job, since the round trip that commits one job
/// may begin the transaction of the next.
pub(crate) struct Open {
    lent: Lent,
    /// The role and search path that the connection had when it came from the pool. They need not be the server's defaults.
    settings: Settings,
    /// The statement that makes the session as it came from the pool. It is `None` for a connection of the service's pool.
    reset: Option<String>,
    pub backend: Backend,
    /// When the transaction began, by the server's clock. It is `None` if the session has a `DateStyle` that sqlx cannot read.
    pub server_start: Option<DateTime<Utc>>,
}

impl Open {
    /// Begins a job's transaction with the statements `beginning`.
    ///
    /// A short transaction comes first, which reads the identity of the server process, the role and the search path. One round
    /// trip commits that transaction and begins the job's, so both run in the same server process, even behind a pooler.
    pub(crate) async fn begin(connection: Pooled, beginning: String, is_own: bool) -> sqlx::Result<Self> {
        let mut lent = Lent::new(MutBorrow::new(connection), |_| None);
        let (backend, settings) = (Backend::COLUMNS, Settings::SHOW);
        let kept = if is_own { kept_settings() } else { "null".to_owned() };
        let message = format!(
            "-- transaction::begin\nselect {backend}, {NEXT_START}, {kept} as kept; {settings} commit; {beginning}"
        );
        let begin = async {
            lent.begin().await?;
            let rows = sqlx::raw_sql(AssertSqlSafe(message))
                .fetch_all(lent.tx())
                .fault_point("transaction::begin")
                .await?;
            let (first, settings) = rows.split_first().ok_or(sqlx::Error::RowNotFound)?;
            let reset = first
                .try_get::<Option<&str>, _>("kept")?
                .map(|kept| format!("select tailcar_outbox.tailcar_reset_session({kept})"));
            Ok((Backend::read(first)?, Settings::read(settings)?, reset, next_start(&rows)))
        };
        match within(ANSWER_TIME, begin).await.unwrap_or_else(|_| Err(silence())) {
            Ok((backend, settings, reset, server_start)) => {
                Ok(Self { lent, settings, reset, backend, server_start })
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

    /// Builds one query that ends the current transaction with `ending`. On a connection of Tailcar's own, it then resets the session
    /// and begins the next job's transaction with `beginning`. Any other connection is left in an empty transaction, which sqlx rolls
    /// back on the way to the pool.
    pub(super) fn chain(&self, ending: &str, beginning: &str) -> sqlx::RawSql {
        // The reset has a transaction of its own. Otherwise it would become part of the next, whose rollback would undo it.
        sqlx::raw_sql(AssertSqlSafe(match &self.reset {
            Some(reset) => format!("{ending}; begin; {reset}; commit; {beginning}"),
            None => format!("{ending}; begin"),
        }))
    }

    /// Commits, and begins no other transaction.
    pub(crate) async fn commit_last(&mut self) -> sqlx::Result<()> {
        self.end(true).fault_point("transaction::commit").await
    }

    /// Rolls the transaction back. It does nothing after [`Self::commit_last`], even if that has failed.
    pub(crate) async fn roll_back(&mut self) -> sqlx::Result<()> {
        self.end(false).await
    }

    async fn end(&mut self, commits: bool) -> sqlx::Result<()> {
        // A rollback needs the reset too, since it releases no session-level lock, and the handler may have committed before.
        let ending = if commits { "commit" } else { "rollback" };
        let reset = self.reset.as_ref().map(|reset| format!("{ending}; begin; {reset}"));
        let end = self.lent.with_dependent_mut(|_, tx| {
            let tx = tx.take();
            async move {
                match (tx, reset) {
                    (None, _) => Ok(()),
                    (Some(mut tx), Some(reset)) => {
                        sqlx::raw_sql(AssertSqlSafe(reset)).execute(&mut *tx).await?;
                        tx.commit().await
                    }
                    (Some(tx), None) if commits => tx.commit().await,
                    (Some(tx), None) => tx.rollback().await,
                }
            }
            .boxed()
        });
        end.await
    }

    /// Closes the connection without telling the server, which may be busy or gone.
    pub(crate) fn close(self) {
        self.lent.close();
    }
}

/// Returns an SQL expression for the present values of the kept settings, as a quoted JSON object.
fn kept_settings() -> String {
    let names: Vec<_> = SESSION.iter().map(|(name, _)| *name).chain(KEPT_SETTINGS).collect();
    format!(
        "(select quote_literal(json_object_agg(name, current_setting(name))) from unnest('{{{}}}'::text[]) as name)",
        names.join(",")
    )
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
