//! The wait before the next attempt: a delay that doubles up to a cap, with jitter.

use std::time::Duration;

/// An exponential backoff: a delay that doubles after each failure, up to a cap.
///
/// ```
/// use std::time::Duration;
/// use tailcar::Backoff;
///
/// let patient = Backoff { base: Duration::from_secs(30), cap: Duration::from_mins(10) };
/// assert_eq!(patient.delay(3, 1.0), Duration::from_secs(120));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    /// The delay after the first failure.
    pub base: Duration,
    /// The longest delay.
    pub cap: Duration,
}

impl Default for Backoff {
    fn default() -> Self {
        Self::DEFAULT
    }
}

impl Backoff {
    /// The default backoff, which starts at 2 s and doubles up to 300 s.
    pub const DEFAULT: Self = Self { base: Duration::from_secs(2), cap: Duration::from_mins(5) };

    /// Returns the delay after `failures` failures in a row, shortened by `jitter`. Zero failures count as one.
    ///
    /// `jitter` from 0.0 to 1.0 gives half to all of the full delay, so that callers that failed together do
    /// not retry together. The result is never above [`Backoff::cap`].
    pub fn delay(&self, failures: u32, jitter: f64) -> Duration {
        let doublings = failures.saturating_sub(1).min(31);
        let full = self.base.saturating_mul(1 << doublings).min(self.cap);
        full.mul_f64(0.5 + 0.5 * jitter.clamp(0.0, 1.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_doubles_from_the_base_up_to_the_cap() {
        let seconds = |failures| Backoff::default().delay(failures, 1.0).as_secs();
        assert_eq!([1, 2, 3, 4, 5, 6, 7, 8, 9].map(seconds), [2, 4, 8, 16, 32, 64, 128, 256, 300]);
        assert_eq!(seconds(u32::MAX), 300);
    }

    #[test]
    fn jitter_spreads_between_half_and_all_of_the_delay() {
        let backoff = Backoff::default();
        assert_eq!(backoff.delay(3, 0.0), Duration::from_secs(4));
        assert_eq!(backoff.delay(3, 0.5), Duration::from_secs(6));
        assert_eq!(backoff.delay(3, 7.0), Duration::from_secs(8));
    }

    #[test]
    fn no_failure_yet_counts_as_the_first() {
        assert_eq!(Backoff::default().delay(0, 1.0), Backoff::default().delay(1, 1.0));
    }
}
