//! Scheduling and cancelling, and an operator's ways to hold and to hasten jobs.

use chrono::{TimeDelta, Utc};
use tailcar::repair::operator::lane::{self, LaneOrder};
use tailcar::repair::operator::order::Selection;
use tailcar::repair::operator::run_now::{Waking, run_now};
use tailcar::{NewJob, cancel, enqueue, reschedule};

use super::Real;
use super::repair::order;
use crate::model::outcome::Outcome;
use crate::model::subject::{DESTINATION, Slot, hours};

impl Real {
    pub(super) async fn schedule(&self, slot: Slot, hours: i64) -> Outcome {
        let job = NewJob { run_at: Some(Utc::now() + TimeDelta::hours(hours)), ..slot.new_job() };
        Outcome::Enqueued(enqueue(&mut self.db.acquire().await.unwrap(), &[job]).await.unwrap()[0])
    }

    pub(super) async fn cancel(&self, slot: Slot) -> Outcome {
        Outcome::Cancellation(cancel(&mut self.db.acquire().await.unwrap(), &slot.job_id()).await.unwrap())
    }

    pub(super) async fn reschedule(&self, slot: Slot, hours: i64, cancels_first: bool) -> Outcome {
        let mut tx = self.db.begin().await.unwrap();
        if cancels_first {
            cancel(&mut tx, &slot.job_id()).await.unwrap();
        }
        let outcome =
            reschedule(&mut tx, &slot.job_id(), Utc::now() + TimeDelta::hours(hours)).await.unwrap();
        tx.commit().await.unwrap();
        Outcome::Rescheduling(outcome)
    }

    pub(super) async fn run_now(&self, slot: Slot) -> Outcome {
        let report = run_now(&self.db, &order(Selection::Ids(vec![slot.job_id()]), false)).await.unwrap();
        Outcome::Woken(report.outcomes[0].1 == Waking::Woken)
    }

    pub(super) async fn pause_lane(&self, count: i64) -> Outcome {
        lane::pause(&self.db, &lane_order(), Some(hours(count))).await.unwrap();
        Outcome::Nothing
    }

    pub(super) async fn resume(&self) -> Outcome {
        Outcome::Resumed(!lane::resume(&self.db, &lane_order()).await.unwrap().done().is_empty())
    }
}

fn lane_order() -> LaneOrder {
    LaneOrder { destination: DESTINATION.into(), who: "on call".into(), why: "the outage".into() }
}
