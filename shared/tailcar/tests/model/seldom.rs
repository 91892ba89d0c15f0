//! Operations that seldom occur together by chance, drawn as one.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use crate::model::operations::{Operation, Step};
use crate::model::real::{RETENTION, SAFE_DELAY};
use crate::model::subject::Slot;

/// A job that becomes DEAD and is redriven, while its first message is kept.
pub fn run_twice() -> impl Strategy<Value = Vec<Operation>> {
    (0..4_usize, select(Slot::FREE.to_vec())).prop_map(|(number, slot)| {
        let redrive = Operation::Redrive { slot, dry_run: false };
        vec![Operation::Forge(slot, 0), Operation::ClaimSuspect(number), Operation::Bury(number), redrive]
    })
}

/// Two relays read the same round of an event, and write after a later one.
pub fn frozen_relays() -> impl Strategy<Value = Vec<Operation>> {
    use Step::{Mark, Postpone, Read, Refuse, Release, Send, Take};
    (0..2_usize, vec(0..4_usize, 1..3), select(vec![Refuse, Postpone])).prop_map(|(relay, messages, end)| {
        let one = |step| Operation::Relay(relay, step);
        let other = |step| Operation::Relay(1 - relay, step);
        let mut operations = vec![one(Take), one(Read), one(Release)];
        operations.extend([other(Take), other(Read), other(Send), other(Release)]);
        operations.push(Operation::DeadLetter(messages));
        operations.extend([one(end), other(Mark)]);
        operations
    })
}

/// Enough numbers to cover every message, most of the time.
fn every_message() -> Vec<usize> {
    (0..10).collect()
}

/// A job that is claimed before a relay has marked its event, and what can follow.
pub fn claimed() -> impl Strategy<Value = Vec<Operation>> {
    use Step::{Read, Refuse, Release, Take};
    let slot = select(vec![Slot::Plain, Slot::Frail, Slot::Perishable]);
    let turns: Vec<fn(Slot) -> Vec<Operation>> = vec![
        |_| vec![Operation::Renew(0), Operation::Retry(0), Operation::ClaimBatch(every_message())],
        |_| vec![Operation::Relay(1, Refuse)],
        |slot| vec![Operation::Cancel(slot), Operation::Renew(0), Operation::Complete(0)],
        |slot| vec![Operation::Forge(slot, 1), Operation::DeadLetter(every_message())],
    ];
    (slot, select(turns)).prop_map(|(slot, turn)| {
        let mut operations = vec![Operation::Enqueue(slot)];
        operations.extend([Take, Read].map(|step| Operation::Relay(1, step)));
        operations.extend([Operation::Forge(slot, 0), Operation::ClaimBatch(every_message())]);
        operations.extend(turn(slot));
        operations.push(Operation::Relay(1, Release));
        operations
    })
}

/// A job that is done, removed and enqueued again while a consumer still holds its first claim.
pub fn purged() -> impl Strategy<Value = Vec<Operation>> {
    use Step::{Mark, Read, Release, Send, Take};
    let slot = select(vec![Slot::Plain, Slot::Frail, Slot::Perishable]);
    slot.prop_map(|slot| {
        let claim = || [Operation::Forge(slot, 0), Operation::ClaimBatch(every_message())];
        let mut operations = vec![Operation::Enqueue(slot)];
        operations.extend([Take, Read, Send, Mark, Release].map(|step| Operation::Relay(0, step)));
        operations.extend(claim());
        operations.extend([Operation::Complete(0), Operation::Cancel(slot), Operation::Pass(RETENTION)]);
        operations.extend([Operation::Purge, Operation::Enqueue(slot)]);
        operations.extend(claim());
        operations.extend([Operation::Complete(1), Operation::Complete(0)]);
        // Finished messages disappear, and others come to the front.
        operations.push(Operation::ClaimBatch(every_message()));
        operations
    })
}

/// Something is in the way of a job until that counts as an attempt; then its destination is busy twice.
pub fn blocked() -> impl Strategy<Value = Vec<Operation>> {
    select(vec![Slot::Plain, Slot::Frail]).prop_map(|slot| {
        let mut operations = vec![Operation::Enqueue(slot), Operation::Forge(slot, 0)];
        // The last message is the forged one.
        let turn = [Operation::ClaimLast, Operation::Release(0)];
        operations.extend(turn.into_iter().cycle().take(42));
        operations.extend([Operation::ClaimLast, Operation::Pause(0), Operation::Pass(1)]);
        operations.extend([Operation::ClaimLast, Operation::Pause(0)]);
        operations
    })
}

