//! Handlers that write no rows: one statement completes their jobs, and each still ends by itself.

use std::time::Duration;

use serde_json::Value;
use sqlx::PgPool;
use tailcar::consumer::{Engine, Limits};
use tailcar::lambda::time_left::TimeLeft;
use tailcar::{ExternalHandler, Failure, Job, JobType};
use testkit::jobs::DESTINATION;
use testkit::{HandlerKit, Inbox, inbox};

use crate::consumer::statements::{enqueue, execute, outcomes};

struct Mailer;

impl ExternalHandler for Mailer {
    type Payload = Value;

    fn job_type(&self) -> JobType {
        JobType::new(DESTINATION)
    }

    async fn run(&self, job: &Job<Value>) -> Result<(), Failure> {
        if job.payload["sql"] == "bounces" { Err(Failure::transient("no such mailbox")) } else { Ok(()) }
    }
}

#[testkit::test(OwnSchema)]
async fn jobs_without_rows_are_completed_together_and_fail_alone(db: PgPool) {
    let jobs = enqueue(&db, &["sent", "bounces", "sent"]).await;
    let kit = HandlerKit::beside(db.clone(), Mailer);

    kit.deliver_batch(&jobs).await;

    assert_eq!(outcomes(&db, &jobs).await, ["SUCCEEDED 1", "RETRY 1", "SUCCEEDED 1"]);
    assert_eq!(kit.count("select count(distinct xmin::text) from job_success").await, 1);
}

/// The completion of a job `lost` finds no row, and that of a job `locked` gets no lock.
const OBSTACLES: &str = "
    create function obstacle() returns trigger language plpgsql as $$
    declare
        sql constant text := (select payload ->> 'sql' from job where job_id = old.job_id);
    begin
        if sql = 'locked' then raise lock_not_available; end if;
        return case when sql <> 'lost' then old end;
    end $$;
    create trigger obstacle before delete on outbox for each row execute function obstacle()";

#[testkit::test(OwnSchema, medium)]
async fn job_that_cannot_be_completed_keeps_its_message_and_its_neighbour_is_done(db: PgPool) {
    execute(&db, OBSTACLES).await;
    let engine = Engine::new(
        db.clone(),
        Inbox::default(),
        Mailer,
        Limits { start_time_min: Duration::ZERO, ..Limits::default() },
    );
    for (obstacle, end) in [("lost", "CLAIMED 1"), ("locked", "CLAIMED 1")] {
        let jobs = enqueue(&db, &[obstacle, "sent"]).await;
        let event = inbox::event(&[(obstacle, inbox::body(&jobs[0], 0)), ("sent", inbox::body(&jobs[1], 0))]);

        let response = engine.consume(event, TimeLeft::lasting(Duration::from_secs(3))).await.unwrap();

        assert_eq!(inbox::kept(&response), [obstacle]);
        assert_eq!(outcomes(&db, &jobs).await, [end, "SUCCEEDED 1"]);
    }
}
