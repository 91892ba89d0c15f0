//! The migrator's connection, which holds the migration lock until it is closed.

use std::time::Duration;

use crc::{CRC_32_ISO_HDLC, Crc};
use sqlx::migrate::{Migrate, MigrateError, Migration, Migrator};
use sqlx::{Connection, PgConnection, PgPool};

use super::index_build::IndexBuild;

const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(super) struct Session {
    pub connection: PgConnection,
}

impl Session {
    /// The connection never returns to the pool: closing it releases the lock, whatever happened.
    pub async fn open(db: &PgPool) -> sqlx::Result<Self> {
        Ok(Self { connection: db.acquire().await?.detach() })
    }

    /// Waits for as long as another migrator runs.
    ///
    /// Polls, because a statement that waits for the lock holds a snapshot. A concurrent index build of the
    /// lock's holder waits for all older snapshots, so the two would deadlock.
    pub async fn lock(&mut self) -> sqlx::Result<()> {
        let database = sqlx::query_scalar!("-- session::lock\nselect current_database() as \"name!\"");
        let key = lock_key(&database.fetch_one(&mut self.connection).await?);
        while !sqlx::query_scalar!("-- session::lock\nselect pg_try_advisory_lock($1) as \"locked!\"", key)
            .fetch_one(&mut self.connection)
            .await?
        {
            tokio::time::sleep(LOCK_POLL_INTERVAL).await;
        }
        // An index on a big table may take longer than the statement timeout of the functions.
        self.execute("set statement_timeout = 0").await
    }

    /// The migrations that `record` lacks, by number. Fails if one that it has was edited or is half applied.
    pub async fn pending<'m>(
        &mut self,
        migrator: &'m Migrator,
        record: &str,
    ) -> Result<Vec<&'m Migration>, MigrateError> {
        self.connection.ensure_migrations_table(record).await?;
        if let Some(version) = self.connection.dirty_version(record).await? {
            return Err(MigrateError::Dirty(version));
        }
        let applied = self.connection.list_applied_migrations(record).await?;
        let mut pending = Vec::new();
        for migration in migrator.iter().filter(|migration| !migration.migration_type.is_down_migration()) {
            match applied.iter().find(|applied| applied.version == migration.version) {
                Some(applied) if applied.checksum == migration.checksum => {}
                Some(_) => return Err(MigrateError::VersionMismatch(migration.version)),
                None => pending.push(migration),
            }
        }
        Ok(pending)
    }

    pub async fn apply(&mut self, pending: &[&Migration], record: &str) -> Result<(), MigrateError> {
        for migration in pending {
            if let Some(build) = self.prepare_for(migration).await? {
                build.discard(&mut self.connection).await?;
            }
            self.connection.apply(record, migration).await?;
            self.execute("reset lock_timeout").await?;
        }
        Ok(())
    }

    /// Rebuilds invalid indexes of migrations that another tool has recorded as applied.
    pub async fn repair_indexes(&mut self, migrator: &Migrator) -> sqlx::Result<()> {
        for migration in migrator.iter() {
            if let Some(build) = self.prepare_for(migration).await? {
                build.repair(&mut self.connection).await?;
            }
        }
        self.execute("reset lock_timeout").await
    }

    /// Releases the lock and returns `outcome`, whose error says more than that of a broken connection.
    pub async fn close<T>(self, outcome: Result<T, MigrateError>) -> Result<T, crate::Error> {
        let closed = self.connection.close().await;
        let value = outcome.map_err(crate::Error::Migration)?;
        closed?;
        Ok(value)
    }

    /// Lifts the lock timeout for a concurrent build, which has to outwait every open transaction and blocks
    /// no writer meanwhile. Other migrations keep it, since writers queue up behind the locks they wait for.
    async fn prepare_for(&mut self, migration: &Migration) -> sqlx::Result<Option<IndexBuild>> {
        let build = IndexBuild::of(&mut self.connection, migration).await?;
        if build.is_some() {
            self.execute("set lock_timeout = 0").await?;
        }
        Ok(build)
    }

    async fn execute(&mut self, statement: &'static str) -> sqlx::Result<()> {
        sqlx::raw_sql(statement).execute(&mut self.connection).await.map(drop)
    }
}

/// The key that sqlx locks, so that its tools and the migrators of earlier releases are excluded too.
fn lock_key(database: &str) -> i64 {
    0x3d32_ad9e * i64::from(Crc::<u32>::new(&CRC_32_ISO_HDLC).checksum(database.as_bytes()))
}
