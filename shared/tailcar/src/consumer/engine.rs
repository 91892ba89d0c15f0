//! The engine of a consumer, which holds what lasts from one batch to the next, with its limits and its errors.

use std::sync::Arc;
use std::time::Duration;

use sqlx::PgPool;

use super::delivery::EventError;
use super::sandbox::Sandbox;
use super::unrecorded::Unrecorded;
use crate::database::pool::Pools;
use crate::handler::dispatch::Dispatch;

/// The most jobs that run at once, unless the pipeline declares another number.
const CONCURRENCY: u32 = 10;

/// Why an invocation fails as a whole. Lambda's poller then backs off, and every message is delivered again.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The invocation is not a batch from SQS.
    #[error("failed to parse the event")]
    Event(#[from] EventError),
    /// The statement that claims the batch's jobs has failed.
    #[error("failed to claim the batch")]
    Claim(#[source] crate::Error),
    /// No outcome of the batch could be stored.
    #[error("the database did not confirm the outcome of any job")]
    NoOutcome,
}

/// Limits for the work on one batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// How much longer a job's lease lasts than the invocation that has claimed it. It must be above zero.
    pub lease_margin: Duration,
    /// With less time left than this, no handler is started.
    pub start_time_min: Duration,
}

impl Limits {
    pub(crate) fn within(function_timeout: Duration, lease_margin: Duration) -> Self {
        Self { lease_margin, start_time_min: Self::default().start_time_min.min(function_timeout / 3) }
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self { lease_margin: Duration::from_secs(10), start_time_min: Duration::from_secs(5) }
    }
}

/// A consumer's engine: the database, the queue of its messages, and the handler of their jobs.
#[derive(Debug)]
pub struct Engine<H, Q> {
    pub(super) queue: Q,
    pub(super) handler: Arc<H>,
    pub(super) state: State,
}

/// The fields of an [`Engine`] that are not generic. Code that uses only these is not compiled again for each handler.
#[derive(Debug)]
pub(super) struct State {
    pub(super) db: PgPool,
    /// `db`, and any other pools that handlers have been given.
    pub(super) pools: Pools,
    pub(super) limits: Limits,
    pub(super) unrecorded: Unrecorded,
    pub(super) sandbox: Sandbox,
}

impl<H: Dispatch, Q> Engine<H, Q> {
    /// Creates an engine. Keep one for the life of the process: it remembers jobs that have succeeded while the database was
    /// unavailable, and records them later so that they do not run again.
    pub fn new(db: PgPool, queue: Q, handler: H, limits: Limits) -> Self {
        Self::with_pools(Pools::of(db), queue, handler, limits)
    }

    pub fn with_pools(pools: Pools, queue: Q, handler: H, limits: Limits) -> Self {
        let state = State {
            db: pools.main.clone(),
            pools,
            limits,
            unrecorded: Unrecorded::default(),
            sandbox: Sandbox::open(handler.batch_concurrency().unwrap_or(CONCURRENCY)),
        };
        Self { queue, handler: Arc::new(handler), state }
    }

    /// The queue that the engine was made with.
    pub fn queue(&self) -> &Q {
        &self.queue
    }

    /// The handler that the engine was made with.
    pub fn handler(&self) -> &H {
        &self.handler
    }
}
