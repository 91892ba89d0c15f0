//! Brings the database's schema up to date for this release. Migrations only go forward, and each is applied once.
//!
//! One transaction applies the pending migrations and installs the functions and triggers, so that no session ever sees new tables
//! with old functions. The indexes of large tables are built outside it, without blocking writers. A build waits for every older
//! transaction, so it comes first if it can: the installed release then keeps running jobs meanwhile.
//!
//! A migration that was edited after it was applied is refused, because databases would otherwise differ from each other. A schema
//! of a later revision is left as it is.

use sqlx::migrate::{MigrateError, Migration};
use sqlx::pool::PoolConnection;
use sqlx::{PgConnection, PgPool, Postgres};

pub use super::own_migrations::migrate_own;
use super::release::{CHECKSUMS_FROM, MIGRATOR, REVISION};
use super::script::Script;
use super::session::{RECORD, Session};
pub use super::version::{applied, find_outbox, require, schema_hash};
use super::version::{installed_revision, name, revision_name};
use super::{permissions, pooler};
use crate::Error;
use crate::job::error::{is_denied, is_locked};

/// The SQLSTATE when the server has no database of this name.
const UNDEFINED_DATABASE: &str = "3D000";
/// The SQLSTATE when the database's encoding lacks a character.
const UNTRANSLATABLE: &str = "22P05";
const USE_UTF8: &str = "use a database that was created with `encoding 'UTF8' template template0`";
pub(super) const MIGRATE_DIRECTLY: &str =
    "migrate once over a direct connection, or through a pooler in session mode";

/// What a run of the migrator has applied, and what it has found out about the database.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Migrated {
    /// What this run has applied, in order: each migration in the form `number description`, and `revision number` for the
    /// functions and triggers. It is empty if the outbox was up to date.
    pub applied: Vec<String>,
    /// The role whose members may enqueue jobs and publish events. It is `None` if the role is missing because the database user
    /// who owns Tailcar's tables may not create roles.
    pub writer_role: Option<String>,
    /// Problems that did not stop the migration, but that somebody should look at. Each is also logged.
    pub warnings: Vec<String>,
}

/// Installs the outbox in the schema `tailcar_outbox`, or upgrades the outbox that the database already has.
///
/// It does not touch the service's own tables or its record of migrations. Any number of processes may call it each time they
/// start. It also restores lost roles, permissions, indexes and sequences.
///
/// Tables and functions change in a single transaction, as the outbox's owner, whose role the user must have. Indexes are built
/// outside it. Both work through a pooler in transaction mode, but an upgrade that builds an index needs two of its server
/// connections, and is otherwise refused before any change.
///
/// # Errors
///
/// - [`Error::NoDatabase`] if the database does not exist.
/// - [`Error::Migration`] if a migration has failed, was edited after it was applied, or cannot run through the pooler. The
///   next call tries again.
/// - [`Error::Database`] if no connection can be opened.
pub async fn install(db: &PgPool) -> Result<Migrated, Error> {
    run(db, Script::new()).await
}

/// Like [`install`], but also upgrades an outbox that is so large that writers have to wait noticeably. Only a person asks for that.
pub async fn install_however_long(db: &PgPool) -> Result<Migrated, Error> {
    run(db, Script::new().however_long()).await
}

async fn run(db: &PgPool, script: Script) -> Result<Migrated, Error> {
    let mut session = Session::open(connect(db).await?.detach()).await?;
    let mut migrated = Box::pin(bring_up_to_date(&mut session, db, script)).await.map_err(explain_encoding);
    if let Err(MigrateError::Execute(error) | MigrateError::ExecuteMigration(error, _)) = &mut migrated
        && is_locked(error)
        && let Some(with_holders) = session.name_lock_holders().await
    {
        *error = with_holders;
    }
    session.close(migrated).await
}

/// Returns the work of [`migrate`](crate::migrate) as one SQL statement, for a tool such as Flyway, Alembic, Prisma or Django.
///
/// The statement applies whatever the database lacks, so the same text both installs and upgrades the outbox. It runs as one
/// transaction, so an upgrade cannot build an index concurrently, and blocks writes to the table meanwhile. The functions that an
/// upgrade makes obsolete stay until the next run.
pub fn migration_sql() -> String {
    Script::new().upgrade(&MIGRATOR.iter().collect::<Vec<_>>()).renew().sql()
}

/// Like [`migration_sql`], but creates no roles. This is for tests, since roles belong to the whole server and would outlive a
/// test's database.
pub fn migration_sql_without_roles() -> String {
    Script::new().upgrade(&MIGRATOR.iter().collect::<Vec<_>>()).permit().sql()
}

