//! The operations, and how often each is drawn.
//!
//! Messages are numbered from the oldest, claims from the newest. Numbers wrap around, so a sequence still
//! makes sense when parts of it are left out.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use crate::model::seldom;
use crate::model::subject::Slot;

/// One step of a relay, which may act on an outdated view of the lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Take,
    Read,
    /// Sends everything it has read, but marks nothing yet.
    Send,
    Mark,
    /// The queue says that its first event can never be sent.
    Refuse,
    /// The queue says to try its first event later.
    Postpone,
    /// Extends its lease.
    Renew,
    /// Finds the lane in trouble.
    BackOff,
    /// Finds the lane healthy.
    Recover,
    /// As a worker, completes the newest claim, hides or forgets the other jobs it has taken, and takes and claims what is due.
    Exchange {
        hides: bool,
    },
    /// Gives the lane back.
    Release,
    /// Is killed: it forgets everything, and the lane stays taken.
    Die,
}

#[derive(Clone, Debug)]
pub enum Operation {
    Enqueue(Slot),
    /// Two relays, 0 and 1.
    Relay(usize, Step),
    ClaimBatch(Vec<usize>),
    ClaimSuspect(usize),
    /// The newest message, alone.
    ClaimLast,
    /// A consumer in another language asks about a message. Its claim then ends through SQL too.
    ClaimInSql {
        message: usize,
        has_time: bool,
    },
    /// A worker extends its claim.
    Renew(usize),
    Complete(usize),
    Retry(usize),
    /// Something was in the way of the job.
    Release(usize),
    /// The handler says *later*.
    Defer(usize),
    /// The handler says *busy*.
    Pause(usize),
    /// A neighbour has said *busy*.
    Skip(usize),
    /// Like `Skip`, in a consumer that keeps the message to claim the job again.
    PutBack(usize),
    /// The release of a consumer in another language cannot run the job. The wait, which lasts seconds, is skipped.
    Unrunnable(usize),
    /// The job has used up the invocation of a consumer in another language. The wait, which lasts minutes, is skipped.
    OutOfTime(usize),
    Bury(usize),
    /// The handler finds that the id of its workflow is taken.
    Conflict(usize),
    /// Messages reach the dead-letter queue and are decided.
    DeadLetter(Vec<usize>),
    Duplicate(usize),
    Drop(usize),
    /// A message that nobody sent, this many generations ahead of the job.
    Forge(Slot, i32),
    Redrive {
        slot: Slot,
        dry_run: bool,
    },
    /// Every DEAD job that was not dismissed.
    RedriveAll,
    Dismiss(Slot),
    /// Enqueues it to run in this many hours.
    Schedule(Slot, i64),
    Cancel(Slot),
    /// Moves it to this many hours from now.
    Reschedule(Slot, i64),
    /// In one transaction.
    CancelAndReschedule(Slot, i64),
    RunNow(Slot),
    /// An operator pauses the destination for this many hours.
    PauseLane(i64),
    Resume,
    /// The window is collected for the first time.
    Collect,
    /// It is collected again with other content; if `late`, by a collector that saw the previous generation.
    Correct {
        late: bool,
    },
    /// An older minute, by its number.
    Backfill(i64),
    Reconcile,
    /// The reconciler ends the jobs that are past their `max_age`.
    Expire,
    /// Events whose destination no relay drains are given up.
    BuryStrays,
    /// The janitor removes old jobs.
    Purge,
    /// Somebody deletes the job with SQL.
    DeleteJob(Slot),
    /// This many hours pass.
    Pass(i64),
}

impl Operation {
    /// The number of the claim that it acts on.
    pub fn claim(&self) -> Option<usize> {
        use Operation::{
            Bury, Complete, Conflict, Defer, OutOfTime, Pause, PutBack, Release, Renew, Retry, Skip,
            Unrunnable,
        };
        match *self {
            Renew(claim) | Complete(claim) | Retry(claim) | Release(claim) | Defer(claim) | Pause(claim)
            | Skip(claim) | Unrunnable(claim) | OutOfTime(claim) | PutBack(claim) | Bury(claim)
            | Conflict(claim) => Some(claim),
            _ => None,
        }
    }
}

