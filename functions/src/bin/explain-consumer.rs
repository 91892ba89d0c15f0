//! Explain consumer: explains what may have caused a trigger, which is a sharp move in a price, and sends the notifications.
//!
//! Reads the queue of the destination `explain`. The message only names the job; the job's row decides what
//! to do.

use intraday::explain;
use intraday::input::location;
use intraday::job_types::EXPLAIN;
use tailcar::{Failed, Pipeline};

#[tokio::main(flavor = "current_thread")]
pub async fn main() -> Result<(), Failed> {
    Pipeline::serve_consumer(EXPLAIN.destination, async || Ok(explain::pipeline(&location::load().await?)))
        .await
}
