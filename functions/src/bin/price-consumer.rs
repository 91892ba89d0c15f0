//! Price consumer: finds the triggers, which are sharp moves in a price, that a finished minute of bars adds or changes.
//!
//! Reads the queue of the destination `price`. The message only names the job; the job's row decides what
//! to do.

use intraday::input::location;
use intraday::price::PriceHandler;
use tailcar::serve::{self, Failed};

#[tokio::main(flavor = "current_thread")]
pub async fn main() -> Result<(), Failed> {
    serve::consumer(async |_| Ok(PriceHandler(location::load().await?))).await
}
