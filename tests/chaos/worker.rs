//! A component that is restarted whenever it has died.

use std::fmt;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use serde_json::{Value, json};
use system_tests::Result;
use system_tests::functions::Consumers;
use system_tests::mapping::{Batch, Mapping};
use system_tests::sandbox::{Handle, Sandbox};
use system_tests::subject::{DESTINATION, FINISH_MODE, FINISH_MODES, WATCHED};
use system_tests::turns::{self, Produced};
use system_tests::world::{FUNCTION_TIMEOUT, Stack, timeout_of};
use tokio::time::Instant;

use crate::site::Site;

/// The pause between two invocations by a schedule, or after a mapping found no messages, in milliseconds.
const PAUSE: std::ops::Range<u64> = 20..200;
/// How many batches a mapping holds back at most.
const HELD_MAX: usize = 3;
/// The producer pauses while there are more unfinished jobs.
const UNFINISHED_MAX: i64 = 200;
/// The pause between two redrives, in milliseconds.
const OPERATOR_PAUSE: std::ops::Range<u64> = 1_000..4_000;
const REDRIVEN_MAX: u32 = 3;

#[derive(Clone, Copy, Debug)]
enum Duty {
    /// Enqueues jobs.
    Produce,
    Collect,
    Scheduled(&'static str),
    /// Receives the messages of a queue.
    Mapped(&'static str),
    /// Receives the messages of a dead-letter queue.
    DeadLetters(&'static str),
    /// A relay that receives wake-ups.
    Woken,
    /// Redrives jobs that used up their attempts.
    Operate,
}

pub struct Worker {
    duty: Duty,
    number: u64,
    seed: u64,
    handle: Mutex<Option<Handle>>,
}

impl Worker {
    /// The current process, if there is one.
    pub fn handle(&self) -> Option<Handle> {
        self.handle.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl fmt::Display for Worker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:2} {:?}", self.number, self.duty)
    }
}

/// All workers of a site. `seed` decides what each does in its turns.
pub fn crowd(site: &Site, seed: u64) -> Vec<Worker> {
    let relay = if site.world.wake_ups.is_some() { Duty::Woken } else { Duty::Scheduled("relay") };
    let duties = match site.consumers {
        Consumers::Subject | Consumers::Starter => vec![
            Duty::Produce,
            relay,
            relay,
            Duty::Mapped(DESTINATION),
            Duty::Mapped(DESTINATION),
            Duty::Mapped(DESTINATION),
            Duty::DeadLetters(DESTINATION),
            Duty::Scheduled("reconciler"),
            Duty::Operate,
        ],
        Consumers::Product => {
            let schedules = ["relay", "relay", "reconciler", "sweeper"].map(Duty::Scheduled);
            let destinations = Stack::Market.destinations().iter().copied();
            let queues = destinations.clone().map(Duty::Mapped).chain(destinations.map(Duty::DeadLetters));
            [Duty::Collect, Duty::Operate].into_iter().chain(schedules).chain(queues).collect()
        }
    };
    let worker = |(number, duty)| Worker { duty, number, seed, handle: Mutex::default() };
    (1..).zip(duties).map(worker).collect()
}

/// Works until `end`. Afterwards, messages that it did not finish become visible at once.
pub async fn work(site: &Site, worker: &Worker, end: Instant) -> Result<()> {
    match worker.duty {
        Duty::Produce => produce(site, worker, end).await,
        Duty::Collect => collect(Process::new(site, worker, "collector", DESTINATION), end).await,
        Duty::Operate => operate(Process::new(site, worker, "operator", DESTINATION), end).await,
        Duty::Scheduled(component) => {
            let mut process = Process::new(site, worker, component, DESTINATION);
            while Instant::now() < end {
                process.invoke(json!({})).await?;
                pause(PAUSE).await;
            }
            Ok(())
        }
        Duty::Mapped(destination) => {
            let process = Process::new(site, worker, &site.consumers.of(destination), destination);
            serve(process, site.world.mapping(destination), end).await
        }
        Duty::Woken => {
            let mut mapping =
                Mapping::new(site.world.wake_ups.clone().ok_or("no queue of wake-ups")?, FUNCTION_TIMEOUT);
            mapping.reads_response = false;
            serve(Process::new(site, worker, "relay", DESTINATION), mapping, end).await
        }
        Duty::DeadLetters(destination) => {
            let mapping = Mapping::new(site.world.dead_letters(destination).clone(), FUNCTION_TIMEOUT);
            serve(Process::new(site, worker, "dead-letter", destination), mapping, end).await
        }
    }
}

/// Enqueues batches, each until it is committed, and sometimes once more.
async fn produce(site: &Site, worker: &Worker, end: Instant) -> Result<()> {
    for turn in 0.. {
        let produced = turns::produced(worker.seed, worker.number, turn);
        site.say(worker, format_args!("{turn}: {produced:?}"));
        let (mut fault, mut commits) = (produced.fault, 1 + u32::from(produced.again));
        while commits > 0 {
            if Instant::now() >= end {
                return Ok(());
            }
            if !is_behind(site).await && enqueue(site, turn, produced, fault.take()).await? {
                commits -= 1;
            }
            pause(PAUSE).await;
        }
    }
    Ok(())
}

/// Whether there are more jobs than the workers can handle: a long run must not end with a long queue.
async fn is_behind(site: &Site) -> bool {
    let unfinished = site.world.count("select count(*) from jobs where finished_at is null").await;
    // If the database is unreachable, the producer notices that itself.
    unfinished.is_ok_and(|unfinished| unfinished > UNFINISHED_MAX)
}

/// Runs the producer once. Returns whether it reported everything as committed.
async fn enqueue(site: &Site, turn: u64, produced: Produced, fault: Option<&str>) -> Result<bool> {
    // Only the test program has a handler for the jobs that get a failure job.
    let is_watched = site.consumers == Consumers::Subject && turn.is_multiple_of(2);
    let name = format!("{}-{turn}", if is_watched { WATCHED.name } else { "batch" });
    let environment = site.environment("subject", DESTINATION);
    let environment = fault.map_or(environment.clone(), |fault| environment.with_fault(fault));
    let count = produced.count.to_string();
    let arguments = ["enqueue", &name, produced.behave, &count];
    let committed = site.world.run_subject(&arguments, &environment).await?.success();
    if committed {
        site.promise(&name, produced.count);
    }
    Ok(committed)
}

/// Collects one trading day after the other; corrects some of them, and collects some again.
async fn collect(mut process: Process<'_>, end: Instant) -> Result<()> {
    let (site, worker) = (process.site, process.worker);
    let mut turn = 0;
    while Instant::now() < end {
        let news = turns::news(worker.seed, worker.number, turn);
        site.say(worker, format_args!("{turn}: {news:?}"));
        let request = site.market(|market| market.prepare(news).map(|()| market.request()))?;
        process.invoke(request).await?;
        turn += 1;
        pause(PAUSE).await;
    }
    Ok(())
}

/// Redrives some jobs that used up their attempts, every few seconds.
async fn operate(mut process: Process<'_>, end: Instant) -> Result<()> {
    let filter = json!({ "reason": "ATTEMPTS_EXHAUSTED" });
    let request = json!({ "action": "redrive", "filter": filter, "limit": REDRIVEN_MAX, "who": "chaos", "why": "test" });
    while Instant::now() < end {
        pause(OPERATOR_PAUSE).await;
        process.invoke(request.clone()).await?;
    }
    Ok(())
}

/// Delivers batches. Each turn decides whether they are reordered, late, repeated or too early.
async fn serve(mut process: Process<'_>, mut mapping: Mapping, end: Instant) -> Result<()> {
    let (site, worker) = (process.site, process.worker);
    let (mut held, mut turn) = (Vec::new(), 0);
    site.watch(mapping.in_flight());
    while Instant::now() < end {
        let Some(batch) = mapping.receive().await?.or_else(|| held.pop()) else {
            pause(PAUSE).await;
            continue;
        };
        let delivery = turns::delivery(worker.seed, worker.number, turn);
        site.say(worker, format_args!("{turn}: {delivery:?}"));
        turn += 1;
        if delivery.held_back && held.len() < HELD_MAX {
            held.push(batch);
            continue;
        }
        let batch = batch.shuffled(delivery.order);
        for _ in 0..=u32::from(delivery.twice) {
            process.deliver(&batch, &mut mapping).await?;
        }
        if delivery.too_early {
            mapping.time_passes().await;
        }
    }
    mapping.time_passes().await;
    site.count(mapping.counts);
    Ok(())
}

/// A component and its current process.
struct Process<'a> {
    site: &'a Site,
    worker: &'a Worker,
    component: String,
    destination: &'static str,
    warm: Option<Sandbox>,
}

impl<'a> Process<'a> {
    fn new(site: &'a Site, worker: &'a Worker, component: &str, destination: &'static str) -> Self {
        Self { site, worker, component: component.to_owned(), destination, warm: None }
    }

