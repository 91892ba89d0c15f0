//! Statements that the tests of connecting and of installing share.

#![allow(dead_code, reason = "the binaries `store` and `long` each use a part of this file")]

use serde::{Deserialize, Serialize};
use sqlx::{AssertSqlSafe, PgPool};
use tailcar::{JobType, Payload};

pub async fn execute(db: &PgPool, statements: &str) {
    sqlx::raw_sql(AssertSqlSafe(statements)).execute(db).await.unwrap();
}

pub async fn texts(db: &PgPool, query: &'static str) -> Vec<String> {
    sqlx::query_scalar(query).fetch_all(db).await.unwrap()
}

/// Migrates an empty database as the first release did.
pub async fn first_release(db: &PgPool) {
    testkit::MIGRATOR.run_to(2, db).await.unwrap();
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
