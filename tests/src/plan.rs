//! Plans all faults of a run from its seed.
//!
//! The plan is made before anything runs, so the same seed gives the same plan on any machine. What the
//! processes are doing when a fault hits them is not planned.

use std::fmt;
use std::time::Duration;

use fastrand::Rng;

use crate::sqs_proxy::SqsFault;

/// The time between two faults, in milliseconds.
const GAP: std::ops::Range<u64> = 40..400;

/// A fault. A number selects a process, modulo the number of processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    Kill(usize),
    /// Freezes a process for a while.
    Freeze(usize, Duration),
    /// Ends a server process of PostgreSQL, and with it a session.
    EndSession(usize),
    /// Loses the response to the next commit of a job, or to the next plain COMMIT.
    LoseCommit {
        of_job: bool,
    },
    /// Makes PostgreSQL unreachable for a while.
    DatabaseAway(Duration),
    /// Crashes PostgreSQL, which then recovers.
    Crash,
    /// Moves leases, back-offs and delays forward by this time.
    TimePasses(Duration),
    /// From now on, calls to SQS fail like this.
    Sqs(SqsFault),
}

impl Fault {
    /// The number of the affected process, if there is one.
    pub fn whom(self) -> Option<usize> {
        match self {
            Self::Kill(who) | Self::Freeze(who, _) => Some(who),
            _ => None,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    pub at: Duration,
    /// The number of the site, modulo the number of sites.
    pub site: usize,
    pub what: Fault,
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:8.3} s  site {}  {:?}", self.at.as_secs_f64(), self.site, self.what)
    }
}

/// All faults within `duration`, in order.
pub fn plan(seed: u64, duration: Duration) -> Vec<Entry> {
    let mut rng = Rng::with_seed(seed);
    let mut entries = Vec::new();
    let mut at = Duration::ZERO;
    loop {
        at += Duration::from_millis(rng.u64(GAP));
        let entry = Entry { at, site: rng.usize(0..64), what: fault(&mut rng) };
        if at >= duration {
            return entries;
        }
        entries.push(entry);
    }
}

/// Some are rare: a crash takes a second, and processes that only recover do no work.
fn fault(rng: &mut Rng) -> Fault {
    let who = rng.usize(0..1024);
    match rng.u32(0..100) {
        0..25 => Fault::Kill(who),
        25..45 => Fault::Freeze(who, Duration::from_millis(rng.u64(50..3_000))),
        45..53 => Fault::EndSession(who),
        53..61 => Fault::LoseCommit { of_job: who.is_multiple_of(2) },
        61..64 => Fault::DatabaseAway(Duration::from_millis(rng.u64(50..1_500))),
        64..65 => Fault::Crash,
        65..80 => Fault::TimePasses(Duration::from_secs(jump(rng))),
        _ => Fault::Sqs(sqs_fault(rng)),
    }
}

/// Mostly just beyond a lease or a back-off, sometimes so far that the reconciler wakes every unfinished job.
fn jump(rng: &mut Rng) -> u64 {
    if rng.u32(0..4) == 0 { rng.u64(60..900) } else { rng.u64(2..30) }
}

/// Half of the time there is no fault, so that messages are sent at all.
fn sqs_fault(rng: &mut Rng) -> SqsFault {
    match rng.u32(0..14) {
        0 => SqsFault::Throttle,
        1 => SqsFault::ServerError,
        2 => SqsFault::PartialFailure,
        3 => SqsFault::Forget,
        4 => SqsFault::LoseAnswer,
        5 => SqsFault::Twice,
        6 => SqsFault::Delay(Duration::from_millis(rng.u64(10..2_000))),
        _ => SqsFault::None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_decides_the_same_each_time_and_another_seed_something_else() {
        let minute = Duration::from_mins(1);

        assert_eq!(plan(7, minute), plan(7, minute));
        assert_ne!(plan(7, minute), plan(8, minute));
    }

    #[test]
    fn longer_run_of_a_seed_begins_as_its_shorter_one() {
        let (short, long) = (plan(7, Duration::from_secs(20)), plan(7, Duration::from_mins(1)));

        assert_eq!(long[..short.len()], short[..]);
        assert!(long.len() > short.len());
    }

    #[test]
    fn everything_happens_in_ten_minutes() {
        let entries = plan(1, Duration::from_mins(10));
        let kinds: std::collections::HashSet<_> =
            entries.iter().map(|entry| std::mem::discriminant(&entry.what)).collect();

        assert_eq!(kinds.len(), 8);
    }
}
