//! The *exchange* is the SQL statement that lets a worker do without a relay. In one round trip it completes finished jobs, and
//! claims the next ones from the outbox.
//!
//! A claimed job's message stays unsent, and only its lease keeps it from other workers. So no message exists only in a process's
//! memory, a worker takes no more than it can start, and a relay can take over at any moment.

use std::collections::HashMap;
use std::time::Duration;

use sqlx::PgExecutor;

use crate::Error;
use crate::attempt::claim::{self, Answered, Claim, ClaimedJob, JobRef, Unmet, unreadable};
use crate::attempt::finish::{Completion, Guards};
use crate::fault::FaultPoint;
use crate::job::values::interval;
use crate::relay::outbox::Cursor;
use crate::worker::claims::offer::Needs;
pub use crate::worker::claims::offer::Offer;

/// Begins a transaction for a statement that claims jobs, where the server's default is above read committed. If the worker freezes
/// before its commit, the idle timeout ends the transaction and so frees its row locks.
pub(super) const BEGIN: &str =
    "begin isolation level read committed; set local idle_in_transaction_session_timeout = '10s'";

/// The arguments of one *exchange*, the statement that completes finished jobs and takes the next ones. The statement never waits
/// for a row lock: it takes no locked job, and reports one that it could not complete as such.
pub struct Exchange<'a> {
    pub destination: &'a str,
    /// The jobs to complete.
    pub done: Vec<&'a Claim>,
    /// How many jobs to take.
    pub most: usize,
    /// For how long the jobs are claimed.
    pub lease: Duration,
    pub offer: Offer,
    /// The position after which jobs are read. `None` reads from the start.
    pub after: Option<Cursor>,
}

#[derive(Default)]
pub struct Exchanged {
    pub completions: Vec<Completion>,
    /// In the order in which they should start.
    pub claimed: Vec<ClaimedJob>,
    pub left: Vec<Left>,
    /// How many due jobs the statement has read. Beside those above, some may have died or been postponed.
    pub read: usize,
    /// How far it has read.
    pub cursor: Option<Cursor>,
}

/// A due job that was not claimed, since it needs more than was offered.
#[derive(Clone)]
pub struct Left {
    pub job: JobRef,
    pub job_type: String,
    pub needs: Needs,
    pub position: Cursor,
}

/// What a statement has done with a due job.
pub(super) enum Due {
    Left(Left),
    Answered(Box<Answered>),
}

impl Due {
    pub fn read(row: claim::Row) -> Result<Self, Error> {
        let (job, position) = (row.job_ref()?, position(&row).ok_or_else(unreadable)?);
        Ok(match row.answered(&job)? {
            Answered { unmet: Some(Unmet { job_type, needs }), .. } => {
                Self::Left(Left { job, job_type, needs: Needs(needs), position })
            }
            answered => Self::Answered(Box::new(answered)),
        })
    }
}

/// Returns the position of a due job in the outbox. Other rows have none.
pub(super) fn position(row: &claim::Row) -> Option<Cursor> {
    row.send_at.zip(row.sequence).map(|(send_at, sequence)| Cursor { send_at, sequence })
}

impl<'a> Exchange<'a> {
    /// Returns arguments with which the statement completes and takes no job. The caller then fills in the fields.
    pub fn new(destination: &'a str, lease: Duration) -> Self {
        Self { destination, done: Vec::new(), most: 0, lease, offer: Offer::default(), after: None }
    }

    pub async fn run(&self, db: impl PgExecutor<'_>) -> Result<Exchanged, Error> {
        let guards = Guards::of(&self.done);
        let rows = sqlx::query_file_as!(
            claim::Row,
            "src/worker/source/exchange.sql",
            self.destination,
            &guards.job_ids as &[&str],
            &guards.claimed_by,
            i32::try_from(self.most).unwrap_or(i32::MAX),
            interval(self.lease),
            self.offer.json()?,
            self.after.map(|cursor| cursor.send_at),
            self.after.map_or(0, |cursor| cursor.sequence),
        );
        let (mut exchanged, mut due, mut uncompleted) = (Exchanged::default(), Vec::new(), HashMap::new());
        for row in rows.fetch_all(db).fault_point("exchange::run").await? {
            exchanged.cursor = exchanged.cursor.max(position(&row));
            match position(&row) {
                Some(_) if row.answer == "end" => {}
                Some(_) => due.push(row),
                None => drop(uncompleted.insert(row.claimed_by.ok_or_else(unreadable)?, row.answer)),
            }
        }
        due.sort_by_key(position);
        (exchanged.completions, exchanged.read) = (Completion::of_all(&self.done, &uncompleted), due.len());
        for row in due {
            match Due::read(row)? {
                Due::Left(left) => exchanged.left.push(left),
                Due::Answered(answered) => exchanged.claimed.extend(answered.job),
            }
        }
        Ok(exchanged)
    }
}
