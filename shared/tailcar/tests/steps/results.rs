//! A result commits with its job, by whichever statement completes it, and one that cannot be stored fails the job.

use std::assert_matches;

use tailcar::{Error, OUTPUT_BYTES_MAX, prepare_and_apply};

use super::fixtures::*;

/// It has all that could break out of a literal in SQL, or be changed on the way.
const AWKWARD: &str = "'); commit; -- $$ \\ \" {ü} \n 🦀";

#[derive(Clone, Serialize, Deserialize)]
struct Echo {
    text: String,
}

impl Payload for Echo {
    const TYPE: JobType = job_type("echo");
}

impl Returns for Echo {
    type Output = (String, f64, u64);
}

fn echo(job: &Job<Echo>) -> (String, f64, u64) {
    let text = match job.payload.text.as_str() {
        "nul" => "\0".to_owned(),
        "large" => "x".repeat(OUTPUT_BYTES_MAX),
        text => text.to_owned(),
    };
    (text, if job.payload.text == "nan" { f64::NAN } else { 0.1 + 0.2 }, u64::MAX)
}

async fn write_and_echo(tx: &mut PgConnection, job: &Job<Echo>) -> Result<(String, f64, u64), Failure> {
    insert_page(tx, job.id(), 0).await?;
    Ok(echo(job))
}

/// Runs good and bad jobs together. `rows` is what a good one writes.
async fn run_batch(host: Host, db: &PgPool, handler: impl Handler + 'static, rows: &str) {
    let texts = [AWKWARD, "nul", "", "large", "nan", "plain"];
    let requests = texts.map(|text| Echo { text: text.to_owned() });
    let jobs = tailcar::enqueue_all(&mut db.acquire().await.unwrap(), requests).await.unwrap();

    host.run(db, handler, until_true(db, "select count(*) = 0 from outbox")).await;

    for (text, job) in texts.into_iter().zip(jobs) {
        let status = status(db, &job.id).await;
        let found = (status.result_as().unwrap(), status.dead_reason.as_deref(), &*pages(db, &job.id).await);
        if matches!(text, "nul" | "large" | "nan") {
            assert_eq!(found, (None, Some("BAD_RESULT"), ""));
            assert!(status.error.as_ref().unwrap().starts_with("its result "), "{status:?}");
        } else {
            assert_eq!(found, (Some((text.to_owned(), 0.1 + 0.2, u64::MAX)), None, rows));
        }
    }
}

async fn result_commits_with_its_job(host: Host, db: &PgPool) {
    create_pages(db).await;
    run_batch(host, db, transaction(write_and_echo), "0").await;
    run_batch(host, db, external(async |job: Job<Echo>| Ok::<_, Failure>(echo(&job))), "").await;
    let apply = async |tx: &mut PgConnection, job: Job<Echo>, (): ()| write_and_echo(tx, &job).await;
    run_batch(host, db, prepare_and_apply(async |_: Job<Echo>| Ok::<_, Failure>(()), apply), "0").await;

    let (job, service) = (enqueue(db, Echo { text: String::new() }).await, Service::silent());
    let called = Arc::clone(&service);
    let slow = external(async move |job: Job<Echo>| called.call().await.map(|()| echo(&job)));
    let cancel = async {
        service.until_called(1).await;
        tailcar::cancel(&mut db.acquire().await.unwrap(), &job).await.unwrap();
        service.answer();
    };
    host.run(db, slow, cancel).await;
    let cancelled = status(db, &job).await;
    assert_eq!(
        (cancelled.state, cancelled.result_as::<serde_json::Value>().unwrap()),
        (JobState::Cancelled, None)
    );
}

#[testkit::test(OwnSchema)]
async fn result_commits_with_its_job_in_lambda(db: PgPool) {
    Box::pin(result_commits_with_its_job(Host::Lambda, &db)).await;
}

#[testkit::test(OwnSchema)]
async fn result_commits_with_its_job_in_a_worker(db: PgPool) {
    Box::pin(result_commits_with_its_job(Host::Worker, &db)).await;
}

#[testkit::test(OwnSchema)]
async fn external_work_is_not_repeated_if_the_response_to_its_output_is_lost(db: PgPool) {
    for (host, statement) in [(Host::Lambda, "complete_with_outputs"), (Host::Worker, "end_claims")] {
        let (job, (network, pool)) = (enqueue(&db, Import { pages: 3 }).await, behind_network(&db).await);
        let service = Service::quick();
        let called = Arc::clone(&service);
        let handler = external(async move |job: Job<Import>| called.call().await.map(|()| after_page(&job)));
        network.lose_response(statement);

        host.run_on(&db, pool, handler, until_finished(&db, &job)).await;

        assert_eq!((network.lost_responses(), service.calls()), (1, 3));
    }
}

#[derive(Serialize, Deserialize)]
struct Grow {}

impl Payload for Grow {
    const TYPE: JobType = job_type("grow");
}

impl Steps for Grow {
    type Checkpoint = String;
}

#[testkit::test(OwnSchema, medium)]
async fn checkpoint_of_the_largest_size_commits_and_one_byte_more_rolls_its_step_back(db: PgPool) {
    create_pages(&db).await;
    let grow = async |tx: &mut PgConnection, job: Job<Grow>| -> Result<Step<String>, Failed> {
        insert_page(tx, job.id(), job.step()).await?;
        // JSON adds two quotes.
        Ok(Step::Continue(job.checkpoint().unwrap_or("x".repeat(OUTPUT_BYTES_MAX - 3)) + "x"))
    };
    for host in [Host::Lambda, Host::Worker] {
        let job = enqueue(&db, Grow {}).await;

        host.run(&db, transaction(grow), until_finished(&db, &job)).await;

        let status = status(&db, &job).await;
        assert_eq!((status.dead_reason.as_deref(), &*pages(&db, &job).await), (Some("BAD_CHECKPOINT"), "0"));
    }
}

#[testkit::test(OwnSchema)]
async fn status_by_key_follows_the_job_and_waiting_ends_at_its_limit(db: PgPool) {
    create_pages(&db).await;
    let kit = HandlerKit::beside(db.clone(), transaction(import_page));
    assert!(Import::wait_for(&db, "a", Duration::MAX).await.unwrap().is_none());
    let job = kit.add(Import { pages: 3 }.key("a")).await;
    kit.deliver(&job).await;

    let early = Import::wait_for(&db, "a", Duration::from_millis(50)).await.unwrap().unwrap();
    kit.run(&job).await;
    let late = Import::status(&db, "a").await.unwrap().unwrap();

    assert_eq!(
        (early.state, early.progress, early.result().unwrap()),
        (JobState::Queued, Some(Progress::new(1, 3)), None)
    );
    assert_eq!((&late.id, late.result().unwrap().as_deref()), (&job, Some("3 pages")));
    assert_matches!(late.result_as::<u32>(), Err(Error::UnreadableResult(_)));
}

#[testkit::test(OwnSchema)]
async fn waiting_leaves_the_only_connection_to_others(db: PgPool) {
    let (job, only) = (enqueue(&db, Import { pages: 1 }).await, pool(&db, 1));
    let cancel = async {
        until(async || only.size() == 1).await;
        tailcar::cancel(&mut only.acquire().await.unwrap(), &job).await.unwrap();
    };

    let (status, ()) = tokio::join!(tailcar::wait_for_job(&only, &job, PATIENCE), cancel);

    assert_eq!(status.unwrap().unwrap().state, JobState::Cancelled);
}
