//! The migrator's connection, and the advisory lock that keeps other migrators out.
//!
//! A [`Session`] is always within a transaction that holds the lock. The lock and all settings end with that transaction, so a
//! pooler in transaction mode passes nothing on to its other clients, even if the migrator is killed. Only a session that has
//! proved its server process to be its own also keeps them between transactions, which a user's migration outside a transaction
//! needs.

use std::pin::pin;
use std::time::Duration;

use crc::{CRC_32_ISO_HDLC, Crc};
use sqlx::migrate::{Migrate, MigrateError, Migration};
use sqlx::{AssertSqlSafe, Connection, PgConnection, PgPool, Row};
use tracing::instrument::WithSubscriber;
use tracing::subscriber::NoSubscriber;
use tracing::{Dispatch, dispatcher};

use super::index_build::IndexBuild;
use super::pooler;
use super::release::MIGRATOR;
use super::script::Script;
use super::version::name;
use crate::job::error::is_locked;

/// The table that lists the outbox's applied migrations.
pub(super) const RECORD: &str = "tailcar_outbox._sqlx_migrations";
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(200);
const BUILD_POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The migrator says that it waits only after this many polls, because instances that start together always wait for a moment.
const SILENT_POLLS: u32 = 5;
/// How long an index build may take before the migrator says what it may be waiting for.
const SILENT_BUILD: Duration = Duration::from_secs(3);
/// Limits how long a migration waits for a lock on a table, because the service's writes to that table queue up behind it in the
/// meantime.
const LIMIT_LOCK_WAITS: &str = "set lock_timeout = '5s'";
/// Begins a transaction with the same limit. Migrating a big table may take longer than the user's usual timeouts. PostgreSQL has
/// `transaction_timeout` only since version 17.
const BEGIN: &str = "begin isolation level read committed; set local lock_timeout = '5s'; set local statement_timeout = 0;
    select set_config('transaction_timeout', '0', true) where current_setting('transaction_timeout', true) is not null";
/// Lifts the same timeouts for the whole session, which a concurrent index build needs.
const LIFT_TIMEOUTS: &str = "set statement_timeout = 0;
    select set_config('transaction_timeout', '0', false) where current_setting('transaction_timeout', true) is not null";

pub(super) struct Session {
    pub connection: PgConnection,
    lock_key: i64,
    /// Whether no other client can get this connection's server process.
    is_exclusive: bool,
}

impl Session {
    /// Takes the advisory lock, and waits for as long as another migrator has it. The connection must not return to a pool, so
    /// that closing it releases the lock whatever has happened.
    pub async fn open(mut connection: PgConnection) -> sqlx::Result<Self> {
        // This is not a prepared statement, because outside a transaction a pooler may prepare and run it in different processes.
        let database = sqlx::raw_sql("select current_database()").fetch_one(&mut connection).await?;
        let mut session = Self { connection, lock_key: lock_key(database.try_get(0)?), is_exclusive: false };
        session.begin().await?;
        Ok(session)
    }

    /// Begins a transaction that holds the advisory lock.
    ///
    /// The lock is polled, because a statement that waits for it would hold a snapshot. If the lock's holder builds an index
    /// concurrently, it waits for all older snapshots, so the two would deadlock.
    async fn begin(&mut self) -> sqlx::Result<()> {
        let mut polls = 0;
        loop {
            self.execute(BEGIN).await?;
            let lock = sqlx::query_scalar!(
                "-- session::begin\nselect pg_try_advisory_xact_lock($1) as \"locked!\"",
                self.lock_key
            );
            if lock.fetch_one(&mut self.connection).await? {
                return Ok(());
            }
            polls += 1;
            if polls == SILENT_POLLS {
                self.report_wait().await?;
            }
            self.execute("rollback").await?;
            tokio::time::sleep(LOCK_POLL_INTERVAL).await;
        }
    }

    async fn report_wait(&mut self) -> sqlx::Result<()> {
        let holder = sqlx::query_scalar!(
            r#"
            -- session::report_wait
            select pid as "pid!"
              from pg_locks
             where locktype = 'advisory' and granted and objsubid = 1 and (classid::bigint << 32 | objid::bigint) = $1
               and pid is not null
            "#,
            self.lock_key,
        );
        if let Some(pid) = holder.fetch_optional(&mut self.connection).await? {
            tracing::warn!(
                "waiting for another migrator (backend process {pid}). If none is running, a pooler still holds the lock from an \
                 earlier run: release it with `select pg_terminate_backend({pid})`"
            );
        }
        Ok(())
    }

    /// Commits, which releases the locks on tables, and begins the next transaction. Unless the session is exclusive, another
    /// migrator may run in between.
    pub async fn commit(&mut self) -> sqlx::Result<()> {
        self.execute("commit").await?;
        self.begin().await
    }