/// One operation, or a few that seldom occur together by chance.
fn some_operations() -> impl Strategy<Value = Vec<Operation>> {
    use Step::{BackOff, Mark, Read, Refuse, Release, Send, Take};
    let relay = |steps: Vec<Step>| {
        (0..2_usize).prop_map(move |relay| steps.iter().map(|step| Operation::Relay(relay, *step)).collect())
    };
    let twice = select(Slot::FREE.to_vec()).prop_map(|slot| vec![Operation::Dismiss(slot); 2]);
    prop_oneof![
            24 => operation().prop_map(|operation| vec![operation]),
            4 => relay(vec![Take, Read, Send, Mark, Release]),
            2 => relay(vec![Take, Read, Send, Release]),
            2 => relay(vec![Take, Read, Refuse, Release]),
            1 => relay(vec![Take, BackOff, Take]),
            2 => relay(vec![Step::Exchange { hides: true }; 2]),
    2 => relay(vec![Step::Exchange { hides: true }, Step::Exchange { hides: false }]),
            2 => twice,
            3 => (0..4_usize, consumer_end()).prop_map(|(message, end)| vec![Operation::ClaimInSql { message, has_time: true }, end]),
            2 => seldom::run_twice(),
            2 => seldom::frozen_relays(),
            3 => seldom::claimed(),
            1 => seldom::corrected(),
            2 => seldom::purged(),
            1 => seldom::blocked(),
            1 => seldom::conflicted(),
            1 => seldom::lost(),
            2 => seldom::scheduled(),
            2 => seldom::waiting(),
            1 => Just(seldom::killed()),
            1 => operation().prop_map(|meanwhile| vec![Operation::Enqueue(Slot::Perishable), meanwhile, Operation::Pass(4), Operation::Expire]),
            1 => operation().prop_map(|meanwhile| vec![Operation::PauseLane(9), meanwhile, Operation::Resume]),
        ]
}

/// All operations of a case.
pub fn case(steps: usize) -> impl Strategy<Value = Vec<Operation>> {
    vec(some_operations(), steps / 2..=steps).prop_map(|groups| groups.into_iter().flatten().collect())
}

fn operation() -> impl Strategy<Value = Operation> {
    use Operation as Op;
    let free = || select(Slot::FREE.to_vec());
    let often = [Slot::Plain, Slot::Plain, Slot::Frail, Slot::Frail];
    let any_slot = move || select(Slot::all().chain(often).collect::<Vec<_>>());
    let number = || 0..4_usize;
    prop_oneof![
        5 => free().prop_map(Op::Enqueue),
        10 => (0..2_usize, step()).prop_map(|(relay, step)| Op::Relay(relay, step)),
        5 => vec(number(), 1..4).prop_map(Op::ClaimBatch),
        5 => number().prop_map(Op::ClaimSuspect),
        2 => (number(), prop::bool::weighted(0.7)).prop_map(|(message, has_time)| Op::ClaimInSql { message, has_time }),
        4 => consumer_end(),
        5 => vec(number(), 1..3).prop_map(Op::DeadLetter),
        1 => number().prop_map(Op::Duplicate),
        1 => number().prop_map(Op::Drop),
        2 => (any_slot(), -1..=1).prop_map(|(slot, ahead)| Op::Forge(slot, ahead)),
        4 => (any_slot(), prop::bool::weighted(0.2)).prop_map(|(slot, dry_run)| Op::Redrive { slot, dry_run }),
        1 => Just(Op::RedriveAll),
        2 => any_slot().prop_map(Op::Dismiss),
        2 => (free(), -1..9_i64).prop_map(|(slot, hours)| Op::Schedule(slot, hours)),
        2 => any_slot().prop_map(Op::Cancel),
        2 => (any_slot(), -1..9_i64).prop_map(|(slot, hours)| Op::Reschedule(slot, hours)),
        1 => (any_slot(), -1..9_i64).prop_map(|(slot, hours)| Op::CancelAndReschedule(slot, hours)),
        2 => any_slot().prop_map(Op::RunNow),
        1 => (1..4_i64).prop_map(Op::PauseLane),
        2 => Just(Op::Resume),
        2 => Just(Op::Collect),
        2 => any::<bool>().prop_map(|late| Op::Correct { late }),
        1 => (1..3_i64).prop_map(Op::Backfill),
        2 => Just(Op::Reconcile),
        1 => Just(Op::Expire),
        1 => Just(Op::BuryStrays),
        3 => Just(Op::Purge),
        1 => free().prop_map(Op::DeleteJob),
        4 => (1..5_i64).prop_map(Op::Pass),
    ]
}

/// How a handler's run ends.
fn consumer_end() -> impl Strategy<Value = Operation> {
    use Operation::{
        Bury, Complete, Defer, OutOfTime, Pause, PutBack, Release, Renew, Retry, Skip, Unrunnable,
    };
    let ends: Vec<fn(usize) -> Operation> = vec![
        Complete, Complete, Retry, Retry, Release, Defer, Pause, Skip, PutBack, Unrunnable, OutOfTime, Bury,
        Renew, Renew,
    ];
    (select(ends), 0..4_usize).prop_map(|(end, claim)| end(claim))
}

fn step() -> impl Strategy<Value = Step> {
    use Step::{BackOff, Die, Mark, Postpone, Read, Recover, Refuse, Release, Renew, Send, Take};
    let mut steps = vec![BackOff, BackOff, Die, Postpone, Recover, Refuse, Refuse, Release, Renew];
    steps.extend([
        Step::Exchange { hides: false },
        Step::Exchange { hides: true },
        Step::Exchange { hides: true },
        Step::Exchange { hides: false },
    ]);
    steps.extend([Take, Read, Send, Mark].repeat(3));
    select(steps)
}
