//! A service, which enqueues, signals, cancels and reschedules jobs with the documented functions.

use serde_json::{Value, json};
use sqlx::{PgExecutor, Postgres, Transaction};

use crate::model::crossing::judge::{Cause, Job};
use crate::model::crossing::rules::{PERISHABLE, PLAIN, SINGLE_ATTEMPT, Turns, WAIT};
use crate::model::crossing::world::{World, take_any};

const WRITERS_MAX: usize = 3;

#[derive(Clone, Debug)]
pub struct Request {
    job_type: &'static str,
    key: String,
    group: Option<&'static str>,
    is_scheduled: bool,
}

impl Request {
    fn payload(&self) -> Value {
        json!({"key": self.key})
    }

    /// Returns the job's id and the outcome.
    async fn enqueue(&self, db: impl PgExecutor<'_>) -> sqlx::Result<(String, String)> {
        sqlx::query_as("select * from tailcar_enqueue_in_group($1, $2, $3, $4, run_at => now() + $5)")
            .bind(self.group)
            .bind(self.job_type)
            .bind(self.payload())
            .bind(&self.key)
            .bind(self.is_scheduled.then_some(WAIT))
            .fetch_one(db)
            .await
    }
}

/// An open transaction, with the ids of the jobs that it has created.
pub struct Writer {
    tx: Transaction<'static, Postgres>,
    created: Vec<String>,
}

fn has_code(error: &sqlx::Error, code: &str) -> bool {
    error.as_database_error().and_then(sqlx::error::DatabaseError::code).is_some_and(|found| found == code)
}

impl World {
    fn draw_request(&mut self) -> Request {
        self.keys_used += 1;
        let key = format!("{:03}", self.keys_used);
        self.judge.note_enqueue(&key);
        let job_types = [PLAIN, PLAIN, PLAIN, PLAIN, PERISHABLE, SINGLE_ATTEMPT];
        Request {
            job_type: self.random.choice(job_types).unwrap().name,
            key,
            group: self.random.choice([Some("a"), Some("a"), Some("b"), None]).unwrap(),
            is_scheduled: self.one_in(6),
        }
    }

    pub(super) fn draw_parts(&mut self, may_nest: bool) -> Value {
        let count = self.random.choice([0, 1, 1, 2, 2, 3]).unwrap();
        let draw_part = |_| {
            let request = self.draw_request();
            let mut part = json!({
                "job_type": request.job_type, "key": request.key, "group": request.group, "payload": request.payload(),
            });
            if may_nest && self.one_in(5) {
                (part["parts"], part["dead_parts"]) = (self.draw_parts(false), self.draw_dead_parts().into());
            }
            part
        };
        (0..count).map(draw_part).collect()
    }

