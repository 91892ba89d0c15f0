//! The *exchange* is the SQL statement that lets a worker do without a relay. In one round trip it completes finished jobs, marks
//! their outbox events PUBLISHED, postpones the events of jobs that have to wait, and fetches the next events.
//!
//! A fetched event keeps the status NEW. Only its due time moves ahead by the length of a lease, much as SQS hides a message. So
//! no message exists only in a process's memory, a worker takes no more than it can start, and a relay can take over at any
//! moment.

use std::time::Duration;

use sqlx::PgExecutor;
use sqlx::postgres::types::PgInterval;

use crate::Error;
use crate::attempt::claim::{self, Claim, ClaimedJob};
use crate::attempt::finish::{Completion, Guards};
use crate::fault::FaultPoint;
use crate::job::values::interval;
use crate::relay::outbox::{Cursor, EventKey};

/// The arguments of one *exchange*, the statement that completes finished jobs and fetches the next events. The statement never
/// waits for a row lock: it leaves a locked event as it is, and reports a locked job as such.
pub struct Exchange<'a> {
    pub destination: &'a str,
    /// The jobs to complete, each with the event that is marked PUBLISHED if the job is completed.
    pub done: Vec<(&'a Claim, EventKey)>,
    /// Events to update without completing a job. An event with a wait becomes due again after that wait, and one without is
    /// marked PUBLISHED.
    pub settled: Vec<(EventKey, Option<Duration>)>,
    /// How many events to receive.
    pub most: usize,
    /// For how long the received events are hidden, and their jobs claimed.
    pub lease: Duration,
    /// Whether the statement also claims the new jobs among the received events.
    pub may_claim: bool,
    /// The position after which events are read. `None` reads from the start.
    pub after: Option<Cursor>,
}

#[derive(Default)]
pub struct Exchanged {
    pub completions: Vec<Completion>,
    pub events: Vec<(EventKey, Content)>,
    /// The position of the last received event.
    pub cursor: Option<Cursor>,
}

pub enum Content {
    Claimed(Box<ClaimedJob>),
    /// The body of an event whose job the statement has not claimed, for example because the job has run before. The worker
    /// claims that job with a separate statement.
    Message(String),
}

impl<'a> Exchange<'a> {
    /// Returns arguments with which the statement completes no job and fetches no event. The caller then fills in the fields.
    pub fn new(destination: &'a str, lease: Duration) -> Self {
        Self {
            destination,
            done: Vec::new(),
            settled: Vec::new(),
            most: 0,
            lease,
            may_claim: false,
            after: None,
        }
    }

    pub async fn run(&self, db: impl PgExecutor<'_>) -> Result<Exchanged, Error> {
        let claims: Vec<_> = self.done.iter().map(|(claim, _)| *claim).collect();
        let guards = Guards::of(&claims);
        let (event_ids, rounds, waits) = self.events();
        let rows = sqlx::query_file!(
            "src/worker/source/exchange.sql",
            self.destination,
            &guards.job_ids as &[&str],
            &guards.claimed_by,
            &guards.attempt_counts,
            &guards.redrive_generations,
            &event_ids as &[&str],
            &rounds,
            &waits as &[Option<PgInterval>],
            i32::try_from(self.most).unwrap_or(i32::MAX),
            interval(self.lease),
            self.may_claim,
            self.after.map(|cursor| cursor.next_attempt_at),
            self.after.map_or(0, |cursor| cursor.sequence),
        );
        let mut exchanged = Exchanged::default();
        for row in rows.fetch_all(db).fault_point("exchange::run").await? {
            let Some((event_id, send_round)) = row.event_id.zip(row.send_round) else {
                exchanged.completions = Completion::parse_all(&row.completions.unwrap_or_default())?;
                exchanged.cursor = row
                    .last_time
                    .zip(row.last_sequence)
                    .map(|(next_attempt_at, sequence)| Cursor { next_attempt_at, sequence });
                continue;
            };
            let claimed = claim::Row {
                job_id: row.job_id.unwrap_or_default(),
                claimed_by: row.claimed_by,
                attempt_count: row.attempt_count,
                blocked_count: row.blocked_count,
                deferred_count: row.deferred_count,
                redrive_generation: row.redrive_generation,
                workflow_generation: row.workflow_generation,
                job_type: row.job_type,
                payload: row.payload,
                artifact_key: row.artifact_key,
                artifact_offset: row.artifact_offset,
                artifact_length: row.artifact_length,
                dataset: row.dataset,
                window_start: row.window_start,
                window_generation: row.window_generation,
                max_attempts: row.max_attempts,
                enqueued_at: row.enqueued_at,
                age_ms: row.age_ms,
                lease_until: row.lease_until,
                trace_header: row.trace_header,
                group_name: row.group_name,
                job_key: row.job_key,
                ..claim::Row::default()
            };
            let content = match row.body {
                Some(body) => Content::Message(body),
                None => Content::Claimed(Box::new(claimed.claimed()?)),
            };
            exchanged.events.push((EventKey { event_id, send_round }, content));
        }
        Ok(exchanged)
    }

    /// Returns the ids, send rounds and waits of all events that the statement updates, as three parallel arrays. The events of
    /// the jobs in `done` come first, as the SQL function `tailcar_exchange` expects.
    fn events(&self) -> (Vec<&str>, Vec<i32>, Vec<Option<PgInterval>>) {
        let of_done = self.done.iter().map(|(_, key)| (key, None));
        let all = of_done.chain(self.settled.iter().map(|(key, wait)| (key, wait.map(interval))));
        all.map(|(key, wait)| (key.event_id.as_str(), key.send_round, wait)).collect()
    }
}
