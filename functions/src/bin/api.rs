//! Api: serves the console, the market's pages and their JSON. Its database user may not write.
//!
//! Invoked by signed requests to its URL.

use intraday::input::location;
use intraday::pages;
use tailcar::api;
use tailcar::lambda::telemetry::failed;
use tailcar::serve::Failed;

#[tokio::main(flavor = "current_thread")]
pub async fn main() -> Result<(), Failed> {
    let config = location::load().await.map_err(failed)?;
    api::link_home("Market");
    api::serve(api::routes().merge(pages::routes(config))).await
}
