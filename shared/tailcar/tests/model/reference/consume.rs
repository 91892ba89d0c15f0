//! Enqueuing, claiming, and the ways out of CLAIMED.

use tailcar::Enqueued;
use tailcar::attempt::answer::Answer;
use tailcar::job::JobStatus;
use tailcar::job::window::{Correction, Opened};
use testkit::transition::Transition;

use super::{Held, Instant, Job, Message, Outgoing, Reference};
use crate::model::outcome::{Ended, Outcome};
use crate::model::real::{CLAIM_LEASE, PAUSE, RETRY_DELAY};
use crate::model::subject::{LAST_GENERATION, Slot};

/// Every 20th claim in a row that something was in the way of counts.
const BLOCKED_MAX: i32 = 20;

impl Job {
    /// Makes a job that was given back due at `due`. If a worker has taken it, its message waits until then too.
    fn return_at(&mut self, due: Instant) {
        self.due = due;
        (self.message.due, self.message.failures, self.message.hidden) =
            (self.message.due.map(|_| due), 0, None);
    }
}

impl Reference {
    pub(super) fn enqueue(&mut self, slot: Slot) -> Outcome {
        if self.jobs.contains_key(&slot) {
            return self.repeat(slot, 0);
        }
        let job = Job {
            status: JobStatus::Pending,
            attempts: 0,
            generation: 0,
            workflow: 0,
            reason: None,
            due: self.now,
            lease: None,
            holder: None,
            enqueued: self.now,
            requested: (self.now.hour, 0),
            requeued: None,
            requeues: 0,
            blocked: 0,
            deferred: 0,
            finished: None,
            dismissed: None,
            finisher: None,
            message: Outgoing::new(self.now),
        };
        self.jobs.insert(slot, job);
        Outcome::Enqueued(Enqueued::Created)
    }

    pub(super) fn collect(&mut self) -> Outcome {
        if self.windows.contains_key(&0) {
            return Outcome::Opened(Opened::Exists);
        }
        self.windows.insert(0, 1);
        self.enqueue(Slot::Window(1));
        Outcome::Opened(Opened::Opened)
    }

    pub(super) fn correct(&mut self, late: bool) -> Outcome {
        let generation = self.window_generation();
        if generation == LAST_GENERATION {
            return Outcome::Nothing;
        }
        if generation == 0 || late {
            return Outcome::Corrected(Correction::Conflict);
        }
        self.windows.insert(0, generation + 1);
        self.enqueue(Slot::Window(generation + 1));
        Outcome::Corrected(Correction::Done { generation: generation + 1 })
    }

    pub(super) fn backfill(&mut self, minute: i64) -> Outcome {
        let is_new = self.windows.insert(minute, 1).is_none();
        Outcome::Opened(if is_new { Opened::Opened } else { Opened::Exists })
    }

    pub(super) fn claim(&mut self, numbers: &[usize], alone: bool) -> Outcome {
        let asked = self.distinct_messages(numbers);
        let mut answers = Vec::new();
        for message in asked {
            let answer = self.answer(message, alone);
            self.obey(message, answer);
            if answer.is_final() {
                self.acknowledge(message);
            }
            answers.push(answer);
        }
        Outcome::Answers(answers)
    }

    /// The messages that `numbers` refer to, each delivery once.
    pub fn distinct_messages(&self, numbers: &[usize]) -> Vec<Message> {
        let mut places: Vec<_> = numbers.iter().filter_map(|number| self.message(*number)).collect();
        places.sort_unstable();
        places.dedup();
        places.into_iter().map(|place| self.queue[place]).collect()
    }

    pub(super) fn acknowledge(&mut self, message: Message) {
        if let Some(place) = self.queue.iter().position(|other| *other == message) {
            self.queue.remove(place);
        }
    }

