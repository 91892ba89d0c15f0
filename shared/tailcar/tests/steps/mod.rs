//! Results, steps and parts through the Rust library, in Lambda's consumer and in a worker.

mod crawling;
pub mod fixtures;
mod following;
mod kit;
mod once;
mod parents;
mod results;
mod writing;
