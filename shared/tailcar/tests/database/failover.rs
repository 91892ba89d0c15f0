//! The pool replaces connections that cannot write, at no cost to those that can.

use std::time::Duration;

use sqlx::PgPool;
use sqlx::postgres::{PgConnectOptions, PgPoolOptions, PgSslMode};
use tailcar::database::pool;
use testkit::network::Network;
use tokio::time::sleep;

use crate::database::fixtures::{execute, texts};

const WRITE: &str = "insert into lane (destination) values ('mail')";
const BACKEND: &str = "select pg_backend_pid()::text";

/// The pool does not check a connection that it has only just got back.
const PAUSE: Duration = Duration::from_millis(150);

fn function_pool(db: &PgPool) -> PgPool {
    pool::lazy((*db.connect_options()).clone(), 1)
}

#[testkit::test(OwnSchema)]
async fn first_statement_after_a_read_only_spell_can_write(db: PgPool) {
    let (admin, function) = (function_pool(&db), function_pool(&db));
    let alter = format!("alter database \"{}\"", db.connect_options().get_database().unwrap());
    execute(&admin, &format!("{alter} set default_transaction_read_only = on")).await;

    let error = sqlx::query(WRITE).execute(&function).await.unwrap_err();
    assert_eq!(error.as_database_error().unwrap().code().unwrap(), "25006");
    assert_eq!(texts(&function, "select count(*)::text from lane").await, ["0"]);
    sleep(PAUSE).await;

    execute(&admin, &format!("{alter} reset default_transaction_read_only")).await;
    execute(&function, WRITE).await;
}

#[testkit::test(OwnSchema)]
async fn connection_is_kept_until_it_turns_read_only_or_dies(db: PgPool) {
    let function = function_pool(&db);
    let first = texts(&function, BACKEND).await;
    assert_eq!(texts(&function, BACKEND).await, first);

    execute(&function, "set default_transaction_read_only = on").await;
    sleep(PAUSE).await;
    let second = texts(&function, BACKEND).await;
    assert_ne!(second, first);

    execute(&db, &format!("select pg_terminate_backend({}, 60000)", second[0])).await;
    sleep(PAUSE).await;
    execute(&function, WRITE).await;
}

#[testkit::test(OwnSchema, medium)]
async fn check_takes_no_more_round_trips_than_a_ping(db: PgPool) {
    let pinged =
        round_trips(&db, |options| PgPoolOptions::new().max_connections(1).connect_lazy_with(options));
    let checked = round_trips(&db, |options| pool::lazy(options, 1));

    assert_eq!(checked.await, pinged.await);
}

/// How often a pool of one connection sends something while it runs ten statements.
async fn round_trips(db: &PgPool, pool: impl FnOnce(PgConnectOptions) -> PgPool) -> usize {
    let network = Network::before(&db.connect_options()).await;
    let pool = pool(network.options.clone().ssl_mode(PgSslMode::Disable));
    for _ in 0..10 {
        execute(&pool, "select 1").await;
        sleep(PAUSE).await;
    }
    // The pool pings a connection that comes back, in the background. This waits for that.
    let _held = pool.acquire().await.unwrap();
    network.round_trips()
}
