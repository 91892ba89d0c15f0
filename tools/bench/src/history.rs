//! Jobs that finished in the last 35 days, evenly spaced.

use std::time::Duration;

use sqlx::{AssertSqlSafe, PgPool};

pub const RETENTION: Duration = Duration::from_hours(35 * 24);
/// Rows in one statement.
const STEP: usize = 250_000;

/// The rows of `past` have a number, a key, the time of finishing and a payload like that of a new job.
const PAST: &str = "
    with past as (
        select n, key, now() - $4 * (1 - n::float8 / $3) as at,
               jsonb_build_object('item_id', key, 'revision', '1', 'data', repeat('x', 55)) as payload
          from generate_series($1::bigint, $2::bigint - 1) as n, concat('done ', lpad(n::text, 8, '0')) as key
    )";

/// Writes `jobs` of them with `insert`, which selects from `past`.
pub async fn write(db: &PgPool, insert: &str, jobs: usize) {
    for first in (0..jobs).step_by(STEP) {
        eprint!("\r{first} of {jobs} finished jobs written");
        let [first, end, all] = [first, jobs.min(first + STEP), jobs].map(|n| n as i64);
        let insert = sqlx::query(AssertSqlSafe(format!("{PAST} {insert}")));
        insert.bind(first).bind(end).bind(all).bind(RETENTION).execute(db).await.unwrap();
    }
    // So that none comes in the middle of a measurement.
    sqlx::query("checkpoint").execute(db).await.unwrap();
    eprintln!("\r{jobs} finished jobs written          ");
}
