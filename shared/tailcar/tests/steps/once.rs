//! Each step's rows are written exactly once, whatever interrupts the job.

use std::sync::Mutex;

use tailcar::attempt::claim::claim_suspect;
use tailcar::{FinishMode, Isolation, prepare_and_apply, with_output};
use testkit::jobs::{self, DESTINATION};

use super::fixtures::*;

/// Returns a handler whose first attempt at the second step writes its page, and then waits for an answer from `service`.
fn waiting_in_second_step(service: &Arc<Service>) -> impl Handler + use<> {
    let service = Arc::clone(service);
    transaction(async move |tx: &mut PgConnection, job: Job<Import>| {
        let step = import_page(tx, &job).await?;
        if job.step() == 1 && service.calls() == 0 {
            service.call().await?;
        }
        Ok::<_, Failure>(step)
    })
}

async fn assert_imported(db: &PgPool, job: &JobId, after: &str) {
    let status = status(db, job).await;
    let found = (pages(db, job).await, status.result_as().unwrap(), status.steps);
    assert_eq!(found, ("0 1 2 3".to_owned(), Some("4 pages".to_owned()), 3), "after {after}: {status:?}");
}

async fn crash(host: Host, db: &PgPool) {
    let (job, service) = (enqueue(db, Import { pages: 4 }).await, Service::silent());
    tokio::select! {
        () = host.run(db, waiting_in_second_step(&service), std::future::pending()) => {}
        () = service.until_called(1) => {}
    }
    jobs::end_lease(db, &job).await;

    host.run(db, transaction(import_page), until_finished(db, &job)).await;

    assert_imported(db, &job, "a crash").await;
}

/// The handler has a `prepare`, so its `apply` is repeated after the commit that has in fact succeeded.
async fn lose_response_to_commit(host: Host, db: &PgPool) {
    let (job, (network, pool)) = (enqueue(db, Import { pages: 4 }).await, behind_network(db).await);
    let (network, applied) = (Arc::new(network), Arc::new(AtomicU32::new(0)));
    let link = Arc::clone(&network);
    let handler = prepare_and_apply(
        async |_: Job<Import>| Ok::<_, Failure>(()),
        async move |tx: &mut PgConnection, job: Job<Import>, (): ()| {
            if applied.fetch_add(1, Ordering::SeqCst) == 1 {
                link.lose_response("commit; begin");
            }
            import_page(tx, &job).await
        },
    );

    host.run_on(db, pool, handler, until_finished(db, &job)).await;

    assert_eq!(network.lost_responses(), 1);
    assert_imported(db, &job, "a lost response").await;
}

async fn freeze_and_take_over(host: Host, db: &PgPool) {
    let (job, service) = (enqueue(db, Import { pages: 4 }).await, Service::silent());
    let rival = async {
        service.until_called(1).await;
        // One transaction, so that no renewal comes between the end of the lease and the takeover.
        let (asked, mut tx) = (jobs::asked(db, &job).await, db.begin().await.unwrap());
        let end_lease =
            sqlx::query("update outbox set lease_until = now() - interval '1 s' where job_id = $1");
        end_lease.bind(job.as_str()).execute(&mut *tx).await.unwrap();
        let taken = claim_suspect(&mut *tx, DESTINATION, &asked, MINUTE).await.unwrap().job.unwrap();
        tx.commit().await.unwrap();
        let _ = testkit::give_back::retry(db, &taken.claim, Duration::ZERO, "taken over").await.unwrap();
        Host::Lambda.run(db, transaction(import_page), until_finished(db, &job)).await;
        service.answer();
    };

    host.run(db, waiting_in_second_step(&service), rival).await;

    assert_imported(db, &job, "a takeover").await;
}

struct Isolated(FinishMode);

impl Handler<ImportStep> for Isolated {
    type Payload = Import;
    type Prepared = ();

    fn job_type(&self) -> JobType {
        Import::TYPE
    }

    fn finish_mode(&self) -> FinishMode {
        self.0
    }

    async fn prepare(&self, _: &Job<Import>) -> Result<(), Failure> {
        Ok(())
    }

    async fn apply(&self, tx: &mut PgConnection, job: &Job<Import>, (): ()) -> Result<ImportStep, Failure> {
        import_page(tx, job).await
    }
}

async fn run_three_at_once(host: Host, db: &PgPool, mode: FinishMode) {
    let imports =
        tailcar::enqueue_all(&mut db.acquire().await.unwrap(), vec![Import { pages: 4 }; 3]).await.unwrap();

    host.run(db, with_output(Isolated(mode)), until_true(db, ALL_DONE)).await;

    for import in imports {
        assert_imported(db, &import.id, &format!("{mode:?}")).await;
    }
}

async fn rows_are_written_once(host: Host, db: &PgPool) {
    create_pages(db).await;
    lose_response_to_commit(host, db).await;
    freeze_and_take_over(host, db).await;
    run_three_at_once(host, db, FinishMode::own_transaction().isolation(Isolation::RepeatableRead)).await;
    run_three_at_once(host, db, FinishMode::shared_transaction()).await;
    crash(host, db).await;
}

