//! A world with proxies in front of its servers, and a record of what happens there.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde_json::Value;
use system_tests::environment::Environment;
use system_tests::functions::Consumers;
use system_tests::mapping::{Counts, InFlight};
use system_tests::market::Market;
use system_tests::plan::Fault;
use system_tests::queue::Queue;
use system_tests::servers::Servers;
use system_tests::sqs_proxy::{SqsFault, SqsProxy};
use system_tests::world::World;
use system_tests::{Result, subject};
use tailcar::JobId;
use testkit::network::Network;

use crate::journal::Journal;
use crate::worker::Worker;

/// How often SQS delivers a message before it moves to the dead-letter queue: few times, to keep that queue
/// busy.
const RECEIVES_MAX: u32 = 6;

/// The sweeper hardly waits: what it may delete must not depend on that, and collectors are frozen for
/// longer.
const SWEEP_GRACE: (&str, &str) = ("SWEEP_GRACE_SECONDS", "1");

pub struct Site {
    /// For logs and the report.
    pub name: &'static str,
    pub consumers: Consumers,
    pub world: World,
    /// The proxy that components use as PostgreSQL.
    pub database: Network,
    pub queues: SqsProxy,
    pub happened: Mutex<BTreeMap<&'static str, u64>>,
    /// The sum of all mappings.
    pub counts: Mutex<Counts>,
    /// Jobs that a producer reported as committed.
    pub promised: Mutex<BTreeSet<JobId>>,
    journal: Arc<Journal>,
    market: Mutex<Market>,
    in_flight: Mutex<Vec<(Queue, InFlight)>>,
}

impl Site {
    pub async fn open(
        servers: &Servers,
        name: &'static str,
        consumers: Consumers,
        journal: &Arc<Journal>,
    ) -> Result<Self> {
        let mut world = servers.world_with(name, consumers.stack(), RECEIVES_MAX).await?;
        // Under a limit every job takes a turn, so the other sites have none.
        if name == "crowd" {
            servers.add_limit(&mut world).await?;
        }
        world.keep_commits().await?;
        let endpoint = std::env::var("AWS_ENDPOINT_URL")?;
        Ok(Self {
            name,
            consumers,
            database: world.network().await,
            queues: SqsProxy::start(&endpoint).await?,
            happened: Mutex::default(),
            counts: Mutex::default(),
            promised: Mutex::default(),
            journal: Arc::clone(journal),
            market: Mutex::new(Market::open(&world)?),
            in_flight: Mutex::default(),
            world,
        })
    }

    /// The environment of `component`, with both servers behind their proxies.
    pub fn environment(&self, component: &str, destination: &str) -> Environment {
        let environment = self
            .world
            .environment_for(component, destination)
            .through(&self.database)
            .with("AWS_ENDPOINT_URL_SQS", self.queues.url())
            .with("RELAY_LINGER_SECONDS", if self.world.wake_ups.is_some() { "4" } else { "1" });
        environment.with(SWEEP_GRACE.0, SWEEP_GRACE.1)
    }

    /// Changes the market's files.
    pub fn market(&self, change: impl FnOnce(&mut Market) -> Result<Value>) -> Result<Value> {
        change(&mut lock(&self.market))
    }

    /// Logs an action at this site.
    pub fn say(&self, who: impl Display, what: impl Display) {
        self.journal.note(format_args!("{:6} {who}", self.name), what);
    }

    /// Records that a producer reported these jobs as committed.
    pub fn promise(&self, name: &str, count: i64) {
        lock(&self.promised).extend((0..count).map(|number| subject::job_id(name, number)));
    }

    /// Counts a fault and logs whom it hit.
    pub fn note(&self, what: Fault, whom: Option<&Worker>) {
        self.say(whom.map_or_else(|| "-".to_owned(), Worker::to_string), format_args!("{what:?}"));
        let kind = match what {
            Fault::Kill(_) => "kills",
            Fault::Freeze(..) => "freezes",
            Fault::EndSession(_) => "sessions_ended",
            Fault::LoseCommit { .. } => "commits_to_lose",
            Fault::DatabaseAway(_) => "database_away",
            Fault::Crash => "database_crashes",
            Fault::TimePasses(_) => "jumps_in_time",
            Fault::Sqs(_) => "sqs_faults",
        };
        *lock(&self.happened).entry(kind).or_default() += 1;
    }

    pub fn count(&self, counts: Counts) {
        let mut sum = lock(&self.counts);
        *sum = *sum + counts;
    }

    /// Remembers a mapping's messages in flight.
    pub fn watch(&self, in_flight: (Queue, InFlight)) {
        lock(&self.in_flight).push(in_flight);
    }

    /// Moves time forward for leases, back-offs and visibility timeouts, including those of frozen processes.
    pub async fn time_passes(&self, by: Duration) -> Result<()> {
        self.world.time_passes(by).await?;
        let in_flight = lock(&self.in_flight).clone();
        for (queue, in_flight) in in_flight {
            in_flight.time_passes(&queue).await;
        }
        Ok(())
    }

    /// Stops all faults.
    pub fn end_faults(&self) {
        self.database.come_up();
        self.queues.set(SqsFault::None);
    }
}

/// Locks `mutex`, even if another thread panicked while holding it.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
