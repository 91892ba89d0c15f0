//! Reads one integer from the database.

use sqlx::{PgPool, Row};

/// Returns the `bigint` or `integer` in the first column of the first row of `query`.
pub async fn whole(db: &PgPool, query: &'static str) -> i64 {
    let row = sqlx::query(query).fetch_one(db).await;
    let number = row.and_then(|row| row.try_get(0).or_else(|_| row.try_get::<i32, _>(0).map(i64::from)));
    number.unwrap_or_else(|error| panic!("{query}: {error}"))
}
