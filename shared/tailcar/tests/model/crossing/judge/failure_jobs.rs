//! Each death that somebody would miss enqueues one failure job, which is skipped if the dead job has been redriven before it runs.

use super::{Change, Job};
use crate::model::crossing::Reached;

pub fn check_deaths(change: &Change<'_>, reached: &mut Reached) {
    let has_failed = |(was, job): &(&Job, &Job)| {
        !was.is_finished()
            && job.status == "DEAD"
            && !job.is_stale()
            && !job.is_cancelled()
            && !job.is_failure_job()
    };
    let deaths = change.pairs().filter(has_failed).map(|(_, dead)| {
        reached.note_if(dead.parent_id.is_some(), "part dies");
        (Some(&dead.id), Some(dead.generation), dead.dead_reason.as_ref(), &dead.payload)
    });
    let reports = change.created().filter(|job| job.is_failure_job() && !change.is_copy(job)).map(|job| {
        (job.reported_id.as_ref(), job.reported_generation, job.reported_reason.as_ref(), &job.payload)
    });
    let (deaths, mut reports): (Vec<_>, Vec<_>) = (deaths.collect(), reports.collect());
    reports.sort();
    assert_eq!(reports, deaths, "the new failure jobs do not match the deaths");
}

/// This holds for undo jobs too.
pub fn check_starts(change: &Change<'_>, reached: &mut Reached) {
    for (was, job) in change.pairs().filter(|(_, job)| job.is_failure_job()) {
        let dead = was.reported_id.as_ref().and_then(|id| change.before.get(id));
        let is_redriven = dead.is_some_and(|dead| Some(dead.generation) > was.reported_generation);
        let (starts, is_skipped) =
            (job.token.is_some() && job.token != was.token, job.is_stale() && !was.is_stale());
        assert!(!starts || !is_redriven, "{job} runs although its job was redriven");
        assert!(!is_skipped || is_redriven, "{job} is skipped although its job was not redriven");
        reached.note_if(starts, "failure job runs");
        reached.note_if(is_skipped, "failure job is skipped");
    }
}
