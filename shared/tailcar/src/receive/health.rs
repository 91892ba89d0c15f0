//! Records in `tailcar_received_queue` how receiving goes, for `status` and the metrics. The statement in `store` records a success.

use sqlx::PgExecutor;

use crate::Error;
use crate::fault::FaultPoint;
use crate::job::values::error_text;

/// What a receiver has failed at.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    /// A call to SQS. It is repeated within seconds, so its error is current only while it recurs.
    Poll,
    /// Storing messages. SQS may deliver them again much later, so the error lasts until a message is stored.
    Store,
}

pub(super) async fn record_failure(
    db: impl PgExecutor<'_>,
    queue: &str,
    step: Step,
    error: &str,
) -> Result<(), Error> {
    let record = sqlx::query!(
        r#"
        -- receive::record_failure
        insert into tailcar_outbox.tailcar_received_queue as known (queue, error, failed_at, has_unstored)
        values ($1, $2, now(), $3)
            on conflict (queue) do update set (error, failed_at, has_unstored) = ($2, now(), known.has_unstored or $3)
        "#,
        queue,
        error_text(error),
        step == Step::Store,
    );
    record.execute(db).fault_point("receive::record_failure").await?;
    Ok(())
}

pub(super) async fn record_poll(db: impl PgExecutor<'_>, queue: &str) -> Result<(), Error> {
    let record = sqlx::query!(
        r#"
        -- receive::record_poll
        update tailcar_outbox.tailcar_received_queue set polled_at = now() where queue = $1
        "#,
        queue,
    );
    record.execute(db).fault_point("receive::record_poll").await?;
    Ok(())
}
