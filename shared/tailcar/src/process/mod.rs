//! What every process needs, in Lambda or not: its settings, the time it has left, logs and metrics.

pub(crate) mod function;
pub(crate) mod masking;
pub mod metrics;
pub mod settings;
pub mod telemetry;
pub mod time_left;

/// A boxed error of any type.
///
/// If the `main` of a Lambda function returns it, the process ends, and with it the execution environment. If the code that
/// handles one Lambda event returns it, only that invocation fails.
///
/// A handler may return it too, and its job is then retried. To have the job wait or be given up instead, return a
/// [`Failure`](crate::Failure).
pub type Failed = Box<dyn std::error::Error + Send + Sync>;
