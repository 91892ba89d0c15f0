//! The functions of one world, invoked as the schedules and mappings of a deployed stack would.
//!
//! Sandboxes stay warm, as in Lambda, and are replaced when they die. [`Functions::settle`] moves time forward and
//! runs everything until no work is left, or returns an error with what is left.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};

use crate::Result;
use crate::mapping::{Counts, Mapping};
use crate::sandbox::{Invoked, Sandbox};
use crate::world::{FUNCTION_TIMEOUT, Stack, World, timeout_of};

pub const STEP: Duration = Duration::from_mins(15);
/// Enough for every attempt of every job, and some more.
const STEPS_MAX: u32 = 60;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consumers {
    /// The test handler, on the only queue.
    Subject,
    /// The same with a workflow for each job.
    Starter,
    /// The product's own functions.
    Product,
}

impl Consumers {
    /// The stack that has them.
    pub fn stack(self) -> Stack {
        if self == Self::Product { Stack::Market } else { Stack::Pipeline }
    }

    /// The function that consumes `destination`.
    pub fn of(self, destination: &str) -> String {
        match self {
            Self::Starter => "starter".to_owned(),
            Self::Subject | Self::Product => format!("{destination}-consumer"),
        }
    }
}

pub struct Functions<'a> {
    world: &'a World,
    consumers: Consumers,
    sandboxes: BTreeMap<String, Sandbox>,
    pub mappings: BTreeMap<&'static str, Mapping>,
    dead_letters: BTreeMap<&'static str, Mapping>,
}

impl<'a> Functions<'a> {
    pub fn new(world: &'a World, consumers: Consumers) -> Self {
        let (mappings, dead_letters) = (BTreeMap::new(), BTreeMap::new());
        Self { world, consumers, sandboxes: BTreeMap::new(), mappings, dead_letters }
    }

    /// The sum of all consumers.
    pub fn counts(&self) -> Counts {
        self.mappings.values().fold(Counts::default(), |sum, mapping| sum + mapping.counts)
    }

    /// Invokes a scheduled function, which must respond.
    pub async fn invoke(&mut self, component: &str, event: Value) -> Result<Value> {
        match self.sandbox(component, "news").await?.invoke(event, timeout_of(component)).await {
            Invoked::Answered(answer) => Ok(answer),
            other => Err(format!("{component}: {other:?}").into()),
        }
    }

    /// Runs the relay once.
    pub async fn relay(&mut self) -> Result<Value> {
        self.invoke("relay", json!({})).await
    }

    /// Runs the consumers until no message is visible. Restarts those that die.
    pub async fn consume(&mut self) -> Result<()> {
        for &destination in self.world.stack.destinations() {
            while let Some(batch) = self.mapping(destination).receive().await? {
                let component = self.consumers.of(destination);
                let mut sandbox = self.take(&component, destination).await?;
                self.mapping(destination).deliver(&batch, &mut sandbox).await?;
                self.sandboxes.insert(component, sandbox);
            }
        }
        Ok(())
    }

    /// Starts the consumers with empty queues.
    pub async fn consume_nothing(&mut self) -> Result<()> {
        for &destination in self.world.stack.destinations() {
            let component = self.consumers.of(destination);
            let nothing = json!({ "Records": [] });
            self.sandbox(&component, destination).await?.invoke(nothing, FUNCTION_TIMEOUT).await;
        }
        Ok(())
    }

    pub async fn handle_dead_letters(&mut self) -> Result<()> {
        for &destination in self.world.stack.destinations() {
            let mut sandbox = self.take("dead-letter", destination).await?;
            self.dead_letter_mapping(destination).drain(&mut sandbox).await?;
            self.sandboxes.insert("dead-letter".to_owned(), sandbox);
        }
        Ok(())
    }

    /// Ends all visibility timeouts, and moves all times in the database back by `by`.
    pub async fn time_passes(&mut self, by: Duration) -> Result<()> {
        self.world.time_passes(by).await?;
        for mapping in self.mappings.values_mut().chain(self.dead_letters.values_mut()) {
            mapping.time_passes().await;
        }
        Ok(())
    }

    /// Moves time forward and runs everything until every job is terminal and every event is sent.
    pub async fn settle(&mut self) -> Result<()> {
        let mut left = [0, 0, 0];
        for step in 0..STEPS_MAX {
            self.relay().await?;
            self.consume().await?;
            left = self.left().await?;
            if left == [0, 0, 0] {
                return Ok(());
            }
            self.handle_dead_letters().await?;
            self.time_passes(STEP).await?;
            if step > 0 {
                self.invoke("reconciler", json!({})).await?;
            }
        }
        let [jobs, events, messages] = left;
        Err(format!("not finished: {jobs} jobs, {events} events and {messages} messages are left").into())
    }

    /// Unfinished jobs, unsent events, and messages in the queues.
    async fn left(&self) -> Result<[i64; 3]> {
        let jobs = self.world.count("select count(*) from job where finished_at is null").await?;
        let events = self.world.count("select count(*) from outbox_event where status = 'NEW'").await?;
        let mut messages = 0;
        for &destination in self.world.stack.destinations() {
            messages += i64::try_from(self.world.queue(destination).depth().await?)?;
        }
        Ok([jobs, events, messages])
    }

    /// Panics if the world has no `destination`.
    pub fn mapping(&mut self, destination: &'static str) -> &mut Mapping {
        self.mappings.entry(destination).or_insert_with(|| self.world.mapping(destination))
    }

    /// The mapping of the dead-letter queue of `destination`.
    pub fn dead_letter_mapping(&mut self, destination: &'static str) -> &mut Mapping {
        let queue = self.world.dead_letters(destination).clone();
        self.dead_letters.entry(destination).or_insert_with(|| Mapping::new(queue, FUNCTION_TIMEOUT))
    }

    async fn sandbox(&mut self, component: &str, destination: &str) -> Result<&mut Sandbox> {
        let sandbox = self.take(component, destination).await?;
        Ok(self.sandboxes.entry(component.to_owned()).or_insert(sandbox))
    }

    /// The warm sandbox of `component`, or a new one.
    async fn take(&mut self, component: &str, destination: &str) -> Result<Sandbox> {
        match self.sandboxes.remove(component) {
            Some(warm) if warm.lives() => Ok(warm),
            _ => self.world.start(component, &self.world.environment_for(component, destination)).await,
        }
    }
}
