//! Conversions between Rust and PostgreSQL values.

use std::time::Duration;

use sqlx::postgres::types::PgInterval;

/// The most characters of an error's text that a row stores. That is enough for a chain of causes.
#[cfg(feature = "_engine")]
const ERROR_TEXT_MAX: usize = 2_000;

/// A thousand years, in effect for ever. PostgreSQL can add it to any timestamp we use. A longer interval
/// could overflow and fail the statement, and with it a whole batch.
const INTERVAL_MAX: Duration = Duration::from_hours(1_000 * 366 * 24);

/// Converts `duration` to an interval, rounded down to microseconds and limited to [`INTERVAL_MAX`].
pub(crate) fn interval(duration: Duration) -> PgInterval {
    let microseconds = i64::try_from(duration.min(INTERVAL_MAX).as_micros()).unwrap_or(i64::MAX);
    PgInterval { months: 0, days: 0, microseconds }
}

/// Formats `duration` as the text of an interval. It is split into minutes and microseconds, because PostgreSQL 14 accepts only
/// 32-bit numbers in such a text.
pub(crate) fn interval_text(duration: Duration) -> String {
    let microseconds = interval(duration).microseconds;
    let (minutes, rest) = (microseconds / 60_000_000, microseconds % 60_000_000);
    format!("{minutes} minutes {rest} microseconds")
}

/// Converts a number of milliseconds from the database to a duration. A negative number becomes zero.
pub(crate) fn milliseconds(count: i64) -> Duration {
    Duration::from_millis(u64::try_from(count).unwrap_or(0))
}

pub(crate) fn unsigned(rows: i64) -> u64 {
    u64::try_from(rows).unwrap_or(0)
}

/// Prepares an error text for storing. It masks the secrets in URLs, shortens the text, and removes NUL, which `text` refuses.
/// Otherwise the statement that records a job's failure would itself fail, and the job would stay claimed.
#[cfg(feature = "_engine")]
pub(crate) fn error_text(text: &str) -> String {
    let text = crate::process::masking::mask_urls(text);
    text.chars().filter(|&character| character != '\0').take(ERROR_TEXT_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(feature = "_engine")]
    #[test]
    fn error_text_is_bounded_and_free_of_nul() {
        assert_eq!(error_text("a\0b"), "ab");
        assert_eq!(error_text(&"ü".repeat(ERROR_TEXT_MAX + 1)).chars().count(), ERROR_TEXT_MAX);
    }

    #[test]
    fn interval_longer_than_postgresql_can_add_is_the_longest() {
        assert_eq!(interval(Duration::MAX), interval(INTERVAL_MAX));
        assert_eq!(interval(Duration::from_nanos(1_999)).microseconds, 1);
    }

    #[test]
    fn wait_that_is_over_is_no_wait() {
        assert_eq!(milliseconds(-5), Duration::ZERO);
    }
}
