//! The API's responses as text for a terminal.

mod actions;
mod jobs;
mod layout;
mod logs;
mod status;

pub use actions::{left_alone, outcomes, preview, with_jobs};
pub use jobs::{causes, job, jobs};
pub use layout::{ID_SHOWN, cell, plain};
pub use logs::{actions, quarantine};
pub use status::{problem, status, workers};
