//! Lost and forged messages, and the repairing functions: dead-letter, reconciler, operator.

use tailcar::job::JobStatus;
use tailcar::repair::dead_letter::decide::Mismatch;
use testkit::transition::Transition;

use super::{Instant, Job, Message, Outgoing, Reference};
use crate::model::outcome::{Decision, Moved, Outcome};
use crate::model::real::{LONGEST_DELAY, SAFE_DELAY, SPACING, SPACING_MAX};
use crate::model::subject::Slot;

impl Reference {
    pub(super) fn duplicate(&mut self, number: usize) -> Outcome {
        if let Some(place) = self.message(number) {
            self.queue.push(self.queue[place]);
        }
        Outcome::Nothing
    }

    pub(super) fn drop_message(&mut self, number: usize) -> Outcome {
        if let Some(place) = self.message(number) {
            self.queue.remove(place);
        }
        Outcome::Nothing
    }

    pub(super) fn forge(&mut self, slot: Slot, ahead: i32) -> Outcome {
        let generation = (self.generation(slot) + ahead).max(0);
        self.queue.push(Message { slot, generation });
        Outcome::Nothing
    }

    /// All verdicts are found before anything changes.
    pub(super) fn dead_letter(&mut self, numbers: &[usize]) -> Outcome {
        let asked = self.distinct_messages(numbers);
        let verdicts: Vec<_> = asked.iter().map(|message| self.verdict(*message)).collect();
        for (position, (message, verdict)) in asked.iter().zip(&verdicts).enumerate() {
            if *verdict == Decision::Returned && !asked[..position].contains(message) {
                self.send_again(*message);
            }
            if !matches!(verdict, Decision::Held | Decision::Unmatched(_)) {
                self.acknowledge(*message);
            }
        }
        Outcome::Verdicts(verdicts)
    }

    fn verdict(&self, message: Message) -> Decision {
        let Some(job) = self.jobs.get(&message.slot) else {
            return Decision::Unmatched(Mismatch::UnknownJob);
        };
        match job {
            _ if message.slot == Slot::Stray => Decision::Unmatched(Mismatch::WrongDestination),
            _ if message.generation > job.generation => Decision::Unmatched(Mismatch::FutureGeneration),
            _ if message.generation < job.generation => Decision::Superseded,
            _ if job.status.is_terminal() => Decision::Finished,
            _ if job.is_held(self.now) => Decision::Held,
            _ => Decision::Returned,
        }
    }

    /// The job stays as it is. If it only waits, its next message comes when it is due, otherwise later each
    /// time.
    fn send_again(&mut self, message: Message) {
        let job = self.jobs.get_mut(&message.slot).unwrap();
        let waits_until = job.due.max(self.lane.paused.unwrap_or(job.due));
        let due = if waits_until > job.message.sent.unwrap_or(self.now) {
            job.due.max(self.now)
        } else {
            self.now.plus((SPACING << job.message.returns.min(30)).min(SPACING_MAX))
        };
        job.message.again(due);
        job.message.returns += 1;
    }

    pub(super) fn redrive_all(&mut self) -> Outcome {
        let is_undecided = |job: &Job| {
            job.status == JobStatus::Dead && job.dismissed.is_none() && job.reason.as_deref() != Some("STALE")
        };
        let is_unrepeatable = |slot: Slot, job: &Job| {
            slot.max_attempts() == 1 && job.attempts > 0
                || job.reason.as_deref() == Some("EXPIRED")
                || slot.max_age().is_some_and(|hours| job.enqueued.plus(hours) <= self.now)
        };
        let found = self.jobs.iter().filter(|(slot, job)| is_undecided(job) && !is_unrepeatable(**slot, job));
        let slots: Vec<_> = found.map(|(slot, _)| *slot).collect();
        self.redrive(&slots, false)
    }

