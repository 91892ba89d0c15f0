//! A job needs a *permit* to run a transaction. The number of permits is limited, so that jobs cannot take all of the service's
//! connections.
//!
//! The destinations share the permits [fairly](crate::worker::fair_share). Within a destination, jobs get them in the order in
//! which they asked.

use std::collections::BTreeMap;

use tokio::sync::Mutex;

use crate::worker::watched_share::WatchedShare;

pub(in crate::worker) struct Permits {
    /// A lock for each destination, at which its jobs queue for a permit. Only the job that holds the lock competes with the jobs
    /// of other destinations.
    queues: BTreeMap<&'static str, Mutex<()>>,
    share: WatchedShare,
}

impl Permits {
    /// Creates `count` permits. `writers` are those of the `destinations` that have handlers with a transaction, each with
    /// the number of permits that it has reserved.
    pub fn new(count: usize, destinations: &[&'static str], writers: &[(&'static str, usize)]) -> Self {
        let share = WatchedShare::default();
        share.change(|share| {
            share.total = count;
            for (writer, reserved) in writers {
                share.usage_mut(writer).reserved = *reserved;
            }
        });
        let queues = destinations.iter().map(|name| (*name, Mutex::new(()))).collect();
        Self { queues, share }
    }

    /// The most permits that `destination` can hold.
    pub fn share_max(&self, destination: &str) -> usize {
        self.share.read(|share| share.survey().share_max(destination))
    }

    pub async fn take(&self, destination: &'static str) -> Permit {
        self.share.change(|share| share.usage_mut(destination).waiting += 1);
        // The `Permit` is created before the wait, so that its `Drop` removes the waiter if this future is dropped.
        let mut permit = Permit { share: self.share.clone(), destination, is_held: false };
        let _first = self.queues[destination].lock().await;
        while !permit.is_held {
            self.share.until(move |survey| survey.available(destination, 1) > 0).await;
            permit.is_held = self.share.change(|share| {
                let granted = share.grant(destination, 1);
                share.usage_mut(destination).waiting -= granted;
                granted > 0
            });
        }
        permit
    }

    /// Whether jobs of `destination` wait for a permit.
    pub fn has_waiters(&self, destination: &str) -> bool {
        self.share.read(|share| share.usage(destination).waiting > 0)
    }

    pub async fn until_has_waiters(&self, destination: &'static str, has_waiters: bool) {
        self.share.until(move |survey| (survey.share.usage(destination).waiting > 0) == has_waiters).await;
    }
}

pub(in crate::worker) struct Permit {
    share: WatchedShare,
    destination: &'static str,
    is_held: bool,
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.share.change(|share| {
            let usage = share.usage_mut(self.destination);
            if self.is_held { usage.held -= 1 } else { usage.waiting -= 1 }
        });
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn job_counts_as_waiting_until_it_gets_a_permit_or_gives_up() {
        let permits = Permits::new(1, &["a"], &[("a", 0)]);
        let held = permits.take("a").now_or_never().unwrap();
        assert!(permits.take("a").now_or_never().is_none() && !permits.has_waiters("a"));
        let mut next = permits.take("a").boxed();
        assert!(next.as_mut().now_or_never().is_none() && permits.has_waiters("a"));

        drop(held);

        assert!(next.now_or_never().is_some() && !permits.has_waiters("a"));
    }
}
