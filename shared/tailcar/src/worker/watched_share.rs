//! A [`FairShare`] that many tasks change and wait for.
//!
//! Each job changes it several times. If that woke every destination's task to look for itself, a worker with 200 destinations would
//! spend nearly all its time on that. So whoever makes a change checks what the others wait for, and wakes only those that may go on.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::oneshot;

use super::fair_share::{FairShare, Survey};

#[derive(Clone, Default)]
pub(super) struct WatchedShare(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    share: FairShare,
    watchers: Vec<Watcher>,
}

struct Watcher {
    condition: Box<dyn Fn(&Survey) -> bool + Send>,
    wake: oneshot::Sender<()>,
}

impl WatchedShare {
    pub fn read<T>(&self, read: impl FnOnce(&FairShare) -> T) -> T {
        read(&self.state().share)
    }

    pub fn change<T>(&self, change: impl FnOnce(&mut FairShare) -> T) -> T {
        let State { share, watchers } = &mut *self.state();
        let (result, survey) = (change(share), share.survey());
        for watcher in watchers.extract_if(.., |watcher| (watcher.condition)(&survey)) {
            let _ = watcher.wake.send(());
        }
        result
    }

    /// Returns once `condition` has been true. It may be false again by then.
    pub async fn until(&self, condition: impl Fn(&Survey) -> bool + Send + 'static) {
        let (wake, woken) = oneshot::channel();
        {
            let mut state = self.state();
            if condition(&state.share.survey()) {
                return;
            }
            state.watchers.retain(|watcher| !watcher.wake.is_closed());
            state.watchers.push(Watcher { condition: Box::new(condition), wake });
        }
        let _ = woken.await;
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn free_unit_wakes_only_the_destination_whose_turn_it_is() {
        let (share, names) = (WatchedShare::default(), ["a", "b", "c"]);
        for (name, held) in names.into_iter().zip([2, 0, 1]) {
            share.change(|share| (share.usage_mut(name).held, share.usage_mut(name).waiting) = (held, 1));
        }
        let mut waits = names.map(|name| share.until(move |survey| survey.available(name, 1) > 0).boxed());
        let mut woken = || waits.each_mut().map(|wait| wait.now_or_never().is_some());
        assert_eq!(woken(), [false; 3]);

        share.change(|share| share.total = 5);

        assert_eq!(woken(), [false, true, false]);
    }
}
