//! The three ways to claim a job: a consumer in Rust, a consumer in another language, and a worker.

use serde_json::Value;
use sqlx::PgPool;
use sqlx::types::Uuid;
use tailcar::attempt::answer::Answer;
use tailcar::attempt::claim::{ClaimedJob, claim_batch, claim_suspect};

use crate::groups::outbox::SYNC;
use crate::model::crossing::judge::{Cause, Job};
use crate::model::crossing::queue::Message;
use crate::model::crossing::rules::{FAILURE, PERISHABLE, PLAIN, SINGLE_ATTEMPT, WAIT};
use crate::model::crossing::world::World;

/// A claim as its consumer has it. It may have been lost since.
#[derive(Debug, sqlx::FromRow)]
pub struct Attempt {
    pub job_id: String,
    pub token: Uuid,
    /// The number of the step that the handler will do, which it takes from its checkpoint.
    pub step: i32,
    /// That of its message. A worker has none.
    #[sqlx(skip)]
    pub receipt: Option<usize>,
}

impl Attempt {
    fn of(job: &ClaimedJob, message: &Message) -> Self {
        Self {
            job_id: job.claim.job_id().to_string(),
            token: job.claim.claimed_by(),
            step: job.checkpoint.as_ref().map_or(0, |checkpoint| checkpoint.parse().unwrap()),
            receipt: Some(message.receipt),
        }
    }
}

/// Claims up to `most` due jobs as a worker does. This is the model's only call of `tailcar_exchange`.
async fn exchange(db: &PgPool, most: i32) -> Vec<Attempt> {
    let exchange = r#"select job_id, claimed_by as token, coalesce(checkpoint::integer, 0) as step
                        from tailcar_exchange($1, '{}', '{}', $2, $3, '{"granted": "takeover suspect culprit last_attempt memory"}',
                                              null, 0)
                       where answer = 'won'"#;
    sqlx::query_as(exchange).bind(SYNC).bind(most).bind(WAIT).fetch_all(db).await.unwrap()
}

impl World {
    /// Records the attempts that a statement has begun, when it was asked about the jobs `asked`.
    async fn begin_attempts(&mut self, asked: &[String], attempts: Vec<Attempt>) {
        let was_claimed = |job: &Job| job.token;
        let before: Vec<_> = self.judge.jobs.values().filter_map(was_claimed).collect();
        self.observe(Cause::Claim(asked)).await;
        let mut new: Vec<_> = self.judge.jobs.values().filter_map(was_claimed).collect();
        new.retain(|token| !before.contains(token));
        assert!(
            new.len() == attempts.len() && attempts.iter().all(|attempt| new.contains(&attempt.token)),
            "the claims {new:?} were made, and the consumer got {attempts:?}"
        );
        self.attempts.extend(attempts);
    }

    /// The jobs that `messages` may change: a message of another generation changes nothing.
    fn named_jobs(&self, messages: &[Message]) -> Vec<String> {
        let named = messages.iter().filter_map(|message| {
            let job = self.judge.jobs.get(message.job.job_id.as_str())?;
            (job.generation == message.job.redrive_generation).then(|| job.id.clone())
        });
        named.collect()
    }

    pub async fn deliver_to_rust(&mut self) {
        self.deliver_batch().await;
    }

    /// Returns whether the queue had a message.
    pub async fn deliver_batch(&mut self) -> bool {
        let mut batch: Vec<_> = (0..4).filter_map(|_| self.queue.receive(&mut self.random)).collect();
        if batch.is_empty() {
            return false;
        }
        let asked = self.named_jobs(&batch);
        let mut attempts = self.claim_new(&mut batch).await;
        let jobs: Vec<_> = batch.iter().map(|message| message.job.clone()).collect();
        let answers = claim_batch(&self.db, SYNC, &jobs, WAIT).await.unwrap();
        for (message, mut answered) in batch.iter().zip(answers) {
            if answered.answer == Answer::Suspect {
                answered = claim_suspect(&self.db, SYNC, &message.job, WAIT).await.unwrap();
            }
            if answered.answer.is_final() {
                self.queue.delete(message.receipt);
            }
            attempts.extend(answered.job.map(|job| Attempt::of(&job, message)));
            self.judge.reached.note_if(answered.answer == Answer::Superseded, "message of an old generation");
        }
        self.begin_attempts(&asked, attempts).await;
        true
    }

