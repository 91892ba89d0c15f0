//! Reads which schema a database has, and checks that it is new enough for this release.

use sqlx::migrate::Migration;
use sqlx::types::Json;
use sqlx::{PgConnection, PgPool};

use super::release::{MIGRATOR, REVISION, Revision};
use super::{citus, pool};
use crate::Error;
use crate::fault::FaultPoint;

/// The SQLSTATE of a missing table. If `tailcar_outbox._sqlx_migrations` is missing, Tailcar is not installed, or was last
/// migrated by a release that did not have that schema yet.
const UNDEFINED_TABLE: &str = "42P01";
/// The SQLSTATE of a missing function. An outbox of 0.1 has no `tailcar_revision`.
const UNDEFINED_FUNCTION: &str = "42883";

/// Returns a digest of this release's schema, in hex, which the Lambda function that migrates the database reports in its
/// responses, as to CloudFormation.
pub fn schema_hash() -> String {
    REVISION.digest.clone()
}

/// Finds the schema that holds the outbox, regardless of the search path, or returns `None` if there is none. The name is quoted
/// for use in SQL. It is `tailcar_outbox`, unless 0.1 has installed the outbox elsewhere and it has not been migrated since.
pub async fn find_outbox(connection: &mut PgConnection) -> sqlx::Result<Option<String>> {
    let mut schemas = sqlx::query_scalar!(
        r#"
        -- version::find_outbox
        select pronamespace::regnamespace::text as "schema!" from pg_proc where proname = 'tailcar_insert_jobs' order by 1
        "#
    )
    .fetch_all(connection)
    .await?;
    if schemas.len() > 1 {
        let schemas = schemas.join(" and ");
        let error = format!("found outboxes in several schemas ({schemas}): each one needs its own database");
        return Err(sqlx::Error::Configuration(error.into()));
    }
    Ok(schemas.pop())
}

/// Makes sure that the schema is at least as new as this release. A newer one is fine.
///
/// # Errors
///
/// - [`Error::SchemaTooOld`] if the migrator has to run first.
/// - [`Error::Database`] if the version could not be read, or if the outbox is on Citus and either lacks the triggers that force
///   two-phase commit, or has had its own tables distributed.
pub async fn require(db: &PgPool) -> Result<(), Error> {
    let applied = applied(db).await?;
    if applied.is_empty() {
        return Err(Error::no_schema());
    }
    let number = match revision(&mut *pool::acquire(db).await?).fault_point("migrate::revision").await {
        Err(sqlx::Error::Database(refusal)) if refusal.code().as_deref() == Some(UNDEFINED_FUNCTION) => None,
        revision => Some(revision?.number),
    };
    if number < Some(REVISION.number) {
        let there = number.map_or("the schema of 0.1".to_owned(), revision_name);
        return Err(Error::SchemaTooOld { needed: revision_name(REVISION.number), there });
    }
    // Some indexes are built after the revision is installed. A later release may have dropped one of ours.
    let is_missing =
        |migration: &&Migration| applied.iter().all(|(version, _)| *version != migration.version);
    if let Some(needed) = MIGRATOR.iter().find(is_missing).filter(|_| number == Some(REVISION.number)) {
        let (needed, there) = (format!("migration {}", name(needed)), "an unfinished upgrade".to_owned());
        return Err(Error::SchemaTooOld { needed, there });
    }
    citus::require(db).await
}

/// Returns the installed revision, within a transaction, which the error of a missing function would abort.
pub(super) async fn installed_revision(connection: &mut PgConnection) -> sqlx::Result<Option<Revision>> {
    let exists = sqlx::query_scalar!(
        r#"
        -- version::installed_revision
        select to_regprocedure('tailcar_outbox.tailcar_revision()') is not null as "exists!"
        "#
    );
    if exists.fetch_one(&mut *connection).await? { revision(connection).await.map(Some) } else { Ok(None) }
}

async fn revision(connection: &mut PgConnection) -> sqlx::Result<Revision> {
    let revision = sqlx::query_scalar!(
        r#"
        -- migrate::revision
        select tailcar_outbox.tailcar_revision() as "revision!: Json<Revision>"
        "#
    );
    Ok(revision.fetch_one(connection).await?.0)
}

/// Returns the number and description of each applied migration, in the order of their numbers.
pub async fn applied(db: &PgPool) -> Result<Vec<(i64, String)>, Error> {
    let applied = sqlx::query!(
        r"
        -- migrate::applied
        select version, description
          from tailcar_outbox._sqlx_migrations
         where success
         order by version
        ",
    )
    .fetch_all(&mut *pool::acquire(db).await?)
    .fault_point("migrate::applied")
    .await;
    match applied {
        Err(sqlx::Error::Database(refusal)) if refusal.code().as_deref() == Some(UNDEFINED_TABLE) => {
            Ok(vec![])
        }
        applied => Ok(applied?.into_iter().map(|row| (row.version, row.description)).collect()),
    }
}

pub(super) fn name(migration: &Migration) -> String {
    format!("{:04} {}", migration.version, migration.description)
}

pub(super) fn revision_name(number: i64) -> String {
    format!("revision {number}")
}
