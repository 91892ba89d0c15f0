//! Collector: fetches price bars and news from their sources, and commits them with their jobs.
//!
//! Invoked by a schedule or by hand, and returns a report. It does not wait for queues or consumers, because jobs do the slow
//! work. With the argument `--try` it only shows what the sources return, and needs no database.

use intraday::collect::{CollectRequest, Collector, rates, trial};
use intraday::input::location;
use intraday::input::sources::Fetcher;
use lambda_runtime::LambdaEvent;
use serde_json::Value;
use tailcar::artifact::objects::Artifacts;
use tailcar::lambda::telemetry::{Chain, failed};
use tailcar::lambda::time_left::TimeLeft;
use tailcar::lambda::{aws, metrics};
use tailcar::serve::{self, Failed};

#[tokio::main(flavor = "current_thread")]
pub async fn main() -> Result<(), Failed> {
    if std::env::args().any(|argument| argument == "--try") {
        std::process::exit(i32::from(!trial::run().await));
    }
    let ((bucket, timeout), aws, postgres) =
        serve::start(|env| (env.text("ARTIFACT_BUCKET"), env.timeout())).await?;
    let config = location::load().await.map_err(failed)?;
    for source in config.sources_over_http() {
        tracing::warn!(
            source = source.name,
            "this source is read over http, so anyone on the network path can tamper with it; use https"
        );
    }
    for warning in config.warnings() {
        tracing::warn!("{warning}");
    }
    let s3 = aws::s3(&aws);
    let collector = Collector {
        config,
        db: postgres.pool().clone(),
        artifacts: Artifacts::new(s3.clone(), &bucket),
        fetcher: Fetcher::new(s3).map_err(failed)?,
    };
    let rates = rates::holds(&collector.config)?;
    let collect = async |event: LambdaEvent<Value>| {
        let request = CollectRequest::parse(event.payload).map_err(failed)?;
        let time = TimeLeft::of(&event.context, timeout);
        let trace = event.context.xray_trace_id.as_deref();
        if let Err(error) = rates.renew(&collector.db).await {
            tracing::warn!(error = %Chain(&error), "failed to update destination rates");
        }
        let report = collector.run(&request, time, trace).await.map_err(failed)?;
        metrics::heartbeat("collector");
        Ok(serde_json::to_value(report)?)
    };
    serve::events(&postgres, collect).await
}
