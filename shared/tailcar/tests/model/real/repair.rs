//! The repairing functions: dead-letter, reconciler, operator.

use tailcar::Backoff;
use tailcar::repair::dead_letter::decide;
use tailcar::repair::operator::order::{Filter, Order, Selection};
use tailcar::repair::operator::{dismiss, redrive};
use tailcar::repair::reconciler::{self, Pace, Position};

use super::consume::asked;
use super::{LONGEST_DELAY, Real, SAFE_DELAY, SPACING, SPACING_MAX};
use crate::model::outcome::{Decision, Moved, Outcome};
use crate::model::reference::Message;
use crate::model::subject::{DESTINATION, Slot, hours};

impl Real {
    pub(super) async fn dead_letter(&self, messages: &[Message]) -> Outcome {
        let asked: Vec<_> = messages.iter().map(|message| asked(*message)).collect();
        let spacing = Backoff { base: hours(SPACING), cap: hours(SPACING_MAX) };
        let verdicts = decide::decide(&self.db, DESTINATION, &asked, spacing).await.unwrap();
        Outcome::Verdicts(verdicts.into_iter().map(verdict).collect())
    }

    pub(super) async fn redrive(&self, slot: Slot, dry_run: bool) -> Outcome {
        self.order_redrive(Selection::Ids(vec![slot.job_id()]), dry_run).await
    }

    pub(super) async fn redrive_all(&self) -> Outcome {
        self.order_redrive(Selection::Filter { filter: Filter::default(), limit: 1_000 }, false).await
    }

    async fn order_redrive(&self, selection: Selection, dry_run: bool) -> Outcome {
        let report = redrive::redrive(&self.db, &order(selection, dry_run), None).await.unwrap();
        let moved = report.outcomes.into_iter().map(|(job_id, outcome)| {
            let moved = match outcome {
                redrive::Redriven::Pending { .. } => Moved::Done,
                redrive::Redriven::Stale => Moved::Stale,
                redrive::Redriven::NotDead(_) => Moved::NotDead,
                redrive::Redriven::Missing => Moved::Missing,
                redrive::Redriven::ParentReleased | redrive::Redriven::ParentCancelled => {
                    panic!("no job is a part")
                }
            };
            (Slot::of(&job_id), moved)
        });
        let mut moved: Vec<_> = moved.collect();
        moved.sort();
        Outcome::Moved(moved)
    }

    pub(super) async fn dismiss(&self, slot: Slot) -> Outcome {
        let order = order(Selection::Ids(vec![slot.job_id()]), false);
        let report = dismiss::dismiss(&self.db, &order).await.unwrap();
        let moved = match report.outcomes[0].1 {
            dismiss::Dismissal::Dismissed => Moved::Done,
            dismiss::Dismissal::Already => Moved::Already,
            dismiss::Dismissal::NotDead(_) => Moved::NotDead,
            dismiss::Dismissal::Missing => Moved::Missing,
        };
        Outcome::Moved(vec![(slot, moved)])
    }

    pub(super) async fn expire(&self) -> Outcome {
        let expire = "select jsonb_array_elements(dead) ->> 'job_id' from tailcar_outbox.tailcar_expire_jobs($1, null, now())";
        let ids: Vec<String> =
            sqlx::query_scalar(expire).bind(DESTINATION).fetch_all(&self.db).await.unwrap();
        let mut slots: Vec<_> = ids.iter().map(|id| Slot::of(id)).collect();
        slots.sort();
        Outcome::Expired(slots)
    }

    /// The reconciler waits longer for a message if recent attempts show that it may still be in a backlog. That estimate has its
    /// own tests and is no part of the reference, so all attempts are made to look old while the reconciler runs.
    pub(super) async fn reconcile(&self) -> Outcome {
        self.move_attempts(-SAFE_DELAY).await;
        let pace =
            Pace { safe_delay: hours(SAFE_DELAY), longest_delay: hours(LONGEST_DELAY), ..Pace::default() };
        let (mut slots, mut next) = (Vec::new(), Some(Position::default()));
        while let Some(position) = next {
            let page = reconciler::requeue(&self.db, &pace, &position).await.unwrap();
            slots.extend(page.requeued.iter().map(|requeued| Slot::of(&requeued.job_id)));
            next = page.next;
        }
        self.move_attempts(SAFE_DELAY).await;
        slots.sort();
        Outcome::Requeued(slots)
    }

    /// Adds `hours` to the time at which each attempt ended.
    async fn move_attempts(&self, hours: i64) {
        for statement in [
            "update job_success set finished_at = finished_at + $1 * interval '1 hour'",
            "update job_failure set failed_at = failed_at + $1 * interval '1 hour'",
        ] {
            sqlx::query(statement).bind(hours).execute(&self.db).await.unwrap();
        }
    }
}

pub(super) fn order(selection: Selection, dry_run: bool) -> Order {
    Order { selection, dry_run, who: "ada".to_owned(), why: "the cause is fixed".to_owned() }
}

fn verdict(verdict: decide::Decision) -> Decision {
    match verdict {
        decide::Decision::Unmatched(mismatch) => Decision::Unmatched(mismatch),
        decide::Decision::Superseded => Decision::Superseded,
        decide::Decision::Finished => Decision::Finished,
        decide::Decision::Held { .. } => Decision::Held,
        decide::Decision::Returned => Decision::Returned,
    }
}
