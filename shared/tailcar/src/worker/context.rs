//! The state that all destinations of one worker share, and that each job's task can reach.

use std::sync::Arc;
use std::time::Duration;

use super::claims::Exclusion;
use super::leases::Leases;
use super::recorder::Recorder;
use super::source::Poller;
use super::status::Status;
use super::transactions::{Permits, Transactions};
use crate::database::bounded_pool::BoundedPool;
use crate::database::pool::Pools;

pub(super) struct Context {
    pub pools: Pools,
    pub leases: Arc<Leases>,
    pub status: Arc<Status>,
    pub transactions: Transactions,
    pub exclusion: Arc<Exclusion>,
    pub poller: Poller,
    pub recorder: Recorder,
    /// The share of the pool for the worker's own statements, such as claims and completions. Only the renewal of leases has a
    /// separate connection.
    pub statements: BoundedPool,
    pub default_timeout: Duration,
}

impl Context {
    pub fn new(
        pools: Pools,
        statements: BoundedPool,
        leases: Leases,
        permits: Permits,
        status: Arc<Status>,
        default_timeout: Duration,
    ) -> Self {
        Self {
            pools,
            leases: Arc::clone(status.leases.get_or_init(|| Arc::new(leases))),
            status,
            transactions: Transactions::new(permits),
            exclusion: Arc::default(),
            poller: Poller::default(),
            recorder: Recorder::default(),
            statements,
            default_timeout,
        }
    }
}
