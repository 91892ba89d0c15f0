//! Dead-letter: handles messages that SQS gave up on.
//!
//! Deletes messages whose job is finished or gets a new message. Leaves those that need a person, and records
//! them in the database.

use intraday::job_types;
use tailcar::serve::{self, Failed};

#[tokio::main(flavor = "current_thread")]
pub async fn main() -> Result<(), Failed> {
    serve::dead_letter(&job_types::ALL).await
}
