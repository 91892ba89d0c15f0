//! Claims jobs with the statements of a consumer, without its handlers and its queue.

use std::time::Duration;

use sqlx::PgPool;
use tailcar::Error;
use tailcar::attempt::claim::{self, Answered, JobRef};

/// Claims the jobs that have never run, and then answers the other messages.
pub async fn claim_new_first(
    db: &PgPool,
    destination: &str,
    asked: &[JobRef],
    lease: Duration,
) -> Result<Vec<Answered>, Error> {
    let mut connection = db.acquire().await?;
    let won = claim::claim_new(&mut *connection, destination, asked, lease).await?;
    let left = claim::unanswered(asked, &won);
    claim::fill_in(won, claim::claim_batch(&mut *connection, destination, &left, lease).await)
}
