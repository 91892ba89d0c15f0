//! Reads the rows in the form in which they are compared.

use sqlx::types::Uuid;
use tailcar::job::JobStatus;

use super::Real;
use crate::model::rows::{EventRow, FailureRow, JobRow, LaneRow, Rows, failure_jobs};
use crate::model::subject::Slot;

#[derive(sqlx::FromRow)]
#[expect(clippy::struct_field_names, reason = "named like the columns")]
struct Job {
    job_id: String,
    status: String,
    attempt_count: i32,
    redrive_generation: i32,
    dead_reason: Option<String>,
    due: i64,
    lease: Option<i64>,
    claimed_by: Option<Uuid>,
    requeue_count: i32,
    blocked_count: i32,
    deferred_count: i32,
    workflow_generation: i32,
    finished: Option<i64>,
    dismissed: bool,
}

#[derive(sqlx::FromRow)]
struct Event {
    job_id: String,
    redrive_generation: i32,
    status: String,
    send_round: i32,
    return_count: Option<i32>,
    attempt_count: i32,
    due: i64,
    published: Option<i64>,
    dead_reason: Option<String>,
}

impl Real {
    pub async fn rows(&self) -> Rows {
        let mut rows = self.jobs().await;
        rows.extend(self.events().await);
        rows.extend(self.windows().await);
        rows.extend(self.effects().await);
        rows.extend([failure_jobs(self.failure_rows().await)]);
        rows.insert("lane".to_owned(), self.lane().await);
        rows
    }

    async fn jobs(&self) -> Rows {
        let jobs: Vec<Job> = sqlx::query_as(
            "select job_id, status, attempt_count, redrive_generation, dead_reason, claimed_by, requeue_count,
                    blocked_count, deferred_count, workflow_generation,
                    round(extract(epoch from next_attempt_at - now()) / 3600)::bigint as due,
                    round(extract(epoch from lease_until - now()) / 3600)::bigint as lease,
                    round(extract(epoch from finished_at - now()) / 3600)::bigint as finished,
                    dismissed_at is not null as dismissed
               from job
              where death is null",
        )
        .fetch_all(&self.db)
        .await
        .unwrap();
        jobs.into_iter().map(|job| self.job(job)).collect()
    }

    fn job(&self, job: Job) -> (String, String) {
        let name_of = |held| self.claims.iter().position(|claim| claim.token() == held).unwrap();
        let row = JobRow {
            status: JobStatus::parse(&job.status).unwrap(),
            attempts: job.attempt_count,
            generation: job.redrive_generation,
            workflow: job.workflow_generation,
            reason: job.dead_reason,
            due: job.due,
            lease: job.lease,
            holder: job.claimed_by.map(name_of),
            requeues: job.requeue_count,
            blocked: job.blocked_count,
            deferred: job.deferred_count,
            finished: job.finished,
            dismissed: job.dismissed,
        };
        (format!("job {:?}", Slot::of(&job.job_id)), format!("{row:?}"))
    }

    async fn events(&self) -> Rows {
        let events: Vec<Event> = sqlx::query_as(
            "select job_id, redrive_generation, status, send_round, return_count, attempt_count, dead_reason,
                    round(extract(epoch from next_attempt_at - now()) / 3600)::bigint as due,
                    round(extract(epoch from published_at - now()) / 3600)::bigint as published
               from outbox_event
              where event_type <> 'failures'",
        )
        .fetch_all(&self.db)
        .await
        .unwrap();
        events.into_iter().map(event).collect()
    }

    /// A failure job that lacks its event is left out, and so shows as a difference.
    async fn failure_rows(&self) -> Vec<FailureRow> {
        let rows: Vec<(String, i32, String, bool)> = sqlx::query_as(
            "select death ->> 'job_id', (death -> 'redrive_generation')::integer, death ->> 'reason', tailcar_was_redriven(death)
               from job
               join outbox_event using (job_id)
              where death is not null",
        )
        .fetch_all(&self.db)
        .await
        .unwrap();
        let row = |(job_id, generation, reason, is_skipped): (String, _, _, _)| FailureRow {
            of: Slot::of(&job_id),
            generation,
            reason,
            is_skipped,
        };
        rows.into_iter().map(row).collect()
    }

    async fn windows(&self) -> Rows {
        let windows: Vec<(i64, i32, bool)> = sqlx::query_as(
            "select extract(epoch from window_start - $1)::bigint / 60, generation, backfilled
               from collection_window",
        )
        .bind(testkit::windows::first_minute())
        .fetch_all(&self.db)
        .await
        .unwrap();
        let words = |(minute, generation, backfilled)| {
            (format!("window {minute}"), format!("generation {generation}, backfilled {backfilled}"))
        };
        windows.into_iter().map(words).collect()
    }

    /// Includes those of removed jobs.
    async fn effects(&self) -> Rows {
        let effects: Vec<(String, i64)> =
            sqlx::query_as("select job_id, count(*) from effect group by job_id")
                .fetch_all(&self.db)
                .await
                .unwrap();
        let words =
            |(job_id, count): (String, i64)| (format!("effects {:?}", Slot::of(&job_id)), count.to_string());
        effects.into_iter().map(words).collect()
    }

    async fn lane(&self) -> String {
        let (failures, lease, retry, pauses, until): (i32, _, _, _, _) = sqlx::query_as(
            "select failure_count,
                    round(extract(epoch from lease_until - now()) / 3600)::bigint,
                    round(extract(epoch from retry_at - now()) / 3600)::bigint,
                    pause_count,
                    round(extract(epoch from paused_until - now()) / 3600)::bigint
               from lane",
        )
        .fetch_one(&self.db)
        .await
        .unwrap();
        format!(
            "{:?}",
            LaneRow { lease, failures: failures.try_into().unwrap(), retry, pauses, paused: until }
        )
    }
}

fn event(event: Event) -> (String, String) {
    let known = ["NEW", "PUBLISHED", "DEAD"];
    let row = EventRow {
        status: known.into_iter().find(|status| *status == event.status).unwrap(),
        send_round: event.send_round,
        returns: event.return_count.unwrap_or(0),
        attempts: event.attempt_count,
        due: event.due,
        published: event.published,
        reason: event.dead_reason,
    };
    let name = format!("event {:?} of {}", Slot::of(&event.job_id), event.redrive_generation);
    (name, format!("{row:?}"))
}
