//! Dead-letter: handles messages that SQS gave up on.
//!
//! Deletes a message if its job is finished or gets a new message. A message that matches no job stays in its queue, and is
//! copied to the database for a person to examine.

use intraday::job_types;
use tailcar::serve::{self, Failed};

#[tokio::main(flavor = "current_thread")]
pub async fn main() -> Result<(), Failed> {
    serve::dead_letter(&job_types::ALL).await
}
