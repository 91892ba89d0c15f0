//! Finds again the jobs that an exchange has left in the outbox, since they need something that the worker had not offered.
//!
//! The worker holds none of those jobs, and any other may claim them. It only remembers each set of needs, and where in the outbox
//! the first job with those is. A few tasks wait for the needs, and each then *searches* for the first such job that is still free.
//! Meanwhile exchanges pass over such jobs, so that they hold up no others and are not read in a loop.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use sqlx::{Connection, PgConnection};
use tokio::sync::Notify;

use super::exchange::{BEGIN, Due, Left, position};
use crate::Error;
use crate::attempt::claim::{Answered, Row};
use crate::fault::FaultPoint;
use crate::job::values::interval;
use crate::relay::outbox::Cursor;
use crate::worker::claims::offer::{Needs, Offer};
use crate::worker::leases::Leases;

/// For how long the jobs are passed over after a search has ended without an answer, as after an error.
const REST: Duration = Duration::from_secs(1);

/// The searches of one destination.
pub(super) struct Searches {
    /// The most tasks that wait for one set of needs. Each occupies a slot, which other jobs could use.
    tasks_max: usize,
    state: Mutex<State>,
    pub has_next: Notify,
}

struct State {
    open: BTreeMap<Needs, Open>,
    /// How far the exchanges have read. They will find any later job themselves.
    cursor: Cursor,
}

struct Open {
    /// The position after which the searches begin.
    after: Cursor,
    tasks: usize,
    /// Jobs that were free when last seen, and for which no task waits yet.
    next: VecDeque<Left>,
    /// After a task has given up, the jobs are passed over until this time. A rescan then finds them again.
    rest_until: Option<Instant>,
}

/// The search of one task.
pub(in crate::worker) struct Search {
    searches: Arc<Searches>,
    /// The job that has led to this search. Another worker may have claimed it since.
    pub first: Left,
    /// For how long to pass over such jobs if this is dropped now, or `None` if the search has had its answer.
    rest: Option<Duration>,
}

impl Searches {
    pub fn new(concurrency: usize) -> Self {
        let state = State { open: BTreeMap::new(), cursor: Cursor::START };
        Self { tasks_max: concurrency.div_ceil(2), state: Mutex::new(state), has_next: Notify::new() }
    }

    /// Returns the needs of the jobs that exchanges should pass over.
    pub fn skipped(&self) -> Vec<Needs> {
        let open = &mut self.state().open;
        open.retain(|_, open| {
            open.tasks > 0 || !open.next.is_empty() || open.rest_until.is_some_and(|at| at > Instant::now())
        });
        open.keys().cloned().collect()
    }

    /// Records how far an exchange has read, and the jobs that it has left.
    pub fn record(&self, cursor: Cursor, left: Vec<Left>) {
        let mut state = self.state();
        state.cursor = cursor;
        for left in left {
            let after = left.position.before();
            let new = || Open { after, tasks: 0, next: VecDeque::new(), rest_until: None };
            let open = state.open.entry(left.needs.clone()).or_insert_with(new);
            open.after = open.after.min(after);
            open.next.push_back(left);
        }
    }

    /// Has the searches begin no later than `cursor`, where a rescan has found a job.
    pub fn rewind(&self, cursor: Cursor) {
        for open in self.state().open.values_mut() {
            open.after = open.after.min(cursor);
        }
    }

    /// Begins up to `most` searches for the jobs that have been seen.
    pub fn begin(self: &Arc<Self>, most: usize) -> Vec<Search> {
        let mut begun = Vec::new();
        for open in self.state().open.values_mut() {
            while begun.len() < most
                && open.tasks < self.tasks_max
                && let Some(first) = open.next.pop_front()
            {
                open.tasks += 1;
                begun.push(Search { searches: Arc::clone(self), first, rest: Some(REST) });
            }
        }
        begun
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Search {
    /// Has such jobs passed over for `wait`, since the task has not got what they need.
    pub fn give_up_for(&mut self, wait: Duration) {
        self.rest = Some(wait);
    }

    /// Claims the first job with this search's needs, if `offer` grants them. Returns `None` if no such job is left.
    pub async fn claim_first(
        &mut self,
        db: &mut PgConnection,
        leases: &Leases,
        destination: &str,
        offer: &Offer,
    ) -> Result<Option<Answered>, Error> {
        let (after, until) = {
            let state = self.searches.state();
            (state.open[&self.first.needs].after, state.cursor)
        };
        let claim = sqlx::query_file_as!(
            Row,
            "src/worker/source/search.sql",
            destination,
            self.first.needs.0,
            interval(leases.length),
            offer.json()?,
            after.send_at,
            after.sequence,
            until.send_at.max(self.first.position.send_at),
        );
        let rows = if leases.server.isolates {
            let mut tx = db.begin_with(BEGIN).await?;
            let rows = claim.fetch_all(&mut *tx).fault_point("search::claim_first").await?;
            tx.commit().fault_point("exchange::commit").await?;
            rows
        } else {
            claim.fetch_all(db).fault_point("search::claim_first").await?
        };

        let (first, mut answered, mut next) = (rows.first().and_then(position), None, VecDeque::new());
        for row in rows {
            match Due::read(row)? {
                Due::Left(left) => next.push_back(left),
                Due::Answered(answer) => answered = Some(*answer),
            }
        }
        self.rest = None;
        if let Some(open) = self.searches.state().open.get_mut(&self.first.needs) {
            // A rescan may have moved the position back meanwhile.
            if open.after == after {
                open.after = first.map_or(after, Cursor::before);
            }
            // The other tasks will take as many of these jobs.
            open.next = next.split_off(next.len().min(open.tasks - 1));
        }
        Ok(answered)
    }
}

impl Drop for Search {
    fn drop(&mut self) {
        if let Some(open) = self.searches.state().open.get_mut(&self.first.needs) {
            open.tasks -= 1;
            if let Some(rest) = self.rest {
                (open.next, open.rest_until) = (VecDeque::new(), Instant::now().checked_add(rest));
            }
            if !open.next.is_empty() {
                self.searches.has_next.notify_one();
            }
        }
    }
}
