//! A parent counts its parts, and is released only once they have all ended. Cancelling and restoring it takes its parts along.

use std::collections::{BTreeMap, BTreeSet};

use super::{Cause, Change, Job, Jobs};
use crate::model::crossing::Reached;

#[derive(Default)]
pub struct Parts {
    /// For each parent, the counts of its parts that no longer exist.
    removed: BTreeMap<String, [i64; 4]>,
    /// The parts that restoring their parent brings back.
    cancelled_with_parent: BTreeSet<String>,
}

/// Returns a part for which `parent` has to wait.
pub fn open_part<'a>(parent: &Job, jobs: &'a Jobs) -> Option<&'a Job> {
    let is_open = |part: &Job| !part.is_finished() || part.awaits_operator() && !parent.counts_dead;
    jobs.values().find(|part| part.is_part_of(parent) && is_open(part))
}

/// Adds `part` to counts in the order of [`Job::part_counts`].
fn count(counts: &mut [i64; 4], part: &Job) {
    counts[0] += 1;
    match &*part.status {
        "SUCCEEDED" => counts[1] += 1,
        "DEAD" if part.is_stale() || part.is_cancelled() => counts[3] += 1,
        "DEAD" => counts[2] += 1,
        _ => {}
    }
}

impl Parts {
    pub(super) fn check(&mut self, change: &Change<'_>, reached: &mut Reached) {
        for part in change.after.values().filter(|job| !job.is_finished()) {
            let parent = part.parent_id.as_ref().map(|parent| &change.after[parent]);
            assert!(
                parent.is_none_or(Job::is_waiting_for_parts),
                "{part} is unfinished, but {parent:?} does not wait"
            );
        }
        for (was, parent) in change.pairs().filter(|(was, job)| job.is_released && !was.is_released) {
            let open = open_part(was, change.before);
            assert!(open.is_none(), "{parent} was released before {open:?} had ended");
            let [total, _, dead, _] = parent.part_counts.unwrap();
            reached.note_if(total > 0 && parent.has_turn, "parent is released under a limit");
            reached.note_if(dead > 0, "parent is released with a dead part");
        }
        if let Cause::Admission { .. } = change.cause {
            for parent in change.after.values().filter(|job| job.is_waiting_for_parts()) {
                let mut parts = change.before.values().filter(|job| job.is_part_of(parent));
                let is_held = open_part(parent, change.before).is_some() && parts.all(Job::is_finished);
                reached.note_if(is_held, "dead part holds its parent");
            }
        }
        for part in change.created().filter(|job| job.has_inherited_group && !change.is_copy(job)) {
            assert_eq!(
                part.group,
                change.after[part.parent_id.as_ref().unwrap()].group,
                "{part} has the wrong group"
            );
            reached.note_if(true, "part takes its parent's group");
        }
        self.check_counts(change);
        self.check_cancellations(change, reached);
    }

    fn check_counts(&mut self, change: &Change<'_>) {
        for part in change.removed() {
            if let Some(parent) = &part.parent_id {
                let counts = self.removed.entry(parent.clone()).or_default();
                count(counts, part);
                // A part that is deleted before it has ended counts as cancelled.
                counts[3] += i64::from(!part.is_finished());
            }
        }
        for parent in change.after.values().filter(|job| job.part_counts.is_some() && !change.is_copy(job)) {
            let mut expected = self.removed.get(&parent.id).copied().unwrap_or_default();
            // A release freezes the counts, so they show the parts as they were just before.
            let was = change.before.get(&parent.id);
            let jobs = if parent.is_released { change.before } else { change.after };
            jobs.values().filter(|job| job.is_part_of(parent)).for_each(|part| count(&mut expected, part));
            let frozen = was.filter(|was| was.is_released).and_then(|was| was.part_counts);
            assert_eq!(parent.part_counts, frozen.or(Some(expected)), "{parent} has the wrong counts");
        }
    }

    fn check_cancellations(&mut self, change: &Change<'_>, reached: &mut Reached) {
        if let Cause::Copy { original, .. } = change.cause {
            self.cancelled_with_parent.remove(original);
        }
        for (was, part) in change.pairs() {
            let Some(parent) = &part.parent_id else { continue };
            let (parent_was, parent) = (&change.before[parent], &change.after[parent]);
            if parent_was.is_waiting_for_parts() && parent.is_cancelled() {
                assert_eq!(
                    part.has_changed_since(was),
                    !was.is_settled(),
                    "cancelling {parent} left {was} as {part}"
                );
                self.cancelled_with_parent.extend((!was.is_settled()).then(|| part.id.clone()));
            } else if parent_was.is_cancelled() && parent.is_waiting_for_parts() {
                // A job that was undone or has had its only attempt must not start again, nor may its parent run without it unnoticed.
                let returns = self.cancelled_with_parent.remove(&part.id);
                let is_spent = was.has_used_only_attempt() || was.is_undone;
                let expected = (returns && !is_spent, returns && is_spent);
                let is_dead_again = part.awaits_operator() && !was.awaits_operator();
                assert_eq!(
                    (!part.is_finished(), is_dead_again),
                    expected,
                    "restoring {parent} left {was} as {part}"
                );
                reached.note_if(returns, "part is restored with its parent");
            }
            if !part.is_finished() {
                self.cancelled_with_parent.remove(&part.id);
            }
        }
    }
}
