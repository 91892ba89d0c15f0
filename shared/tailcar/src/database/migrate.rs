//! Brings the schema up to this release: forward only, each migration once.
//!
//! A migration that was edited after it was applied is refused: databases would differ from each other.
//! Migrations that this release does not know are ignored, since after a rolled back deploy older code runs
//! on the newer schema; every migration must allow that. Every migrator keeps the [`Layout`] that it finds.

use sqlx::migrate::{Migrate, MigrateError, Migration, Migrator};
use sqlx::{AssertSqlSafe, Connection, PgConnection, PgPool};

use super::layout::Layout;
use super::permissions;
use super::script::Script;
use super::session::Session;
use super::shared_layout::{self, OWN_RECORD, USERS_FROM};
pub use super::shared_layout::{has_market, install_shared, migrate};
use super::version::name;
pub use super::version::{applied, require, schema_hash};
use crate::Error;
use crate::job::error::is_denied;

/// The SQLSTATE when the server has no database of this name.
const UNDEFINED_DATABASE: &str = "3D000";
/// The SQLSTATE when the database's encoding lacks a character.
const UNTRANSLATABLE: &str = "22P05";
const USE_UTF8: &str = "use a database that was created with `encoding 'UTF8' template template0`";
/// The database that every server has.
const ALWAYS_THERE: &str = "postgres";

/// What a run of the migrator did and found.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Migrated {
    /// The migrations that it applied, oldest first, as `number description`.
    pub applied: Vec<String>,
    /// The role whose members may enqueue and publish. `None` if the owner may not create roles.
    pub writer_role: Option<String>,
    /// What a person should look at. Each is also logged.
    pub warnings: Vec<String>,
}

/// Installs the outbox in the schema `tailcar_outbox`, or upgrades the one that the database has.
///
/// It leaves the service's tables and migration record alone, and may run at each start of any number of
/// processes. It also creates a missing database, and restores lost roles, permissions and indexes.
///
/// An installation is one transaction. An upgrade takes one for each migration and holds a session lock, so it
/// must not go through a transaction pooler.
///
/// # Errors
///
/// [`Error::NoDatabase`]: the user may not create it. [`Error::Migration`]: a migration was edited or failed;
/// calling this again continues there. [`Error::Database`]: no connection.
pub async fn install(db: &PgPool) -> Result<Migrated, Error> {
    run(db, Some(Layout::Own)).await
}

/// The work of [`migrate`](crate::migrate) as one SQL statement, for Flyway, Alembic, Prisma or Django.
///
/// It applies whatever the database lacks, so the same text installs and upgrades. Being one transaction, an
/// upgrade blocks writers while it builds an index. It refuses an outbox outside `tailcar_outbox`.
pub fn migration_sql() -> String {
    Script::new(&Layout::Own).apply(&Layout::Own.migrations()).renew().sql()
}

/// The same without roles, which would outlive a test's database.
pub fn migration_sql_without_roles() -> String {
    Script::new(&Layout::Own).apply(&Layout::Own.migrations()).sql()
}

/// A new outbox gets the layout `if_new`, or else that of the search path.
pub(super) async fn run(db: &PgPool, if_new: Option<Layout>) -> Result<Migrated, Error> {
    create_database(db).await?;
    let mut session = Session::begin(db).await?;
    let migrated = bring_up_to_date(&mut session, if_new).await.map_err(explain_encoding);
    session.close(migrated).await
}

async fn bring_up_to_date(session: &mut Session, if_new: Option<Layout>) -> Result<Migrated, MigrateError> {
    let found = Layout::find(&mut session.connection).await?;
    let is_new_schema = found.is_none() && if_new == Some(Layout::Own);
    let layout = match found.or(if_new) {
        Some(layout) => layout,
        None => Layout::of_search_path(&mut session.connection).await?,
    };
    let pending = session.pending(layout.migrations(), &layout.record()).await.map_err(explain_denial)?;
    if is_new_schema || (pending.is_empty() && !session.has_invalid_index(&layout).await?) {
        session.run_unlogged(Script::new(&layout).apply(&pending).renew()).await?;
        session.commit().await?;
    } else {
        upgrade(session, &layout, &pending).await?;
    }
    let mut warnings = permissions::default_grants(&mut session.connection, &layout).await?;
    warnings.extend(encoding_warning(&mut session.connection).await?);
    for warning in &warnings {
        tracing::warn!("{warning}");
    }
    let writer_role = permissions::writer_role(&mut session.connection).await?;
    Ok(Migrated { applied: pending.into_iter().map(name).collect(), writer_role, warnings })
}