    pub(super) fn answer(&self, message: Message, alone: bool) -> Answer {
        let Some(job) = self.jobs.get(&message.slot).filter(|_| message.slot != Slot::Stray) else {
            return Answer::Unmatched;
        };
        let expires = message.slot.max_age().map(|hours| job.enqueued.plus(hours));
        let early = if self.waits_in_outbox(message.slot) { Answer::InOutbox } else { Answer::Early };
        match job {
            _ if message.generation > job.generation => Answer::Unmatched,
            _ if message.generation < job.generation => Answer::Superseded,
            _ if job.status.is_terminal() => Answer::Finished,
            _ if job.is_held(self.now) => Answer::Held,
            _ if job.status != JobStatus::Claimed && job.due > self.now => early,
            _ if self.is_stale(message.slot) => Answer::Stale,
            _ if expires.is_some_and(|end| end <= self.now) => Answer::Expired,
            _ if job.attempts >= message.slot.max_attempts() => Answer::Exhausted,
            _ if self.lane.is_paused(self.now) => early,
            _ if (job.status == JobStatus::Claimed
                || job.attempts + 1 == message.slot.max_attempts()
                || job.blocked > 1)
                && !alone =>
            {
                Answer::Suspect
            }
            _ => Answer::Won,
        }
    }

    pub(super) fn obey(&mut self, message: Message, answer: Answer) {
        match answer {
            Answer::Stale => self.kill(message.slot, "STALE"),
            Answer::Expired => self.kill(message.slot, "EXPIRED"),
            Answer::Exhausted => self.kill(message.slot, "ATTEMPTS_EXHAUSTED"),
            Answer::InOutbox => drop(self.wait(message.slot)),
            Answer::Won => self.hold(message.slot),
            _ => {}
        }
    }

    /// Every wait here is longer than a minute.
    pub(super) fn waits_in_outbox(&self, slot: Slot) -> bool {
        self.jobs[&slot].due > self.now || self.is_in_sql || self.lane.is_paused(self.now)
    }

    fn wait(&mut self, slot: Slot) -> Outcome {
        if !self.waits_in_outbox(slot) {
            return Outcome::Ended(Ended::Waiting);
        }
        let job = self.job(slot);
        job.message.again(job.due);
        Outcome::Ended(Ended::InOutbox)
    }

    fn hold(&mut self, slot: Slot) {
        let (name, end) = (self.claims.len(), self.now.plus(CLAIM_LEASE));
        let (is_in_sql, now) = (self.is_in_sql, self.now);
        let job = self.make(slot, Transition::Claim);
        job.attempts += 1;
        (job.holder, job.lease) = (Some(name), Some(end));
        job.message.hidden = None;
        if !job.message.is_taken {
            (job.message.due, job.message.sent) = (None, job.message.sent.or(Some(now)));
        }
        self.claims.push(Held { slot, is_in_sql });
    }

    /// The claim that `number` refers to; 0 is the newest.
    pub fn claim_of(&self, number: usize) -> Option<usize> {
        let claims = self.claims.len();
        number.checked_rem(claims).map(|place| claims - 1 - place)
    }

    /// The job of the claim that `number` refers to, if that claim still holds it.
    pub(super) fn holding(&self, number: usize) -> Result<Slot, Outcome> {
        let name = self.claim_of(number).ok_or(Outcome::Nothing)?;
        let held = self.claims[name];
        let holds = self.jobs.get(&held.slot).is_some_and(|job| job.holder == Some(name));
        if holds { Ok(held.slot) } else { Err(Outcome::Ended(Ended::Lost)) }
    }

    pub(super) fn renew(&mut self, claim: usize) -> Outcome {
        match self.holding(claim) {
            Ok(slot) => {
                self.jobs.get_mut(&slot).unwrap().lease = Some(self.now.plus(CLAIM_LEASE));
                Outcome::Renewed(true)
            }
            Err(Outcome::Nothing) => Outcome::Nothing,
            Err(_) => Outcome::Renewed(false),
        }
    }

    pub(super) fn complete(&mut self, claim: usize) -> Outcome {
        match self.holding(claim) {
            Ok(slot) if self.is_stale(slot) => self.bury(claim, "STALE"),
            Ok(slot) => {
                self.succeed(slot);
                Outcome::Ended(Ended::Done)
            }
            Err(lost) => lost,
        }
    }

    pub(super) fn succeed(&mut self, slot: Slot) {
        let finisher = self.jobs[&slot].holder;
        self.make(slot, Transition::Complete).finisher = finisher;
        *self.effects.entry(slot).or_default() += 1;
    }

