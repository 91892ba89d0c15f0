//! Relay: sends the outbox's events to their queues, each destination independently.
//!
//! Invoked every minute, and runs for a little longer than a minute, so that a new event need not wait for the next invocation.
//! Of its input it reads only the ids of wake-up messages. Returns what it did for each destination.

use intraday::job_types;
use tailcar::serve::{self, Failed};

#[tokio::main(flavor = "current_thread")]
pub async fn main() -> Result<(), Failed> {
    serve::relay(&job_types::ALL).await
}
