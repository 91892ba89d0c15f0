//! The thread that owns a worker's pipeline, which is not `Send`. It starts the worker, and then runs the maintenance that a
//! stack does on schedules (`upkeep`). It also makes the worker stand by while a stack runs on the same outbox.
//!
//! The thread uses the service's runtime, so that the clients and connections which it opens outlive it.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use futures::FutureExt;
use futures::future::select;
use sqlx::PgPool;
use sqlx::types::Uuid;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::options::Options;
use super::start::{Started, start, with_retries};
use super::status::{Phase, Status};
use super::throttle::Throttle;
use super::upkeep::{STEP, Upkeep, step};
use crate::Pipeline;
use crate::database::bounded_pool::BoundedPool;
use crate::database::pool::Pools;
use crate::database::runner::{self, Reconciler};
use crate::job::values::interval;
use crate::process::Failed;
use crate::process::telemetry::panic_message;
use crate::repair::janitor::Retention;
use crate::repair::reconciler::Pace;

const TICK: Duration = Duration::from_secs(3);
/// A stack counts as running for this long after its relay was last seen. The relay starts each minute.
const STAND_BY: Duration = Duration::from_mins(5);
/// The worker's janitor waits this long after a stack's relay was last seen. The stack may only be out of order, and may have a
/// longer retention than the worker.
const STACK_GONE: Duration = Duration::from_hours(24);
/// The thread's stack is as large as that of a main thread, on which `main` would have made the handlers.
const THREAD_STACK_BYTES: usize = 8 << 20;
const OTHER_RETENTION: &str = "another worker has another retention, and the shortest wins. Unless that is a deploy, \
                               give all workers the same";

/// The handle of the thread. Dropping it stops the thread too, but does not wait for that.
pub(super) struct Supervisor {
    stop: oneshot::Sender<Infallible>,
    stopped: oneshot::Receiver<Infallible>,
}

impl Supervisor {
    pub fn start(
        db: PgPool,
        pipeline: Box<dyn FnOnce() -> Pipeline + Send>,
        options: Options,
        status: Arc<Status>,
    ) -> (Self, impl Future<Output = Result<Started, Failed>>) {
        let ((stop, stopping), (is_running, stopped)) = (oneshot::channel(), oneshot::channel());
        let (report, started) = oneshot::channel();
        let runtime = Handle::current();
        let thread =
            std::thread::Builder::new().name("tailcar-pipeline".to_owned()).stack_size(THREAD_STACK_BYTES);
        let thread = thread.spawn(move || {
            let work = Box::pin(start_and_maintain(Pools::of(db), pipeline, &options, &status, report));
            // The signal to stop is polled first. A runtime that shuts down drops the signal's sender before its timers begin
            // to panic.
            runtime.block_on(select(stopping, work).map(drop));
            drop(is_running);
        });
        let started = async {
            thread?;
            started.await?
        };
        (Self { stop, stopped }, started)
    }

    pub async fn stop(self) {
        drop(self.stop);
        // The wait has a limit, since the user's own code may be blocking the thread.
        drop(timeout(Duration::from_secs(1), self.stopped).await);
    }
}

async fn start_and_maintain(
    pools: Pools,
    pipeline: Box<dyn FnOnce() -> Pipeline + Send>,
    options: &Options,
    status: &Arc<Status>,
    report: oneshot::Sender<Result<Started, Failed>>,
) {
    let db = &pools.main;
    let starting = async {
        let mut pipeline = pipeline();
        let declarations = pipeline.declarations();
        let started = start(&mut pipeline, &pools, options, status).await?;
        let since_relay = with_retries(db, status, async || runner::since_relay(db).await).await?;
        let upkeep = Upkeep {
            db: started.upkeep_pool.clone(),
            periodic: pipeline.periodic,
            declarations,
            tick: TICK,
            contact: Some(Arc::clone(&started.context.leases.contact)),
        };
        Ok::<_, Failed>((started, upkeep, since_relay))
    };
    let started = AssertUnwindSafe(starting).catch_unwind().await;
    match started.unwrap_or_else(|panic| Err(format!("it panicked: {}", panic_message(&panic)).into())) {
        Err(error) => drop(report.send(Err(error))),
        Ok((started, upkeep, since_relay)) => {
            drop(report.send(Ok(started)));
            if options.is_beside_stack() {
                info!("the worker runs beside a stack");
                status.set(Phase::Running);
            } else {
                match Box::pin(maintain(&upkeep, options, status, Stack::after(since_relay))).await {}
            }
        }
    }
}

