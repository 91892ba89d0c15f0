//! Pauses a destination whose handler has reported that a service is busy. During the pause, no message is sent to the
//! destination and none of its jobs is claimed.
//!
//! A pause ends by itself, and each further one lasts longer. [`finish::complete`](super::finish::complete) resets that backoff
//! when a job succeeds.

use std::time::Duration;

use sqlx::PgExecutor;

use crate::Error;
use crate::fault::FaultPoint;
use crate::job::Backoff;
use crate::job::values::{interval, milliseconds};

/// The longest pause that a handler can ask for. It is enough to wait for a daily quota, and limits the harm of a wrong
/// `Retry-After` header.
const ASKED_MAX: Duration = Duration::from_hours(24);

/// Returns the backoff for pausing a destination whose handler has asked to wait for `after`. Each pause lasts at least that
/// long, but a request for more than a day is cut to a day.
pub(crate) fn backoff(after: Option<Duration>) -> Backoff {
    let base = after.unwrap_or_default().clamp(Backoff::DEFAULT.base, ASKED_MAX);
    Backoff { base, cap: base.max(Backoff::DEFAULT.cap) }
}

/// Pauses `destination`, and returns how long the pause lasts from now.
///
/// The first pause lasts `backoff.base`. Until a job succeeds, each further one is twice as long, up to `backoff.cap`. A call
/// during a pause does not double it, and only makes it last at least `backoff.base` from now. So ten jobs of one batch that all
/// report a busy service count as one report.
///
/// # Errors
///
/// [`Error::Database`]. The next job that reports a busy service tries again to pause the destination.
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