    /// Commits. If the server process proves to be this connection's own, the advisory lock and the timeouts then last until the
    /// connection is closed. Returns whether they do.
    pub async fn try_exclusive(&mut self, db: &PgPool) -> sqlx::Result<bool> {
        if self.is_exclusive {
            return Ok(true);
        }
        self.execute("commit").await?;
        self.is_exclusive = pooler::has_own_process(&mut self.connection, db).await?;
        self.begin().await?;
        if self.is_exclusive {
            let lock =
                sqlx::query!("-- session::try_exclusive\nselect from pg_advisory_lock($1)", self.lock_key);
            lock.execute(&mut self.connection).await?;
            self.execute(LIFT_TIMEOUTS).await?;
            self.execute(LIMIT_LOCK_WAITS).await?;
        }
        Ok(self.is_exclusive)
    }

    /// Returns those of `migrations` that the table `record` does not list, comparing by number. Fails if a migration that it
    /// does list was only partly applied, or has been edited since and has at least the number `checksums_from`.
    pub async fn pending<'m>(
        &mut self,
        mut migrations: Vec<&'m Migration>,
        record: &str,
        checksums_from: i64,
    ) -> Result<Vec<&'m Migration>, MigrateError> {
        migrations.retain(|migration| !migration.migration_type.is_down_migration());
        let exists = sqlx::query_scalar!(
            "-- session::pending\nselect to_regclass($1) is not null as \"exists!\"",
            record
        );
        if !exists.fetch_one(&mut self.connection).await? {
            return Ok(migrations);
        }
        if let Some(version) = self.connection.dirty_version(record).await? {
            return Err(MigrateError::Dirty(version));
        }
        let applied = self.connection.list_applied_migrations(record).await?;
        let mut pending = Vec::new();
        for migration in migrations {
            match applied.iter().find(|applied| applied.version == migration.version) {
                Some(applied)
                    if applied.checksum == migration.checksum || migration.version < checksums_from => {}
                Some(_) => return Err(MigrateError::VersionMismatch(migration.version)),
                None => pending.push(migration),
            }
        }
        Ok(pending)
    }

    /// Runs `script` with logging turned off. sqlx logs the text of any statement that takes a second, and an upgrade is one
    /// statement of hundreds of kilobytes.
    pub async fn run(&mut self, script: Script) -> sqlx::Result<()> {
        let run = sqlx::raw_sql(AssertSqlSafe(script.sql())).execute(&mut self.connection);
        // If there is no subscriber, do not set even a silent one. Once any subscriber has been set, `tracing` stops passing
        // records on to a logger that the service has installed with the crate `log`.
        if dispatcher::get_default(Dispatch::is::<NoSubscriber>) {
            return run.await.map(drop);
        }
        run.with_subscriber(NoSubscriber::new()).await.map(drop)
    }

    /// Rolls back after a lock timeout, and returns that error again with the names of the lock's possible holders, if it finds any.
    /// The server raises the new error, so that it has the same type and SQLSTATE as the original.
    pub async fn name_lock_holders(&mut self) -> Option<sqlx::Error> {
        self.execute("rollback").await.ok()?;
        self.execute(include_str!("lock_holders.sql")).await.err().filter(is_locked)
    }

    /// Applies `migration` as it is written, lists it in the table `record`, and commits. A migration that must run outside a
    /// transaction needs an exclusive session. Any invalid index that an interrupted attempt at it has left is dropped first.
    pub async fn apply(&mut self, migration: &Migration, record: &str) -> Result<(), MigrateError> {
        if !self.is_exclusive {
            // sqlx's own `apply` would begin another transaction, without the lock. Its `skip` only writes the record.
            let applied = sqlx::raw_sql(migration.sql.clone()).execute(&mut self.connection).await;
            applied.map_err(|error| MigrateError::ExecuteMigration(error, migration.version))?;
            self.connection.skip(record, migration).await?;
            return Ok(self.commit().await?);
        }
        self.execute("commit").await?;
        if let Some(build) = self.prepare_for(migration).await? {
            build.discard(&mut self.connection).await?;
            report_if_slow(migration, self.connection.apply(record, migration)).await?;
        } else {
            self.connection.apply(record, migration).await?;
        }
        self.execute(LIMIT_LOCK_WAITS).await?;
        Ok(self.begin().await?)
    }

    /// Applies one of Tailcar's concurrent index builds without an exclusive session, and commits.
    ///
    /// The build cannot run in a transaction, so it runs on the connection `builder`, while this session's transaction keeps the
    /// lock. That transaction is idle and has no snapshot, so the build does not wait for it. If an earlier migrator's build is
    /// still running, this only waits for a moment and returns `false`, since a second build would deadlock with it.
    pub async fn try_build_index(
        &mut self,
        builder: &mut PgConnection,
        migration: &Migration,
    ) -> Result<bool, MigrateError> {
        let earlier = IndexBuild::of(&mut self.connection, migration).await?;
        self.execute("set local idle_in_transaction_session_timeout = 0").await?;
        if let Some(earlier) = earlier {
            if earlier.is_running {
                tracing::warn!("waiting for an index build that is still running");
                tokio::time::sleep(BUILD_POLL_INTERVAL).await;
                self.commit().await?;
                return Ok(false);
            }
            earlier.discard(builder).await?;
        }
        let built = report_if_slow(migration, sqlx::raw_sql(migration.sql.clone()).execute(builder)).await;
        built.map_err(|error| MigrateError::ExecuteMigration(error, migration.version))?;
        self.connection.skip(RECORD, migration).await?;
        self.commit().await?;
        Ok(true)
    }

    pub async fn has_invalid_index(&mut self) -> sqlx::Result<bool> {
        sqlx::query_scalar!(
            r#"
            -- session::has_invalid_index
            select exists (select from pg_index join pg_class on pg_class.oid = indexrelid
                            where not indisvalid and relnamespace = to_regnamespace('tailcar_outbox')) as "exists!"
            "#
        )
        .fetch_one(&mut self.connection)
        .await
    }

    /// Rebuilds the indexes that are invalid although their migrations are recorded as applied.
    ///
    /// An interrupted `reindex concurrently` leaves such indexes, and so did sqlx's own migrator, which took an invalid index for
    /// a finished one. The session must be exclusive.
    pub async fn repair_indexes(&mut self) -> sqlx::Result<()> {
        self.execute("commit").await?;
        for migration in MIGRATOR.iter() {
            if let Some(build) = self.prepare_for(migration).await? {
                build.repair(&mut self.connection).await?;
            }
        }
        self.execute(LIMIT_LOCK_WAITS).await?;
        self.begin().await
    }

    /// Commits unless `outcome` is an error, closes the connection, and returns `outcome`. If `outcome` is an error and closing
    /// fails too, the error of `outcome` is returned, since it says more than that of a broken connection.
    pub async fn close<T>(mut self, outcome: Result<T, MigrateError>) -> Result<T, crate::Error> {
        let ended = self.execute(if outcome.is_ok() { "commit" } else { "rollback" }).await;
        let closed = self.connection.close().await;
        let value = outcome.map_err(crate::Error::Migration)?;
        ended.and(closed)?;
        Ok(value)
    }

    /// Lifts the lock timeout if `migration` builds or drops an index concurrently, and returns the invalid indexes that
    /// interrupted attempts at its build have left.
    ///
    /// Such a migration has to wait for every open transaction to end, which may take longer than the timeout. The wait is
    /// harmless, since it blocks no writes.
    async fn prepare_for(&mut self, migration: &Migration) -> sqlx::Result<Option<IndexBuild>> {
        let build = IndexBuild::of(&mut self.connection, migration).await?;
        if build.is_some() || drops_index_concurrently(migration) {
            self.execute("set lock_timeout = 0").await?;
        }
        Ok(build)
    }

    async fn execute(&mut self, statement: &'static str) -> sqlx::Result<()> {
        sqlx::raw_sql(statement).execute(&mut self.connection).await.map(drop)
    }
}

async fn report_if_slow<T>(migration: &Migration, build: impl Future<Output = T>) -> T {
    let mut build = pin!(build);
    if let Ok(outcome) = tokio::time::timeout(SILENT_BUILD, &mut build).await {
        return outcome;
    }
    tracing::warn!(
        "still building the index of migration {}, which blocks no writer. If it waits for an older transaction, \
         `select current_locker_pid from pg_stat_progress_create_index` names that process",
        name(migration)
    );
    build.await
}

fn drops_index_concurrently(migration: &Migration) -> bool {
    migration.no_tx && statement(migration).to_lowercase().starts_with("drop index concurrently")
}

/// Returns a migration's text on one line, without the lines that are comments.
fn statement(migration: &Migration) -> String {
    let lines = migration.sql.as_str().lines().map(str::trim);
    lines.filter(|line| !line.is_empty() && !line.starts_with("--")).collect::<Vec<_>>().join(" ")
}

/// Returns the same advisory lock key that sqlx uses, so that the lock also keeps out sqlx's tools and the migrators of earlier
/// releases.
fn lock_key(database: &str) -> i64 {
    0x3d32_ad9e * i64::from(Crc::<u32>::new(&CRC_32_ISO_HDLC).checksum(database.as_bytes()))
}
