//! A consumer in another language, which has only the three functions.

use sqlx::types::Uuid;
use tailcar::job::Message;

use super::consume::ended;
use super::{CLAIM_LEASE, Held, PAUSE, RETRY_DELAY, Real};
use crate::model::operations::Operation;
use crate::model::outcome::{Ended, Outcome};
use crate::model::reference;
use crate::model::subject::DESTINATION;

pub(super) struct SqlClaim {
    job_id: String,
    pub token: Uuid,
}

impl Real {
    pub(super) async fn claim_in_sql(
        &mut self,
        message: Option<reference::Message>,
        has_time: bool,
    ) -> Outcome {
        let Some(message) = message else { return Outcome::Nothing };
        let (action, job_id, token): (String, Option<String>, Option<Uuid>) = sqlx::query_as(
            "select action, job_id, token from tailcar_outbox.tailcar_claim($1, $2, $3 * interval '1 hour')",
        )
        .bind(DESTINATION)
        .bind(Message::new(DESTINATION, message.slot.job_id(), message.generation).to_body())
        .bind(has_time.then_some(CLAIM_LEASE))
        .fetch_one(&self.db)
        .await
        .unwrap();
        self.claims.extend(job_id.zip(token).map(|(job_id, token)| Held::Sql(SqlClaim { job_id, token })));
        Outcome::Action(action)
    }

    pub(super) async fn end_in_sql(&self, claim: &SqlClaim, operation: &Operation) -> Outcome {
        match operation {
            Operation::Complete(_) => self.finish(claim).await,
            Operation::Retry(_) => Outcome::Ended(self.fail(claim, "transient", RETRY_DELAY, "").await),
            Operation::Release(_) => Outcome::Released(self.fail(claim, "blocked", 0, "").await),
            Operation::Defer(_) => Outcome::Ended(self.fail(claim, "later", RETRY_DELAY, "").await),
            Operation::Unrunnable(_) => self.fail_and_skip_wait(claim, "unrunnable").await,
            Operation::OutOfTime(_) => self.fail_and_skip_wait(claim, "out_of_time").await,
            Operation::Pause(_) => {
                self.fail(claim, "busy", PAUSE, "").await;
                let pauses = sqlx::query_scalar("select pause_count from lane").fetch_one(&self.db);
                Outcome::Paused { pauses: pauses.await.unwrap() }
            }
            Operation::Bury(_) => self.fail_for_good(claim, "UNREADABLE").await,
            Operation::Conflict(_) => self.fail_for_good(claim, "WORKFLOW_CONFLICT").await,
            // It neither renews a lease, nor claims a job that it does not start.
            _ => Outcome::Nothing,
        }
    }

    /// Commits whatever the answer was, as a careless consumer would.
    async fn finish(&self, claim: &SqlClaim) -> Outcome {
        let mut tx = self.db.begin().await.unwrap();
        let mut run =
            async |sql| sqlx::query(sql).bind(&claim.job_id).bind(claim.token).execute(&mut *tx).await;
        run("insert into effect select $1 from set_config('tailcar.claim', $2::text, true)").await.unwrap();
        let finished = run("select tailcar_outbox.tailcar_finish($1, $2)").await;
        tx.commit().await.unwrap();
        let Err(error) = finished else { return Outcome::Ended(Ended::Done) };
        match error.as_database_error().unwrap().code().as_deref() {
            Some("TC001") => Outcome::Ended(Ended::Lost),
            Some("TC003") => self.fail_for_good(claim, "STALE").await,
            _ => panic!("{error}"),
        }
    }

    /// The database chooses a wait of at most five minutes, which is too short for the model's clock.
    async fn fail_and_skip_wait(&self, claim: &SqlClaim, kind: &str) -> Outcome {
        let ended = self.fail(claim, kind, RETRY_DELAY, "").await;
        let skip = "update outbox set next_attempt_at = now(), send_at = now() where next_attempt_at - now() between '0' and '5 min'";
        sqlx::query(skip).execute(&self.db).await.unwrap();
        Outcome::Ended(ended)
    }

    async fn fail_for_good(&self, claim: &SqlClaim, reason: &str) -> Outcome {
        ended(self.fail(claim, "permanent", 0, reason).await == Ended::Dead)
    }

    async fn fail(&self, claim: &SqlClaim, kind: &str, hours: i64, reason: &str) -> Ended {
        let (action, state): (String, Option<String>) = sqlx::query_as(
            "select * from tailcar_outbox.tailcar_fail($1, $2, $3, 'why', $4 * interval '1 hour', $5)",
        )
        .bind(&claim.job_id)
        .bind(claim.token)
        .bind(kind)
        .bind(hours)
        .bind(reason)
        .fetch_one(&self.db)
        .await
        .unwrap();
        match (action.as_str(), state.as_deref()) {
            ("KEEP", None) => Ended::Lost,
            ("KEEP", Some("retrying")) => Ended::Waiting,
            ("DELETE", Some("retrying")) => Ended::InOutbox,
            ("DELETE", Some("dead")) => Ended::Dead,
            other => panic!("{other:?}"),
        }
    }
}
