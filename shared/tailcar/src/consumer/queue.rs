//! The queue of a consumer, as far as it is needed to set when a message that was not deleted is delivered again.
//!
//! Changing the visibility timeout is an optimisation, and never needed for correctness. If it fails, the message comes back
//! after the queue's own timeout, and waits again if its job's row says so.

use std::error::Error;
use std::time::Duration;

use futures::future::BoxFuture;
use tracing::warn;

use crate::process::telemetry::Chain;

/// The most entries in one call (SQS `ChangeMessageVisibilityBatch`).
const CHANGES_MAX: usize = 10;
/// The longest visibility timeout that is set. SQS refuses more than 12 hours, counted from when the message was received. By
/// the time of the call, up to 20 minutes may have passed: 5 in Lambda's batching window, and 15 in the function.
const VISIBILITY_MAX: Duration = Duration::from_mins(12 * 60 - 20);
/// The shortest visibility timeout that is set. Zero would bring the message back at once, so that it would reach the queue's
/// `maxReceiveCount` within seconds.
const VISIBILITY_MIN: Duration = Duration::from_secs(1);

/// A message that should come back later.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct VisibilityChange {
    /// The handle of the message's delivery.
    pub receipt_handle: String,
    /// The new visibility timeout, counted from now.
    pub seconds: i32,
}

/// The calls that a consumer makes to its queue.
pub trait Queue: Send + Sync {
    /// Changes the visibility timeouts of up to 10 messages, and returns an error text for each change that was refused. A
    /// message that is no longer in flight does not count as refused: it is visible again already, or was deleted.
    ///
    /// # Errors
    ///
    /// The call failed as a whole. Some messages may have been changed all the same.
    fn change_visibility(
        &self,
        changes: &[VisibilityChange],
    ) -> impl Future<Output = Result<Vec<String>, Box<dyn Error + Send + Sync>>> + Send;
}

/// A [`Queue`] of any type. That trait cannot be a trait object, since it returns `impl Future`.
pub(super) trait AnyQueue: Sync {
    /// Calls [`change_visibility`] with this queue.
    fn change_all<'a>(&'a self, changes: &'a [VisibilityChange]) -> BoxFuture<'a, usize>;
}

impl<Q: Queue> AnyQueue for Q {
    fn change_all<'a>(&'a self, changes: &'a [VisibilityChange]) -> BoxFuture<'a, usize> {
        Box::pin(change_visibility(self, changes))
    }
}

/// Changes the messages' visibility timeouts, ten in each call. Returns the number of refused changes plus failed calls.
pub(crate) async fn change_visibility(queue: &impl Queue, changes: &[VisibilityChange]) -> usize {
    let mut failures = 0;
    for some in changes.chunks(CHANGES_MAX) {
        let refused = queue.change_visibility(some).await;
        let refused = refused.unwrap_or_else(|error| vec![Chain(&*error).to_string()]);
        for error in &refused {
            warn!(error, "failed to change a message's visibility timeout");
        }
        failures += refused.len();
    }
    failures
}

/// `wait` as a visibility timeout that SQS allows: in whole seconds, rounded up so that the message does not
/// come back early.
pub fn seconds(wait: Duration) -> i32 {
    let wait = wait.clamp(VISIBILITY_MIN, VISIBILITY_MAX);
    let whole = wait.as_secs() + u64::from(wait.subsec_nanos() > 0);
    i32::try_from(whole).unwrap_or(i32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wait_is_rounded_up_to_whole_seconds() {
        assert_eq!(seconds(Duration::from_millis(2_001)), 3);
        assert_eq!(seconds(Duration::from_secs(2)), 2);
    }

    #[test]
    fn wait_stays_within_what_sqs_allows() {
        assert_eq!(seconds(Duration::ZERO), 1);
        assert_eq!(seconds(Duration::MAX), 42_000);
    }
}
