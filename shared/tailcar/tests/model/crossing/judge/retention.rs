//! A job is kept until it is deleted, or until nobody has needed it for the length of the retention.

use super::{Cause, Change};
use crate::model::crossing::Reached;

pub fn check(change: &Change<'_>, reached: &mut Reached) {
    for was in change.before.values() {
        let is_removed = !change.after.contains_key(&was.id);
        let (may_go, must_go) = match change.cause {
            Cause::Deletion(ids) => (ids.contains(&was.id), ids.contains(&was.id)),
            Cause::Retention if was.is_settled() && was.is_past_retention => {
                // A parent that may yet run needs its parts. Nothing is promised for one that was cancelled or dismissed.
                let parent = was.parent_id.as_ref().map(|parent| &change.before[parent]);
                let is_needed = parent.is_some_and(|parent| !parent.is_settled());
                reached.note_if(is_needed, "old part is kept for its parent");
                reached.note_if(is_removed, "old job is removed");
                (!is_needed, parent.is_none_or(|parent| parent.status == "SUCCEEDED" || parent.is_stale()))
            }
            _ => (false, false),
        };
        assert!(may_go || !is_removed, "{:?} has removed {was}", change.cause);
        assert!(is_removed || !must_go, "{:?} has kept {was}", change.cause);
    }
}
