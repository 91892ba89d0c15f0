//! The SQL of parts and steps, with one move at a time. `steps/` runs them in real hosts.

mod cancelling;
pub mod fixtures;
mod limits;
mod moving;
mod racing;
mod rejecting;
mod releasing;
mod repeating;
mod reporting;
