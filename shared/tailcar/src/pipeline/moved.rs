//! Lets a process run a *moved* job, which still waits in a destination that its type has left.
//!
//! The process uses the handler that it has built for the type's own destination. If it does not run that destination, it builds
//! the handler only when such a job arrives, since the handler may need settings or permissions that this process lacks.

use std::panic::AssertUnwindSafe;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{LocalBoxFuture, join_all, pending};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout_at};

use super::Pipeline;
use crate::handler::dispatch::AnyHandler;
use crate::process::telemetry::panic_message;
use crate::{JobType, Start};

/// For how long after the first request jobs wait for a handler to be built. Later jobs do not, so a build that hangs holds up no
/// other work.
const BUILD_TIME: Duration = Duration::from_secs(10);

/// A handler, or why it could not be built.
pub(super) type Built = Result<Arc<dyn AnyHandler>, String>;

/// The handler of one job type, as the routers of the pipeline's other destinations see it.
pub(crate) struct SharedHandler {
    pub(super) job_type: JobType,
    /// Whether the type's own destination has a limit.
    is_limited: bool,
    requested_at: OnceLock<Instant>,
    request: Notify,
    built: watch::Sender<Option<Built>>,
}

impl SharedHandler {
    pub(super) fn set(&self, built: Built) {
        self.built.send_replace(Some(built));
    }

    pub(super) fn is_built(&self) -> bool {
        self.built.borrow().is_some()
    }

    /// Asks [`Pipeline::build_on_demand`] for the handler, and waits at most `limit` for it.
    pub(super) async fn build(&self, limit: Duration) {
        let requested_at = *self.requested_at.get_or_init(Instant::now);
        self.request.notify_one();
        let until = (requested_at + BUILD_TIME).min(Instant::now() + limit.min(BUILD_TIME));
        drop(timeout_at(until, self.built.subscribe().wait_for(Option::is_some)).await);
    }

    /// Returns why a job must not run outside its type's destination, if it must not. Its order and its share of a limit are
    /// counted in the destination in which it waits, apart from those of newer jobs.
    pub(super) fn obstacle(&self, has_group: bool, waits_under_limit: bool) -> Option<&'static str> {
        if has_group {
            Some("it has a group")
        } else {
            (self.is_limited || waits_under_limit).then_some("one of the two destinations has a limit")
        }
    }

    pub(super) fn handler(&self) -> Built {
        let is_late = || Err(format!("the handler for {} jobs is still starting", self.job_type.name));
        self.built.borrow().clone().unwrap_or_else(is_late)
    }
}

impl Pipeline {
    /// Returns a [`SharedHandler`] for each job type. The first call must come before any handler has been built.
    pub(super) fn shared_handlers(&self) -> Arc<[SharedHandler]> {
        let share = |job_type: JobType| SharedHandler {
            job_type,
            is_limited: self.limits.contains_key(job_type.destination),
            requested_at: OnceLock::new(),
            request: Notify::new(),
            built: watch::Sender::new(None),
        };
        Arc::clone(self.shared.get_or_init(|| self.job_types().into_iter().map(share).collect()))
    }

    /// Takes the handlers that no router has built, and returns a future that builds each when a moved job first needs it. Poll it
    /// alongside the routers, on this thread: the functions that build handlers are not `Send`.
    pub(crate) fn build_on_demand(&mut self, start: Start) -> LocalBoxFuture<'static, !> {
        let (shared, unbuilt) = (self.shared_handlers(), std::mem::take(&mut self.handlers));
        Box::pin(async move {
            let builds = unbuilt.into_iter().map(async |(job_type, make)| {
                let Some(wanted) = shared.iter().find(|each| each.job_type.name == job_type.name) else {
                    return;
                };
                wanted.request.notified().await;
                let built =
                    AssertUnwindSafe(super::router::build(job_type, make, &start)).catch_unwind().await;
                wanted.set(built.unwrap_or_else(|panic| {
                    Err(format!(
                        "the handler for {} jobs panicked during startup: {}",
                        job_type.name,
                        panic_message(&panic)
                    ))
                }));
            });
            join_all(builds).await;
            pending().await
        })
    }
}
