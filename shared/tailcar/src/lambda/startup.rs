//! A consumer's start: makes a failure heard.
//!
//! A consumer that cannot start fails no attempt, so its jobs would only grow old.

use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::time::Duration;

use futures::FutureExt;
use tokio::time::timeout;

use super::postgres::Postgres;
use crate::consumer::start_failure;
use crate::lambda::aws;
use crate::process::metrics::Line;
use crate::process::settings::{self, Reader};
use crate::process::telemetry::{Chain, panic_message};
use crate::process::{Failed, function};

/// Lambda gives a start ten seconds at first.
const REPORT_TIME: Duration = Duration::from_secs(5);

/// Runs a step of the start. Reports an error, a panic, or that Lambda is about to end it after `function_timeout`.
pub(super) async fn watch<T>(
    step: impl Future<Output = Result<T, Failed>>,
    function_timeout: Duration,
) -> Result<T, Failed> {
    let mut step = pin!(AssertUnwindSafe(step).catch_unwind());
    let patience = function_timeout.saturating_sub(REPORT_TIME).max(REPORT_TIME);
    let ended = if let Ok(ended) = timeout(patience, &mut step).await {
        ended
    } else {
        report(&format!("its handlers were not ready after {} s", patience.as_secs())).await;
        step.await
    };
    let ended = ended.unwrap_or_else(|panic| Err(format!("it panicked: {}", panic_message(&panic)).into()));
    if let Err(error) = &ended {
        count_failure();
        report(&Chain(&**error).to_string()).await;
    }
    ended
}

/// Fires the alarm at once, also if the database cannot be told.
pub(super) fn count_failure() {
    Line::stack().count("FailingDestinations", 1).emit();
}

/// Needs only the database's settings, since any other may be what is wrong.
async fn report(error: &str) {
    let function = function::name().unwrap_or_default();
    let Some(destination) = function.strip_suffix("-consumer") else { return };
    let record = async {
        let postgres = Postgres::new(&settings::read(Reader::database)?, &aws::load().await)?;
        postgres.connectable().await?;
        Ok::<(), Failed>(start_failure::record(postgres.pool(), destination, error).await?)
    };
    if let Err(error) = timeout(REPORT_TIME, Box::pin(record)).await.unwrap_or_else(|late| Err(late.into())) {
        tracing::warn!(error = %Chain(&*error), "the failed start was not recorded");
    }
}