/// What the database lacks.
#[derive(Default)]
struct Pending {
    /// The migrations that share the upgrade's transaction.
    steps: Vec<&'static Migration>,
    /// Whether it lacks this release's functions and triggers.
    revision: bool,
    /// The migrations that build an index concurrently.
    builds: Vec<&'static Migration>,
    /// Those of the builds that precede all steps, and so fit the tables as they are.
    early_builds: Vec<&'static Migration>,
}

impl Pending {
    async fn read(session: &mut Session) -> Result<Self, MigrateError> {
        let all: Vec<_> = MIGRATOR.iter().collect();
        let Some(schema) = find_outbox(&mut session.connection).await? else {
            // New tables are empty and invisible to others, so their indexes need no concurrent build.
            return Ok(Self { steps: all, revision: true, ..Self::default() });
        };
        let installed = installed_revision(&mut session.connection).await?;
        if installed.as_ref().is_some_and(|installed| installed.number > REVISION.number) {
            return Ok(Self::default());
        }
        let migrations = session.pending(all, &format!("{schema}._sqlx_migrations"), CHECKSUMS_FROM).await?;
        // An outbox without a revision may still have to move to the schema that the builds name.
        let early_builds =
            migrations.iter().copied().take_while(|each| each.no_tx && installed.is_some()).collect();
        let (builds, steps): (_, Vec<_>) = migrations.into_iter().partition(|migration| migration.no_tx);
        let revision = !steps.is_empty() || installed.as_ref() != Some(&REVISION);
        Ok(Self { steps, revision, builds, early_builds })
    }
}

async fn bring_up_to_date(
    session: &mut Session,
    db: &PgPool,
    mut script: Script,
) -> Result<Migrated, MigrateError> {
    let mut pending = Pending::read(session).await.map_err(explain_denial)?;
    let (mut builder, mut applied) = (None, Vec::new());
    if let Some(&build) = pending.builds.first() {
        if !session.try_exclusive(db).await? {
            builder =
                Some(pooler::second_connection(db).await.ok_or_else(|| needs_second_connection(build))?);
        }
        applied =
            build_indexes(session, builder.as_mut(), pending.early_builds).await.map_err(explain_denial)?;
        // Another migrator may have run while the lock was released.
        pending = Pending::read(session).await?;
    }
    applied.extend(pending.steps.iter().copied().map(name));
    if pending.revision {
        script = script.upgrade(&pending.steps);
        applied.push(revision_name(REVISION.number));
    }
    session.run(script.renew()).await?;
    session.commit().await?;
    applied.extend(build_indexes(session, builder.as_mut(), pending.builds).await?);
    if pending.revision {
        // Each script first drops what the last upgrade has made obsolete.
        session.run(Script::new()).await?;
    }

    let mut warnings = Vec::new();
    warnings.extend(repair_indexes(session, db).await?);
    warnings.extend(permissions::default_grants(&mut session.connection).await?);
    warnings.extend(foreign_objects_warning(&mut session.connection).await?);
    warnings.extend(encoding_warning(&mut session.connection).await?);
    for warning in &warnings {
        tracing::warn!("{warning}");
    }
    let writer_role = permissions::writer_role(&mut session.connection).await?;
    Ok(Migrated { applied, writer_role, warnings })
}

/// Replaces a "permission denied" error with advice. PostgreSQL's own message may name only the table `_sqlx_migrations`, which the
/// user would take for the service's own table of that name instead of Tailcar's.
fn explain_denial(error: MigrateError) -> MigrateError {
    match error {
        MigrateError::Execute(error) | MigrateError::ExecuteMigration(error, _) if is_denied(&error) => MigrateError::Source(
            "the outbox belongs to another database user: migrate as that user, which also prints the grant that writers \
             need".into(),
        ),
        other => other,
    }
}

/// Adds advice to the error that arises if the database's encoding lacks a character that Tailcar needs.
/// PostgreSQL's own message names only the bytes of that character.
fn explain_encoding(error: MigrateError) -> MigrateError {
    match &error {
        MigrateError::Execute(sqlx::Error::Database(refusal))
        | MigrateError::ExecuteMigration(sqlx::Error::Database(refusal), _)
            if refusal.code().as_deref() == Some(UNTRANSLATABLE) =>
        {
            let refusal = refusal.message();
            MigrateError::Source(format!("the outbox requires UTF-8: {USE_UTF8} ({refusal})").into())
        }
        _ => error,
    }
}

