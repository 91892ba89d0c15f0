//! Each step of a job has its effect exactly once, and so has its success. A handler gets its step from its checkpoint, so this also
//! shows that a retry, a takeover and a redrive resume there.

use super::Change;
use crate::model::crossing::Reached;

pub fn check(change: &Change<'_>, reached: &mut Reached) {
    for job in change.after.values() {
        let committed = job.step + i32::from(job.status == "SUCCEEDED");
        assert!(job.effects.iter().copied().eq(0..committed), "{job} has the effects {:?}", job.effects);
    }
    for (_, job) in change.claimed().filter(|(_, job)| job.step > 0) {
        reached.note_if(job.has_turn, "job resumes under a limit");
        reached.note_if(job.parent_id.is_some(), "part resumes");
        reached.note_if(job.attempts > 1, "step is tried again");
    }
}
