//! Statements that the tests of connecting and of installing share.

#![allow(dead_code, reason = "the binaries `store` and `long` each use a part of this file")]

use std::time::Duration;

use serde::{Deserialize, Serialize};
use sqlx::{AssertSqlSafe, PgPool};
use tailcar::{JobType, Payload};

pub async fn execute(db: &PgPool, statements: &str) {
    sqlx::raw_sql(AssertSqlSafe(statements)).execute(db).await.unwrap();
}

pub async fn texts(db: &PgPool, query: &'static str) -> Vec<String> {
    sqlx::query_scalar(query).fetch_all(db).await.unwrap()
}

/// Waits for another session that meets `condition`, and returns its process id.
pub async fn session(db: &PgPool, condition: &str) -> i32 {
    let query = format!(
        "select pid from pg_stat_activity where datname = current_database() and pid <> pg_backend_pid() and {condition}"
    );
    let found = async {
        loop {
            if let Some(pid) =
                sqlx::query_scalar(sqlx::AssertSqlSafe(&*query)).fetch_optional(db).await.unwrap()
            {
                break pid;
            }
        }
    };
    tokio::time::timeout(Duration::from_mins(1), found).await.expect(condition)
}

#[derive(Serialize, Deserialize)]
pub struct Ping;

impl Payload for Ping {
    const TYPE: JobType = JobType::new("ping");
}

/// The error is what a `main` would print.
pub async fn enqueue(db: &PgPool) -> Result<(), String> {
    Ping.enqueue(&mut db.acquire().await.unwrap()).await.map(drop).map_err(|error| format!("{error:?}"))
}

pub async fn refusal(db: &PgPool, statement: &str) -> String {
    sqlx::raw_sql(AssertSqlSafe(statement)).execute(db).await.expect_err(statement).to_string()
}
