//! Supports an outbox on a node of a Citus cluster, where its plain tables have to commit atomically with distributed tables.
//!
//! Citus does not count a plain table as a participant of a transaction. If the transaction has written to just one other node,
//! Citus commits there first and then on this node, and a crash in between leaves the service's row committed without the job
//! that was enqueued with it. The *fence* is a trigger that makes Citus use two-phase commit instead. Without Citus, none of this
//! is installed.

use sqlx::{AssertSqlSafe, PgPool};

use super::script;
use crate::Error;
use crate::fault::FaultPoint;

const PRECONDITIONS: &str = include_str!("preconditions.sql");
const MISSING_PARTS: &str = include_str!("fence.sql");

/// Returns PL/pgSQL that raises an error if this is a Citus node on which Tailcar's migrations cannot work.
pub(super) fn check() -> String {
    in_cluster(PRECONDITIONS)
}

/// Returns PL/pgSQL that installs the missing parts of the *fence*: the triggers, and their helpers, that make Citus commit in
/// two phases when a transaction writes to Tailcar's tables.
///
/// The enclosing block has to declare a text variable `renewal`.
pub(super) fn renew_fence() -> String {
    in_cluster(&script::run(MISSING_PARTS))
}

/// Fails if the database is a Citus node on which a transaction would not commit atomically across Tailcar's tables and
/// distributed tables. A crash could then keep a job and lose its rows, or the reverse.
///
/// The error says how to fix that.
pub(super) async fn require(db: &PgPool) -> Result<(), Error> {
    let checks = in_cluster(&format!(
        "{PRECONDITIONS}
        if exists ({MISSING_PARTS}) then
            raise exception 'the outbox is on Citus without its fence, so a crash could lose a job or apply it twice; '
                            'run the migrator on this node (`tailcar migrate`, or invoke the stack''s migrator function)';
        end if;"
    ));
    // `query!` cannot be used, because the database against which it checks statements lacks Citus's catalogs.
    let statement = format!("-- citus::require\ndo $require$ begin {checks} end $require$");
    let mut connection = super::pool::acquire(db).await?;
    sqlx::raw_sql(AssertSqlSafe(statement)).execute(&mut *connection).fault_point("citus::require").await?;
    Ok(())
}

/// Wraps `statements` so that they run only on a Citus cluster that has nodes. Without nodes there are no distributed tables, and
/// creating the Citus table with which Tailcar forces two-phase commit would turn this server into a coordinator.
///
/// The two conditions are nested because PL/pgSQL resolves a statement's names only when it reaches that statement. A combined
/// condition would fail where `pg_dist_node` does not exist.
fn in_cluster(statements: &str) -> String {
    format!(
        "if to_regclass('pg_catalog.pg_dist_node') is not null then
if exists (select from pg_dist_node) then
{statements}
end if;
end if;
"
    )
}
