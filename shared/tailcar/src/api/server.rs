//! Finds out why a PostgreSQL server that responds to queries may still accept no writes. Workers then seem to have died, because
//! they cannot write their heartbeats.

use sqlx::PgExecutor;

use crate::Error;
use crate::fault::FaultPoint;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    ReadOnly,
    MissingStandby,
}

/// Returns why the server accepts no writes, or `None` if its settings show no cause. A read-only setting counts only if it
/// applies to every user, since the console's own login may be read-only on purpose.
pub async fn refusal(db: impl PgExecutor<'_>) -> Result<Option<Refusal>, Error> {
    let server = sqlx::query!(
        r#"
        -- pipeline::server
        select exists (select from pg_catalog.pg_settings
                        where name = 'default_transaction_read_only' and setting = 'on'
                          and source in ('configuration file', 'command line', 'database')) as "is_read_only!",
               -- Most users see the rows of standbys, but neither their states nor what others wait for.
               current_setting('synchronous_standby_names') <> '' and not pg_is_in_recovery()
                   and not exists (select from pg_catalog.pg_stat_replication where sync_state is distinct from 'async')
                   as "lacks_standby!"
        "#
    );
    let server = server.fetch_one(db).fault_point("pipeline::server").await?;
    Ok(server
        .is_read_only
        .then_some(Refusal::ReadOnly)
        .or(server.lacks_standby.then_some(Refusal::MissingStandby)))
}
