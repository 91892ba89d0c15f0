//! The relay and the consumers of a local run, which work in batches and within a time limit, as those of a stack do.

use std::cell::Cell;
use std::convert::Infallible;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use futures::future::{join, join_all};
use sqlx::PgPool;
use tokio::time::sleep;

use super::consumer::Consumer;
use super::queue::{MemoryQueue, MemorySender};
use crate::database::bounded_pool::BoundedPool;
use crate::database::runner;
use crate::handler::Start;
use crate::job::job_type::destinations;
use crate::pipeline::Pipeline;
use crate::pipeline::router::UNKNOWN_GRACE;
use crate::process::Failed;
use crate::process::telemetry::Chain;
use crate::relay::{self, Relay, burial};
use crate::repair::janitor::Retention;
use crate::repair::reconciler::Pace;
use crate::worker::upkeep::{STEP, Upkeep};

/// Batches that run at the same time for each destination, so that one slow job does not stop its queue.
const CONCURRENCY: usize = 4;
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const TICK: Duration = Duration::from_secs(1);

pub(super) struct Components {
    pub db: PgPool,
    relay: Relay<MemorySender>,
    lanes: Vec<String>,
    consumers: Vec<Consumer>,
    consumer_timeout: Duration,
    upkeep: Upkeep,
    takes_over: bool,
    is_stopping: Cell<bool>,
    /// Consumers that hold a message while their process may still be starting.
    starting: Cell<usize>,
}

impl Components {
    pub async fn new(mut pipeline: Pipeline, start: &Start, takes_over: bool) -> Result<Self, Failed> {
        let db = start.pools.main.clone();
        let declarations = pipeline.declarations();
        let destinations = destinations(&pipeline.job_types());
        let sender = MemorySender(destinations.iter().map(|&name| (name, MemoryQueue::default())).collect());
        let mut consumers = Vec::new();
        for (destination, queue) in &sender.0 {
            consumers.push(Consumer::new(&mut pipeline, destination, queue.clone(), start).await?);
        }
        let lanes: Vec<_> =
            destinations.into_iter().map(str::to_owned).chain(pipeline.event_queues).collect();
        let settings = relay::Settings {
            // Short runs and leases: stopping waits for the run, and a restart after a kill for the lease.
            linger: TICK,
            send_timeout: TICK,
            lease: 2 * TICK,
            unknown_grace: UNKNOWN_GRACE,
            ..relay::Settings::new(lanes.iter().map(|name| (name.clone(), name.clone())).collect())
        };
        // A pool of its own, so that handlers which hold every connection do not cost it its leases.
        let own = start.connections(2);
        own.set_connect_options((*own.connect_options()).clone().application_name(runner::LOCAL_RELAY));
        let relay = Relay::new(own, sender, settings);
        let consumer_timeout = start.settings.function_timeout;
        let upkeep = Upkeep {
            db: BoundedPool::whole(&db),
            periodic: pipeline.periodic,
            declarations,
            tick: TICK,
            contact: None,
        };
        if !takes_over {
            upkeep.declare().await;
        }
        Ok(Self {
            upkeep,
            db,
            relay,
            lanes,
            consumers,
            consumer_timeout,
            takes_over,
            is_stopping: Cell::new(false),
            starting: Cell::new(0),
        })
    }

    /// Runs until `stop` is ready or a stack is deployed, and then until no claim and no lane is held.
    pub async fn run_until<T>(&self, stop: impl Future<Output = T>) -> Result<T, Failed> {
        let until_stopped = async {
            let ended = tokio::select! {
                value = stop => Ok(value),
                error = self.until_deployed(), if !self.takes_over => Err(error),
                never = Box::pin(self.keep_up()) => match never {},
            };
            self.is_stopping.set(true);
            ended
        };
        let consumers =
            self.consumers.iter().flat_map(|consumer| (0..CONCURRENCY).map(|_| self.consume(consumer)));
        tokio::join!(until_stopped, self.relay(), join_all(consumers)).0
    }

    async fn relay(&self) {
        let mut seen = self.lanes.clone();
        while !self.is_stopping.get() {
            // A run returns at once after an error.
            let (run, ()) = join(self.relay.run(STEP), sleep(TICK)).await;
            logged("relay", run.map_err(Failed::from));
            // Here it is more likely a mistake than a deploy, so say it at once.
            for event in burial::find_unroutable(&self.db, &seen, Duration::ZERO, 1).await.unwrap_or_default()
            {
                tracing::warn!(
                    "nothing takes the jobs or events for {:?}; the pipeline has {:?}",
                    event.destination,
                    self.lanes
                );
                seen.push(event.destination);
            }
        }
    }

    async fn consume(&self, consumer: &Consumer) {
        let mut is_cold = matches!(consumer, Consumer::Foreign { .. });
        while !self.is_stopping.get() {
            if let Some(event) = consumer.receive() {
                let starts = usize::from(std::mem::take(&mut is_cold));
                self.starting.update(|count| count + starts);
                logged("consumer", consumer.invoke(event, self.consumer_timeout).await);
                self.starting.update(|count| count - starts);
            } else {
                sleep(POLL_INTERVAL).await;
            }
        }
    }

    /// With no backlog, a job that is due and does not run has lost its message. So it need not wait for minutes.
    async fn reconcile(&self) -> Infallible {
        let pace = Pace { safe_delay: 2 * TICK, longest_delay: 2 * TICK, ..Pace::default() };
        let (position, mut last_run) = (Mutex::default(), Instant::now());
        loop {
            let has_backlog = self.starting.get() > 0
                || self.consumers.iter().any(|consumer| consumer.queue().has_backlog());
            if !has_backlog || last_run.elapsed() >= STEP {
                self.upkeep.reconcile(&pace, &position).await;
                last_run = Instant::now();
            }
            sleep(TICK).await;
        }
    }

    /// Leaves a stack's job types and limits alone, and its history, whose retention may be longer than the default.
    async fn keep_up(&self) -> Infallible {
        let upkeep = &self.upkeep;
        tokio::select! {
            never = self.reconcile() => never,
            never = upkeep.enqueue_periodic() => never,
            never = upkeep.record_throughput(|| true) => never,
            never = upkeep.keep_declared(), if !self.takes_over => never,
            never = upkeep.clean_up(Retention::default()), if !self.takes_over => never,
        }
    }

    async fn until_deployed(&self) -> Failed {
        loop {
            sleep(TICK).await;
            // The other loops report a database that is unavailable.
            if let Ok(Err(error)) = runner::mark_local(&self.db).await.map(super::require_local) {
                return error;
            }
        }
    }
}

fn logged<T>(component: &str, outcome: Result<T, Failed>) {
    if let Err(error) = outcome {
        tracing::warn!(error = %Chain(&*error), "the {component} failed and will try again");
    }
}
