//! The ways in which an attempt ends. Only the holder of the job's present claim may change it.

use std::time::Duration;

use sqlx::AssertSqlSafe;

use super::Attempt;
use crate::model::crossing::judge::{Cause, Job};
use crate::model::crossing::rules::WAIT;
use crate::model::crossing::world::{World, take_any};

/// The kinds of `tailcar_end_attempt`, each as often as it is drawn.
const FAILURES: [&str; 14] = [
    "transient",
    "transient",
    "transient",
    "permanent",
    "permanent",
    "permanent",
    "out_of_time",
    "later",
    "group_busy",
    "group_busy",
    "busy",
    "blocked",
    "unrunnable",
    "not_started",
];

const WAITS: [&str; 4] = [
    "select tailcar_continue($1, $2, to_jsonb($3 + 1), sleep => '50 min')",
    "select tailcar_continue($1, $2, to_jsonb($3 + 1), wait_for => 'x', sleep => '50 min')",
    "select tailcar_continue($1, $2, to_jsonb($3 + 1), wait_for => 'x', timeout => '50 min')",
    "select tailcar_continue($1, $2, to_jsonb($3 + 1), wait_for => 'y', timeout => '110 min')",
];

impl World {
    /// Returns the job if the attempt still holds it.
    fn held_job(&mut self, attempt: &Attempt) -> Option<Job> {
        let job =
            self.judge.jobs.get(&attempt.job_id).filter(|job| job.token == Some(attempt.token)).cloned();
        self.judge.reached.note_if(job.is_none(), "lost claim tries to end its job");
        job
    }

    fn delete_message_of(&mut self, attempt: &Attempt) {
        if let Some(receipt) = attempt.receipt {
            self.queue.delete(receipt);
        }
    }

    /// Writes the step's effect and runs `finish` in one transaction. It commits whatever the answer was, as a careless consumer would.
    async fn commit_with_effect(&mut self, finish: &'static str) -> Option<Job> {
        let attempt = take_any(&mut self.random, &mut self.attempts)?;
        let job = self.held_job(&attempt);
        let begin = format!("begin; select set_config('tailcar.claim', '{}', true)", attempt.token);
        let mut tx = self.db.begin_with(AssertSqlSafe(begin)).await.unwrap();
        let effect = sqlx::query("insert into effect select job_id, $2 from job where job_id = $1");
        effect.bind(&attempt.job_id).bind(attempt.step).execute(&mut *tx).await.unwrap();
        if let Some(parent) = job.as_ref().and_then(|job| job.parent_id.as_ref())
            && !self.refuses_parts(&self.judge.jobs[parent])
            && self.random.bool()
        {
            let add = sqlx::query("select tailcar_add_parts($1, $2::text::json)").bind(parent);
            add.bind(self.draw_parts(false).to_string()).execute(&mut *tx).await.unwrap();
            self.judge.reached.note_if(true, "part adds parts");
        }
        let finish = sqlx::query(finish).bind(&attempt.job_id).bind(attempt.token).bind(attempt.step);
        let finished = finish.execute(&mut *tx).await;
        tx.commit().await.unwrap();
        let code =
            finished.err().map(|error| error.as_database_error().unwrap().code().unwrap().into_owned());
        assert_eq!(code.as_deref(), job.is_none().then_some("TC001"), "{attempt:?}");
        if job.is_some() {
            self.delete_message_of(&attempt);
        }
        self.observe(
            job.as_ref().map_or(Cause::Nothing, |job| Cause::Attempts(std::slice::from_ref(&job.id))),
        )
        .await;
        job
    }

    pub async fn succeed(&mut self) {
        if let Some(job) = self.commit_with_effect("select tailcar_finish($1, $2, to_jsonb($3))").await {
            assert_eq!(self.now(&job).status, "SUCCEEDED", "{job}");
        }
    }

    pub async fn commit_step(&mut self) {
        self.end_step("select tailcar_continue($1, $2, to_jsonb($3 + 1))", false).await;
    }

