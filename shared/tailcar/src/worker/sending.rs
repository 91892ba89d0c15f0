//! Decides which integration events a worker sends, and runs the relay for them until the worker begins to stop.

use futures::future::LocalBoxFuture;

use super::options::Options;
use crate::Pipeline;
use crate::receive::is_fifo;

/// The future that sends the events. It completes once the worker is stopping and its last calls to SQS have returned.
pub(super) type Sending = LocalBoxFuture<'static, ()>;

/// Returns the pipeline's event queues for which this worker has a URL.
pub(super) fn queues(pipeline: &Pipeline, options: &Options) -> Vec<String> {
    options.sent.keys().filter(|name| pipeline.event_queues.contains(name)).cloned().collect()
}

/// Returns what is wrong with the URLs that the worker has for the pipeline's event queues.
pub(super) fn mistakes(pipeline: &Pipeline, options: &Options) -> Vec<String> {
    let remedy = if cfg!(feature = "lambda") {
        "set the queue's URL with .send_to(…), or with --send-to NAME=URL"
    } else {
        "sending them requires the `lambda` feature"
    };
    let mut mistakes = Vec::new();
    if pipeline.job_types().is_empty() && queues(pipeline, options).is_empty() {
        mistakes
            .push(format!("the pipeline only has events for {}: {remedy}", pipeline.event_queues.join(", ")));
    } else if !options.is_beside_stack() {
        for name in pipeline.event_queues.iter().filter(|name| !options.sent.contains_key(*name)) {
            tracing::info!(
                "the events for {name} wait for a stack or another worker; to send them here, {remedy}"
            );
        }
    }
    for (name, url) in &options.sent {
        if !pipeline.event_queues.contains(name) {
            // A rollback to code without this queue may keep the worker's arguments, and must not stop its jobs.
            let known = &pipeline.event_queues;
            tracing::warn!(
                "the pipeline has no event queue {name:?}, only {known:?}, so this worker sends nothing to it"
            );
        } else if options.is_beside_stack() {
            mistakes.push(format!("it runs alongside a stack, which already sends to {name}"));
        } else if is_fifo(name) != is_fifo(url) {
            mistakes
                .push(format!("{name} and its URL do not match: either both or neither must end with .fifo"));
        }
    }
    mistakes
}

#[cfg(feature = "lambda")]
pub(super) use self::sqs::start;

#[cfg(feature = "lambda")]
mod sqs {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use aws_config::SdkConfig;

    use super::{Options, Sending};
    use crate::api::workers;
    use crate::database::pool::Pools;
    use crate::lambda::sqs::sender::SqsSender;
    use crate::relay::sender::{BatchEntry, SendError, SendReply, Sender};
    use crate::relay::{Relay, Settings};
    use crate::worker::status::{Phase, Status};

    pub fn start(
        queues: &[String],
        options: &Options,
        aws: &SdkConfig,
        pools: &Pools,
        status: &Arc<Status>,
    ) -> Result<Sending, String> {
        if queues.is_empty() {
            return Ok(Box::pin(async {}));
        }
        let settings =
            Settings::new(queues.iter().map(|name| (name.clone(), options.sent[name].clone())).collect());
        let client = |url: &String| Ok((url.clone(), SqsSender::for_queue(aws, url, settings.send_timeout)?));
        let clients = Clients(settings.queues.values().map(client).collect::<Result<_, String>>()?);
        // With a connection for each queue and one for polling, a queue whose statement waits delays no other, and no job.
        let db = pools.another(u32::try_from(queues.len() + 1).unwrap_or(u32::MAX));
        let (relay, mut phase) = (Relay::new(db, clients, settings), status.subscribe());
        tracing::info!("the worker sends the events for {}", queues.join(", "));
        Ok(Box::pin(async move {
            let name = workers::name(&whoami::hostname().unwrap_or_default(), std::process::id().into());
            let queue_at = |url: &str| relay.sender().0[url].queue_at(url);
            relay
                .run_in_worker(&name, queue_at, async { drop(phase.wait_for(Phase::is_ending).await) })
                .await;
        }))
    }

    /// A client for each queue's URL, since a worker's queues may be in different regions.
    struct Clients(BTreeMap<String, SqsSender>);

    impl Sender for Clients {
        async fn send(&self, queue_url: &str, entries: &[BatchEntry]) -> Result<SendReply, SendError> {
            self.0[queue_url].send(queue_url, entries).await
        }

        async fn message_bytes_max(&self, queue_url: &str) -> Result<usize, SendError> {
            self.0[queue_url].message_bytes_max(queue_url).await
        }
    }
}