    pub(super) fn redrive(&mut self, slots: &[Slot], dry_run: bool) -> Outcome {
        let moved = slots.iter().map(|slot| (*slot, self.redrive_one(*slot, dry_run)));
        let mut moved: Vec<_> = moved.collect();
        moved.sort();
        Outcome::Moved(moved)
    }

    fn redrive_one(&mut self, slot: Slot, dry_run: bool) -> Moved {
        let Some(job) = self.jobs.get(&slot) else { return Moved::Missing };
        if job.status != JobStatus::Dead {
            return Moved::NotDead;
        }
        let is_stale = self.is_stale(slot) || job.reason.as_deref() == Some("STALE");
        if is_stale {
            if !dry_run {
                self.jobs.get_mut(&slot).unwrap().reason = Some("STALE".to_owned());
            }
            return Moved::Stale;
        }
        if !dry_run {
            // A job that was cancelled before its time is scheduled again.
            let is_cancelled = job.reason.as_deref() == Some("CANCELLED");
            self.bring_back(slot, if is_cancelled { job.enqueued.max(self.now) } else { self.now });
        }
        Moved::Done
    }

    pub(super) fn bring_back(&mut self, slot: Slot, due: Instant) {
        let job = self.make(slot, Transition::Redrive);
        job.generation += 1;
        if job.reason.as_deref() == Some("WORKFLOW_CONFLICT") {
            job.workflow = job.generation;
        }
        (job.attempts, job.blocked, job.deferred) = (0, 0, 0);
        job.reason = None;
        (job.due, job.enqueued) = (due, due);
        (job.requeued, job.requeues) = (None, 0);
        job.dismissed = None;
        job.message = Outgoing { round: job.message.round + 1, ..Outgoing::new(due) };
    }

    pub(super) fn dismiss(&mut self, slot: Slot) -> Outcome {
        let moved = match self.jobs.get(&slot) {
            None => Moved::Missing,
            Some(job) if job.status != JobStatus::Dead => Moved::NotDead,
            Some(job) if job.dismissed.is_some() => Moved::Already,
            Some(_) => {
                let now = self.now;
                self.make(slot, Transition::Dismiss).dismissed = Some(now);
                Moved::Done
            }
        };
        Outcome::Moved(vec![(slot, moved)])
    }

    pub(super) fn expire(&mut self) -> Outcome {
        let overdue = self.jobs.iter().filter(|(slot, job)| {
            let is_old = slot.max_age().is_some_and(|hours| job.enqueued.plus(hours) <= self.now);
            is_old && **slot != Slot::Stray && !job.status.is_terminal() && !job.is_held(self.now)
        });
        let overdue: Vec<_> = overdue.map(|(slot, _)| *slot).collect();
        for slot in overdue.iter().copied() {
            self.kill(slot, if self.is_stale(slot) { "STALE" } else { "EXPIRED" });
        }
        Outcome::Expired(overdue)
    }

    pub(super) fn reconcile(&mut self) -> Outcome {
        let lost: Vec<_> = self.jobs.keys().copied().filter(|slot| self.is_lost(*slot)).collect();
        for slot in &lost {
            let job = self.jobs.get_mut(slot).unwrap();
            job.status = Transition::Requeue.apply(job.status).unwrap();
            (job.requeued, job.requeues) = (Some(self.now), job.requeues + 1);
            job.message.again(self.now);
        }
        Outcome::Requeued(lost)
    }

    /// Not finished, its message sent, and silent for longer than the delay, which doubles.
    fn is_lost(&self, slot: Slot) -> bool {
        let job = &self.jobs[&slot];
        let sent = job.message.sent;
        let patience = SAFE_DELAY.saturating_mul(1 << job.requeues.min(30)).min(LONGEST_DELAY);
        let last_sign = sent.max(Some(job.due)).max(job.requeued).max(job.lease);
        !job.status.is_terminal()
            && sent.is_some()
            && last_sign.is_some_and(|instant| instant < self.now.plus(-patience))
    }
}
