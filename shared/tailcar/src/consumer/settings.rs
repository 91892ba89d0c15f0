//! Settings of a consumer.
//!
//! The times must satisfy: function timeout < lease < visibility timeout <= reconciler delay. A job's lease has then ended
//! before SQS delivers its message again, and before the reconciler takes that message for lost.

use std::time::Duration;

use super::Limits;
use crate::process::settings::Reader;

/// What a consumer reads from its environment.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConsumerSettings {
    /// `ARTIFACT_BUCKET`, for jobs that have artifacts.
    pub artifact_bucket: Option<String>,
    /// `QUEUE_URL`: the queue of its messages.
    pub queue_url: String,
    /// `FUNCTION_TIMEOUT_SECONDS`.
    pub function_timeout: Duration,
    /// The limits within which the consumer runs the jobs of a batch.
    pub limits: Limits,
}

impl ConsumerSettings {
    /// Reads the settings, and checks that a lease ends before its message is visible again.
    pub fn read(env: &mut Reader) -> Self {
        let function_timeout = env.timeout();
        let lease_margin = env.positive_seconds("LEASE_MARGIN_SECONDS");
        let (visibility, _) = env.queue_times();
        env.require(
            function_timeout.saturating_add(lease_margin) < visibility,
            "FUNCTION_TIMEOUT_SECONDS + LEASE_MARGIN_SECONDS must be less than VISIBILITY_TIMEOUT_SECONDS",
        );
        Self {
            artifact_bucket: env.optional("ARTIFACT_BUCKET"),
            queue_url: env.text("QUEUE_URL"),
            function_timeout,
            limits: Limits::within(function_timeout, lease_margin),
        }
    }
}

/// Returns the visibility timeout of the consumer's queue. It is zero if the function's environment does not say, which can only
/// happen with an [`Engine`](super::Engine) that its user has built.
#[cfg(feature = "lambda")]
pub(super) fn visibility_timeout() -> Duration {
    let seconds = crate::process::settings::environment("VISIBILITY_TIMEOUT_SECONDS");
    seconds.and_then(|text| Duration::try_from_secs_f64(text.trim().parse().ok()?).ok()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process::settings::SettingsError;

    const VARIABLES: [(&str, &str); 7] = [
        ("DATABASE_URL", "postgres://secret@host/db"),
        ("DATABASE_CONNECTIONS_MAX", "2"),
        ("QUEUE_URL", "https://sqs/queue"),
        ("FUNCTION_TIMEOUT_SECONDS", "30"),
        ("LEASE_MARGIN_SECONDS", "10"),
        ("VISIBILITY_TIMEOUT_SECONDS", "180"),
        ("RECONCILER_DELAY_SECONDS", "300"),
    ];

    /// Reads the settings with some variables changed. An empty one counts as not set.
    fn with<T>(changes: &[(&str, &str)], read: impl FnOnce(&mut Reader) -> T) -> Result<T, SettingsError> {
        let variables = VARIABLES.iter().chain(changes);
        let owned = variables.map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        Reader::run(owned.collect(), read)
    }

    #[test]
    fn settings_that_fit_are_read() {
        let settings = with(&[], ConsumerSettings::read).unwrap();
        assert_eq!(settings.limits, Limits::default());
    }

    #[test]
    fn every_error_is_named_at_once() {
        let changes = [
            ("DATABASE_URL", ""),
            ("QUEUE_URL", ""),
            ("DATABASE_CONNECTIONS_MAX", "0"),
            ("LEASE_MARGIN_SECONDS", "ten"),
        ];
        let read = with(&changes, |env| (env.database(), ConsumerSettings::read(env)));
        assert_eq!(
            read.unwrap_err().0,
            [
                "none of DATABASE_URL, DATABASE_SECRET_ARN, DATABASE_IAM_USER is set",
                "DATABASE_CONNECTIONS_MAX is not a positive integer",
                "LEASE_MARGIN_SECONDS is not a positive number of seconds",
                "QUEUE_URL is not set",
            ]
        );
    }

    #[test]
    fn lease_that_outlives_the_visibility_timeout_is_refused() {
        assert!(with(&[("VISIBILITY_TIMEOUT_SECONDS", "41")], ConsumerSettings::read).is_ok());
        let refused = with(&[("VISIBILITY_TIMEOUT_SECONDS", "40")], ConsumerSettings::read);
        assert_eq!(refused.unwrap_err().0.len(), 1);
    }

    #[test]
    fn password_is_shown_neither_by_debug_nor_by_an_error() {
        let whole = |env: &mut Reader| (env.database(), ConsumerSettings::read(env));
        let shown = format!("{:?}", with(&[], whole).unwrap());
        let error = with(&[("QUEUE_URL", "")], whole).unwrap_err().to_string();
        assert!(!shown.contains("secret"), "{shown}");
        assert!(!error.contains("secret"), "{error}");
    }
}
