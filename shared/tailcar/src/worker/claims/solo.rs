//! Keeps a Python worker with `--threads` from claiming a job that needs a process to itself while no such process is free.
//!
//! A destination takes jobs for its idle threads, whatever their types. So for such a job a task first waits for a process, and then
//! claims. If that takes too long, the job stays as it was, and the worker tries again later.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{sleep, timeout};

use crate::pipeline::router::Router;
use crate::worker::capacity::SoloProcesses;
use crate::worker::context::Context;

/// How long any task may wait. It is short, since the task takes the slot of a job that a thread could run.
const BRIEF_WAIT: Duration = Duration::from_secs(1);
/// About how soon the worker tries again. It is short, or the processes would stand idle at the end of a backlog.
pub(super) const POSTPONEMENT: Duration = Duration::from_secs(2);

pub(super) struct SoloQueue {
    processes: Arc<SoloProcesses>,
    /// The processes that the pipeline has reserved for this destination. They are missing from the shared ones.
    reserved: Semaphore,
    /// A quarter of the destination's slots may wait for longer, so that a process that becomes free finds its next job here.
    long_waits: Semaphore,
}

impl SoloQueue {
    /// Returns `None` if no job type of the router's destination has to wait for a process of its own.
    pub fn new(worker: &Context, router: &Router, slots: usize) -> Option<Self> {
        let processes = worker.status.capacity.as_ref()?.solo_processes()?;
        let own_types = processes.job_types.iter().filter(|job_type| router.declares(job_type)).count();
        // A destination that has the processes to itself, with one for each of its slots, can claim in the usual and faster way.
        let never_waits = own_types == processes.job_types.len() && slots <= processes.count;
        (own_types > 0 && !never_waits).then(|| Self {
            reserved: Semaphore::new(processes.free.forget_permits(router.reserved)),
            processes,
            long_waits: Semaphore::new(slots / 4),
        })
    }

    pub fn is_for(&self, job_type: &str) -> bool {
        self.processes.job_types.contains(job_type)
    }

    /// Waits for a free process, and returns `None` if the worker should try again later.
    pub async fn reserve(&self, long_wait: Duration) -> Option<SemaphorePermit<'_>> {
        let patience = async {
            if let Ok(_waiting) = timeout(BRIEF_WAIT, self.long_waits.acquire()).await {
                sleep(long_wait).await;
            }
        };
        tokio::select! {
            biased;
            process = self.reserved.acquire() => process.ok(),
            process = self.processes.free.acquire() => process.ok(),
            () = patience => None,
        }
    }
}
