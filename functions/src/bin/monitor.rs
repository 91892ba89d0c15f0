//! Monitor: publishes the state of the whole pipeline as metrics once a minute.
//!
//! Invoked on a schedule; ignores its input. Only reads. The metrics go to its log.

use intraday::collect::lag;
use intraday::input::location;
use intraday::job_types;
use tailcar::lambda::telemetry;
use tailcar::serve::{self, Failed};

#[tokio::main(flavor = "current_thread")]
pub async fn main() -> Result<(), Failed> {
    telemetry::init();
    let config = location::load().await.map_err(telemetry::failed)?;
    serve::monitor_with(&job_types::ALL, async |db| lag::lines(db, &config.datasets).await).await
}
