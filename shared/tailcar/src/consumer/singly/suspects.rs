//! When a worker may take a job over, and beside which others it may run.
//!
//! All jobs of a process die with the one that kills it. Those that have died twice in a row are *suspects*, and a worker
//! runs one of them at a time. So the others end, and only the culprit dies again.

use std::time::Duration;

use futures::future::Either;
use tokio::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard};

use super::history::{History, Lease};
use crate::consumer::leases::Leases;
use crate::job::Backoff;

/// One crash is usually a machine's or a deploy's.
const SUSPECT_CRASHES: u32 = 2;
/// After so many leases a job keeps no other from starting, since it may run for hours.
pub(super) const EXCLUSION_LEASES: u32 = 10;
/// The longest wait of a culprit, in leases.
const WAIT_LEASES: u32 = 120;

/// Of one worker. A suspect has it alone, and last attempts share it.
#[derive(Default)]
pub(crate) struct Exclusion(RwLock<()>);

type Guard<'a> = Either<RwLockWriteGuard<'a, ()>, RwLockReadGuard<'a, ()>>;

impl Exclusion {
    pub(super) async fn enter(&self, history: History) -> Option<Guard<'_>> {
        match history.attempts_left {
            1.. if is_suspect(history) => Some(Either::Left(self.0.write().await)),
            1 => Some(Either::Right(self.0.read().await)),
            _ => None,
        }
    }
}

pub(super) fn is_suspect(history: History) -> bool {
    history.crashes >= SUSPECT_CRASHES
}

pub(super) fn is_culprit(history: History) -> bool {
    history.lease.is_some() && history.crashes > SUSPECT_CRASHES
}

/// Until the job may be taken over or ended.
pub(super) fn wait(history: History, leases: &Leases) -> Duration {
    let ended = match history.lease {
        None => return Duration::ZERO,
        Some(Lease::Lasts(left)) => return left,
        Some(Lease::Ended(since)) => since,
    };
    // After an outage its holder lives, and is about to renew the lease.
    let mut watched = leases.length / 2;
    let mut silent = 3 * leases.interval();
    if is_culprit(history) && history.attempts_left > 0 {
        // Those with fewer crashes go first.
        watched = leases.length;
        silent = Backoff { base: leases.length, cap: leases.length * WAIT_LEASES }
            .delay(history.crashes - SUSPECT_CRASHES, 1.0);
    }
    watched.saturating_sub(leases.contact.length()).max(silent.saturating_sub(ended))
}