    /// Dead parts cannot be counted if the parts run in order.
    fn draw_dead_parts(&mut self) -> &'static str {
        if self.judge.rules().turns != Turns::InOrder && self.one_in(3) { "count" } else { "hold" }
    }

    /// A nested parent may have inherited that it counts dead parts, and is then let off.
    pub(super) fn refuses_parts(&self, parent: &Job) -> bool {
        let may_inherit = parent.parent_id.as_ref().is_some_and(|above| self.judge.jobs[above].counts_dead);
        parent.counts_dead && !may_inherit && self.judge.rules().turns == Turns::InOrder
    }

    pub async fn enqueue(&mut self) {
        let (request, mut tx) = (self.draw_request(), self.db.begin().await.unwrap());
        let (id, outcome) = request.enqueue(&mut *tx).await.unwrap();
        assert_eq!(outcome, "CREATED");
        let is_committed = self.commit_now_or_later(Writer { tx, created: vec![id] }).await;
        if is_committed && !request.is_scheduled {
            self.requests.push(request);
        }
    }

    pub async fn enqueue_parent(&mut self) {
        let (request, mut tx) = (self.draw_request(), self.db.begin().await.unwrap());
        let enqueue = "select job_id from tailcar_enqueue_parent($1, $2, $3, $4::text::json, $5, $6)";
        let created = sqlx::query_scalar(enqueue)
            .bind(request.job_type)
            .bind(request.payload())
            .bind(&request.key)
            .bind(self.draw_parts(true).to_string())
            .bind(self.draw_dead_parts())
            .bind(request.group);
        let created = created.fetch_all(&mut *tx).await.unwrap();
        self.commit_now_or_later(Writer { tx, created }).await;
    }

    /// An operator moves the parent at once, and its notes stay in a destination that has no host.
    pub async fn enqueue_misplaced_parent(&mut self) {
        let request = self.draw_request();
        let enqueue = "select job_id from tailcar_enqueue_parent($1, $2, $3, $4::text::jsonb, destination => 'misnamed')";
        let created =
            sqlx::query_scalar(enqueue).bind(request.job_type).bind(request.payload()).bind(&request.key);
        let id: String = created.bind(self.draw_parts(true).to_string()).fetch_one(&self.db).await.unwrap();
        assert!(self.move_job(&id).await);
        self.observe(Cause::Enqueue).await;
    }

    /// A key stands for one job for as long as that is kept, and is free again afterwards.
    pub async fn repeat_request(&mut self) {
        let Some(request) = self.random.choice(&self.requests).cloned() else { return };
        let known = self.pick(|job| job.key == request.key);
        if known.is_none() {
            self.judge.note_enqueue(&request.key);
        }
        let outcome = request.enqueue(&self.db).await.map(|(_, outcome)| outcome);
        self.observe(if known.is_some() { Cause::Nothing } else { Cause::Enqueue }).await;
        match outcome {
            Ok(outcome) => assert_eq!(outcome, if known.is_some() { "KNOWN" } else { "CREATED" }),
            Err(error) => {
                assert!(
                    has_code(&error, "23505") && known.as_ref().is_some_and(Job::is_cancelled),
                    "{error}"
                );
            }
        }
        self.judge.reached.note_if(known.is_none(), "key of a removed job is used again");
    }

    pub async fn add_parts(&mut self) {
        let Some(parent) = self.pick_mostly(Job::is_waiting_for_parts) else { return };
        let (parts, mut tx) = (self.draw_parts(false), self.db.begin().await.unwrap());
        let cannot_count = self.refuses_parts(&parent) && parts != json!([]);
        let add = sqlx::query_scalar("select job_id from tailcar_add_parts($1, $2::text::json)");
        let added = add.bind(&parent.id).bind(parts.to_string()).fetch_all(&mut *tx).await;
        assert_eq!(added.is_ok(), parent.is_waiting_for_parts() && !cannot_count, "{parent}: {added:?}");
        match added {
            Ok(created) => self.adder = Some(Writer { tx, created }),
            Err(error) => {
                assert!(has_code(&error, "22023"), "{error}");
                tx.rollback().await.unwrap();
            }
        }
    }

    /// Returns whether it has committed.
    async fn commit_now_or_later(&mut self, writer: Writer) -> bool {
        if self.writers.len() < WRITERS_MAX && self.one_in(3) {
            self.writers.push(writer);
            return false;
        }
        self.commit_or_roll_back(writer).await
    }

    pub async fn end_writer(&mut self) {
        if let Some(writer) = take_any(&mut self.random, &mut self.writers).or_else(|| self.adder.take()) {
            self.commit_or_roll_back(writer).await;
        }
    }

    /// Returns whether it has committed.
    pub async fn commit_or_roll_back(&mut self, Writer { tx, created }: Writer) -> bool {
        let commits = !self.one_in(10);
        if commits { tx.commit().await } else { tx.rollback().await }.unwrap();
        self.observe(if commits { Cause::Enqueue } else { Cause::Nothing }).await;
        assert!(created.iter().all(|id| self.judge.jobs.contains_key(id) == commits), "{created:?}");
        commits
    }

    pub async fn cancel(&mut self) {
        let status = self
            .random
            .choice(["WAITING", "WAITING", "CLAIMED", "PENDING", "RETRY", "SLEEPING", "DEAD"])
            .unwrap();
        let Some(job) = self.pick_mostly(|job| job.status == status) else { return };
        let cancel = sqlx::query_scalar("select outcome from tailcar_cancel_job($1)").bind(&job.id);
        let outcome: String = cancel.fetch_one(&self.db).await.unwrap();
        let is_too_late = job.status == "SUCCEEDED" || job.is_stale() || job.is_cancelled();
        self.observe(if is_too_late { Cause::Nothing } else { Cause::Order(&job.id) }).await;
        assert_eq!(outcome, if is_too_late { "FINISHED" } else { "CANCELLED" }, "{job}");
        assert!(is_too_late || self.now(&job).is_cancelled(), "{job} was not cancelled");
        self.judge.reached.note_if(job.status == "CLAIMED", "running job is cancelled");
    }

    pub async fn signal(&mut self) {
        let status = self.random.choice(["SLEEPING", "SLEEPING", "SLEEPING", "CLAIMED"]).unwrap();
        let Some(job) = self.pick_mostly(|job| job.status == status) else { return };
        let name = job.awaits.clone().unwrap_or_else(|| self.random.choice(["x", "y"]).unwrap().to_owned());
        let send = sqlx::query_scalar("select tailcar_signal($1, $2, 'true')").bind(&job.id).bind(&name);
        let outcome: String = send.fetch_one(&self.db).await.unwrap();
        self.observe(Cause::Nothing).await;
        let is_too_late = job.is_settled() || job.is_undone || job.timed_out.contains(&name);
        let expected = if job.sent.contains(&name) {
            "KNOWN"
        } else if is_too_late {
            "TOO_LATE"
        } else {
            "SENT"
        };
        assert_eq!(
            (&*outcome, self.now(&job).sent.contains(&name)),
            (expected, expected != "TOO_LATE"),
            "{job}"
        );
    }

    pub async fn cancel_parts(&mut self) {
        let Some(parent) = self.pick_mostly(Job::is_waiting_for_parts) else { return };
        let open_parts = |world: &Self| {
            let parts = world.judge.jobs.values().filter(|job| job.is_part_of(&parent));
            parts.filter(|part| !part.is_settled()).map(|_| 1).sum::<i64>()
        };
        let expected = parent.is_waiting_for_parts().then(|| open_parts(self));
        let cancel = sqlx::query_scalar("select tailcar_cancel_parts($1)").bind(&parent.id);
        let cancelled: Option<i64> = cancel.fetch_one(&self.db).await.unwrap();
        self.observe(if expected.is_some() { Cause::Order(&parent.id) } else { Cause::Nothing }).await;
        assert_eq!(cancelled, expected, "{parent}");
        assert_eq!(self.now(&parent).status, parent.status);
        assert!(expected.is_none() || open_parts(self) == 0, "{parent} keeps a part");
    }

    pub async fn reschedule(&mut self) {
        let Some(job) = self.pick_mostly(|job| !job.is_finished() || job.is_cancelled()) else { return };
        let is_postponed = self.random.bool();
        let reschedule = sqlx::query_scalar("select outcome from tailcar_reschedule_job($1, now() + $2)");
        let wait = if is_postponed { WAIT } else { std::time::Duration::ZERO };
        let outcome: String = reschedule.bind(&job.id).bind(wait).fetch_one(&self.db).await.unwrap();
        let is_in_time = (job.is_cancelled() || !job.is_finished() && job.status != "CLAIMED")
            && !job.has_used_only_attempt()
            && self.judge.may_return(&job);
        self.observe(if is_in_time { Cause::Order(&job.id) } else { Cause::Nothing }).await;
        assert_eq!(outcome, if is_in_time { "RESCHEDULED" } else { "TOO_LATE" }, "{job}");
        let now = self.now(&job);
        if is_in_time && !now.is_waiting_for_parts() {
            assert_eq!(
                (&*now.status, now.attempts, now.is_due),
                (job.fresh_status(), 0, !is_postponed),
                "{job}"
            );
        }
    }
}
