//! When the database secret is read: at the first event, and again when PostgreSQL refuses the login.
//!
//! Needs a server with verified TLS and passwords: `make test-e2e ONLY=database`.

use serde_json::{Value, json};
use sqlx::{AssertSqlSafe, Connection, PgConnection, PgPool};
use tailcar::database::Postgres;
use tailcar::database::settings::{Access, Database, Pooler, Tls};
use testkit::secrets_manager::{ARN, SecretsManager};
use url::Url;

use crate::database::variable;

const WRONG_PASSWORD: Option<&str> = Some("28P01");
const NO_LOGIN: Option<&str> = Some("28000");

/// What RDS would store for a user of the server.
fn secret(user: &str, password: &str) -> Value {
    let url: Url = variable("TAILCAR_TLS_URL").parse().unwrap();
    json!({
        "username": user, "password": password, "dbname": "postgres",
        "host": url.host_str().unwrap(), "port": url.port().unwrap(),
    })
}

fn function(manager: &SecretsManager) -> Postgres {
    by_secret(manager, Some(variable("TAILCAR_TLS_ROOT")))
}

fn by_secret(manager: &SecretsManager, root: Option<String>) -> Postgres {
    let settings = Database {
        access: Access::Secret { arn: ARN.to_owned(), host: None, port: None, name: None },
        connections_max: 1,
        tls: Tls::VerifyFull { root },
        pooler: Pooler::None,
    };
    Postgres::new(&settings, &manager.aws()).unwrap()
}

/// Runs a statement as the master user.
async fn master(statement: String) {
    let mut master = PgConnection::connect(&variable("TAILCAR_TLS_URL")).await.unwrap();
    sqlx::query(AssertSqlSafe(statement)).execute(&mut master).await.unwrap();
}

/// Returns the user that a statement of an event runs as, or the SQLSTATE of the refusal.
async fn event(postgres: &Postgres) -> Result<String, Option<String>> {
    postgres.connectable().await.unwrap();
    user_of(postgres.pool()).await
}

async fn user_of(pool: &PgPool) -> Result<String, Option<String>> {
    let asked = sqlx::query_scalar("select current_user::text").fetch_one(pool).await;
    asked.map_err(|error| error.into_database_error()?.code().map(Into::into))
}

/// Closes the connection that an event left open, as the server or the network may do at any time.
async fn hang_up(postgres: &Postgres) {
    postgres.pool().acquire().await.unwrap().close().await.unwrap();
}

#[tokio::test]
#[ignore = "needs a server with TLS and passwords"]
async fn server_of_your_own_is_verified_by_the_authority_in_its_secret() {
    master("create role own login password 'one'".to_owned()).await;
    for (root, believed) in [("TAILCAR_TLS_ROOT", true), ("TAILCAR_TLS_STRANGER", false)] {
        let mut secret = secret("own", "one");
        secret["sslrootcert"] = std::fs::read_to_string(variable(root)).unwrap().into();
        let manager = SecretsManager::with(&secret);
        let postgres = by_secret(&manager, None);
        assert_eq!(event(&postgres).await.is_ok(), believed, "{root}");
    }
}

#[tokio::test]
#[ignore = "needs a server with TLS and passwords"]
async fn secret_is_read_at_the_first_event_and_held_while_it_is_believed() {
    master("create role held login password 'one'".to_owned()).await;
    let manager = SecretsManager::with(&secret("held", "one"));
    let postgres = function(&manager);
    assert_eq!(manager.reads(), 0);

    for _ in 0..3 {
        assert_eq!(event(&postgres).await.unwrap(), "held");
        hang_up(&postgres).await;
    }

    assert_eq!(manager.reads(), 1);
}

#[tokio::test]
#[ignore = "needs a server with TLS and passwords"]
async fn rotated_password_costs_one_more_read_and_no_event() {
    master("create role rotated login password 'one'".to_owned()).await;
    let manager = SecretsManager::with(&secret("rotated", "one"));
    let postgres = function(&manager);
    let other = postgres.another(1);
    event(&postgres).await.unwrap();

    manager.put(&secret("rotated", "two"));
    master("alter role rotated password 'two'".to_owned()).await;
    hang_up(&postgres).await;

    for _ in 0..2 {
        assert_eq!(event(&postgres).await.unwrap(), "rotated");
    }
    assert_eq!(user_of(&other).await.unwrap(), "rotated");
    assert_eq!(manager.reads(), 2);
}

#[tokio::test]
#[ignore = "needs a server with TLS and passwords"]
async fn user_who_may_no_longer_log_in_is_replaced_by_the_one_in_the_secret() {
    for user in ["odd", "even"] {
        master(format!("create role {user} login password 'one'")).await;
    }
    let manager = SecretsManager::with(&secret("odd", "one"));
    let postgres = function(&manager);
    event(&postgres).await.unwrap();

    manager.put(&secret("even", "one"));
    master("alter role odd nologin".to_owned()).await;
    hang_up(&postgres).await;

    assert_eq!(user_of(postgres.pool()).await.unwrap_err().as_deref(), NO_LOGIN);
    assert_eq!(event(&postgres).await.unwrap(), "even");
    assert_eq!(manager.reads(), 2);
}

#[tokio::test]
#[ignore = "needs a server with TLS and passwords"]
async fn secret_that_is_refused_is_read_once_for_each_event_and_works_from_when_it_is_right() {
    master("create role late login password 'one'".to_owned()).await;
    let manager = SecretsManager::with(&secret("late", "one"));
    let postgres = function(&manager);
    event(&postgres).await.unwrap();

    master("alter role late password 'two'".to_owned()).await;
    hang_up(&postgres).await;
    for read_before in 1..4 {
        assert_eq!(event(&postgres).await.unwrap_err().as_deref(), WRONG_PASSWORD);
        assert_eq!(manager.reads(), read_before + 1);
    }

    manager.put(&secret("late", "two"));
    assert_eq!(event(&postgres).await.unwrap(), "late");
}
