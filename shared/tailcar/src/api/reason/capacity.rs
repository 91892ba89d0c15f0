//! The advice for a job that only waits because other jobs fill its consumers, or its group's limit.
//!
//! More capacity harms a service that has become slow, and feeds a job that enqueues itself. So it is advised only if the
//! destination's [load](super::load) supports that.

use chrono::TimeDelta;

use super::load::{Change, Load};
use super::{Diagnosis, Reason, Slots};

/// A job that has got its turn starts within this time, unless it has to wait for a consumer.
const START_TIME: TimeDelta = TimeDelta::seconds(5);

/// Follows any advice to move a job type.
const BEFORE_A_MOVE: &str = "Jobs that are already waiting stay in this destination, so keep it declared. If they have a group, or \
                             either destination has a limit, let them finish before the move.";

impl Diagnosis<'_> {
    /// Returns the advice for a job that waits behind `holder`, the job that holds its group. If nothing is wrong with the
    /// holder, the group is only busy, and the advice is about the group's limit.
    pub(super) fn behind(&self, holder: &Self) -> String {
        let is_busy = match holder.reason {
            Reason::Running { baseline, .. } => !baseline.is_exceeded,
            // In a backlog, the advice must not change in the moment between two jobs of the group.
            Reason::NoSlot(_) | Reason::Unsent | Reason::Unknown(_) => {
                self.load().is_some() && holder.ready_for() < START_TIME
            }
            _ => false,
        };
        if !is_busy || holder.lasting_setback().is_some() {
            format!("About job {:.12}: {}", holder.job.job_id, holder.advice())
        } else if self.job.is_tick {
            self.with_figures(&format!(
                "If ticks pile up and only the newest is needed, put them in a group, in a destination whose `latest` limit \
                 replaces their type. {BEFORE_A_MOVE}"
            ))
        } else if self.job.is_in_order {
            format!(
                "{} Removing the limit would break the group's ordering.",
                self.for_load("speed up the handler")
            )
        } else {
            self.for_load("raise the limit if the downstream service can handle it")
        }
    }

    pub(super) fn for_slots(&self, slots: &Slots<'_>) -> String {
        if let Some(job_id) = slots.overdue {
            return format!("Look at job {job_id:.12} first: it has held a slot for far longer than usual.");
        }
        let is_in_lambda = !slots.are_full && self.context.may_be_relayed(&self.job.destination);
        let advice = self.for_load(if is_in_lambda {
            "raise the consumer's MaximumConcurrency"
        } else {
            "add workers or raise their concurrency"
        });
        let job_type = &self.job.job_type;
        if slots.mostly.is_none_or(|mostly| mostly == job_type) || advice.ends_with(BEFORE_A_MOVE) {
            return advice;
        }
        format!(
            "{advice} If {job_type} jobs must not wait for others, give them a destination of their own. {BEFORE_A_MOVE}"
        )
    }

    /// Says what has changed, and what helps. `remedy` is how this destination would get more jobs done.
    fn for_load(&self, remedy: &str) -> String {
        const CHECK_WRITERS: &str = "Look for a writer in a loop, or a job that enqueues itself. The extra jobs will run unless \
                                     you cancel them, but cancelling by type also cancels legitimate ones.";
        self.with_figures(&match self.load().map(Load::change) {
            None => "It starts when the jobs ahead of it are done. The Job types page shows whether they have become \
                slower.".to_owned(),
            Some(Change::Unknown) => {
                format!("There are no earlier figures, so check whether these are what you expect. {CHECK_WRITERS}")
            }
            Some(Change::MoreArrivals) => format!("More jobs are arriving than before. {CHECK_WRITERS} If you are sure they are \
                                                   all legitimate, {remedy}."),
            Some(Change::SlowerJobs) => "The jobs have become slower. Check the last deploy, and the services that they call.".to_owned(),
            Some(Change::OtherJobs) => {
                format!("Slow job types make up more of the load. Give them a destination of their own, or {remedy}. \
                         {BEFORE_A_MOVE}")
            }
            Some(Change::LessCapacity) => {
                "Fewer jobs are running concurrently than before. Look for stopped workers, Lambda throttling, a lowered limit, or \
                 attempts that hang or fail."
                    .to_owned()
            }
            Some(Change::Nothing) => format!("To clear the backlog sooner, {remedy}."),
        })
    }

    fn with_figures(&self, advice: &str) -> String {
        self.load().map_or_else(|| advice.to_owned(), |load| format!("{} {advice}", load.description()))
    }

    fn load(&self) -> Option<&Load> {
        self.context.loads.get(&self.job.destination)
    }
}
