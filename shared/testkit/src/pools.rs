//! Pools for tests with concurrent statements, and databases for examples.

use sqlx::postgres::{PgConnectOptions, PgPoolOptions};
use sqlx::{AssertSqlSafe, ConnectOptions, PgPool};
use tailcar::database::roles;
use tailcar::migrate;
use uuid::Uuid;

/// A pool with `size` open connections to the test's database.
///
/// Waiting for a lock fails after two seconds, so a statement that must not wait fails its test and does not
/// hang it.
pub async fn crowd(db: &PgPool, size: u32) -> PgPool {
    let options = (*db.connect_options()).clone().options([("lock_timeout", "2s")]);
    PgPoolOptions::new().min_connections(size).max_connections(size).connect_with(options).await.unwrap()
}

/// The login of a component, such as `relay`. A test's database is a copy, so this first creates its roles.
pub async fn login(db: &PgPool, component: &str) -> PgConnectOptions {
    migrate(db).await.unwrap();
    roles::create_logins(db).await.unwrap();
    let role = roles::prefix(db).await.unwrap() + component;
    (*db.connect_options()).clone().username(&roles::login(&role))
}

/// Removes everything from a test's database.
pub async fn empty(db: &PgPool) {
    let anew = "drop schema if exists public, tailcar_outbox cascade;
                create schema public; grant usage on schema public to public";
    sqlx::raw_sql(anew).execute(db).await.unwrap();
}

/// Runs an example of the documentation in a new, migrated database on the server of `DATABASE_URL`.
/// Tests use `#[testkit::test]`.
pub async fn scratch(example: impl AsyncFnOnce(PgPool)) {
    let options = crate::harness::server();
    let mut server = options.connect().await.unwrap();
    // Only letters, digits and `_`, so it needs no quotes.
    let name = format!("scratch_{}", Uuid::new_v4().simple());
    sqlx::raw_sql(AssertSqlSafe(format!("create database {name}"))).execute(&mut server).await.unwrap();
    let db = PgPoolOptions::new().max_connections(4).connect_with(options.database(&name)).await.unwrap();
    migrate(&db).await.unwrap();
    example(db.clone()).await;
    db.close().await;
    sqlx::raw_sql(AssertSqlSafe(format!("drop database {name}"))).execute(&mut server).await.unwrap();
}
