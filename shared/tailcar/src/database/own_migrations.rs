//! Applies a service's own sqlx migrations under the same lock as Tailcar's, and as safely behind a pooler.

use sqlx::migrate::{Migrate, MigrateError, Migration, Migrator};
use sqlx::{AssertSqlSafe, PgPool};

use super::migrate::MIGRATE_DIRECTLY;
use super::session::{RECORD, Session};
use super::version::name;
use crate::Error;

/// Applies those of a pipeline's `own` migrations that the database lacks, and returns their names.
///
/// Call this after [`install`](super::migrate::install), so that the migrations may refer to Tailcar's tables. They may
/// have any numbers, because they are recorded apart from Tailcar's. But a database holds only one pipeline, and so only one such
/// set of migrations.
pub async fn migrate_own(db: &PgPool, own: &Migrator) -> Result<Vec<String>, Error> {
    let mut session = Session::open(db.acquire().await?.detach()).await?;
    let applied = Box::pin(apply_own(&mut session, db, own)).await;
    session.close(applied).await
}

async fn apply_own(session: &mut Session, db: &PgPool, own: &Migrator) -> Result<Vec<String>, MigrateError> {
    let record = &own.table_name;
    // If the search path also leads to the outbox, its record would pass for the service's until that exists.
    let is_hidden = sqlx::query_scalar!(
        "-- own_migrations::apply_own\nselect to_regclass($1) = to_regclass($2)",
        &**record,
        RECORD,
    );
    if is_hidden.fetch_one(&mut session.connection).await? == Some(true) {
        session.connection.ensure_migrations_table(record).await?;
    }
    adopt_former_record(session, record).await?;
    let pending = session.pending(own.iter().collect(), record, i64::MIN).await?;
    if pending.is_empty() {
        return Ok(Vec::new());
    }
    if !session.try_exclusive(db).await?
        && let Some(migration) = pending.iter().find(|migration| migration.no_tx)
    {
        return Err(needs_session(migration));
    }
    for schema in &*own.create_schemas {
        session.connection.create_schema_if_not_exists(schema).await?;
    }
    session.connection.ensure_migrations_table(record).await?;
    let mut applied = Vec::new();
    for migration in pending {
        // Another migrator may have applied it since this one first read the record.
        if !session.pending(vec![migration], record, i64::MIN).await?.is_empty() {
            session.apply(migration, record).await?;
            applied.push(name(migration));
        }
    }
    Ok(applied)
}

/// Moves the rows of `_own_migrations` into `record`. While 0.1 kept an outbox beside the service's tables, the outbox's record had
/// sqlx's usual name. The outbox's migration cannot do this, since only the service knows what it calls its record.
async fn adopt_former_record(session: &mut Session, record: &str) -> Result<(), MigrateError> {
    let exists = sqlx::query_scalar!(
        "-- own_migrations::adopt_former_record\nselect to_regclass('_own_migrations') is not null as \"exists!\""
    );
    if exists.fetch_one(&mut session.connection).await? {
        session.connection.ensure_migrations_table(record).await?;
        let adopt = format!("insert into {record} table _own_migrations; drop table _own_migrations");
        sqlx::raw_sql(AssertSqlSafe(adopt)).execute(&mut session.connection).await?;
    }
    Ok(())
}

fn needs_session(migration: &Migration) -> MigrateError {
    let refusal = format!(
        "migration {} must run outside a transaction, which is not safe behind a pooler in transaction mode: {MIGRATE_DIRECTLY}",
        name(migration)
    );
    MigrateError::Source(refusal.into())
}