    pub(super) fn retry(&mut self, claim: usize) -> Outcome {
        self.fail(claim, RETRY_DELAY)
    }

    pub(super) fn fail(&mut self, claim: usize, delay: i64) -> Outcome {
        let slot = match self.holding(claim) {
            Ok(slot) => slot,
            Err(lost) => return lost,
        };
        let due = self.now.plus(delay);
        let is_last = self.jobs[&slot].attempts >= slot.max_attempts();
        if is_last {
            self.kill(slot, "ATTEMPTS_EXHAUSTED");
        } else {
            self.make(slot, Transition::Retry);
        }
        let job = self.jobs.get_mut(&slot).unwrap();
        job.blocked = 0;
        job.return_at(due);
        if is_last { Outcome::Ended(Ended::Dead) } else { self.wait(slot) }
    }

    /// Something was in the way: this costs no attempt, except every 20th time.
    pub(super) fn release(&mut self, claim: usize) -> Outcome {
        let outcome = match self.holding(claim) {
            Ok(slot) if self.jobs[&slot].blocked + 1 == BLOCKED_MAX => self.fail(claim, 0),
            Ok(Slot::Frail) => self.fail(claim, 0),
            Ok(slot) => {
                self.give_back(slot, self.now).blocked += 1;
                self.wait(slot)
            }
            Err(lost) => lost,
        };
        if let Outcome::Ended(ended) = outcome { Outcome::Released(ended) } else { outcome }
    }

    pub(super) fn defer(&mut self, claim: usize) -> Outcome {
        match self.holding(claim) {
            Ok(slot) => {
                self.give_back(slot, self.now.plus(RETRY_DELAY)).deferred += 1;
                self.wait(slot)
            }
            Err(lost) => lost,
        }
    }

    pub(super) fn put_back(&mut self, claim: usize) -> Outcome {
        match self.holding(claim) {
            Ok(slot) => {
                self.give_back(slot, self.now);
                Outcome::Ended(Ended::Waiting)
            }
            Err(lost) => lost,
        }
    }

    pub(super) fn skip(&mut self, claim: usize, delay: i64) -> Outcome {
        match self.holding(claim) {
            Ok(slot) => {
                self.give_back(slot, self.now.plus(delay));
                self.wait(slot)
            }
            Err(lost) => lost,
        }
    }

    /// A pause that has not ended is not counted again. This one is too long to double.
    pub(super) fn pause(&mut self, claim: usize) -> Outcome {
        if self.claims.is_empty() {
            return Outcome::Nothing;
        }
        if self.holding(claim).is_err() {
            return Outcome::Paused { pauses: self.lane.pauses };
        }
        if self.lane.is_paused(self.now) {
            self.lane.paused = self.lane.paused.max(Some(self.now.plus(PAUSE)));
        } else {
            let pauses = if self.is_still_busy() { self.lane.pauses + 1 } else { 1 };
            (self.lane.pauses, self.lane.paused) = (pauses, Some(self.now.plus(PAUSE)));
            self.lane.busy_since = Some(self.now);
        }
        if let Ok(slot) = self.holding(claim) {
            self.give_back(slot, self.now.plus(PAUSE)).deferred += 1;
            self.wait(slot);
        }
        Outcome::Paused { pauses: self.lane.pauses }
    }

    /// Whether a pause for a busy service has just ended, and no job has succeeded since it began.
    fn is_still_busy(&self) -> bool {
        let since = self.lane.busy_since;
        since.is_some()
            && self.lane.paused.is_some_and(|end| end.hour == self.now.hour)
            && !self.jobs.values().any(|job| job.status == JobStatus::Succeeded && job.finished > since)
    }

    fn give_back(&mut self, slot: Slot, due: Instant) -> &mut Job {
        let job = self.make(slot, Transition::Release);
        job.attempts -= 1;
        job.return_at(due);
        job
    }

    pub(super) fn bury(&mut self, claim: usize, reason: &str) -> Outcome {
        match self.holding(claim) {
            Ok(slot) => {
                self.kill(slot, reason);
                Outcome::Ended(Ended::Done)
            }
            Err(lost) => lost,
        }
    }
}
