//! Which workflow a redriven job starts.

use std::sync::{Arc, Mutex};

use serde_json::json;
use sqlx::PgPool;
use tailcar::migrate;
use tailcar::repair::operator::redrive::redrive;
use tailcar::workflow::{Starter, Workflows, conflict};
use tailcar::{Failure, JobId, JobStatus, JobType, NewJob};
use testkit::HandlerKit;

use crate::repair::fixtures::{first_release, order};

const REVIEW: JobType = JobType::new("review");

/// Notes each id that it is asked to start, and fails once when told to.
#[derive(Clone, Default)]
struct Service {
    ids: Arc<Mutex<Vec<String>>>,
    failure: Arc<Mutex<Option<Failure>>>,
}

impl Workflows for Service {
    async fn start(&self, id: &str, _input: &str) -> Result<String, Failure> {
        self.ids.lock().unwrap().push(id.to_owned());
        self.failure.lock().unwrap().take().map_or_else(|| Ok(id.to_owned()), Err)
    }
}

/// One job with two attempts, whose run cannot be recorded until the table `review` exists.
struct Case {
    kit: HandlerKit<Starter<Service>>,
    service: Service,
    job: JobId,
}

impl Case {
    async fn new(db: &PgPool, name: &str) -> Self {
        let service = Service::default();
        let starter = Starter::new(REVIEW, service.clone()).recording("insert into review values ($1, $2)");
        let kit = HandlerKit::beside(db.clone(), starter);
        let job = NewJob::new(&REVIEW, REVIEW.identity().text("name", name), json!({}));
        let job = kit.add(NewJob { max_attempts: 2, ..job }).await;
        Self { kit, service, job }
    }

    /// Makes one attempt and returns the number at the end of its workflow's id.
    async fn attempt(&self, failure: Option<Failure>) -> i32 {
        *self.service.failure.lock().unwrap() = failure;
        self.kit.deliver(&self.job).await;
        let id = self.service.ids.lock().unwrap().pop().unwrap();
        id.strip_prefix(&format!("{}-", self.job)).unwrap().parse().unwrap()
    }

    async fn redrive(&self) {
        redrive(&self.kit.db, &order(&[&self.job]), None).await.unwrap();
    }

    async fn execute(&self, statement: &'static str) {
        sqlx::query(statement).bind(self.job.as_str()).execute(&self.kit.db).await.unwrap();
    }

    /// An attempt by a consumer of the first release, which named the workflow after the redrive generation.
    async fn attempt_as_first_release(&self, end: JobStatus) {
        self.execute(
            "update job
                set status = 'CLAIMED', attempt_count = 1, claimed_by = gen_random_uuid(), lease_until = now() + interval '1 minute'
              where job_id = $1",
        )
        .await;
        self.execute(if end == JobStatus::Dead {
            "update job
                set status = 'DEAD', claimed_by = null, lease_until = null, dead_reason = 'ATTEMPTS_EXHAUSTED',
                    last_error = 'the last error', finished_at = now()
              where job_id = $1"
        } else {
            "update job set status = 'RETRY', claimed_by = null, lease_until = null where job_id = $1"
        })
        .await;
    }

    async fn redrive_as_first_release(&self) {
        self.execute(
            "update job
                set status = 'PENDING', redrive_generation = redrive_generation + 1, attempt_count = 0,
                    dead_reason = null, last_error = null, finished_at = null
              where job_id = $1",
        )
        .await;
    }
}

fn refusal() -> Failure {
    Failure::permanent("WORKFLOW_REFUSED", "too long")
}

#[testkit::test(OwnSchema)]
async fn redrive_starts_no_second_workflow_when_only_the_recording_had_failed(db: PgPool) {
    let case = Case::new(&db, "a").await;
    for _ in 0..2 {
        assert_eq!([case.attempt(None).await, case.attempt(None).await], [0, 0]);
        case.kit.assert_dead(&case.job, "ATTEMPTS_EXHAUSTED").await;
        case.redrive().await;
    }
    sqlx::query("create table review (run text, input jsonb)").execute(&db).await.unwrap();

    assert_eq!(case.attempt(None).await, 0);
    case.kit.assert_succeeded(&case.job).await;
}

#[testkit::test(OwnSchema)]
async fn workflow_gets_another_id_after_a_conflict_or_refusal_and_then_keeps_it(db: PgPool) {
    let case = Case::new(&db, "a").await;
    for (generation, failure) in [(0, conflict("id")), (1, refusal()), (2, Failure::permanent("OTHER", "x"))]
    {
        assert_eq!(case.attempt(Some(failure)).await, generation);
        case.redrive().await;
    }
    assert_eq!(case.attempt(None).await, 2);
}

#[testkit::test(OwnSchema)]
async fn refusal_after_a_start_that_may_have_succeeded_keeps_the_workflows_id(db: PgPool) {
    let case = Case::new(&db, "a").await;
    case.attempt(Some(Failure::later(None, "no response"))).await;
    for _ in 0..3 {
        assert_eq!(case.attempt(Some(refusal())).await, 0);
        case.redrive().await;
    }
}

mod needs_session {
    use super::*;

    #[testkit::test(OwnSchema, medium)]
    async fn upgrade_keeps_the_last_workflow_that_the_first_release_may_have_started(db: PgPool) {
        first_release(&db).await;
        let redriven_twice = async |name| {
            let case = Case::new(&db, name).await;
            for _ in 0..2 {
                case.attempt_as_first_release(JobStatus::Dead).await;
                case.redrive_as_first_release().await;
            }
            case
        };
        let waiting = redriven_twice("waiting").await;
        let retrying = redriven_twice("retrying").await;
        retrying.attempt_as_first_release(JobStatus::Retry).await;
        let dead = redriven_twice("dead").await;
        dead.attempt_as_first_release(JobStatus::Dead).await;
        let conflicted = redriven_twice("conflicted").await;
        conflicted
            .execute("update job_failure set error = 'the workflow a-1 was started before, with other input' where job_id = $1")
            .await;

        migrate(&db).await.unwrap();
        dead.redrive().await;

        for (case, generation) in [(waiting, 1), (retrying, 2), (dead, 2), (conflicted, 2)] {
            assert_eq!(case.attempt(None).await, generation);
        }
    }
}
