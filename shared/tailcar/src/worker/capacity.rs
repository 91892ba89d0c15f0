//! Counts the child processes of a worker whose handlers are written in another language.
//!
//! The worker's destinations share the processes [fairly](super::fair_share). A destination [reserves](super::reservation) processes
//! before it claims jobs.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::Semaphore;

use super::fair_share::Survey;
use super::watched_share::WatchedShare;

/// Counts the processes that are ready for a job or run one.
#[derive(Clone, Default)]
pub struct Capacity {
    processes: WatchedShare,
    /// How many processes there are once all have started.
    size: usize,
    /// Why no child process takes jobs.
    trouble: Arc<Mutex<Option<String>>>,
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
        Self { size, ..Self::default() }
    }

    /// Has the worker claim a job of one of `job_types` only when one of `count` further processes is free for it.
    #[must_use]
    pub fn with_solo_processes(self, count: usize, job_types: impl Iterator<Item = String>) -> Self {
        let solo = SoloProcesses { job_types: job_types.collect(), count, free: Semaphore::new(count) };
        Self { solo: Some(Arc::new(solo)), ..self }
    }

    pub(super) fn solo_processes(&self) -> Option<Arc<SoloProcesses>> {
        self.solo.clone()
    }

    pub(super) fn size(&self) -> usize {
        self.size
    }

    /// Adds a child process that is ready for a job. It counts until the returned guard is dropped, so keep the guard until the
    /// process has ended its job.
    pub fn add(&self) -> CapacityGuard {
        self.processes.change(|processes| processes.total += 1);
        CapacityGuard(self.processes.clone())
    }

    /// Returns once a process is ready.
    pub async fn until_any(&self) {
        self.processes.until(|survey| survey.share.total > 0).await;
    }

    /// Sets what the health check says while no process takes jobs, or clears it.
    pub fn set_trouble(&self, why: Option<String>) {
        *self.trouble.lock().unwrap_or_else(PoisonError::into_inner) = why;
    }

    pub(super) fn trouble(&self) -> Option<String> {
        self.trouble.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn register(&self, destination: &'static str, reserved: usize) {
        self.processes.change(|processes| {
            let usage = processes.usage_mut(destination);
            (usage.held, usage.reserved) = (0, reserved);
        });
    }

    /// Returns whether a destination should wait for messages or reserve child processes. Its jobs use `occupied` processes, and
    /// it has room for `wanted` more jobs. Any processes that it has reserved beyond `occupied` are freed.
    pub(super) fn next_step(&self, destination: &'static str, occupied: usize, wanted: usize) -> NextStep {
        self.processes.change(|processes| {
            let usage = processes.usage_mut(destination);
            (usage.held, usage.waiting) = (occupied, usage.waiting.min(wanted));
            NextStep::of(&processes.survey(), destination, wanted)
        })
    }

    /// A poll for another number of messages is no change, or each job would wake all idle destinations.
    pub(super) async fn until_next_step_changes(
        &self,
        destination: &'static str,
        wanted: usize,
        step: NextStep,
    ) {
        let has_changed =
            move |survey: &Survey| match (step, NextStep::of(survey, destination, wanted.min(1))) {
                (NextStep::Poll(1..), NextStep::Poll(1..)) => false,
                (before, now) => before != now,
            };
        self.processes.until(has_changed).await;
    }

    /// Reserves up to `wanted` more child processes for a destination that already uses `occupied`, and returns how many it got.
    /// If it gets none, it is recorded as waiting, and so competes for the next process that becomes free.
    pub(super) fn reserve(&self, destination: &'static str, occupied: usize, wanted: usize) -> usize {
        self.processes.change(|processes| {
            processes.usage_mut(destination).held = occupied;
            let granted = processes.grant(destination, wanted);
            processes.usage_mut(destination).waiting = usize::from(granted == 0 && wanted > 0);
            granted
        })
    }
}

impl NextStep {
    fn of(processes: &Survey, destination: &str, wanted: usize) -> Self {
        let is_waiting = processes.share.usage(destination).waiting > 0;
        match (processes.available(destination, wanted), is_waiting) {
            (0, true) => Self::Poll(0),
            (_, true) => Self::Reserve,
            // No process is available, but this destination uses fewer than another, and so could get the next free one. It polls
            // for one message, to find out whether it has work and should join the wait.
            (0, false) if processes.holds_fewer_than_another(destination) => Self::Poll(wanted.min(1)),
            (available, false) => Self::Poll(available),
        }
    }
}

/// A guard that makes one process count towards the [`Capacity`] until it is dropped.
pub struct CapacityGuard(WatchedShare);

impl Drop for CapacityGuard {
    fn drop(&mut self) {
        self.0.change(|processes| processes.total -= 1);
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
