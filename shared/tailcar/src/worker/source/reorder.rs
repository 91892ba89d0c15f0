//! A worker takes a destination's events in the order of their due times, with two exceptions. The events of jobs whose rows are
//! locked are postponed, and those of a crashed worker's jobs move to the front.
//!
//! Each exception has a statement of its own, so that neither slows down the frequent statement that fetches jobs.

use std::mem;
use std::time::{Duration, Instant};

use sqlx::PgConnection;
use tracing::debug;

use crate::Error;
use crate::fault::FaultPoint;
use crate::job::Backoff;
use crate::job::values::interval;

/// The backoff of a job whose row another transaction has locked. It grows with the number of times that the job's event was
/// received.
const LOCKED: Backoff = Backoff { base: Duration::from_secs(1), cap: Duration::from_secs(10) };

pub(super) struct Reorder {
    destination: &'static str,
    /// The time between two searches for the jobs of crashed workers. A search reads each event only once, so it leaves the
    /// events that became due within this time to the next search. Otherwise it could pass over an earlier event that is not
    /// committed yet.
    spacing: Duration,
    expedite_at: Instant,
    has_met_lock: bool,
    /// Whether the last fetch got as many events as it asked for, so that more may be due. It is true before the first fetch.
    pub has_backlog: bool,
}

impl Reorder {
    pub fn new(destination: &'static str, lease: Duration) -> Self {
        Self {
            destination,
            spacing: lease / 10,
            expedite_at: Instant::now(),
            has_met_lock: false,
            has_backlog: true,
        }
    }

    /// Records that a job's row was locked, and returns how long to postpone its event. A transaction that has locked one job has
    /// often locked many. So the next call of `run` postpones all locked jobs at the front of the queue with one statement.
    pub fn record_lock(&mut self, send_round: i32) -> Duration {
        self.has_met_lock = true;
        LOCKED.delay(send_round.unsigned_abs(), 1.0)
    }

    /// Postpones locked jobs, and moves the jobs of crashed workers to the front, if either is due. Returns whether events have
    /// moved to the front. The caller must then reset its cursor, which has already passed their new position.
    pub async fn run(&mut self, db: &mut PgConnection) -> Result<bool, Error> {
        if mem::take(&mut self.has_met_lock) {
            self.pass_over_locked(db).await?;
        }
        Ok(self.has_backlog && self.expedite_at <= Instant::now() && self.expedite(db).await?)
    }

    async fn pass_over_locked(&self, db: &mut PgConnection) -> Result<(), Error> {
        let postponed = sqlx::query_scalar!(
            r#"
            -- reorder::pass_over_locked
            select tailcar_outbox.tailcar_pass_over_locked($1, $2, $3) as "postponed!"
            "#,
            self.destination,
            interval(LOCKED.base),
            interval(LOCKED.cap),
        );
        let postponed = postponed.fetch_one(db).fault_point("reorder::pass_over_locked").await?;
        debug!(destination = self.destination, postponed, "locked jobs were passed over");
        Ok(())
    }

    async fn expedite(&mut self, db: &mut PgConnection) -> Result<bool, Error> {
        self.expedite_at = Instant::now() + self.spacing;
        let page = sqlx::query!(
            r#"
            -- reorder::expedite
            select expedited as "expedited!", has_more as "has_more!" from tailcar_outbox.tailcar_expedite($1, $2)
            "#,
            self.destination,
            interval(self.spacing),
        );
        let page = page.fetch_one(db).fault_point("reorder::expedite").await?;
        if page.has_more {
            self.expedite_at = Instant::now();
        }
        Ok(page.expedited > 0)
    }
}
