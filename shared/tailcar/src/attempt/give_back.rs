//! The statement that ends a claim whose job was not done. The job then waits for another attempt, or is DEAD. Like the statements
//! in [`finish`](super::finish), it changes the job only if the row still matches the claim.
//!
//! The claim has already counted the attempt. After a failure of the job itself it stays counted, and otherwise it is subtracted
//! again. So two claims of a job can have the same attempt number, but they never have the same `claimed_by`.
//!
//! A job waits in the outbox, and not in the queue, if its wait is over a minute, if it is in a group, or if its destination is
//! paused or has a rate. The same statement then asks for a new message, and the message can be deleted.

use std::time::Duration;

use sqlx::{PgConnection, PgExecutor, PgPool};
use tokio::time::timeout;

use super::claim::Claim;
use super::deadline::Deadline;
use super::end::{Arguments, Outcome};
use crate::Error;
use crate::database::bounded_pool::BoundedPool;
use crate::database::pool;
use crate::database::retries::Retries;
use crate::database::watchdog::ANSWER_TIME;
use crate::fault::FaultPoint;

/// The time at the end of an invocation that is reserved for telling the queue what to do with the message.
const RESERVE: Duration = Duration::from_millis(400);

tokio::task_local! {
    /// Names the Lambda request that this task serves. It is stored with each attempt that fails.
    pub(crate) static RAN_ON: String;
}

/// Ends the claim. While the database is unavailable it repeats the statement, until just before the Lambda invocation ends.
pub(super) async fn record_with_retries(
    db: &PgPool,
    deadline: Deadline,
    claim: &Claim,
    arguments: &Arguments,
) -> Result<Outcome, Error> {
    let left = || deadline.until_end().saturating_sub(RESERVE);
    let mut retries = Retries::lasting(left());
    loop {
        let outcome = async {
            let connection = timeout(left().max(RESERVE), pool::acquire(db)).await;
            let connection = connection.unwrap_or(Err(sqlx::Error::PoolTimedOut))?;
            let statement = async |db: &mut PgConnection| record(db, claim, arguments).await;
            BoundedPool::whole(db).run_on(connection, left().max(ANSWER_TIME), statement).await
        };
        match outcome.await {
            Err(error) if error.is_transient() && !db.is_closed() && retries.wait().await => {}
            outcome => return outcome,
        }
    }
}

async fn record(db: impl PgExecutor<'_>, claim: &Claim, arguments: &Arguments) -> Result<Outcome, Error> {
    // A failure is stored with the host's name. That is given within an argument, since only that is sure to be evaluated before the call.
    let ended = sqlx::query!(
        r#"
        -- give_back::give_back
        select outcome as "outcome!", ceil(extract(epoch from due - clock_timestamp()) * 1000)::bigint as wait_ms
          from tailcar_outbox.tailcar_end_attempt(
                   (select $1::text from tailcar_outbox.tailcar_name_host($11)), $2, $3, $4, $5, $6, $7, $8, $9, $10)
        "#,
        claim.job_id().as_str(),
        claim.claimed_by(),
        arguments.kind.as_str(),
        arguments.error,
        arguments.wait,
        arguments.reason,
        arguments.has_started,
        arguments.declared_attempts,
        arguments.declared_base,
        arguments.declared_cap,
        RAN_ON.try_with(String::clone).unwrap_or_default(),
    );
    let ended = ended.fetch_one(db).fault_point("give_back::give_back").await?;
    Ok(Outcome::read(&ended.outcome, ended.wait_ms, Some(arguments.kind)))
}
