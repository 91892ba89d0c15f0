//! Cuts a large batch of jobs into statements, so that the server's memory does not grow with it.
//!
//! Parts keep what one statement guarantees, and a batch for which they could not stays whole.

use std::collections::HashMap;

use sqlx::PgConnection;

use super::Error;
use super::write::Row;
use crate::fault::FaultPoint;

/// So many small jobs take the server some megabytes, and make the round trip negligible.
const PART_JOBS_MAX: usize = 2_000;
/// A part is also full with this many bytes of payloads. The server holds them several times over.
const PART_BYTES_MAX: usize = 16 << 20;

/// Returns the positions of the rows of each statement.
pub(super) async fn cut(tx: &mut PgConnection, rows: &[Row<'_>]) -> Result<Vec<Vec<usize>>, Error> {
    if part_length(rows.iter()) < rows.len()
        && let Some(order) = safe_order(rows)
        // Outside a transaction each part would commit alone. sqlx knows only those that it has begun itself.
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

/// How many of the first of `rows` fit into one part. A single row always does.
fn part_length<'a>(rows: impl Iterator<Item = &'a Row<'a>>) -> usize {
    let mut bytes = 0;
    let fits = |row: &&Row<'_>| {
        bytes += row.payload.get().len();
        bytes <= PART_BYTES_MAX
    };
    rows.take(PART_JOBS_MAX).take_while(fits).count()
}

/// By id, so that overlapping calls do not deadlock; `None` if that changes the order within a group.
fn safe_order(rows: &[Row<'_>]) -> Option<Vec<usize>> {
    let mut order: Vec<usize> = (0..rows.len()).collect();
    order.sort_by_key(|&at| (!rows[at].has_random_id).then_some(&rows[at].job_id));
    let mut last = HashMap::new();
    let keeps_groups =
        order.iter().all(|&at| rows[at].group.is_none_or(|group| last.insert(group, at) < Some(at)));
    keeps_groups.then_some(order)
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
