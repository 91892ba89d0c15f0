//! Reads the rows in the form in which they are compared.

use sqlx::types::Uuid;
use tailcar::job::JobStatus;

use super::Real;
use crate::model::rows::{FailureRow, JobRow, LaneRow, MessageRow, Rows, failure_jobs};
use crate::model::subject::Slot;

#[derive(sqlx::FromRow)]
#[expect(clippy::struct_field_names, reason = "named like the columns")]
struct Job {
    job_id: String,
    status: String,
    attempt_count: i32,
    redrive_generation: i32,
    dead_reason: Option<String>,
    due: Option<i64>,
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
struct Message {
    job_id: String,
    send_round: i32,
    return_count: i32,
    send_failures: i32,
    due: Option<i64>,
    sent: Option<i64>,
    hidden: Option<i64>,
    is_taken: bool,
}

impl Real {
    pub async fn rows(&self) -> Rows {
        let mut rows = self.jobs().await;
        rows.extend(self.messages().await);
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
               from tailcar_job_detail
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

    async fn messages(&self) -> Rows {
        let messages: Vec<Message> = sqlx::query_as(
            "select job_id, send_round, return_count, send_failures, is_taken,
                    round(extract(epoch from send_at - now()) / 3600)::bigint as due,
                    round(extract(epoch from sent_at - now()) / 3600)::bigint as sent,
                    round(extract(epoch from hidden_until - now()) / 3600)::bigint as hidden
               from outbox
              where not is_failure_job",
        )
        .fetch_all(&self.db)
        .await
        .unwrap();
        messages.iter().map(message).collect()
    }

    pub async fn inconsistencies(&self) -> Vec<String> {
        testkit::jobs::inconsistencies(&self.db).await
    }

    /// A failure job that has no message to send is left out, and so shows as a difference.
    async fn failure_rows(&self) -> Vec<FailureRow> {
        let rows: Vec<(String, i32, String, bool)> = sqlx::query_as(
            "select death ->> 'job_id', (death -> 'redrive_generation')::integer, death ->> 'reason', tailcar_was_redriven(job_id)
               from job
               join outbox using (job_id)
              where death is not null and send_at is not null",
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

fn message(message: &Message) -> (String, String) {
    let Message {
        send_round: round,
        return_count: returns,
        send_failures: failures,
        due,
        sent,
        hidden,
        is_taken,
        ..
    } = *message;
    let row = MessageRow { round, returns, failures, due, sent, hidden, is_taken };
    (format!("message {:?}", Slot::of(&message.job_id)), format!("{row:?}"))
}
