//! Reads which migrations a database has, and checks that they are enough for this release.

use sqlx::PgPool;
use sqlx::migrate::Migration;

use super::layout::MIGRATOR;
use super::shared_layout::{has_market, is_base};
use super::{citus, pool};
use crate::Error;
use crate::fault::FaultPoint;

/// The SQLSTATE of a missing table. If `tailcar_outbox._sqlx_migrations` is missing, Tailcar is not installed, or was last
/// migrated by a release that did not have that schema yet.
const UNDEFINED_TABLE: &str = "42P01";

/// Returns a digest of this release's migrations, in hex, which the Lambda function that migrates the database reports in its
/// responses, as to CloudFormation.
pub fn schema_hash() -> String {
    let parts = MIGRATOR
        .iter()
        .flat_map(|migration| [&migration.version.to_be_bytes()[..], &migration.checksum].concat());
    crate::job::identity::sha256_hex(&parts.collect::<Vec<u8>>())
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
    let has_market = has_market(&applied);
    let mut needed = MIGRATOR.iter().filter(|migration| has_market || is_base(migration.version));
    let is_missing =
        |migration: &&Migration| applied.iter().all(|(version, _)| *version != migration.version);
    let Some(needed) = needed.find(is_missing) else { return citus::require(db).await };
    // Report the last applied migration before the missing one. The highest applied number would mislead, because the database
    // may also have the migrations of the stock market pipeline (`shared/intraday`), whose numbers are higher than even the
    // newest of Tailcar's own.
    let before = applied.iter().rfind(|(version, _)| *version < needed.version);
    Err(match before {
        Some((version, description)) => {
            Error::SchemaTooOld { needed: name(needed), there: named(*version, description) }
        }
        None => Error::no_schema(),
    })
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
    named(migration.version, &migration.description)
}

fn named(version: i64, description: &str) -> String {
    format!("{version:04} {description}")
}