    /// Invokes the component once, whatever the result.
    async fn invoke(&mut self, event: Value) -> Result<()> {
        let timeout = timeout_of(&self.component);
        let mut sandbox = self.living().await?;
        sandbox.invoke(event, timeout).await;
        self.warm = Some(sandbox);
        Ok(())
    }

    async fn deliver(&mut self, batch: &Batch, mapping: &mut Mapping) -> Result<()> {
        let mut sandbox = self.living().await?;
        mapping.deliver(batch, &mut sandbox).await?;
        self.warm = Some(sandbox);
        Ok(())
    }

    /// The running process, or a new one if it has died.
    async fn living(&mut self) -> Result<Sandbox> {
        if let Some(warm) = self.warm.take().filter(Sandbox::lives) {
            return Ok(warm);
        }
        // The three consumers of test jobs have consecutive numbers, so each finishes in another way.
        let mode = FINISH_MODES[usize::try_from(self.worker.number)? % FINISH_MODES.len()];
        let environment = self.site.environment(&self.component, self.destination).with(FINISH_MODE, mode);
        let sandbox = self.site.world.start(&self.component, &environment).await?;
        *self.worker.handle.lock().unwrap_or_else(PoisonError::into_inner) = Some(sandbox.handle());
        Ok(sandbox)
    }
}

/// Not decided by the seed, because it depends on the machine how long anything takes.
async fn pause(milliseconds: std::ops::Range<u64>) {
    tokio::time::sleep(Duration::from_millis(fastrand::u64(milliseconds))).await;
}
