//! Pauses a destination whose handler said *busy*: nothing is sent to it and none of its jobs is claimed.
//!
//! A pause ends by itself. [`finish::complete`](super::finish::complete) resets the length of the next one.

use std::time::Duration;

use sqlx::PgExecutor;

use crate::Error;
use crate::fault::FaultPoint;
use crate::job::Backoff;
use crate::job::values::{interval, milliseconds};

/// The longest wait that a handler can ask for: enough for a daily quota, and a limit to a wrong `Retry-After`.
const ASKED_MAX: Duration = Duration::from_hours(24);

/// Returns the backoff of the pauses for a handler that asked to wait for `after`. No pause is shorter than that, up to a day.
pub(crate) fn backoff(after: Option<Duration>) -> Backoff {
    let base = after.unwrap_or_default().clamp(Backoff::DEFAULT.base, ASKED_MAX);
    Backoff { base, cap: base.max(Backoff::DEFAULT.cap) }
}

/// Pauses `destination`, and returns how long the pause lasts from now.
///
/// The first pause lasts `backoff.base`. Until a job succeeds, each further one doubles, up to `backoff.cap`.
/// A pause that has not ended does not double, and only grows to last `backoff.base` from now: when all jobs
/// of a batch say *busy*, that is one reason to wait, not ten.
///
/// # Errors
///
/// [`Error::Database`]. The next job that says *busy* tries again.
pub async fn pause(db: impl PgExecutor<'_>, destination: &str, backoff: Backoff) -> Result<Duration, Error> {
    let wait = sqlx::query_scalar!(
        r#"
        -- pause::pause
        select ceil(extract(epoch from paused_until - now()) * 1000)::bigint as "wait_ms!"
          from tailcar_outbox.tailcar_pause($1, $2, $3) as paused_until
        "#,
        destination,
        interval(backoff.base),
        interval(backoff.cap),
    )
    .fetch_one(db)
    .fault_point("pause::pause")
    .await?;
    Ok(milliseconds(wait))
}
