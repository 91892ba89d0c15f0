//! Sets up logging, and formats errors for it. Log lines are JSON if the Lambda function's log format is JSON, and text
//! otherwise.
//!
//! Each line is inside the span of its invocation, which `lambda_runtime` opens with the request id and the trace. Log the ids of
//! jobs and messages, but never a payload or a secret.
//!
//! ```
//! # async fn example(error: std::io::Error) -> Result<(), tailcar::Failed> {
//! use tailcar::lambda::telemetry::{self, Chain};
//!
//! telemetry::init();
//! tracing::warn!(error = %Chain(&error), "the export failed");
//! # Ok(()) }
//! ```

use std::any::Any;
use std::error::Error;
use std::fmt;

use sqlx::error::DatabaseError;
#[cfg(feature = "lambda")]
use tracing_subscriber::filter::{LevelFilter, Targets};

use super::masking::mask_urls;

/// Starts logging and metrics. Call it first in every `main`.
///
/// Calling it again does nothing. If the program has installed a `tracing` subscriber before, that subscriber is kept.
#[cfg(feature = "lambda")]
pub fn init() {
    // Lambda records the time of each line itself.
    start_logging(Times::Omitted);
    crate::process::metrics::init();
}

#[cfg(feature = "lambda")]
#[derive(Clone, Copy)]
pub(crate) enum Times {
    #[cfg_attr(not(feature = "pipeline"), expect(dead_code, reason = "only a local run shows them"))]
    Shown,
    Omitted,
}

/// Installs the `tracing` subscriber. In Lambda it uses the function's log format and level; elsewhere `RUST_LOG` sets the level.
#[cfg(feature = "lambda")]
pub(crate) fn start_logging(times: Times) {
    use tracing_subscriber::prelude::*;

    use super::settings::environment;

    let lines = tracing_subscriber::fmt::layer().with_ansi(false).with_target(false);
    let lines = match (environment("AWS_LAMBDA_LOG_FORMAT").as_deref(), times) {
        (Some("JSON"), Times::Shown) => lines.json().boxed(),
        (Some("JSON"), Times::Omitted) => lines.without_time().json().boxed(),
        (_, Times::Shown) => lines.boxed(),
        (_, Times::Omitted) => lines.without_time().boxed(),
    };
    let (rust_log, of_lambda) = (environment("RUST_LOG"), environment("AWS_LAMBDA_LOG_LEVEL"));
    let filter = filter(&rust_log.unwrap_or_default(), of_lambda.as_deref());
    // This fails only if the program has a subscriber of its own, which then gets our lines.
    let _ = tracing_subscriber::registry().with(lines).with(filter).try_init();
}

/// Parses directives such as `warn,shop=debug`. Modules that they do not name log at Lambda's level, or else at the bare level
/// among the directives, or else at `info`: `shop=debug` must not hide Tailcar's warnings.
#[cfg(feature = "lambda")]
fn filter(rust_log: &str, of_lambda: Option<&str>) -> Targets {
    // `Targets` would take an empty directive for the level `error`, and a space for a part of the module's name.
    let directives: Vec<_> = rust_log.split(',').map(str::trim).filter(|each| !each.is_empty()).collect();
    let targets = match &directives[..] {
        [] => Targets::new(),
        directives => directives.join(",").parse().unwrap_or_default(),
    };
    let level = of_lambda.map_or(targets.default_level(), |level| level.parse().ok());
    targets.with_default(level.unwrap_or(LevelFilter::INFO))
}

/// Logs why an invocation fails and returns the same text, with all causes, as its error.
///
/// Use it with `map_err` only where an error leaves a Lambda function's handler, so that each error is logged once.
pub fn failed(error: impl Error + 'static) -> super::Failed {
    let chain = Chain(&error).to_string();
    tracing::error!(error = chain, "the invocation failed");
    chain.into()
}

/// The text of a panic that was caught, with its URLs masked.
pub(crate) fn panic_message(panic: &Box<dyn Any + Send>) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    mask_urls(text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or_default())
}

/// Displays an error and each of its sources, joined by `: `. Passwords and query values in URLs are masked.
///
/// An error's own text leaves out its source, and a JSON log line prints only that text. So use this for
/// every error that is logged or stored.
pub struct Chain<'a>(pub &'a (dyn Error + 'static));

impl fmt::Display for Chain<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let causes = || std::iter::successors(self.0.source(), |cause| (*cause).source());
        let mut text = self.0.to_string();
        for cause in causes() {
            // Some libraries, sqlx among them, repeat the source in an error's own text.
            let cause = format!(": {cause}");
            if !text.ends_with(&cause) && text != cause[2..] {
                text.push_str(&cause);
            }
        }
        // sqlx adds "at line N" to the message of a database. That is a line of PostgreSQL's C source, but users would take it
        // for a line of their own code.
        if let Some(error) = causes().find_map(|cause| cause.downcast_ref::<Box<dyn DatabaseError>>()) {
            text = text.replace(&error.to_string(), error.message());
        }
        f.write_str(&mask_urls(&text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, thiserror::Error)]
    #[error("failed to claim the batch")]
    struct Outer(#[source] std::fmt::Error);

    #[cfg(feature = "lambda")]
    #[test]
    fn rust_log_sets_the_level_of_the_modules_that_it_names_and_hides_no_other() {
        use tracing::Level;

        for (rust_log, of_lambda, shop, tailcar) in [
            ("", None, Level::INFO, Level::INFO),
            ("warn", None, Level::WARN, Level::WARN),
            ("shop=debug", None, Level::DEBUG, Level::INFO),
            ("warn, shop=debug,", None, Level::DEBUG, Level::WARN),
            ("shop=loud", None, Level::INFO, Level::INFO),
            ("trace", Some("WARN"), Level::WARN, Level::WARN),
            ("shop=warn", Some("DEBUG"), Level::WARN, Level::DEBUG),
        ] {
            let filter = filter(rust_log, of_lambda);

            let levels = [Level::TRACE, Level::DEBUG, Level::INFO, Level::WARN, Level::ERROR];
            let lowest = |module| levels.into_iter().find(|level| filter.would_enable(module, level));
            assert_eq!(
                ["shop::jobs", "tailcar::relay"].map(lowest),
                [Some(shop), Some(tailcar)],
                "{rust_log}"
            );
        }
    }

    #[test]
    fn chain_names_every_cause() {
        let error = Outer(std::fmt::Error);
        let cause = std::fmt::Error.to_string();
        assert_eq!(Chain(&error).to_string(), format!("failed to claim the batch: {cause}"));
    }
}
