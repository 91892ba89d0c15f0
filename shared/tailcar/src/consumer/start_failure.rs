//! Stores why a consumer cannot start, in a table where the console and the monitor find it.

use sqlx::{PgExecutor, PgPool};

use crate::Error;
use crate::database::bounded_pool::BoundedPool;
use crate::fault::FaultPoint;
use crate::job::values::error_text;

/// Stores `error`, or removes the stored one if the start has succeeded.
pub(crate) async fn store(db: &PgPool, destination: &str, error: Option<&str>) -> Result<(), Error> {
    let statement = async |db: &mut sqlx::PgConnection| match error {
        Some(error) => record(db, destination, error).await,
        None => clear(db, destination).await,
    };
    BoundedPool::whole(db).run(statement).await
}

pub(crate) async fn record(db: impl PgExecutor<'_>, destination: &str, error: &str) -> Result<(), Error> {
    sqlx::query!(
        r#"
        -- start_failure::record
        insert into tailcar_outbox.tailcar_start_failure (destination, error)
        values ($1, $2)
            on conflict (destination) do update set error = excluded.error, failed_at = excluded.failed_at
        "#,
        destination,
        error_text(error),
    )
    .execute(db)
    .fault_point("start_failure::record")
    .await?;
    Ok(())
}

/// Removes the stored error once the consumer has started.
async fn clear(db: impl PgExecutor<'_>, destination: &str) -> Result<(), Error> {
    sqlx::query!(
        r#"
        -- start_failure::clear
        delete from tailcar_outbox.tailcar_start_failure where destination = $1
        "#,
        destination,
    )
    .execute(db)
    .fault_point("start_failure::clear")
    .await?;
    Ok(())
}
