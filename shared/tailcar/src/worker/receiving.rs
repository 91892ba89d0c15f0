//! Decides which queues of other services a worker receives, and runs their pollers until the worker begins to stop.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use futures::future::{BoxFuture, join_all};

use super::options::Options;
use super::status::{Phase, Status};
use crate::Pipeline;
use crate::receive::{Subscription, is_fifo};

/// A poll of an empty queue takes 20 s, so a poller that has completed none for this long is failing or stuck.
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(30);

/// When this worker last polled each of the pipeline's received queues, and stored all that it got.
#[derive(Default)]
pub(super) struct Progress(Mutex<BTreeMap<String, Option<Instant>>>);

impl Progress {
    #[cfg(feature = "lambda")]
    fn add(&self, queue: &str) {
        self.queues().insert(queue.to_owned(), None);
    }

    #[cfg(feature = "lambda")]
    fn record_success(&self, queue: &str) {
        self.queues().insert(queue.to_owned(), Some(Instant::now()));
    }

    /// Returns for each queue whether this worker has received it just now.
    pub fn by_queue(&self) -> BTreeMap<String, bool> {
        let is_recent = |at: &Option<Instant>| at.is_some_and(|at| at.elapsed() < POLL_INTERVAL_MAX);
        self.queues().iter().map(|(queue, at)| (queue.clone(), is_recent(at))).collect()
    }

    fn queues(&self) -> MutexGuard<'_, BTreeMap<String, Option<Instant>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Default)]
pub(super) struct Pollers(Vec<BoxFuture<'static, !>>);

impl Pollers {
    #[cfg(feature = "lambda")]
    pub fn new(
        pipeline: &Pipeline,
        job_types: &[crate::JobType],
        options: &Options,
        destinations: &[&str],
        aws: &aws_config::SdkConfig,
        db: &crate::database::bounded_pool::BoundedPool,
        status: &std::sync::Arc<Status>,
    ) -> Result<Self, String> {
        use crate::lambda::sqs::receiver::Receiver;
        use crate::receive::poller::Poller;

        // A queue that this worker does not receive is reported too, so that an alert notices if no worker does.
        for subscription in pipeline.subscriptions.iter().filter(|_| !options.is_beside_stack()) {
            status.receiving.add(&subscription.queue);
        }
        let mut pollers = Self::default();
        for subscription in subscriptions(pipeline, options, destinations).cloned() {
            let queue = Receiver::new(aws, &options.received[&subscription.queue])?;
            let destinations = job_types.iter().map(|each| each.destination.to_owned()).collect();
            // Its first poll may take 20 s too.
            status.receiving.record_success(&subscription.queue);
            let (name, status) = (subscription.queue.clone(), std::sync::Arc::clone(status));
            let poller =
                Poller { subscription, queue, db: db.clone(), hidden_for: options.lease, destinations };
            pollers.0.push(Box::pin(poller.run(move || status.receiving.record_success(&name))));
        }
        Ok(pollers)
    }

    pub async fn run(self, status: &Status) -> ! {
        let mut phase = status.subscribe();
        // Once the worker has started, its limits are stored, so no received job can run out of order.
        drop(phase.wait_for(|phase| !matches!(phase, Phase::Starting(_))).await);
        tokio::select! {
            biased;
            _ = phase.wait_for(Phase::is_ending) => {}
            _ = join_all(self.0) => {}
        }
        pending().await
    }
}

/// Returns what is wrong with the URLs that the worker has for the pipeline's received queues.
pub(super) fn mistakes(pipeline: &Pipeline, options: &Options) -> Vec<String> {
    let remedy = if cfg!(feature = "lambda") {
        "set its URL with .receive_from(…), or with --receive-from NAME=URL"
    } else {
        "this requires the `lambda` Cargo feature"
    };
    let mut mistakes: Vec<_> = subscriptions(pipeline, options, &options.destinations(pipeline))
        .filter(|each| !options.received.contains_key(&each.queue))
        .map(|each| format!("the pipeline receives from {}: {remedy}", each.queue))
        .collect();
    for (name, url) in &options.received {
        if pipeline.subscriptions.iter().all(|each| each.queue != *name) {
            // A rollback to code without this queue may keep the worker's arguments, and must not stop its other jobs.
            tracing::warn!(
                "the pipeline does not receive from a queue named {name:?}, so its messages stay in SQS"
            );
        } else if options.is_beside_stack() {
            mistakes.push(format!("it runs alongside a stack, which already receives from {name}"));
        } else if is_fifo(name) != is_fifo(url) {
            mistakes
                .push(format!("{name} and its URL do not match: either both or neither must end with .fifo"));
        } else if options.received.values().filter(|other| *other == url).count() > 1 {
            mistakes.push(format!("{name} has the same URL as another queue"));
        }
    }
    mistakes
}

/// A worker receives the queues whose jobs it runs, unless it works beside a stack.
fn subscriptions<'a>(
    pipeline: &'a Pipeline,
    options: &Options,
    destinations: &[&str],
) -> impl Iterator<Item = &'a Subscription> {
    pipeline
        .subscriptions
        .iter()
        .filter(|each| !options.is_beside_stack() && destinations.contains(&each.job_type.destination))
}