    pub async fn begin_wait(&mut self) {
        let finish = self.random.choice(WAITS).unwrap();
        self.end_step(finish, true).await;
    }

    async fn end_step(&mut self, finish: &'static str, waits: bool) {
        let Some(job) = self.commit_with_effect(finish).await else { return };
        let (now, status) = (self.now(&job), if waits { "SLEEPING" } else { "PENDING" });
        assert_eq!((&*now.status, now.step, now.attempts), (status, job.step + 1, 0), "{job}");
        assert_eq!(now.is_due, !waits, "{now}");
        assert!(!now.can_expire, "{now} can still expire after a step");
        self.has_short_wait = true;
    }

    /// Completes all attempts in one statement, as a batch does.
    pub async fn complete_all(&mut self) {
        let attempts = std::mem::take(&mut self.attempts);
        let (ids, tokens, steps): (Vec<_>, Vec<_>, Vec<_>) =
            attempts.iter().map(|attempt| (attempt.job_id.as_str(), attempt.token, attempt.step)).collect();
        let complete = "insert into effect
                        select id, step from unnest($1::text[], $2::uuid[], $3::integer[]) as attempt (id, token, step)
                         where token = any((select tailcar_complete($1, $2, null))::uuid[])";
        sqlx::query(complete).bind(ids).bind(tokens).bind(steps).execute(&self.db).await.unwrap();
        let mut held = Vec::new();
        for attempt in &attempts {
            if self.held_job(attempt).is_some() {
                self.delete_message_of(attempt);
                held.push(attempt.job_id.clone());
            }
        }
        self.observe(Cause::Attempts(&held)).await;
        assert!(held.iter().all(|id| self.judge.jobs[id].status == "SUCCEEDED"), "{held:?}");
    }

    pub async fn fail(&mut self) {
        let Some(attempt) = take_any(&mut self.random, &mut self.attempts) else { return };
        let (job, kind) = (self.held_job(&attempt), self.random.choice(FAILURES).unwrap());
        let is_due_at_once = matches!(kind, "transient" | "blocked" | "not_started") && self.random.bool();
        self.judge.log(kind);
        // Tailcar's own hosts call the first function, and consumers in other languages the second.
        let may_delete = if kind == "not_started" || self.random.bool() {
            "select outcome in ('dead', 'in_outbox') from tailcar_end_attempt($1, $2, $3, 'no', $4, 'REFUSED', $3 <> 'not_started')"
        } else {
            "select action = 'DELETE' from tailcar_fail($1, $2, $3, 'no', $4, 'REFUSED')"
        };
        let wait = if is_due_at_once { Duration::ZERO } else { WAIT };
        let end =
            sqlx::query_scalar(may_delete).bind(&attempt.job_id).bind(attempt.token).bind(kind).bind(wait);
        if end.fetch_one(&self.db).await.unwrap() {
            self.delete_message_of(&attempt);
        }
        let Some(job) = job else { return self.observe(Cause::Nothing).await };
        self.observe(Cause::Attempts(std::slice::from_ref(&job.id))).await;
        self.judge.note_failure(&job, kind);

        // The handler of a job with one attempt may have called another service before it was blocked.
        let counts =
            matches!(kind, "transient" | "out_of_time") || kind == "blocked" && job.max_attempts == 1;
        let expected = match kind {
            "permanent" => ("REFUSED", job.attempts),
            _ if counts && job.attempts == job.max_attempts => ("ATTEMPTS_EXHAUSTED", job.attempts),
            _ => ("RETRY", job.attempts - i32::from(!counts)),
        };
        let now = self.now(&job);
        assert_eq!((now.state(), now.attempts), expected, "{job} after {kind}");
        if kind == "unrunnable" {
            self.has_short_wait = true;
        } else {
            assert!(
                now.is_finished() || now.is_due == is_due_at_once,
                "{now} has the wrong wait after {kind}"
            );
        }
    }

    #[expect(clippy::unused_async, reason = "all moves have one signature")]
    pub async fn crash(&mut self) {
        take_any(&mut self.random, &mut self.attempts);
    }
}
