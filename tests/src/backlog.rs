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
    messages: i64,
    finished_jobs: i64,
    attempts: i64,
}

impl Backlog {
    pub async fn of(world: &World) -> Result<Self> {
        let (jobs, finished_jobs, attempts, events) = sqlx::query_as(
            "select count(*) - count(finished_at), count(finished_at), coalesce(sum(attempt_count), 0), \
                    (select count(*) from outbox_event where status = 'NEW') from job",
        )
        .fetch_one(&world.db)
        .await?;
        let mut messages = 0;
        for &destination in world.stack.destinations() {
            messages += i64::try_from(world.queue(destination).depth().await?)?;
        }
        Ok(Self { jobs, events, messages, finished_jobs, attempts })
    }

    pub fn is_empty(self) -> bool {
        self.jobs + self.events + self.messages == 0
    }

    /// Counts only what cannot go on for ever, so a message that is sent again and again is no progress.
    pub fn is_ahead_of(self, other: Self) -> bool {
        let progress = |of: Self| (of.finished_jobs, of.attempts, Reverse(of.events + of.messages));
        progress(self) > progress(other)
    }

    /// The counts, and a line for each unfinished job with its turn and its event.
    pub async fn describe(self, world: &World) -> Result<String> {
        let lines: Vec<String> = sqlx::query_scalar(
            "select concat_ws(', ', e'\\n  ' || job.job_type || ' ' || left(job.job_id, 12) || ': ' || job.status, \
                        'attempt ' || job.attempt_count || ' of ' || max_attempts, \
                        case when ready_at is null then 'due in ' || (job.next_attempt_at - now()) else 'parked' end, \
                        'lease ends in ' || (lease_until - now()), \
                        'group ' || quote_literal(job.group_name) || ', turn ' || coalesce(turn.state, 'missing'), \
                        'event ' || coalesce(event.status, 'missing'), 'last error: ' || job.last_error) \
               from job left join tailcar_turn as turn using (job_id) \
                        left join outbox_event as event using (job_id, redrive_generation) \
              where finished_at is null order by job.group_name, place, job.job_id limit $1",
        )
        .bind(DESCRIBED_MAX)
        .fetch_all(&world.db)
        .await?;
        let Self { jobs, events, messages, .. } = self;
        Ok(format!("{jobs} jobs, {events} events and {messages} messages are left{}", lines.concat()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_end_an_attempt_or_fewer_messages_are_progress() {
        let before = Backlog { jobs: 2, events: 1, messages: 1, finished_jobs: 5, attempts: 7 };

        assert!(Backlog { finished_jobs: 6, jobs: 9, events: 9, ..before }.is_ahead_of(before));
        assert!(Backlog { attempts: 8, ..before }.is_ahead_of(before));
        assert!(Backlog { messages: 0, ..before }.is_ahead_of(before));
        assert!(!Backlog { events: 0, messages: 2, ..before }.is_ahead_of(before));
        assert!(!Backlog { messages: 2, ..before }.is_ahead_of(before));
    }
}
