//! The time that a Lambda invocation has left.
//!
//! This time is used only to decide when to stop taking work, and for how long to reserve work in the database (a lease). The
//! database's clock decides whether a lease has ended.
//!
//! ```
//! use std::time::Duration;
//! use tailcar::lambda::time_left::TimeLeft;
//!
//! let time = TimeLeft::lasting(Duration::from_secs(45));
//! assert!(!time.allows(Duration::from_mins(1)));
//! ```

use std::time::{Duration, Instant};

/// The deadline of a Lambda invocation, from which the time left is computed.
#[derive(Clone, Copy, Debug)]
pub struct TimeLeft {
    end: Instant,
}

impl TimeLeft {
    /// Returns the time until the invocation's deadline, but at most the function's own `timeout`.
    ///
    /// Emulators may send no deadline, or one that has passed, and `timeout` is used then. A deadline beyond `timeout` is cut to
    /// it, since the time left decides for how long jobs are claimed, and the other settings assume that no invocation outlasts
    /// `timeout`.
    #[cfg(feature = "lambda")]
    pub fn of(context: &lambda_runtime::Context, timeout: Duration) -> Self {
        let left = context.deadline().duration_since(std::time::SystemTime::now()).unwrap_or_default();
        Self::lasting(if left.is_zero() { timeout } else { left.min(timeout) })
    }

    /// An invocation that ends after `duration`.
    pub fn lasting(duration: Duration) -> Self {
        Self { end: Instant::now() + duration }
    }

    /// Returns the time that is left, which is zero after the invocation's end.
    pub fn remaining(&self) -> Duration {
        self.end.saturating_duration_since(Instant::now())
    }

    /// Whether at least `needed` is left.
    pub fn allows(&self, needed: Duration) -> bool {
        self.remaining() >= needed
    }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use lambda_runtime::Context;

    use super::*;

    const TIMEOUT: Duration = Duration::from_mins(1);

    fn context(deadline: SystemTime) -> Context {
        let since_epoch = deadline.duration_since(SystemTime::UNIX_EPOCH).unwrap();
        let mut context = Context::default();
        context.deadline = u64::try_from(since_epoch.as_millis()).unwrap();
        context
    }

    fn about(left: TimeLeft, expected: Duration) -> bool {
        left.remaining() <= expected && left.remaining() > expected.saturating_sub(Duration::from_secs(5))
    }

    #[test]
    fn deadline_ahead_is_when_it_ends() {
        let context = context(SystemTime::now() + Duration::from_secs(30));
        assert!(about(TimeLeft::of(&context, TIMEOUT), Duration::from_secs(30)));
    }

    #[test]
    fn deadline_that_is_missing_past_or_too_far_counts_as_the_timeout() {
        let now = SystemTime::now();
        for deadline in [SystemTime::UNIX_EPOCH, now - TIMEOUT, now + Duration::from_hours(24)] {
            assert!(about(TimeLeft::of(&context(deadline), TIMEOUT), TIMEOUT), "{deadline:?}");
        }
    }

    #[test]
    fn nothing_is_left_after_the_end() {
        let over = TimeLeft::lasting(Duration::ZERO);
        assert_eq!(over.remaining(), Duration::ZERO);
        assert!(!over.allows(Duration::from_millis(1)));
    }
}
