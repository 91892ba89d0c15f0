//! A backup that never ends, so that PostgreSQL keeps every dead row and admission has to use its bookmarks.

use std::time::Duration;

use sqlx::{Connection, PgConnection, PgPool};
use tokio::time::sleep;

const RETRY: Duration = Duration::from_millis(200);

/// Holds a snapshot until `work` has ended.
pub async fn beside<T>(db: &PgPool, work: impl Future<Output = T>) -> T {
    tokio::select! {
        result = work => result,
        never = hold_again_and_again(db) => never,
    }
}

/// A crash of the database ends the snapshot, and the next one begins as soon as it is back.
async fn hold_again_and_again(db: &PgPool) -> ! {
    loop {
        let Err(_lost) = hold(db).await;
        sleep(RETRY).await;
    }
}

async fn hold(db: &PgPool) -> sqlx::Result<!> {
    let mut connection = PgConnection::connect_with(&db.connect_options()).await?;
    let mut snapshot = connection.begin_with("begin isolation level repeatable read").await?;
    loop {
        sqlx::query("select from pg_class limit 1").execute(&mut *snapshot).await?;
        sleep(RETRY).await;
    }
}
