//! An outbox on a node of a Citus cluster: plain tables that commit atomically with distributed ones.
//!
//! Citus does not count a plain table as a participant of a transaction. If one other node was written, it
//! commits there and then here, and a crash in between leaves a row without its job. The *fence* is a
//! trigger that makes Citus use two-phase commit. Without Citus none of it is installed.

use sqlx::{AssertSqlSafe, PgPool};

use crate::Error;
use crate::fault::FaultPoint;

const PRECONDITIONS: &str = include_str!("preconditions.sql");
const MISSING_PARTS: &str = include_str!("fence.sql");

/// PL/pgSQL that raises an error if the migrator cannot work on this node.
pub(super) fn check() -> String {
    in_cluster(PRECONDITIONS)
}

/// PL/pgSQL that installs whatever the fence lacks. It needs a variable `renewal`.
pub(super) fn renew_fence() -> String {
    in_cluster(&format!("foreach renewal in array array(\n{MISSING_PARTS}) loop execute renewal; end loop;"))
}

/// Fails, with the remedy, if a crash could separate a job from the rows of its transaction.
pub(super) async fn require(db: &PgPool) -> Result<(), Error> {
    let checks = in_cluster(&format!(
        "{PRECONDITIONS}
        if exists ({MISSING_PARTS}) then
            raise exception 'the outbox is on Citus without its fence, so a crash could lose a job or apply it twice; '
                            'run the migrator on this node (`tailcar migrate`, or invoke the stack''s migrator function)';
        end if;"
    ));
    // Not `query!`: Citus's catalogs do not exist where the crate's statements are checked.
    let statement = format!("-- citus::require\ndo $require$ begin {checks} end $require$");
    sqlx::raw_sql(AssertSqlSafe(statement)).execute(db).fault_point("citus::require").await?;
    Ok(())
}

/// Two conditions, since PL/pgSQL resolves a statement's names only when it gets there. Without nodes, Citus
/// has no distributed table, and creating the fence would make this server a coordinator.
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
