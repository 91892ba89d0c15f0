//! Reads a number from the database, whatever integer type the query returns.

use sqlx::postgres::PgRow;
use sqlx::{Column, PgPool, Row, TypeInfo};

/// Returns the integer in the first column of the first row of `query`.
///
/// # Panics
///
/// Panics if the query returns anything else. The message says what it returned, and how to change the query.
pub(crate) async fn whole(db: &PgPool, query: &'static str) -> i64 {
    let row = match sqlx::query(query).fetch_optional(db).await {
        Ok(row) => row.unwrap_or_else(|| panic!("{query}: no rows returned; a count always returns one")),
        Err(error) => panic!("{query}: {error}"),
    };
    first(&row).unwrap_or_else(|problem| panic!("{query}: {problem}"))
}

fn first(row: &PgRow) -> Result<i64, String> {
    let kind = row.try_column(0).map_err(|error| error.to_string())?.type_info().name();
    let number = match kind {
        "INT8" => row.try_get::<Option<i64>, _>(0),
        "INT4" => row.try_get::<Option<i32>, _>(0).map(|number| number.map(i64::from)),
        "INT2" => row.try_get::<Option<i16>, _>(0).map(|number| number.map(i64::from)),
        _ => return Err(format!("expected an integer, got {kind}; append ::bigint to it")),
    };
    number
        .map_err(|error| error.to_string())?
        .ok_or_else(|| "expected an integer, got NULL; use coalesce(…, 0)".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[sqlx::test(migrations = false)]
    async fn every_kind_of_integer_is_a_number(db: PgPool) {
        assert_eq!(whole(&db, "select count(*) from (values (1), (2)) as two").await, 2);
        assert_eq!(whole(&db, "select 7::bigint").await, 7);
        assert_eq!(whole(&db, "select -7").await, -7);
        assert_eq!(whole(&db, "select 7::smallint").await, 7);
    }

    #[sqlx::test(migrations = false)]
    async fn anything_else_is_refused_with_what_came(db: PgPool) {
        for (query, words) in [
            ("select sum(1::bigint)", "got NUMERIC; append ::bigint"),
            ("select 'seven'", "got TEXT"),
            ("select null::bigint", "got NULL"),
        ] {
            let row = sqlx::query(query).fetch_one(&db).await.unwrap();
            let problem = first(&row).unwrap_err();
            assert!(problem.contains(words), "{query}: {problem}");
        }
    }
}
