//! Runs the relay, which sends the outbox's events to SQS, as a Lambda function.
//!
//! A schedule invokes it. With the stack parameter `Profile=on-demand`, so do *wake-ups*: SQS messages that a process sends when
//! it has written work for the relay.

use std::collections::BTreeSet;

use lambda_runtime::{LambdaEvent, service_fn};
use serde_json::Value;

use super::functions::start_with;
use super::sqs::sender::SqsSender;
use crate::job::job_type::{JobType, destinations};
use crate::job::wake;
use crate::process::settings::Reader;
use crate::process::telemetry::failed;
use crate::process::time_left::TimeLeft;
use crate::process::{Failed, metrics};
use crate::relay::{self, OnDemand, Relay, Settings};

pub(crate) async fn serve(
    job_types: &[JobType],
    for_workers: &BTreeSet<String>,
    adjust: impl FnOnce(Settings) -> Settings,
) -> Result<(), Failed> {
    let read = |env: &mut Reader| {
        let timeout = env.timeout();
        let settings = adjust(Settings::read(env, &destinations(job_types), timeout));
        // `linger` is how long an invocation keeps polling for events, and the on-demand mode only serves to end that polling
        // when no work is expected. With a `linger` of zero the relay exits as soon as nothing is due, so it does not need that
        // mode.
        let queue_url = env.optional(wake::VARIABLE).filter(|_| !settings.linger.is_zero());
        (timeout, settings, queue_url.map(|url| OnDemand::new(url, for_workers.iter().cloned().collect())))
    };
    // The relay needs a connection for each queue that it sends to, and one more to poll the outbox.
    let connections =
        |(_, settings, _): &(_, Settings, _)| u32::try_from(settings.queues.len() + 1).unwrap_or(u32::MAX);
    let ((timeout, settings, on_demand), aws, postgres) = start_with(connections, read).await?;
    let sqs = SqsSender::new(&aws, settings.send_timeout);
    let sqs = if on_demand.is_some() { sqs.without_invocations_trace() } else { sqs };
    let relay = Relay::new(postgres.pool().clone(), sqs, settings);
    let run = async |event: LambdaEvent<Value>| -> Result<Value, Failed> {
        let time_left = TimeLeft::of(&event.context, timeout);
        // If the database is unavailable here, the relay's own code never runs. So the failure has to be added to the relay's
        // error metric here.
        postgres.wait_until_ready(time_left).await.inspect_err(|_| relay::count_failure()).map_err(failed)?;
        let wake_ups = message_ids(&event.payload);
        let is_scheduled = on_demand.is_none() || wake_ups.is_empty();
        let report = match &on_demand {
            Some(on_demand) => relay.run_on_demand(on_demand, wake_ups, time_left.remaining()).await,
            None => relay.run(time_left.remaining()).await,
        };
        relay::count(&report);
        let report = serde_json::to_value(report.map_err(failed)?)?;
        // Only a scheduled run publishes the heartbeat metric, whose absence fires an alarm. The schedule is the fallback for a
        // lost wake-up (the message that starts the relay on demand), so the alarm has to fire if the schedule stops, even while
        // wake-ups still invoke the relay.
        if is_scheduled {
            metrics::heartbeat("relay");
        }
        Ok(report)
    };
    lambda_runtime::run(service_fn(|event| Box::pin(run(event)))).await
}

/// Returns the ids of the SQS messages in `event`. Any message counts as a request to start the relay (a wake-up), so their
/// bodies are not read.
fn message_ids(event: &Value) -> Vec<String> {
    let records = event["Records"].as_array().into_iter().flatten();
    records.filter_map(|record| record["messageId"].as_str()).map(str::to_owned).collect()
}
