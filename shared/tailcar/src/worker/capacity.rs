//! Counts the child processes of a worker whose handlers are written in another language.
//!
//! The worker's destinations share the processes [fairly](super::fair_share). A destination [reserves](super::reservation) processes
//! before it claims jobs.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::sync::{Semaphore, watch};

use super::fair_share::FairShare;

/// Counts the processes that are ready for a job or run one.
#[derive(Clone, Default)]
pub struct Capacity(watch::Sender<State>);

#[derive(Default)]
struct State {
    processes: FairShare,
    /// How many processes there are once all have started.
    size: usize,
    /// Why no child process takes jobs.
    trouble: Option<String>,
    solo: Option<Arc<SoloProcesses>>,
}

/// The processes that run one job at a time, in a worker whose other processes run many.
pub(super) struct SoloProcesses {
    /// The types whose jobs need such a process.
    pub job_types: BTreeSet<String>,
    pub count: usize,
    pub free: Semaphore,
}

/// What a destination's loop should do next to get more jobs: wait for messages, or reserve child processes for them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NextStep {
    /// Wait for up to this many messages, perhaps none, before reserving processes for them.
    Poll(usize),
    /// Reserve processes now. The destination has been waiting for one, and a free process is available to it.
    Reserve,
}

impl Capacity {
    /// Creates the capacity of `size` processes, of which none is ready yet.
    pub fn of(size: usize) -> Self {
        Self(watch::Sender::new(State { size, ..State::default() }))
    }

    /// Has the worker claim a job of one of `job_types` only when one of `count` further processes is free for it.
    #[must_use]
    pub fn with_solo_processes(self, count: usize, job_types: impl Iterator<Item = String>) -> Self {
        let solo = SoloProcesses { job_types: job_types.collect(), count, free: Semaphore::new(count) };
        self.0.send_modify(|state| state.solo = Some(Arc::new(solo)));
        self
    }

    pub(super) fn solo_processes(&self) -> Option<Arc<SoloProcesses>> {
        self.0.borrow().solo.clone()
    }

    pub(super) fn size(&self) -> usize {
        self.0.borrow().size
    }

    /// Adds a child process that is ready for a job. It counts until the returned guard is dropped, so keep the guard until the
    /// process has ended its job.
    pub fn add(&self) -> CapacityGuard {
        self.0.send_modify(|state| state.processes.total += 1);
        CapacityGuard(self.clone())
    }

    /// Returns once a process is ready.
    pub async fn until_any(&self) {
        drop(self.0.subscribe().wait_for(|state| state.processes.total > 0).await);
    }

    /// Sets what the health check says while no process takes jobs, or clears it.
    pub fn set_trouble(&self, why: Option<String>) {
        self.0.send_modify(|state| state.trouble = why);
    }

    pub(super) fn trouble(&self) -> Option<String> {
        self.0.borrow().trouble.clone()
    }

    pub(super) fn register(&self, destination: &'static str, reserved: usize) {
        self.0.send_modify(|state| {
            let usage = state.processes.usage_mut(destination);
            (usage.held, usage.reserved) = (0, reserved);
        });
    }

    /// Returns whether a destination should wait for messages or reserve child processes. Its jobs use `occupied` processes, and
    /// it has room for `wanted` more jobs. Any processes that it has reserved beyond `occupied` are freed.
    pub(super) fn next_step(&self, destination: &'static str, occupied: usize, wanted: usize) -> NextStep {
        self.0.send_if_modified(|state| {
            let usage = state.processes.usage_mut(destination);
            let before = *usage;
            (usage.held, usage.waiting) = (occupied, usage.waiting.min(wanted));
            *usage != before
        });
        self.0.borrow().next_step(destination, wanted)
    }

    pub(super) async fn until_next_step_changes(&self, destination: &str, wanted: usize, step: NextStep) {
        drop(self.0.subscribe().wait_for(|state| state.next_step(destination, wanted) != step).await);
    }

    /// Reserves up to `wanted` more child processes for a destination that already uses `occupied`, and returns how many it got.
    /// If it gets none, it is recorded as waiting, and so competes for the next process that becomes free.
    pub(super) fn reserve(&self, destination: &'static str, occupied: usize, wanted: usize) -> usize {
        let mut granted = 0;
        self.0.send_modify(|State { processes, .. }| {
            processes.usage_mut(destination).held = occupied;
            granted = processes.grant(destination, wanted);
            processes.usage_mut(destination).waiting = usize::from(granted == 0 && wanted > 0);
        });
        granted
    }
}

impl State {
    fn next_step(&self, destination: &str, wanted: usize) -> NextStep {
        let is_waiting = self.processes.usage(destination).waiting > 0;
        match (self.processes.available(destination, wanted), is_waiting) {
            (0, true) => NextStep::Poll(0),
            (_, true) => NextStep::Reserve,
            // No process is available, but this destination uses fewer than another, and so could get the next free one. It polls
            // for one message, to find out whether it has work and should join the wait.
            (0, false) if self.processes.holds_fewer_than_another(destination) => {
                NextStep::Poll(wanted.min(1))
            }
            (available, false) => NextStep::Poll(available),
        }
    }
}

/// A guard that makes one process count towards the [`Capacity`] until it is dropped.
pub struct CapacityGuard(Capacity);

impl Drop for CapacityGuard {
    fn drop(&mut self) {
        self.0.0.send_modify(|state| state.processes.total -= 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn destination_polls_for_a_process_that_it_could_get_and_is_told_when_it_is_next() {
        let capacity = Capacity::default();
        capacity.register("a", 0);
        capacity.register("b", 0);
        let mut processes: Vec<_> = (0..5).map(|_| capacity.add()).collect();
        assert_eq!((capacity.reserve("a", 0, 9), capacity.reserve("b", 0, 9)), (4, 1));
        assert_eq!(
            (capacity.next_step("a", 4, 9), capacity.next_step("b", 1, 9)),
            (NextStep::Poll(0), NextStep::Poll(1))
        );
        assert_eq!((capacity.reserve("b", 1, 9), capacity.reserve("a", 2, 9)), (0, 0));

        assert_eq!((capacity.next_step("b", 1, 9), capacity.reserve("b", 1, 9)), (NextStep::Reserve, 1));

        processes.truncate(2);
        assert_eq!(capacity.reserve("a", 0, 9), 0);
    }
}
