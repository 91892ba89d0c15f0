//! A copy asks for the same work, and starts afresh. It takes the place of a part whose parent still waits.

use super::{Cause, Change, Job};
use crate::model::crossing::Reached;

pub fn check(change: &Change<'_>, reached: &mut Reached) {
    let Cause::Copy { original, copy } = change.cause else { return };
    assert_eq!(change.created().map(|job| &job.id).collect::<Vec<_>>(), [copy]);
    let (was, original, copy) = (&change.before[original], &change.after[original], &change.after[copy]);
    let work = |job: &Job| {
        let request = (job.job_type.clone(), job.payload.clone(), job.group.clone(), job.max_attempts);
        (request, job.reported_id.clone(), job.part_counts)
    };
    assert_eq!(work(copy), work(was), "{copy} is no copy of {was}");
    assert_eq!((copy.state(), copy.generation, copy.step), ("PENDING", 0, 0), "{copy} does not start afresh");

    let waiting_parent =
        was.parent_id.as_ref().filter(|parent| change.before[*parent].is_waiting_for_parts());
    let remaining_parent = was.parent_id.as_ref().filter(|_| waiting_parent.is_none());
    assert_eq!(
        (copy.parent_id.as_ref(), original.parent_id.as_ref()),
        (waiting_parent, remaining_parent),
        "{copy} and its original {original} have the wrong parents"
    );
    reached.note_if(waiting_parent.is_some(), "copy replaces a part");
    reached.note_if(was.step > 0, "job with steps is copied");
}