#[testkit::test(OwnSchema)]
async fn rows_of_each_step_are_written_once_in_lambda(db: PgPool) {
    Box::pin(rows_are_written_once(Host::Lambda, &db)).await;
}

#[testkit::test(OwnSchema)]
async fn rows_of_each_step_are_written_once_in_a_worker(db: PgPool) {
    Box::pin(rows_are_written_once(Host::Worker, &db)).await;
}

#[testkit::test(OwnSchema, medium)]
async fn cancellation_stops_the_running_step_and_a_restored_job_resumes_at_its_checkpoint(db: PgPool) {
    create_pages(&db).await;
    for host in [Host::Lambda, Host::Worker] {
        let (job, service) = (enqueue(&db, Import { pages: 4 }).await, Service::silent());
        let cancel = async {
            service.until_called(1).await;
            tailcar::cancel(&mut db.acquire().await.unwrap(), &job).await.unwrap();
            service.answer();
        };

        host.run(&db, waiting_in_second_step(&service), cancel).await;

        let cancelled = status(&db, &job).await;
        assert_eq!((cancelled.state, cancelled.progress), (JobState::Cancelled, Some(Progress::new(1, 4))));
        assert_eq!(pages(&db, &job).await, "0");
        tailcar::reschedule(&mut db.acquire().await.unwrap(), &job, chrono::Utc::now()).await.unwrap();
        host.run(&db, transaction(import_page), until_finished(&db, &job)).await;
        assert_imported(&db, &job, "a cancellation").await;
    }
}

/// The same job type in a release whose checkpoint has another type.
#[derive(Serialize, Deserialize)]
struct OtherImport {}

impl Payload for OtherImport {
    const TYPE: JobType = Import::TYPE;
}

impl Steps for OtherImport {
    type Checkpoint = String;
}

async fn roll_back_to(host: Host, db: &PgPool, old_release: impl Handler + 'static, error: &str) {
    let kit = HandlerKit::beside(db.clone(), transaction(import_page));
    let job = kit.add(Import { pages: 4 }).await;
    kit.deliver(&job).await;

    host.run(db, old_release, until(async || status(db, &job).await.error.is_some())).await;

    let refused = status(db, &job).await;
    assert!(refused.error.as_ref().unwrap().contains(error), "{refused:?}");
    // Only a deployed consumer waits for another release, as a worker does.
    if host == Host::Lambda {
        kit.assert_dead(&job, "BAD_PAYLOAD").await;
        kit.redrive(&job).await;
    }
    kit.run(&job).await;
    assert_imported(db, &job, "a rollback").await;
}

#[testkit::test(OwnSchema, medium)]
async fn release_that_cannot_read_a_checkpoint_never_starts_its_job_afresh(db: PgPool) {
    create_pages(&db).await;
    for host in [Host::Lambda, Host::Worker] {
        let without =
            transaction(async |tx: &mut PgConnection, job: Job<Import>| insert_page(tx, job.id(), 0).await);
        roll_back_to(host, &db, without, "does not return a `Step`").await;
        let other = external(async |_: Job<OtherImport>| Ok::<Step<String>, Failure>(Step::Done(())));
        roll_back_to(host, &db, other, "the checkpoint does not match").await;
    }
}

#[testkit::test(OwnSchema, medium)]
async fn each_step_has_its_own_attempts_and_idempotency_key(db: PgPool) {
    for host in [Host::Lambda, Host::Worker] {
        let (job, keys) = (enqueue(&db, Import { pages: 3 }).await, Arc::new(Mutex::new(Vec::new())));
        let seen = Arc::clone(&keys);
        let handler = external(async move |job: Job<Import>| {
            seen.lock().unwrap().push(job.idempotency_key());
            if job.attempt() < 3 { Err(Failure::transient("down")) } else { Ok(after_page(&job)) }
        });

        host.run(&db, handler, until_finished(&db, &job)).await;

        let expected = [job.to_string(), format!("{job}-1"), format!("{job}-2")].map(|key| vec![key; 3]);
        assert_eq!(*keys.lock().unwrap(), expected.concat());
        assert_eq!(status(&db, &job).await.state, JobState::Succeeded);
    }
}

#[testkit::test(OwnSchema, medium)]
async fn finish_statement_commits_a_step_in_the_transaction_of_the_handler(db: PgPool) {
    create_pages(&db).await;
    for host in [Host::Lambda, Host::Worker] {
        let (job, pool) = (enqueue(&db, Import { pages: 4 }).await, db.clone());
        let handler = external(async move |job: Job<Import>| -> Result<ImportStep, Failed> {
            assert!(job.finish_statement().is_err(), "it would complete the job without its checkpoint");
            let mut tx = pool.begin().await?;
            let step = import_page(&mut tx, &job).await?;
            let finish = job.finish_statement_with(&step)?;
            sqlx::query(finish.sql).bind(finish.parameter).execute(&mut *tx).await?;
            // Each step first returns without its commit, and then fails after it.
            if job.attempt() == 1 {
                tx.rollback().await?;
                return Ok(step);
            }
            tx.commit().await?;
            Err("failed after the commit".into())
        });

        host.run(&db, handler, until_finished(&db, &job)).await;

        assert_imported(&db, &job, "its own transactions").await;
    }
}
