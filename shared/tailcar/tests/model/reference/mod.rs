//! The reference: the protocol in memory, without SQL.
//!
//! It is small because nothing happens at the same time here and nothing is lost. Jobs change state through
//! the table in `job::state`, so a move that the table does not allow is found as well.

mod consume;
mod relay;
mod repair;
mod retention;
mod rows;
mod sql_consumer;
mod steer;
mod worker;

use std::collections::BTreeMap;

use tailcar::job::JobStatus;
use testkit::transition::Transition;

use crate::model::operations::Operation;
use crate::model::outcome::Outcome;
use crate::model::real::RETRY_DELAY;
use crate::model::subject::Slot;

/// A point in time: whole hours, and the step within the hour, since no two steps are simultaneous.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instant {
    pub hour: i64,
    step: u32,
}

impl Instant {
    pub fn plus(self, hours: i64) -> Self {
        Self { hour: self.hour + hours, ..self }
    }
}

/// A job with its state.
#[derive(Clone, Debug)]
pub struct Job {
    pub status: JobStatus,
    pub attempts: i32,
    pub generation: i32,
    pub workflow: i32,
    pub reason: Option<String>,
    pub due: Instant,
    pub lease: Option<Instant>,
    pub holder: Option<usize>,
    pub enqueued: Instant,
    /// The hour that its writer first asked for, and how many hours ahead that was.
    pub requested: (i64, i64),
    pub requeued: Option<Instant>,
    pub requeues: i32,
    pub blocked: i32,
    pub deferred: i32,
    pub finished: Option<Instant>,
    pub dismissed: Option<Instant>,
    /// The claim that has completed it.
    pub finisher: Option<usize>,
    pub message: Outgoing,
}

impl Job {
    fn is_held(&self, now: Instant) -> bool {
        self.status == JobStatus::Claimed && self.lease.is_some_and(|end| end > now)
    }

    /// Whether relays and workers have to leave it alone.
    fn is_hidden(&self, now: Instant) -> bool {
        self.is_held(now) || self.message.hidden.is_some_and(|end| end > now)
    }
}

/// A job's message, which is either due at some time or sent. Of a finished job's, only the round matters.
#[derive(Clone, Debug, Default)]
pub struct Outgoing {
    pub round: i32,
    pub returns: i32,
    pub failures: i32,
    pub due: Option<Instant>,
    pub sent: Option<Instant>,
    pub hidden: Option<Instant>,
    pub is_taken: bool,
}

impl Outgoing {
    fn new(due: Instant) -> Self {
        Self { due: Some(due), ..Self::default() }
    }

    /// Asks for another message at `due`.
    fn again(&mut self, due: Instant) {
        *self =
            Self { round: self.round + 1, returns: self.returns, is_taken: self.is_taken, ..Self::new(due) };
    }
}

/// The row of `lane`.
#[derive(Clone, Debug, Default)]
pub struct Lane {
    pub holder: Option<usize>,
    pub lease: Option<Instant>,
    pub failures: u32,
    pub retry: Option<Instant>,
    pub pauses: i32,
    pub paused: Option<Instant>,
    /// When the last pause began, unless it was an operator's.
    pub busy_since: Option<Instant>,
}

impl Lane {
    fn is_paused(&self, now: Instant) -> bool {
        self.paused.is_some_and(|end| end > now)
    }
}

/// What one relay remembers: the lane it took, what it read and what it sent.
#[derive(Clone, Debug, Default)]
pub struct Relay {
    pub lease: Option<usize>,
    pub read: Vec<EventKey>,
    pub sent: Vec<EventKey>,
}

/// One round of a job's message, as a relay has read it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EventKey {
    pub slot: Slot,
    pub generation: i32,
    pub send_round: i32,
}