/// Whether a stack runs on the worker's outbox, judging by when its relay was last seen.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stack {
    Running,
    Silent,
    None,
}

impl Stack {
    fn after(since_relay: Option<Duration>) -> Self {
        match since_relay {
            Some(since) if since < STAND_BY => Self::Running,
            Some(since) if since < STACK_GONE => Self::Silent,
            _ => Self::None,
        }
    }

    /// Polls until the stack's state differs from this one, and returns the new state.
    async fn next(self, db: &BoundedPool) -> Self {
        loop {
            sleep(TICK).await;
            let read = db.run(async |db| runner::since_relay(db).await);
            match step("check for a deployed stack", read).await.map(Self::after) {
                Some(now) if now != self => return now,
                _ => {}
            }
        }
    }
}

async fn maintain(upkeep: &Upkeep, options: &Options, status: &Status, mut stack: Stack) -> Infallible {
    let id = Uuid::from_u128(fastrand::u128(..));
    let is_reconciler = Cell::new(false);
    let retention = Retention { age: options.retention, ..Retention::default() };
    loop {
        let runs = stack != Stack::Running;
        if runs {
            upkeep.declare().await;
            info!("the worker runs");
            status.set(Phase::Running);
        } else {
            info!("the worker stands by, since the relay of a stack runs on its outbox");
            status.set(Phase::StandingBy);
        }
        stack = tokio::select! {
            next = stack.next(&upkeep.db) => next,
            never = reconcile(upkeep, options, id, &is_reconciler), if runs => match never {},
            never = upkeep.enqueue_periodic(), if runs => match never {},
            never = upkeep.keep_declared(), if runs => match never {},
            never = upkeep.watch_for_other_pipeline(), if runs => match never {},
            never = upkeep.record_throughput(|| is_reconciler.get()), if runs => match never {},
            never = upkeep.clean_up(retention), if stack == Stack::None => match never {},
        };
    }
}

/// Runs the reconciler whenever this worker is the one chosen for that. A worker itself loses no message, so its reconciler is
/// for events that were deleted, or that a stack sent before it was removed.
async fn reconcile(upkeep: &Upkeep, options: &Options, id: Uuid, is_reconciler: &Cell<bool>) -> Infallible {
    let pace = Pace { safe_delay: options.lease, longest_delay: options.lease, ..Pace::default() };
    let (pause, position, mut throttle) = (options.lease.min(STEP), Mutex::default(), Throttle::default());
    // The retention is rounded as the database stores it, so that equal settings compare equal.
    let own_s = interval(options.retention).microseconds.unsigned_abs() / 1_000_000;
    let mut known = BTreeSet::from([own_s]);
    loop {
        let volunteer =
            upkeep.db.run(async |db| runner::volunteer(db, id, 2 * pause, options.retention).await);
        let chosen = step("choice of a reconciler", volunteer).await;
        is_reconciler.set(chosen == Some(Reconciler::This));
        match chosen {
            // While this worker rests it goes on volunteering, or another one would make the same slow scan.
            Some(Reconciler::This) if throttle.is_due() => {
                let began = Instant::now();
                // A run that has repaired something was slow for a good reason, and may have left more to do.
                if upkeep.reconcile(&pace, &position).await.is_some_and(|report| report.requeued == 0) {
                    throttle.record(began.elapsed());
                }
            }
            Some(Reconciler::Another { retention: Some(other) }) if known.insert(other.as_secs()) => {
                warn!(own_s, other_s = other.as_secs(), "{OTHER_RETENTION}");
            }
            _ => {}
        }
        sleep(pause).await;
    }
}