/// The window is corrected before the job of its first content is claimed.
pub fn corrected() -> impl Strategy<Value = Vec<Operation>> {
    let slot = Slot::Window(1);
    Just(vec![
        Operation::Collect,
        Operation::Forge(slot, 0),
        Operation::Correct { late: false },
        Operation::ClaimBatch(every_message()),
        Operation::Redrive { slot, dry_run: false },
    ])
}

/// A job is redriven after a conflict of its workflow, and again after another failure.
pub fn conflicted() -> impl Strategy<Value = Vec<Operation>> {
    select(vec![Slot::Plain, Slot::Frail]).prop_map(|slot| {
        let mut operations = vec![Operation::Enqueue(slot)];
        for end in [Operation::Conflict(0), Operation::Bury(0)] {
            let redrive = Operation::Redrive { slot, dry_run: false };
            operations.extend([Operation::Forge(slot, 0), Operation::ClaimLast, end, redrive]);
        }
        operations
    })
}

/// A job's message is lost, and a copy may reach the dead-letter queue before the reconciler has noticed.
pub fn lost() -> impl Strategy<Value = Vec<Operation>> {
    use Step::{Mark, Read, Release, Send, Take};
    (select(Slot::FREE.to_vec()), vec(0..4_usize, 0..3)).prop_map(|(slot, returned)| {
        let mut operations = vec![Operation::Enqueue(slot)];
        operations.extend([Take, Read, Send, Mark, Release].map(|step| Operation::Relay(0, step)));
        operations.extend([
            Operation::DeadLetter(returned),
            Operation::Pass(SAFE_DELAY),
            Operation::Reconcile,
        ]);
        operations
    })
}

/// A scheduled job that a message reaches too early. It is hastened and runs, and is cancelled at some point.
pub fn scheduled() -> impl Strategy<Value = Vec<Operation>> {
    use Operation::{Cancel, ClaimLast, Complete, DeleteJob, Forge, RunNow, Schedule};
    (select(vec![Slot::Plain, Slot::Perishable]), 4..=7_usize).prop_map(|(slot, when)| {
        let mut operations = vec![
            DeleteJob(slot),
            Schedule(slot, 5),
            Forge(slot, 0),
            ClaimLast,
            RunNow(slot),
            ClaimLast,
            Complete(0),
        ];
        operations.insert(when, Cancel(slot));
        operations
    })
}

/// A job fails or dies. Then somebody moves it, while an old message is still about.
pub fn waiting() -> impl Strategy<Value = Vec<Operation>> {
    use Operation::{Bury, Cancel, ClaimLast, DeleteJob, Enqueue, Forge, Pass, Reschedule, Retry};
    let slot = Slot::Plain;
    let ends = vec![vec![Retry(0)], vec![Bury(0), Cancel(slot)], vec![Pass(2)]];
    (select(ends), 0..4_i64).prop_map(move |(end, hours)| {
        let mut operations = vec![DeleteJob(slot), Enqueue(slot), Forge(slot, 0), ClaimLast];
        operations.extend(end);
        operations.extend([Forge(slot, 0), ClaimLast, Reschedule(slot, hours), Forge(slot, -1), ClaimLast]);
        operations
    })
}

/// The only attempt of a job never ends.
pub fn killed() -> Vec<Operation> {
    use Operation::{ClaimLast, DeleteJob, Enqueue, Forge, Pass};
    let slot = Slot::Frail;
    vec![DeleteJob(slot), Enqueue(slot), Forge(slot, 0), ClaimLast, Pass(4), Forge(slot, 0), ClaimLast]
}

/// A case that every run begins with, for what is too rare to be drawn reliably.
pub fn opening() -> Vec<Operation> {
    use Operation::{DeadLetter, Enqueue, Forge, Reschedule};
    vec![
        Enqueue(Slot::Stray),
        Forge(Slot::Stray, 0),
        DeadLetter(vec![0]),
        Enqueue(Slot::Plain),
        Reschedule(Slot::Plain, 2),
    ]
}
