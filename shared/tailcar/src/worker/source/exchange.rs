//! The *exchange* is the SQL statement that lets a worker do without a relay. In one round trip it completes finished jobs, hides
//! those that have to wait, and takes the next ones from the outbox.
//!
//! A taken job's message stays unsent. Its claim hides it from other workers, or else it is hidden for the length of a lease, much as
//! SQS hides a message. So no message exists only in a process's memory, a worker takes no more than it can start, and a relay can
//! take over at any moment.

use std::collections::HashMap;
use std::time::Duration;

use sqlx::PgExecutor;
use sqlx::postgres::types::PgInterval;

use crate::Error;
use crate::attempt::claim::{self, Claim, ClaimedJob, JobRef, unreadable};
use crate::attempt::finish::{Completion, Guards};
use crate::fault::FaultPoint;
use crate::job::values::interval;
use crate::relay::outbox::{Cursor, EventKey};

/// The arguments of one *exchange*, the statement that completes finished jobs and takes the next ones. The statement never waits
/// for a row lock: it takes no locked job, and reports one that it could not complete as such.
pub struct Exchange<'a> {
    pub destination: &'a str,
    /// The jobs to complete.
    pub done: Vec<&'a Claim>,
    /// The jobs that no worker is to take for the given time.
    pub hidden: Vec<(EventKey, Duration)>,
    /// How many jobs to take.
    pub most: usize,
    /// For how long the taken jobs are claimed or hidden.
    pub lease: Duration,
    /// Whether the statement also claims those of the taken jobs that are new.
    pub may_claim: bool,
    /// The position after which jobs are read. `None` reads from the start.
    pub after: Option<Cursor>,
}

#[derive(Default)]
pub struct Exchanged {
    pub completions: Vec<Completion>,
    pub events: Vec<(EventKey, Content)>,
    /// The position of the last taken job.
    pub cursor: Option<Cursor>,
}

pub enum Content {
    Claimed(Box<ClaimedJob>),
    /// A job that the statement has not claimed, for example because it has run before. The worker claims it with a separate
    /// statement.
    Taken {
        job_type: String,
        asked: JobRef,
    },
}

impl<'a> Exchange<'a> {
    /// Returns arguments with which the statement completes and takes no job. The caller then fills in the fields.
    pub fn new(destination: &'a str, lease: Duration) -> Self {
        Self {
            destination,
            done: Vec::new(),
            hidden: Vec::new(),
            most: 0,
            lease,
            may_claim: false,
            after: None,
        }
    }

    pub async fn run(&self, db: impl PgExecutor<'_>) -> Result<Exchanged, Error> {
        let guards = Guards::of(&self.done);
        let (hidden_ids, rounds, waits): (Vec<_>, Vec<_>, Vec<_>) = self
            .hidden
            .iter()
            .map(|(key, wait)| (key.event_id.as_str(), key.send_round, interval(*wait)))
            .collect();
        let rows = sqlx::query_file_as!(
            claim::Row,
            "src/worker/source/exchange.sql",
            self.destination,
            &guards.job_ids as &[&str],
            &guards.claimed_by,
            &hidden_ids as &[&str],
            &rounds,
            &waits as &[PgInterval],
            i32::try_from(self.most).unwrap_or(i32::MAX),
            interval(self.lease),
            self.may_claim,
            self.after.map(|cursor| cursor.send_at),
            self.after.map_or(0, |cursor| cursor.sequence),
        );
        let (mut taken, mut left) = (Vec::new(), HashMap::new());
        for row in rows.fetch_all(db).fault_point("exchange::run").await? {
            match row.send_at.zip(row.sequence) {
                Some((send_at, sequence)) => taken.push((Cursor { send_at, sequence }, row)),
                None => drop(left.insert(row.claimed_by.ok_or_else(unreadable)?, row.answer)),
            }
        }
        // The jobs start in this order.
        taken.sort_by_key(|(position, _)| *position);
        Ok(Exchanged {
            completions: Completion::of_all(&self.done, &left),
            cursor: taken.last().map(|(position, _)| *position),
            events: taken.into_iter().map(|(_, row)| content(row)).collect::<Result<_, _>>()?,
        })
    }
}

fn content(row: claim::Row) -> Result<(EventKey, Content), Error> {
    let (event_id, send_round) = row.job_id.clone().zip(row.send_round).ok_or_else(unreadable)?;
    let content = if row.answer == "won" {
        Content::Claimed(Box::new(row.claimed()?))
    } else {
        Content::Taken { asked: row.job_ref()?, job_type: row.job_type.unwrap_or_default() }
    };
    Ok((EventKey { event_id, send_round }, content))
}
