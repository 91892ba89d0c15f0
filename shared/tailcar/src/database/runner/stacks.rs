//! Reads and writes the list of the CloudFormation stacks that were deployed with this database. The list is read before any
//! migration is applied, so reading has to work on every older schema too.

use std::time::Duration;

use chrono::{DateTime, Utc};
use sqlx::PgPool;

use crate::Error;
use crate::fault::FaultPoint;
use crate::job::error::is_denied;

/// The SQLSTATEs of an undefined table and an undefined column.
const UNDEFINED: [&str; 2] = ["42P01", "42703"];

#[derive(Debug, Default)]
pub(crate) struct Record {
    pub stacks: Vec<String>,
    pub since_change: Option<Duration>,
    /// When a relay, the Lambda function that sends the outbox's messages, last ran on this database. Its CloudFormation stack
    /// need not be listed in `stacks`.
    pub relayed_at: Option<DateTime<Utc>>,
    pub since_relay: Option<Duration>,
}

pub(crate) async fn read(db: &PgPool) -> Result<Record, Error> {
    let db = &mut *crate::database::pool::acquire(db).await?;
    let lanes = sqlx::query!(
        r#"
        -- runner::stacks::last_relay
        select max(relayed_at) as relayed_at, now() as "now!" from tailcar_outbox.lane
        "#
    );
    let lanes = lanes.fetch_optional(&mut *db).fault_point("runner::stacks::last_relay").await;
    let Some(lanes) = if_readable(lanes)? else { return Ok(Record::default()) };
    let runner = sqlx::query!(
        r#"
        -- runner::stacks::read
        select stacks, stacks_changed_at from tailcar_outbox.tailcar_runner
        "#
    );
    let runner = if_readable(runner.fetch_optional(db).fault_point("runner::stacks::read").await)?;
    let (stacks, changed_at) = runner.map_or_default(|row| (row.stacks, row.stacks_changed_at));
    let since = |time: DateTime<Utc>| (lanes.now - time).to_std().unwrap_or_default();
    Ok(Record {
        stacks,
        since_change: changed_at.map(since),
        relayed_at: lanes.relayed_at,
        since_relay: lanes.relayed_at.map(since),
    })
}

/// Treats a missing table, a missing column or a missing permission as "no row". An older schema has nothing to read. A user who
/// may not read cannot migrate either, and the migration's error then says what to do.
fn if_readable<T>(row: sqlx::Result<Option<T>>) -> sqlx::Result<Option<T>> {
    match row {
        Err(sqlx::Error::Database(error)) if error.code().is_some_and(|code| UNDEFINED.contains(&&*code)) => {
            Ok(None)
        }
        Err(error) if is_denied(&error) => Ok(None),
        row => row,
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub(crate) enum Replaced {
    Done,
    /// Nothing was written, because another deploy has changed the list of CloudFormation stacks since it was read.
    Conflict,
}

/// Replaces the stored list of the CloudFormation stacks that use this database with `new`, provided that it still equals `old`.
/// The row that [`super::mark_deployed`] writes has to exist already.
pub(crate) async fn replace(db: &PgPool, old: &[String], new: &[String]) -> Result<Replaced, Error> {
    let replaced = sqlx::query!(
        r#"
        -- runner::stacks::replace
        update tailcar_outbox.tailcar_runner
           set stacks = $2, stacks_changed_at = case when stacks = $2 then stacks_changed_at else now() end
         where stacks = $1
        "#,
        old,
        new,
    );
    let replaced = replaced.execute(db).fault_point("runner::stacks::replace").await?;
    Ok(if replaced.rows_affected() == 0 { Replaced::Conflict } else { Replaced::Done })
}
