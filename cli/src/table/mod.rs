//! Formats the API's responses as text for a terminal.
//!
//! `layout` builds cells and tables. The other modules each format one kind of response: `status` the
//! pipeline and its workers, `jobs` jobs and their causes of death, `actions` previews and results, and
//! `logs` the audit log and the quarantine.

mod actions;
mod events;
mod jobs;
mod layout;
mod logs;
mod schedules;
mod status;

pub use actions::{details, left_alone, outcomes, preview};
pub use events::{event, events};
pub use jobs::{causes, job, jobs, progress};
pub use layout::{ID_SHOWN, cell, plain};
pub use logs::{actions, quarantine};
pub use schedules::schedules;
pub use status::{problem, status, workers};