    /// Takes a consumer's short cut for the jobs that have never run, and removes their messages from `batch`.
    async fn claim_new(&self, batch: &mut Vec<Message>) -> Vec<Attempt> {
        let is_first = |message: &Message| message.job.redrive_generation == 0;
        let ids: Vec<_> =
            batch.iter().filter(|each| is_first(each)).map(|each| each.job.job_id.as_str()).collect();
        let claim = "select job_id, claimed_by as token, coalesce(checkpoint::integer, 0) as step
                       from tailcar_claim_new_jobs($1, $2, $3) order by sequence";
        let claim = sqlx::query_as::<_, Attempt>(claim).bind(SYNC).bind(ids).bind(WAIT);
        let mut attempts = claim.fetch_all(&self.db).await.unwrap();
        for attempt in &mut attempts {
            let place =
                batch.iter().position(|each| is_first(each) && each.job.job_id.as_str() == attempt.job_id);
            attempt.receipt = Some(batch.remove(place.unwrap()).receipt);
        }
        attempts
    }

    /// The message may be one that another consumer is working on, and the consumer may have no time left.
    pub async fn deliver_to_sql(&mut self) {
        let Some(message) = self.queue.any(&mut self.random) else { return };
        let body =
            tailcar::job::Message::new(SYNC, message.job.job_id.clone(), message.job.redrive_generation);
        let claim = "select action, token, current_setting('tailcar.job')::jsonb
                       from tailcar_claim($1, $2, $3, $4, $4, '{signals, undo}')";
        let (action, token, details): (String, Option<Uuid>, Value) = sqlx::query_as(claim)
            .bind(SYNC)
            .bind(body.to_body())
            .bind((!self.one_in(6)).then_some(WAIT))
            .bind([PLAIN, PERISHABLE, SINGLE_ATTEMPT, FAILURE].map(|job_type| job_type.name))
            .fetch_one(&self.db)
            .await
            .unwrap();
        if action == "DELETE" {
            self.queue.delete(message.receipt);
        }
        let attempt = token.map(|token| Attempt {
            job_id: message.job.job_id.to_string(),
            token,
            step: details["checkpoint"].as_i64().map_or(0, |step| step.try_into().unwrap()),
            receipt: Some(message.receipt),
        });
        assert_eq!(attempt.is_some(), action == "RUN");
        self.begin_attempts(&self.named_jobs(&[message]), attempt.into_iter().collect()).await;
    }

    pub async fn fetch_as_worker(&mut self) {
        if self.admit().await.may_send {
            let attempts = exchange(&self.db, self.random.i32(1..4)).await;
            let any_job: Vec<_> = self.judge.jobs.keys().cloned().collect();
            self.begin_attempts(&any_job, attempts).await;
        }
    }

    pub async fn renew_lease(&mut self) {
        let Some(attempt) = self.random.choice(&self.attempts) else { return };
        let (id, token) = (attempt.job_id.clone(), attempt.token);
        let renew = sqlx::query_scalar("select $2 = any(tailcar_renew(array[$1], array[$2], $3, $3))");
        let is_held: bool = renew.bind(&id).bind(token).bind(WAIT).fetch_one(&self.db).await.unwrap();
        self.observe(Cause::Nothing).await;
        let job = self.judge.jobs.get(&id);
        assert_eq!(is_held, job.is_some_and(|job| job.token == Some(token)));
        assert!(!is_held || job.is_some_and(|job| job.is_leased), "the lease of {job:?} was not renewed");
    }
}