/// Returns a warning if the database's encoding is not UTF-8. That is no reason to refuse the database: ASCII text still works,
/// and `SQL_ASCII` is the default on a server that was set up without a locale.
async fn encoding_warning(connection: &mut PgConnection) -> sqlx::Result<Option<String>> {
    let encoding: String = sqlx::query_scalar("show server_encoding").fetch_one(connection).await?;
    Ok((encoding != "UTF8").then(|| {
        format!(
            "the database's encoding is {encoding}, so jobs with non-ASCII text may be rejected or break the job \
             lists: {USE_UTF8}"
        )
    }))
}

/// Returns a warning if tables or other objects of the service are in the schema `tailcar_outbox`.
async fn foreign_objects_warning(connection: &mut PgConnection) -> sqlx::Result<Option<String>> {
    let moves = sqlx::query_scalar!(
        "-- migrate::foreign_objects_warning\nselect tailcar_outbox.tailcar_foreign_objects()"
    );
    Ok(moves.fetch_one(connection).await?.map(|moves| {
        format!(
            "the schema tailcar_outbox contains objects that do not belong to Tailcar. If an upgrade to 0.1.4 or earlier went \
             through a pooler, restart that pooler. Move them back with: {moves}"
        )
    }))
}

/// Builds the indexes one by one, on the connection `builder` unless the session is exclusive. Returns the names of the migrations
/// that this migrator has applied.
async fn build_indexes(
    session: &mut Session,
    mut builder: Option<&mut PgConnection>,
    builds: Vec<&Migration>,
) -> Result<Vec<String>, MigrateError> {
    let mut applied = Vec::new();
    // Each transaction reads the record again, because behind a pooler another migrator may have run since the last one.
    while let Some(&migration) = session.pending(builds.clone(), RECORD, CHECKSUMS_FROM).await?.first() {
        if let Some(builder) = &mut builder {
            if !session.try_build_index(builder, migration).await.map_err(explain_pooled_build)? {
                continue;
            }
        } else {
            session.apply(migration, RECORD).await?;
        }
        applied.push(name(migration));
    }
    Ok(applied)
}

/// Rebuilds Tailcar's invalid indexes, or returns a warning if a pooler prevents that.
async fn repair_indexes(session: &mut Session, db: &PgPool) -> sqlx::Result<Option<String>> {
    if !session.has_invalid_index().await? {
        return Ok(None);
    }
    if !session.try_exclusive(db).await? {
        return Ok(Some(format!(
            "the schema tailcar_outbox has an invalid index. If it is Tailcar's, {MIGRATE_DIRECTLY}"
        )));
    }
    session.repair_indexes().await.map(|()| None)
}

/// The migrator cannot lift the timeouts of a pooler, or those of a session that it shares.
fn explain_pooled_build(error: MigrateError) -> MigrateError {
    if matches!(&error, MigrateError::ExecuteMigration(error, _) if is_denied(error)) {
        return error;
    }
    let advice =
        format!("failed to build an index through the pooler: try again, or {MIGRATE_DIRECTLY} ({error})");
    MigrateError::Source(advice.into())
}

fn needs_second_connection(migration: &Migration) -> MigrateError {
    let refusal = format!(
        "migration {} needs a second server connection to build an index, but the pooler has none: increase its pool size, or \
         {MIGRATE_DIRECTLY}",
        name(migration)
    );
    MigrateError::Source(refusal.into())
}

/// Connects to the database. One that does not exist is an error, since its name is more likely misspelt than new.
pub(crate) async fn connect(db: &PgPool) -> Result<PoolConnection<Postgres>, Error> {
    db.acquire().await.map_err(|error| match &error {
        sqlx::Error::Database(refusal) if refusal.code().as_deref() == Some(UNDEFINED_DATABASE) => {
            let options = db.connect_options();
            Error::NoDatabase(options.get_database().unwrap_or(options.get_username()).to_owned(), error)
        }
        _ => error.into(),
    })
}

/// Creates the database if it does not exist.
#[cfg(feature = "lambda")]
pub(crate) async fn create_if_missing(db: &PgPool) -> Result<(), Error> {
    use sqlx::{AssertSqlSafe, Connection};

    /// The database that every server has.
    const ALWAYS_THERE: &str = "postgres";

    let name = match connect(db).await {
        Err(Error::NoDatabase(name, _)) => name,
        other => return other.map(drop),
    };
    let mut server =
        PgConnection::connect_with(&(*db.connect_options()).clone().database(ALWAYS_THERE)).await?;
    let quoted = name.replace('"', "\"\"");
    let create = sqlx::raw_sql(AssertSqlSafe(format!("create database \"{quoted}\"")));
    // Another migrator may have created it meanwhile.
    if let Err(refusal) = create.execute(&mut server).await
        && db.acquire().await.is_err()
    {
        return Err(Error::NoDatabase(name, refusal));
    }
    Ok(server.close().await?)
}
