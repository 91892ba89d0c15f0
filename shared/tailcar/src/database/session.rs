//! The migrator's connection, and the advisory lock that keeps other migrators out.
//!
//! At first the lock belongs to a transaction, which also works through a transaction pooler. It becomes a session-level lock
//! only if the work needs several transactions.

use std::time::Duration;

use crc::{CRC_32_ISO_HDLC, Crc};
use sqlx::migrate::{Migrate, MigrateError, Migration};
use sqlx::{AssertSqlSafe, Connection, PgConnection, PgPool};
use tracing::instrument::WithSubscriber;
use tracing::subscriber::NoSubscriber;
use tracing::{Dispatch, dispatcher};

use super::index_build::IndexBuild;
use super::layout::Layout;
use super::script::Script;

const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Limits how long a migration waits for a lock on a table, because the service's writes to that table queue up behind it in the
/// meantime.
const LIMIT_LOCK_WAITS: &str = "set lock_timeout = '5s'";

pub(super) struct Session {
    pub connection: PgConnection,
    lock_key: i64,
}

impl Session {
    /// Begins a transaction that holds the advisory lock which keeps other migrators out, and waits for as long as one of them
    /// has it. The connection never returns to the pool, so closing it releases the lock whatever has happened.
    ///
    /// The lock is polled, because a statement that waits for it would hold a snapshot. If the lock's holder builds an index
    /// concurrently, it waits for all older snapshots, so the two would deadlock.
    pub async fn begin(db: &PgPool) -> sqlx::Result<Self> {
        let mut connection = db.acquire().await?.detach();
        let database = sqlx::query_scalar!("-- session::begin\nselect current_database() as \"name!\"");
        let lock_key = lock_key(&database.fetch_one(&mut connection).await?);
        let mut session = Self { connection, lock_key };
        loop {
            session.execute("begin isolation level read committed; set local lock_timeout = '5s'").await?;
            let lock = sqlx::query_scalar!(
                "-- session::begin\nselect pg_try_advisory_xact_lock($1) as \"locked!\"",
                lock_key
            );
            if lock.fetch_one(&mut session.connection).await? {
                return Ok(session);
            }
            session.execute("rollback").await?;
            tokio::time::sleep(LOCK_POLL_INTERVAL).await;
        }
    }

    pub async fn commit(&mut self) -> sqlx::Result<()> {
        self.execute("commit").await
    }

    /// Commits the transaction, but keeps the advisory lock that shuts other migrators out until the connection is closed.
    pub async fn keep_lock(&mut self) -> sqlx::Result<()> {
        let lock = sqlx::query!("-- session::keep_lock\nselect from pg_advisory_lock($1)", self.lock_key);
        lock.execute(&mut self.connection).await?;
        // Building an index on a big table may take longer than the statement timeout that Tailcar's sessions usually have.
        self.execute("commit; set statement_timeout = 0").await?;
        self.execute(LIMIT_LOCK_WAITS).await
    }

    /// Puts the schema that holds Tailcar's tables at the front of the search path, for the rest of the session.
    pub async fn enter(&mut self, layout: &Layout) -> sqlx::Result<()> {
        let enter = sqlx::query!(
            "-- session::enter
             select from set_config('search_path', concat_ws(', ', $1::text, nullif(current_setting('search_path'), '')), false)",
            layout.schema(),
        );
        enter.execute(&mut self.connection).await.map(drop)
    }

    /// Returns those of `migrations` that the table `record` does not list, comparing by number. Fails if a migration that it
    /// does list has been edited since, or was only partly applied.
    pub async fn pending<'m>(
        &mut self,
        mut migrations: Vec<&'m Migration>,
        record: &str,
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
                Some(applied) if applied.checksum == migration.checksum => {}
                Some(_) => return Err(MigrateError::VersionMismatch(migration.version)),
                None => pending.push(migration),
            }
        }
        Ok(pending)
    }

    pub async fn run(&mut self, script: Script<'_>) -> sqlx::Result<()> {
        sqlx::raw_sql(AssertSqlSafe(script.sql())).execute(&mut self.connection).await.map(drop)
    }

    /// Like `run`, but with logging turned off. sqlx logs the text of any statement that takes a second, and the script that
    /// installs Tailcar's tables is one statement of half a megabyte.
    pub async fn run_unlogged(&mut self, script: Script<'_>) -> sqlx::Result<()> {
        // If there is no subscriber, do not set even a silent one. Once any subscriber has been set, `tracing` stops passing
        // records on to a logger that the service has installed with the crate `log`.
        if dispatcher::get_default(Dispatch::is::<NoSubscriber>) {
            return self.run(script).await;
        }
        self.run(script).with_subscriber(NoSubscriber::new()).await
    }

    /// Has sqlx apply `migration` and list it in the table `record`. First drops any invalid index that an interrupted attempt at
    /// the same migration has left.
    pub async fn apply(&mut self, migration: &Migration, record: &str) -> Result<(), MigrateError> {
        if let Some(build) = self.prepare_for(migration).await? {
            build.discard(&mut self.connection).await?;
        }
        self.connection.apply(record, migration).await?;
        Ok(self.execute(LIMIT_LOCK_WAITS).await?)
    }

    pub async fn has_invalid_index(&mut self, layout: &Layout) -> sqlx::Result<bool> {
        sqlx::query_scalar!(
            r#"
            -- session::has_invalid_index
            select exists (select from pg_index join pg_class on pg_class.oid = indexrelid
                            where not indisvalid and relnamespace = to_regnamespace($1)) as "exists!"
            "#,
            layout.schema(),
        )
        .fetch_one(&mut self.connection)
        .await
    }

    /// Rebuilds the indexes that are invalid although their migrations are recorded as applied.
    ///
    /// This happens if sqlx's own migrator, as in `sqlx migrate run`, repeats an interrupted
    /// `create index concurrently if not exists`. The statement takes the invalid index for a finished one and succeeds, so sqlx
    /// records the migration.
    pub async fn repair_indexes(&mut self, layout: &Layout) -> sqlx::Result<()> {
        for migration in layout.migrations() {
            if let Some(build) = self.prepare_for(migration).await? {
                build.repair(&mut self.connection).await?;
            }
        }
        self.execute(LIMIT_LOCK_WAITS).await
    }

    /// Closes the connection, which releases the migrator's advisory lock, and returns `outcome`. If `outcome` is an error and
    /// closing fails too, the error of `outcome` is returned, since it says more than that of a broken connection.
    pub async fn close<T>(self, outcome: Result<T, MigrateError>) -> Result<T, crate::Error> {
        let closed = self.connection.close().await;
        let value = outcome.map_err(crate::Error::Migration)?;
        closed?;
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

fn drops_index_concurrently(migration: &Migration) -> bool {
    let first = migration
        .sql
        .as_str()
        .lines()
        .map(str::trim)
        .find(|line| !line.is_empty() && !line.starts_with("--"));
    migration.no_tx && first.is_some_and(|line| line.to_lowercase().starts_with("drop index concurrently"))
}

/// Returns the same advisory lock key that sqlx uses, so that the lock also keeps out sqlx's tools and the migrators of earlier
/// releases.
fn lock_key(database: &str) -> i64 {
    0x3d32_ad9e * i64::from(Crc::<u32>::new(&CRC_32_ISO_HDLC).checksum(database.as_bytes()))
}