/// PostgreSQL's own message names a table that many services have too.
fn explain_denial(error: MigrateError) -> MigrateError {
    match error {
        MigrateError::Execute(error) if is_denied(&error) => MigrateError::Source(
            "the outbox belongs to another database user: migrate as that one, which also names the grant for writers".into(),
        ),
        other => other,
    }
}

/// PostgreSQL's own message names only the bytes of a character in one of our comments.
fn explain_encoding(error: MigrateError) -> MigrateError {
    match &error {
        MigrateError::Execute(sqlx::Error::Database(refusal))
        | MigrateError::ExecuteMigration(sqlx::Error::Database(refusal), _)
            if refusal.code().as_deref() == Some(UNTRANSLATABLE) =>
        {
            let refusal = refusal.message();
            MigrateError::Source(format!("the outbox needs UTF-8: {USE_UTF8} ({refusal})").into())
        }
        _ => error,
    }
}

/// Not a refusal: ASCII text works, and `SQL_ASCII` is the default of a server that was set up without a locale.
async fn encoding_warning(connection: &mut PgConnection) -> sqlx::Result<Option<String>> {
    let encoding: String = sqlx::query_scalar("show server_encoding").fetch_one(connection).await?;
    Ok((encoding != "UTF8").then(|| {
        format!(
            "the database's encoding is {encoding}, so jobs with text outside ASCII may be refused or break the job \
             lists: {USE_UTF8}"
        )
    }))
}

/// Gives each migration a transaction of its own, so that the locks of one do not last through the next.
async fn upgrade(session: &mut Session, layout: &Layout, pending: &[&Migration]) -> Result<(), MigrateError> {
    session.keep_lock().await?;
    session.enter(layout).await?;
    if *layout != Layout::Own {
        shared_layout::create_roles(&mut session.connection).await?;
    }
    for &migration in pending {
        if migration.no_tx || migration.version >= USERS_FROM {
            session.apply(migration, &layout.record()).await?;
        } else {
            let applied = session.run(Script::new(layout).apply(&[migration])).await;
            applied.map_err(|error| MigrateError::ExecuteMigration(error, migration.version))?;
        }
    }
    session.run(Script::new(layout).apply(&[]).renew()).await?;
    Ok(session.repair_indexes(layout).await?)
}

/// Returns whether it was missing.
pub(crate) async fn create_database(db: &PgPool) -> Result<bool, Error> {
    match db.acquire().await {
        Err(sqlx::Error::Database(refusal)) if refusal.code().as_deref() == Some(UNDEFINED_DATABASE) => {}
        other => return Ok(other.map(|_| false)?),
    }
    let options = db.connect_options();
    let name = options.get_database().unwrap_or_default();
    let mut server = PgConnection::connect_with(&options.as_ref().clone().database(ALWAYS_THERE)).await?;
    let quoted = name.replace('"', "\"\"");
    let create = sqlx::raw_sql(AssertSqlSafe(format!("create database \"{quoted}\"")));
    // Another migrator may have created it meanwhile.
    if let Err(refusal) = create.execute(&mut server).await
        && db.acquire().await.is_err()
    {
        return Err(Error::NoDatabase(name.to_owned(), refusal));
    }
    server.close().await?;
    Ok(true)
}

/// Applies the missing migrations of a pipeline, `own`.
///
/// Run it after [`install`], so that they may refer to the protocol's tables. Their numbers are free, but a
/// database holds only one pipeline and so one such set.
pub async fn migrate_own(db: &PgPool, own: &Migrator) -> Result<Vec<String>, Error> {
    let mut session = Session::begin(db).await?;
    let applied = apply_own(&mut session, own).await;
    session.close(applied).await
}

async fn apply_own(session: &mut Session, own: &Migrator) -> Result<Vec<String>, MigrateError> {
    let shared = Layout::find(&mut session.connection).await?.filter(|layout| *layout != Layout::Own);
    let record = if shared.is_some() { OWN_RECORD } else { &own.table_name };
    let pending = session.pending(own.iter().collect(), record).await?;
    if pending.is_empty() {
        return Ok(Vec::new());
    }
    session.keep_lock().await?;
    for schema in &*own.create_schemas {
        session.connection.create_schema_if_not_exists(schema).await?;
    }
    session.connection.ensure_migrations_table(record).await?;
    for migration in &pending {
        session.apply(migration, record).await?;
    }
    if let Some(layout) = &shared {
        // They may have granted something on the tables, which the views need too.
        session.run(Script::new(layout).renew()).await?;
    }
    Ok(pending.into_iter().map(name).collect())
}
