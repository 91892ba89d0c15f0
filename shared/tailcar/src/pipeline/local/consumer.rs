//! Runs the jobs of one destination from a queue in memory, when a pipeline runs locally for development.

use std::rc::Rc;
use std::time::Duration;

use serde_json::Value;

use super::queue::MemoryQueue;
use crate::consumer::Engine;
use crate::handler::Start;
use crate::pipeline::router::Router;
use crate::pipeline::{Pipeline, foreign};
use crate::process::Failed;
use crate::process::time_left::TimeLeft;

/// The most messages in one batch, which is the same as for a consumer in Lambda.
const BATCH_SIZE: usize = 10;

pub(super) enum Consumer {
    Rust(Box<Engine<Router, MemoryQueue>>),
    Foreign { consumers: Rc<dyn foreign::Consumers>, destination: &'static str, queue: MemoryQueue },
}

impl Consumer {
    pub async fn new(
        pipeline: &mut Pipeline,
        destination: &'static str,
        queue: MemoryQueue,
        start: &Start,
    ) -> Result<Self, Failed> {
        if let Some(consumers) = pipeline.foreign.clone() {
            return Ok(Self::Foreign { consumers, destination, queue });
        }
        let router = pipeline.router(destination, start).await?;
        Ok(Self::Rust(Box::new(Engine::with_pools(
            start.pools.clone(),
            queue,
            router,
            start.settings.limits,
        ))))
    }

    pub fn queue(&self) -> &MemoryQueue {
        match self {
            Self::Rust(engine) => engine.queue(),
            Self::Foreign { queue, .. } => queue,
        }
    }

    pub fn receive(&self) -> Option<Value> {
        // A consumer in another language runs the jobs of a batch one after another. So it gets a single message at a time.
        // Otherwise jobs would wait in its batch while other consumers are idle.
        self.queue().receive(if matches!(self, Self::Rust(_)) { BATCH_SIZE } else { 1 })
    }

    pub async fn invoke(&self, event: Value, timeout: Duration) -> Result<(), Failed> {
        match self {
            Self::Rust(engine) => Ok(engine.consume(event, TimeLeft::lasting(timeout)).await.map(drop)?),
            Self::Foreign { consumers, destination, .. } => {
                consumers.invoke(destination, event, timeout).await
            }
        }
    }
}
