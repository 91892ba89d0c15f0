//! Metrics: a function's counts, as lines in the embedded metric format on standard output.
//!
//! One [`Line`] is one JSON object on its own line. `CloudWatch` turns it into metrics, whatever the
//! function's log format is, without a call or an endpoint. Nothing is written before [`init`], so tests stay
//! silent. A metric that cannot be written is only logged.
//!
//! Each metric has exactly one set of dimensions, `Stack` first: an alarm on another set would see nothing.
//!
//! ```
//! # async fn example() -> Result<(), tailcar::Failed> {
//! use tailcar::lambda::metrics;
//!
//! metrics::init();
//! metrics::heartbeat("exporter");
//! # Ok(()) }
//! ```

mod distribution;
mod line;

use std::io::Write;
use std::sync::OnceLock;

pub use distribution::Distribution;
pub use line::Line;

use super::settings::environment;

/// Where CloudWatch lists the metrics.
pub const NAMESPACE: &str = "Tailcar";
/// The dimension of every metric.
pub const STACK: &str = "Stack";
/// Its value when `STACK_NAME` is not set.
const LOCAL: &str = "local";

static STACK_NAME: OnceLock<String> = OnceLock::new();

/// From now on lines are written. `STACK_NAME` names the stack.
pub fn init() {
    let name = environment("STACK_NAME").filter(|name| !name.is_empty());
    STACK_NAME.get_or_init(|| name.unwrap_or_else(|| LOCAL.to_owned()));
}

/// Reports that a scheduled function has finished without errors. An alarm watches for missing heartbeats.
pub fn heartbeat(function: &'static str) {
    Line::of(&[("Function", function)]).count("Heartbeat", 1).emit();
}

/// Writes a line in one piece, however many threads write.
fn write(line: &Line) {
    let Some(stack) = STACK_NAME.get() else { return };
    let text = format!("{}\n", line.render(stack));
    if let Err(error) = std::io::stdout().lock().write_all(text.as_bytes()) {
        tracing::warn!(%error, "a metric could not be written");
    }
}
