//! Finds out from the environment whether this process is a Lambda function, and which function of its stack it is.

use super::settings::environment;

/// Returns the name that the stack's template gives this function, if there is one.
pub(crate) fn name() -> Option<String> {
    environment("TAILCAR_FUNCTION")
}

/// Whether this process is a Lambda function, in AWS or in an emulator. A process that `cargo lambda watch` has started counts
/// only if it has a function's name.
pub(crate) fn is_lambda() -> bool {
    name().is_some() || (environment("AWS_LAMBDA_RUNTIME_API").is_some() && !is_watched())
}

/// Whether `cargo lambda watch` has started this process. Only that tool puts a path into the address of the runtime API.
pub(crate) fn is_watched() -> bool {
    environment("AWS_LAMBDA_RUNTIME_API").is_some_and(|address| address.contains("/.rt"))
}
