//! What a world has left to do, whether that still moves, and which jobs are stuck if it does not.

use std::cmp::Reverse;

use crate::Result;
use crate::world::World;

/// How many stuck jobs an error describes.
const DESCRIBED_MAX: i64 = 50;

#[derive(Clone, Copy, Debug)]
pub struct Backlog {
    /// Unfinished.
    jobs: i64,
    /// Unsent.
    events: i64,
    /// Counted only once nothing else is left, since asking the queues is a large part of a step.
    messages: Option<u64>,
    finished_jobs: i64,
    attempts: i64,
}

impl Backlog {
    pub async fn of(world: &World) -> Result<Self> {
        let (jobs, finished_jobs, attempts, events) = sqlx::query_as(
            "select count(*) - count(finished_at), count(finished_at), coalesce(sum(attempt_count), 0), \
                    (select count(*) from integration_event where status = 'NEW') + count(*) filter (where message_status = 'NEW') \
               from jobs",
        )
        .fetch_one(&world.db)
        .await?;
        let messages = if (jobs, events) == (0, 0) { Some(messages(world).await?) } else { None };
        Ok(Self { jobs, events, messages, finished_jobs, attempts })
    }

    pub fn is_empty(self) -> bool {
        self.messages == Some(0)
    }

    /// Counts only what cannot go on for ever, so a message that is sent again and again is no progress.
    pub fn is_ahead_of(self, other: Self) -> bool {
        let progress = |of: Self| (of.finished_jobs, of.attempts, Reverse((of.events, of.messages)));
        progress(self) > progress(other)
    }

    /// The counts, and a line for each unfinished job with its turn and its message.
    pub async fn describe(self, world: &World) -> Result<String> {
        let lines: Vec<String> = sqlx::query_scalar(
            "select concat_ws(', ', e'\\n  ' || job.job_type || ' ' || left(job.job_id, 12) || ': ' || status, \
                        'attempt ' || attempt_count || ' of ' || max_attempts, \
                        case when is_parked then 'parked' else 'due in ' || (next_attempt_at - now()) end, \
                        'lease ends in ' || (lease_until - now()), \
                        'group ' || quote_literal(turn_group) || ', turn ' || coalesce(turn.state, 'missing'), \
                        'message ' || coalesce(message_status, 'missing'), 'last error: ' || last_error) \
               from tailcar_job_detail as job left join tailcar_turn as turn using (job_id) \
              where finished_at is null order by turn_group, place, job.job_id limit $1",
        )
        .bind(DESCRIBED_MAX)
        .fetch_all(&world.db)
        .await?;
        let (jobs, events, messages) = (self.jobs, self.events, messages(world).await?);
        Ok(format!("{jobs} jobs, {events} events and {messages} messages are left{}", lines.concat()))
    }
}

async fn messages(world: &World) -> Result<u64> {
    let mut messages = 0;
    for &destination in world.stack.destinations() {
        messages += world.queue(destination).depth().await?;
    }
    Ok(messages)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_end_an_attempt_or_fewer_messages_are_progress() {
        let before = Backlog { jobs: 0, events: 0, messages: Some(2), finished_jobs: 5, attempts: 7 };

        assert!(Backlog { finished_jobs: 6, jobs: 9, events: 9, ..before }.is_ahead_of(before));
        assert!(Backlog { attempts: 8, ..before }.is_ahead_of(before));
        assert!(Backlog { messages: Some(1), ..before }.is_ahead_of(before));
        assert!(!Backlog { events: 1, messages: None, ..before }.is_ahead_of(before));
        assert!(!Backlog { messages: Some(3), ..before }.is_ahead_of(before));
    }
}