/// A claim as its holder remembers it. Its index in the list stands for `claimed_by`.
#[derive(Clone, Copy, Debug)]
pub struct Held {
    pub slot: Slot,
    pub is_in_sql: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Message {
    pub slot: Slot,
    pub generation: i32,
}

#[derive(Clone, Debug, Default)]
pub struct Reference {
    now: Instant,
    jobs: BTreeMap<Slot, Job>,
    lane: Lane,
    lanes_taken: usize,
    pub relays: [Relay; 2],
    pub claims: Vec<Held>,
    pub queue: Vec<Message>,
    /// Minute and generation.
    windows: BTreeMap<i64, i32>,
    effects: BTreeMap<Slot, i64>,
    /// How often each removed job had succeeded.
    earlier: BTreeMap<Slot, i64>,
    /// The slot, generation and reason of each death that has enqueued a failure job.
    deaths: Vec<(Slot, i32, String)>,
    /// The operation that is running is that of a consumer in another language.
    is_in_sql: bool,
}

impl Reference {
    /// Runs `operation` and returns what its caller would see.
    pub fn run(&mut self, operation: &Operation) -> Outcome {
        self.now.step += 1;
        self.is_in_sql = self.is_of_sql_consumer(operation);
        match operation {
            Operation::Enqueue(slot) => self.enqueue(*slot),
            Operation::Relay(relay, step) => self.step(*relay, *step),
            Operation::ClaimBatch(messages) => self.claim(messages, false),
            Operation::ClaimSuspect(message) => self.claim(&[*message], true),
            Operation::ClaimLast => self.claim(&self.last_message(), true),
            Operation::ClaimInSql { message, has_time } => self.claim_in_sql(*message, *has_time),
            Operation::Renew(_) | Operation::Skip(_) | Operation::PutBack(_) if self.is_in_sql => {
                Outcome::Nothing
            }
            Operation::Renew(claim) => self.renew(*claim),
            Operation::Complete(claim) => self.complete(*claim),
            Operation::Retry(claim) => self.retry(*claim),
            Operation::Release(claim) => self.release(*claim),
            Operation::Defer(claim) => self.defer(*claim),
            Operation::Skip(claim) => self.skip(*claim, RETRY_DELAY),
            Operation::Unrunnable(claim) if self.is_in_sql => self.skip(*claim, 0),
            Operation::OutOfTime(claim) if self.is_in_sql => self.fail(*claim, 0),
            Operation::Unrunnable(_) | Operation::OutOfTime(_) => Outcome::Nothing,
            Operation::PutBack(claim) => self.put_back(*claim),
            Operation::Pause(claim) => self.pause(*claim),
            Operation::Bury(claim) => self.bury(*claim, "UNREADABLE"),
            Operation::Conflict(claim) => self.bury(*claim, "WORKFLOW_CONFLICT"),
            Operation::DeadLetter(messages) => self.dead_letter(messages),
            Operation::Duplicate(message) => self.duplicate(*message),
            Operation::Drop(message) => self.drop_message(*message),
            Operation::Forge(slot, ahead) => self.forge(*slot, *ahead),
            Operation::Redrive { slot, dry_run } => self.redrive(&[*slot], *dry_run),
            Operation::RedriveAll => self.redrive_all(),
            Operation::Dismiss(slot) => self.dismiss(*slot),
            Operation::Schedule(slot, hours) => self.schedule(*slot, *hours),
            Operation::Cancel(slot) => self.cancel(*slot),
            Operation::Reschedule(slot, hours) => self.reschedule(*slot, *hours),
            Operation::CancelAndReschedule(slot, hours) => {
                self.cancel(*slot);
                self.reschedule(*slot, *hours)
            }
            Operation::RunNow(slot) => self.run_now(*slot),
            Operation::PauseLane(hours) => self.pause_lane(*hours),
            Operation::Resume => self.resume(),
            Operation::Collect => self.collect(),
            Operation::Correct { late } => self.correct(*late),
            Operation::Backfill(minute) => self.backfill(*minute),
            Operation::Reconcile => self.reconcile(),
            Operation::Expire => self.expire(),
            Operation::BuryStrays => self.bury_strays(),
            Operation::Purge => self.purge(),
            Operation::DeleteJob(slot) => self.delete_job(*slot),
            Operation::Pass(hours) => {
                self.now.hour += hours;
                Outcome::Nothing
            }
        }
    }

    /// The generation of the real-time window; 0 before it is collected.
    pub fn window_generation(&self) -> i32 {
        self.windows.get(&0).copied().unwrap_or(0)
    }

    /// The job's generation; 0 before it is enqueued.
    pub fn generation(&self, slot: Slot) -> i32 {
        self.jobs.get(&slot).map_or(0, |job| job.generation)
    }

    /// The index of the message that `number` refers to now.
    pub fn message(&self, number: usize) -> Option<usize> {
        number.checked_rem(self.queue.len())
    }

    /// The index of the newest message.
    pub fn last_message(&self) -> Vec<usize> {
        self.queue.len().checked_sub(1).into_iter().collect()
    }

    /// The jobs that are not finished.
    pub fn unfinished(&self) -> Vec<Slot> {
        self.jobs.iter().filter(|(_, job)| !job.status.is_terminal()).map(|(slot, _)| *slot).collect()
    }

    fn job(&mut self, slot: Slot) -> &mut Job {
        self.jobs.get_mut(&slot).unwrap()
    }

    fn is_stale(&self, slot: Slot) -> bool {
        slot.window_generation().is_some_and(|generation| generation < self.window_generation())
    }

    /// Changes a job's state as the table in `job::state` says. Its holder loses it.
    fn make(&mut self, slot: Slot, transition: Transition) -> &mut Job {
        let now = self.now;
        let job = self.jobs.get_mut(&slot).unwrap();
        job.status = transition.apply(job.status).unwrap();
        (job.holder, job.lease) = (None, None);
        job.finished = job.status.is_terminal().then(|| job.finished.unwrap_or(now));
        job
    }

    fn kill(&mut self, slot: Slot, reason: &str) {
        self.make(slot, Transition::Bury).reason = Some(reason.to_owned());
        if reason != "STALE" {
            self.deaths.push((slot, self.generation(slot), reason.to_owned()));
        }
    }

    /// Checks what must be true after each step.
    pub fn check(&self) -> Result<(), String> {
        for (slot, job) in &self.jobs {
            if !job.status.is_terminal() && job.message.due.or(job.message.sent).is_none() {
                return Err(format!("nothing will ever wake {slot:?}"));
            }
        }
        Slot::all().try_for_each(|slot| self.check_effects(slot))
    }

    /// Each success has exactly one effect. A job of a window is enqueued only once, because the window's row
    /// outlives it. The others have no such row here, so after their removal they may be enqueued and succeed
    /// again.
    fn check_effects(&self, slot: Slot) -> Result<(), String> {
        let effects = self.effects.get(&slot).copied().unwrap_or(0);
        let earlier = self.earlier.get(&slot).copied().unwrap_or(0);
        let status = self.jobs.get(&slot).map(|job| job.status);
        let is_twice = slot.window_generation().is_some() && effects > 1;
        if is_twice || effects != earlier + i64::from(status == Some(JobStatus::Succeeded)) {
            return Err(format!("{slot:?} is {status:?} with {effects} effects, {earlier} of them earlier"));
        }
        Ok(())
    }
}
