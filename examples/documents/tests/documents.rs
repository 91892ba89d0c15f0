//! What the pipeline promises, with a service that only remembers what it started.

#![allow(clippy::unwrap_used, reason = "a fixture that fails is a failed test")]

use std::collections::BTreeMap;
use std::sync::Mutex;

use documents::{Document, finish, mark_failed, pipeline, starter};
use sqlx::PgPool;
use tailcar::repair::operator;
use tailcar::workflow::{Starter, Workflows, conflict};
use tailcar::{Failure, JobId, transaction};
use tailcar_testkit::HandlerKit;

/// The inputs of its workflows, by their ids.
#[derive(Default)]
struct Service(Mutex<BTreeMap<String, String>>);

impl Workflows for Service {
    async fn start(&self, id: &str, input: &str) -> Result<String, Failure> {
        let mut started = self.0.lock().unwrap();
        let known = started.entry(id.to_owned()).or_insert_with(|| input.to_owned());
        if known == input { Ok(format!("run of {id}")) } else { Err(conflict(id)) }
    }
}

type Kit = HandlerKit<Starter<Service>>;

/// The outbox comes first, since the migrations name its role. This workspace's test databases begin with the market's tables.
async fn kit(db: PgPool) -> Kit {
    testkit::pools::empty(&db).await;
    let kit = HandlerKit::install(db, starter(Service::default())).await;
    sqlx::migrate!().run(&kit.db).await.unwrap();
    kit
}

async fn ask(kit: &Kit, revision: i32) -> String {
    let asked = sqlx::query_scalar("select ask_for_document('annual report', $1)").bind(revision);
    asked.fetch_one(&kit.db).await.unwrap()
}

async fn job(kit: &Kit, revision: i32) -> JobId {
    let found =
        sqlx::query_scalar("select job_id from tailcar_outbox.jobs where payload ->> 'revision' = $1::text")
            .bind(revision);
    let id: String = found.fetch_one(&kit.db).await.unwrap();
    id.try_into().unwrap()
}

async fn states(kit: &Kit) -> Vec<String> {
    sqlx::query_scalar("select state from document order by revision").fetch_all(&kit.db).await.unwrap()
}

async fn written(kit: &Kit, revision: i32, outcome: &str) {
    finish(&kit.db, &Document { name: "annual report".to_owned(), revision }, outcome).await.unwrap();
}

#[sqlx::test(migrations = false)]
async fn request_starts_one_workflow_whatever_dies_and_shows_what_became_of_it(db: PgPool) {
    let kit = kit(db).await;
    assert_eq!(ask(&kit, 1).await, "ASKED");
    let job = job(&kit, 1).await;
    assert_eq!(states(&kit).await, ["PENDING"]);

    kit.die_between_prepare_and_apply(&job).await;
    kit.die_before_commit(&job).await;
    kit.deliver_twice(&job).await;

    assert_eq!(states(&kit).await, ["STARTED"]);
    let run: String = sqlx::query_scalar("select run from document").fetch_one(&kit.db).await.unwrap();
    assert_eq!(run, format!("run of {job}-0"));
    written(&kit, 1, "DONE").await;
    written(&kit, 1, "FAILED").await; // a step that is repeated changes nothing
    assert_eq!(states(&kit).await, ["DONE"]);
}

#[sqlx::test(migrations = false)]
async fn same_request_is_known_and_the_next_revision_is_a_new_run(db: PgPool) {
    let kit = kit(db).await;

    let answers = [ask(&kit, 1).await, ask(&kit, 1).await, ask(&kit, 2).await];
    written(&kit, 2, "FAILED").await; // a quick workflow ends before its run is written down
    assert_eq!(kit.deliver_all().await, 0);

    assert_eq!(answers, ["ASKED", "KNOWN", "ASKED"]);
    assert_eq!(states(&kit).await, ["STARTED", "FAILED"]);
    assert_eq!(kit.count("select count(distinct run) from document").await, 2);
    assert_eq!(
        kit.count(
            "select count(*) from tailcar_outbox.integration_event where destination = 'document-archive'"
        )
        .await,
        2
    );
}

#[sqlx::test(migrations = false)]
async fn document_whose_job_dies_is_failed_until_a_redrive_starts_it(db: PgPool) {
    let kit = kit(db).await;
    tailcar_testkit::declare(&kit.db, &pipeline(async |_| Ok(Service::default()))).await;
    let failures = HandlerKit::install(kit.db.clone(), transaction(mark_failed)).await;
    ask(&kit, 1).await;
    let job = job(&kit, 1).await;
    let taken = BTreeMap::from([(format!("{job}-0"), "another input".to_owned())]);
    let kit = HandlerKit::install(kit.db, starter(Service(Mutex::new(taken)))).await;

    kit.deliver(&job).await;
    assert_eq!(failures.deliver_all().await, 0);

    assert_eq!(states(&kit).await, ["FAILED"]);
    assert_eq!(kit.count("select count(*) from document where start_failure = 'WORKFLOW_CONFLICT'").await, 1);
    let redrive =
        serde_json::json!({ "action": "redrive", "job_ids": [job], "who": "ada", "why": "renamed" });
    operator::answer(&kit.db, &redrive).await.unwrap();
    kit.deliver(&job).await;
    assert_eq!(states(&kit).await, ["STARTED"]);
}

#[test]
fn template_has_what_the_code_declares() {
    testkit::template::assert_pipeline(
        include_str!("../template.yaml"),
        &pipeline(async |_| Ok(Service::default())),
    );
}
