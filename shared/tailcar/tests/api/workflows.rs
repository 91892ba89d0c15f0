//! The advice for a job that could not start its workflow gets that workflow started.

use std::collections::BTreeMap;
use std::sync::Mutex;

use serde_json::{Value, json};
use sqlx::PgPool;
use tailcar::workflow::{Starter, Workflows, conflict};
use tailcar::{Failure, JobId, JobType, NewJob};
use testkit::HandlerKit;

use super::delete_and_copy::{confirmation, report};
use super::read;

const REVIEW: JobType = JobType::new("review");

/// The inputs of its workflows, by their ids.
#[derive(Default)]
struct Service(Mutex<BTreeMap<String, Value>>);

impl Workflows for Service {
    async fn start(&self, id: &str, input: &str) -> Result<String, Failure> {
        let input: Value = serde_json::from_str(input).unwrap();
        if input["text"] == "too long" {
            return Err(Failure::permanent("WORKFLOW_REFUSED", "the input is too long"));
        }
        let is_same = *self.0.lock().unwrap().entry(id.to_owned()).or_insert(input.clone()) == input;
        if is_same { Ok(id.to_owned()) } else { Err(conflict(id)) }
    }
}

type Kit = HandlerKit<Starter<Service>>;

async fn delivered(kit: &Kit, text: &str) -> JobId {
    let job = NewJob::new(&REVIEW, REVIEW.identity().text("name", "a"), json!({ "text": text }));
    let job = kit.add(job).await;
    kit.deliver(&job).await;
    job
}

async fn advice(db: &PgPool) -> Option<String> {
    read(db, "/v1/pipeline").await["causes"][0]["advice"].as_str().map(str::to_owned)
}

async fn carry_out(db: &PgPool, action: &str, job: &JobId) {
    report(db, &confirmation(&report(db, &json!({ "action": action, "job_ids": [job] })).await)).await;
}

#[testkit::test(OwnSchema, medium)]
async fn redrive_after_a_conflict_starts_the_second_workflow_that_the_advice_warns_of(db: PgPool) {
    let kit = HandlerKit::beside(db.clone(), Starter::new(REVIEW, Service::default()));
    let first = delivered(&kit, "first").await;
    carry_out(&db, "delete", &first).await;
    let job = delivered(&kit, "second").await;
    kit.assert_dead(&job, "WORKFLOW_CONFLICT").await;
    assert!(advice(&db).await.unwrap().contains("Redrive to start a second one"));

    carry_out(&db, "redrive", &job).await;
    kit.deliver(&job).await;

    kit.assert_succeeded(&job).await;
    assert_eq!(advice(&db).await, None);
}

#[testkit::test(OwnSchema, medium)]
async fn refused_input_starts_its_workflow_as_a_corrected_copy_and_not_by_a_redrive(db: PgPool) {
    let kit = HandlerKit::beside(db.clone(), Starter::new(REVIEW, Service::default()));
    let job = delivered(&kit, "too long").await;
    carry_out(&db, "redrive", &job).await;
    kit.deliver(&job).await;
    kit.assert_dead(&job, "WORKFLOW_REFUSED").await;
    assert!(advice(&db).await.unwrap().contains("copy the job with a corrected payload and dismiss"));

    let payload = r#"{"text": "short"}"#;
    let mut copy =
        confirmation(&report(&db, &json!({ "action": "copy", "job_ids": [job], "payload": payload })).await);
    copy["payload"] = payload.into();
    let copy: JobId =
        serde_json::from_value(report(&db, &copy).await["result"]["created"][0].take()).unwrap();
    carry_out(&db, "dismiss", &job).await;
    kit.deliver(&copy).await;

    kit.assert_succeeded(&copy).await;
    assert_eq!(advice(&db).await, None);
}
