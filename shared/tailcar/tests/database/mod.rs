//! How functions connect to the database: which logins and servers are accepted, and what happens with an old
//! schema, a failover or a restore.
//!
//! The tests with TLS and secrets need a server with TLS and passwords: `make test-e2e ONLY=database`.

mod citus;
mod failover;
mod fixtures;
mod logins;
mod migrator_start;
mod secret;
mod secret_format;
mod service_pool;
mod watched;

use std::assert_matches;

use aws_config::{BehaviorVersion, SdkConfig};
use sqlx::PgPool;
use tailcar::database::settings::{Access, Database, Pooler, Tls};
use tailcar::database::{Error, Postgres};

use self::fixtures::{execute, texts};

fn settings(url: String, tls: Tls) -> Database {
    Database { access: Access::Url(url), connections_max: 1, tls, pooler: Pooler::None }
}

fn postgres(settings: &Database) -> Result<Postgres, Error> {
    Postgres::new(settings, &SdkConfig::builder().behavior_version(BehaviorVersion::latest()).build())
}

/// The result of an attempt to connect, with all causes.
async fn attempt(url: &str, root: Option<&str>) -> Result<(), String> {
    let tls = Tls::VerifyFull { root: root.map(variable) };
    let postgres = postgres(&settings(url.to_owned(), tls)).unwrap();
    let asked = sqlx::query("select 1").execute(postgres.pool()).await;
    asked.map(|_| ()).map_err(|error| format!("{error:?}"))
}

fn variable(name: &str) -> String {
    std::env::var(name).expect("run it with `make test-e2e ONLY=database`")
}

#[tokio::test]
#[ignore = "needs a server with TLS"]
async fn tls_server_of_the_named_authority_is_believed() {
    attempt(&variable("TAILCAR_TLS_URL"), Some("TAILCAR_TLS_ROOT")).await.unwrap();
}

#[tokio::test]
#[ignore = "needs a server with TLS"]
async fn tls_server_of_another_authority_is_refused() {
    let url = variable("TAILCAR_TLS_URL");
    for root in [Some("TAILCAR_TLS_STRANGER"), None] {
        let refusal = attempt(&url, root).await.unwrap_err();
        assert!(refusal.contains("UnknownIssuer") || refusal.contains("BadSignature"), "{refusal}");
    }
}

#[tokio::test]
#[ignore = "needs a server with TLS"]
async fn tls_server_with_another_name_is_refused() {
    let url = variable("TAILCAR_TLS_URL").replace("localhost", "127.0.0.1");
    let refusal = attempt(&url, Some("TAILCAR_TLS_ROOT")).await.unwrap_err();
    assert!(refusal.contains("NotValidForName"), "{refusal}");
}

#[tokio::test]
#[ignore = "needs a server with TLS"]
async fn tls_connection_that_was_dropped_in_silence_gives_its_place_to_a_new_one() {
    let network = testkit::network::Network::before(&variable("TAILCAR_TLS_URL").parse().unwrap()).await;
    let url = sqlx::ConnectOptions::to_url_lossy(&network.options).to_string();
    let postgres =
        postgres(&settings(url, Tls::VerifyFull { root: Some(variable("TAILCAR_TLS_ROOT")) })).unwrap();
    execute(postgres.pool(), "select").await;
    while postgres.pool().num_idle() == 0 {
        tokio::task::yield_now().await;
    }

    network.swallow();

    assert_eq!(
        texts(postgres.pool(), "select ssl::text from pg_stat_ssl where pid = pg_backend_pid()").await,
        ["true"]
    );
}

#[testkit::test(Empty, medium)]
async fn function_works_on_no_event_before_the_schema_is_new_enough(db: PgPool) {
    let url = sqlx::ConnectOptions::to_url_lossy(&*db.connect_options()).to_string();
    let postgres = postgres(&settings(url, Tls::AsUrl)).unwrap();

    let refusal = postgres.ready().await.unwrap_err();
    assert_matches!(refusal, Error::Database(tailcar::Error::SchemaTooOld { .. }));

    tailcar::migrate(&db).await.unwrap();
    postgres.ready().await.unwrap();
}

#[testkit::test(OwnSchema)]
async fn no_function_has_a_call_planned_once_for_each_column_of_its_result(db: PgPool) {
    let expanding = r"select proname::text from pg_proc where prosrc ~ '\(tailcar_\w+\(.*\)\)\.\*'
                         and pronamespace = 'tailcar_outbox'::regnamespace";
    assert_eq!(texts(&db, expanding).await, [""; 0]);
}

#[tokio::test]
async fn database_that_is_away_stops_no_start() {
    let postgres = postgres(&settings("postgres://127.0.0.1:1/none".to_owned(), Tls::AsUrl)).unwrap();
    assert!(postgres.ready().await.is_err());
}
