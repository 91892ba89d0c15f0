//! Brings the schema up to this release: forward only, each migration once.
//!
//! A migration that was edited after it was applied is refused: databases would differ from each other.
//! Migrations that this release does not know are ignored, since after a rolled back deploy older code runs
//! on the newer schema; every migration must allow that. Migrations run one at a time under a session lock,
//! so never through a transaction pooler.

use sqlx::migrate::{Migration, Migrator};
use sqlx::{AssertSqlSafe, Connection, PgConnection, PgPool};

use super::permissions;
use super::session::Session;
use crate::Error;
use crate::fault::FaultPoint;

/// sqlx's record of the protocol's migrations.
const RECORD: &str = "_sqlx_migrations";
/// Its record of a pipeline's own migrations, separate so that their numbers cannot collide.
const OWN_RECORD: &str = "_own_migrations";
/// The SQLSTATE when no migration was ever applied.
const UNDEFINED_TABLE: &str = "42P01";
/// The SQLSTATE when the server has no database of this name.
const UNDEFINED_DATABASE: &str = "3D000";
/// The database that every server has.
const ALWAYS_THERE: &str = "postgres";

/// Applies missing migrations and returns them, oldest first, as `number description`. Creates the database if
/// there is none of its name, and restores the roles, permissions and indexes that it has lost.
///
/// # Errors
///
/// [`Error::NoDatabase`]: the user may not create it. [`Error::Migration`]: a migration was edited or failed;
/// those before it stay applied. [`Error::Database`]: no connection.
pub async fn migrate(db: &PgPool) -> Result<Vec<String>, Error> {
    create_database(db).await?;
    let migrator = migrator();
    let mut session = Session::open(db).await?;
    let applied = async {
        session.lock().await?;
        let pending = session.pending(&migrator, RECORD).await?;
        permissions::create_roles(&mut session.connection).await?;
        session.apply(&pending, RECORD).await?;
        permissions::restore(&mut session.connection, RECORD).await?;
        session.repair_indexes(&migrator).await?;
        Ok(pending.into_iter().map(name).collect())
    }
    .await;
    session.close(applied).await
}

async fn create_database(db: &PgPool) -> Result<(), Error> {
    match db.acquire().await {
        Err(sqlx::Error::Database(refusal)) if refusal.code().as_deref() == Some(UNDEFINED_DATABASE) => {}
        other => return Ok(other.map(drop)?),
    }
    let options = db.connect_options();
    let name = options.get_database().unwrap_or_default();
    let mut server = PgConnection::connect_with(&options.as_ref().clone().database(ALWAYS_THERE)).await?;
    let quoted = name.replace('"', "\"\"");
    let create = sqlx::raw_sql(AssertSqlSafe(format!("create database \"{quoted}\"")));
    create.execute(&mut server).await.map_err(|refusal| Error::NoDatabase(name.to_owned(), refusal))?;
    Ok(server.close().await?)
}

/// Applies the missing migrations of a pipeline, `own`.
///
/// Run it after [`migrate`], so that they may refer to the protocol's tables. Their numbers are free, but a
/// database holds only one pipeline and so one such set.
pub async fn migrate_own(db: &PgPool, own: &Migrator) -> Result<Vec<String>, Error> {
    let mut session = Session::open(db).await?;
    let applied = async {
        session.lock().await?;
        let pending = session.pending(own, OWN_RECORD).await?;
        session.apply(&pending, OWN_RECORD).await?;
        Ok(pending.into_iter().map(name).collect())
    }
    .await;
    session.close(applied).await
}

fn migrator() -> Migrator {
    sqlx::migrate!("../../migrations")
}

/// A digest of this release's migrations, in hex. A deploy compares it to know whether to migrate.
pub fn schema_hash() -> String {
    let all = migrator();
    let parts =
        all.iter().flat_map(|migration| [&migration.version.to_be_bytes()[..], &migration.checksum].concat());
    crate::job::identity::sha256_hex(&parts.collect::<Vec<u8>>())
}

/// Makes sure that the schema is at least as new as this release. A newer one is fine.
///
/// # Errors
///
/// [`Error::SchemaTooOld`]: run the migrator. [`Error::Database`]: the version could not be read.
pub async fn require(db: &PgPool) -> Result<(), Error> {
    let applied = applied(db).await?;
    let is_missing =
        |migration: &&Migration| applied.iter().all(|(version, _)| *version != migration.version);
    let migrator = migrator();
    let Some(needed) = migrator.iter().find(is_missing) else { return Ok(()) };
    // Not the highest number: the market's are above those of newer base migrations.
    let before = applied.iter().rfind(|(version, _)| *version < needed.version);
    let there = before.map_or("none".to_owned(), |(version, description)| named(*version, description));
    Err(Error::SchemaTooOld { needed: name(needed), there })
}

/// Number and description of each migration that was applied, oldest first.
pub async fn applied(db: &PgPool) -> Result<Vec<(i64, String)>, Error> {
    let applied = sqlx::query_as(
        r"
        -- migrate::applied
        select version, description
          from _sqlx_migrations
         where success
         order by version
        ",
    )
    .fetch_all(db)
    .fault_point("migrate::applied")
    .await;
    match applied {
        Err(sqlx::Error::Database(refusal)) if refusal.code().as_deref() == Some(UNDEFINED_TABLE) => {
            Ok(vec![])
        }
        applied => Ok(applied?),
    }
}

fn name(migration: &Migration) -> String {
    named(migration.version, &migration.description)
}

fn named(version: i64, description: &str) -> String {
    format!("{version:04} {description}")
}
