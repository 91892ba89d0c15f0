//! `tailcar::connect`, with the variables and the server that `tests/e2e/database/test_iam.py` provides.

use std::time::Duration;

use sqlx::Connection;
use sqlx::postgres::PgPoolOptions;

#[tokio::test]
#[ignore = "needs a server whose tokens expire within seconds: make test-e2e ONLY=database"]
async fn pool_opens_connections_after_its_first_token_has_expired() {
    let lifetime = Duration::from_secs(std::env::var("TOKEN_SECONDS").unwrap().parse().unwrap());
    let db = tailcar::connect(PgPoolOptions::new().max_connections(1)).await.unwrap();
    let process =
        async || sqlx::query_scalar::<_, i32>("select pg_backend_pid()").fetch_one(&db).await.unwrap();
    let first = process().await;

    tokio::time::sleep(lifetime).await;
    db.acquire().await.unwrap().detach().close().await.unwrap();

    assert_ne!(process().await, first);
    db.close().await;
}
