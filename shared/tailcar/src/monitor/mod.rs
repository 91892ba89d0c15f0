//! Gauges for the alarms, and throughput for the console's charts.

pub(crate) mod backlog;
pub mod failing;
pub mod gauges;
mod lines;
#[cfg(feature = "_pages")]
pub(crate) mod survey;
pub mod throughput;

pub use lines::Gauges;

#[cfg(feature = "lambda")]
pub use crate::lambda::monitor::{Error, run};
