//! Splits a large batch of jobs into several statements, called parts, so that the database server's memory does not grow with
//! the batch.
//!
//! The parts must guarantee what a single statement does: all jobs commit together, overlapping calls do not deadlock, and the
//! jobs of a group (such as one customer's) keep the order in which they were given, because they may have to run in it. If the
//! parts could not guarantee that, the batch is not split.

use std::collections::{BTreeSet, HashMap};

use sqlx::PgConnection;

use super::Error;
use super::write::Row;
use crate::fault::FaultPoint;

/// The most jobs that one statement inserts; a larger batch is split into several statements. This many small jobs need only a
/// few megabytes on the server, and the round trip costs little compared with inserting them.
const PART_JOBS_MAX: usize = 2_000;
/// The most bytes of payloads that one insert statement carries. The server holds several copies of them in memory.
const PART_BYTES_MAX: usize = 16 << 20;

/// Splits `rows` into parts that are each small enough for one insert statement, and returns the indexes into `rows` of each
/// part. All rows stay in one part if `tx` is not in a transaction, or if `safe_order` finds no order for them.
pub(super) async fn cut(tx: &mut PgConnection, rows: &[Row<'_>]) -> Result<Vec<Vec<usize>>, Error> {
    if part_length(rows.iter()) < rows.len()
        && let Some(order) = safe_order(rows, limits_groups(tx, rows).await?)
        // Outside a transaction each part would commit on its own. sqlx knows only about transactions that it has begun itself,
        // so ask the server: two statements get the same transaction id only inside a transaction.
        && transaction_id(tx).await? == transaction_id(tx).await?
    {
        let (mut parts, mut rest) = (Vec::new(), order.as_slice());
        while !rest.is_empty() {
            let (part, after) = rest.split_at(part_length(rest.iter().map(|&at| &rows[at])));
            parts.push(part.to_vec());
            rest = after;
        }
        return Ok(parts);
    }
    Ok(vec![(0..rows.len()).collect()])
}

/// Returns how many rows from the start of `rows` fit into one part, which is what one statement inserts. A single row always
/// fits.
fn part_length<'a>(rows: impl Iterator<Item = &'a Row<'a>>) -> usize {
    let mut bytes = 0;
    let fits = |row: &&Row<'_>| {
        bytes += row.payload.get().len();
        bytes <= PART_BYTES_MAX
    };
    rows.take(PART_JOBS_MAX).take_while(fits).count()
}

/// Returns the indexes of `rows` in the order of their job ids, so that overlapping calls lock rows in the same order and do not
/// deadlock. Returns `None` if that would reorder two jobs of the same `group`, which may have to run in the order in which they
/// were inserted. If `is_limited`, the jobs without a group count as one group.
///
/// Jobs with a random id come first and keep their order, since no other writer can be inserting them.
fn safe_order(rows: &[Row<'_>], is_limited: bool) -> Option<Vec<usize>> {
    let mut order: Vec<usize> = (0..rows.len()).collect();
    order.sort_by_key(|&at| (!rows[at].has_random_id).then_some(&rows[at].job_id));
    let mut last = HashMap::new();
    let group = |at: usize| rows[at].group.or(is_limited.then_some(""));
    let keeps_groups =
        order.iter().all(|&at| group(at).is_none_or(|group| last.insert(group, at) < Some(at)));
    keeps_groups.then_some(order)
}

/// Returns whether a destination of `rows` may have a limit under which its jobs without a group form one.
async fn limits_groups(tx: &mut PgConnection, rows: &[Row<'_>]) -> Result<bool, Error> {
    let destinations: BTreeSet<_> = rows.iter().map(|row| row.destination).collect();
    let is_limited = sqlx::query_scalar!(
        r#"
        -- parts::limits_groups
        select bool_or(tailcar_outbox.tailcar_limits_groups(name) is not false) as "is_limited!" from unnest($1::text[]) as name
        "#,
        &Vec::from_iter(destinations) as &[&str],
    );
    is_limited.fetch_one(tx).fault_point("parts::limits_groups").await.map_err(Error::of_writer)
}

async fn transaction_id(tx: &mut PgConnection) -> Result<String, Error> {
    let id = sqlx::query_scalar!(
        r#"
        -- parts::transaction_id
        select pg_current_xact_id()::text as "id!"
        "#
    );
    id.fetch_one(tx).fault_point("parts::transaction_id").await.map_err(Error::of_writer)
}
