//! An outbox on Citus. The tests that need a cluster run with `make test-e2e ONLY=citus`.

mod cluster;
mod crashes;
mod failure_jobs;
mod installation;
mod shop;
mod stand_in;

use sqlx::PgPool;
use tailcar::database::migrate::require;

/// Why a function would not start, as its `main` would print it.
async fn refusal_to_start(db: &PgPool) -> String {
    let refusal = require(db).await.unwrap_err();
    assert!(!refusal.is_transient(), "{refusal:?}");
    format!("{refusal:?}")
}

/// Each kind of write that may share a transaction with a service's own rows, by the role that may make it.
const WRITES: [(&str, &str); 8] = [
    ("writer", "select tailcar_outbox.tailcar_enqueue_job('ping', key => 'a')"),
    ("writer", "select tailcar_outbox.tailcar_cancel_job('ping', 'a')"),
    ("writer", "select tailcar_outbox.tailcar_publish('audit', 'hello')"),
    ("writer", "select tailcar_outbox.tailcar_set_schedule('ping', 'a', '0 0 1 1 *')"),
    ("writer", "select tailcar_outbox.tailcar_remove_schedule('ping', 'a')"),
    ("consumer", "select tailcar_outbox.tailcar_complete('{}', '{}', '{}')"),
    ("consumer", "update tailcar_outbox.artifact set state = state"),
    ("collector", "update tailcar_outbox.collection_window set generation = generation"),
];
