//! An order that waits for its approval and is refunded if it fails, in Lambda's consumer and in a worker.

use tailcar::{Signal, Signalled, Undo, Undoable};

use crate::steps::fixtures::*;

pub const APPROVAL: Signal<u32> = Signal::new("approval");

#[derive(Clone, Serialize, Deserialize)]
pub struct Order {
    pub wait_ms: u64,
}

pub const PATIENT: Order = Order { wait_ms: 3_600_000 };

impl Payload for Order {
    const TYPE: JobType = job_type("order");
}

impl Steps for Order {
    type Checkpoint = u32;
}

impl Returns for Order {
    type Output = Option<u32>;
}

impl Undoable for Order {
    const UNDO: JobType = job_type("refund");
}

/// Writes page 1 and waits. An approval of 0 kills it.
pub async fn fulfil(tx: &mut PgConnection, job: Job<Order>) -> Result<Step<u32, Option<u32>>, Failure> {
    if job.checkpoint().is_none() {
        insert_page(tx, job.id(), 1).await?;
        return Ok(Step::wait(7, APPROVAL, Duration::from_millis(job.payload.wait_ms)));
    }
    let approval = job.signal(APPROVAL)?;
    assert_eq!(job.has_timed_out(APPROVAL), approval.is_none());
    if approval == Some(0) { Err(Failure::permanent("REFUSED", "no")) } else { Ok(Step::Done(approval)) }
}

/// Writes the order's checkpoint as a page of the order.
pub async fn refund(tx: &mut PgConnection, job: Job<Undo<Order>>) -> Result<(), Failure> {
    Ok(insert_page(tx, &job.death().unwrap().job_id, job.last_checkpoint()?.unwrap_or(0)).await?)
}

pub fn pipeline() -> Pipeline {
    Pipeline::new().transaction(fulfil).transaction(refund)
}

async fn approve(db: &PgPool, job: &JobId, value: u32) -> Signalled {
    tailcar::signal(&mut db.acquire().await.unwrap(), job, APPROVAL, &value).await.unwrap()
}

/// Runs the pipeline until `stop` is ready.
async fn run(host: Host, db: &PgPool, stop: impl Future<Output = ()>) {
    if host == Host::Worker {
        return Box::pin(Worker::new(pool(db, 6), pipeline).lease(LEASE).run_until(stop)).await.unwrap();
    }
    testkit::declare(db, &pipeline()).await;
    let (orders, refunds) =
        (Consumer::new(pool(db, 4), transaction(fulfil)), Consumer::new(pool(db, 2), transaction(refund)));
    let stack = async {
        loop {
            execute(db, &format!("select tailcar_admit('{}'), pg_sleep(0.01)", Order::TYPE.destination))
                .await;
            orders.consume(db, &due(db, "order").await, MINUTE).await;
            refunds.consume(db, &due(db, "refund").await, MINUTE).await;
        }
    };
    tokio::select! {
        () = stop => {}
        () = Box::pin(stack) => {}
    }
}

async fn job_and_sender_agree(host: Host, db: &PgPool) {
    create_pages(db).await;
    let orders = (0..40).map(|number| if number % 2 == 0 { PATIENT } else { Order { wait_ms: 5 * number } });
    let orders = tailcar::enqueue_all(&mut db.acquire().await.unwrap(), orders).await.unwrap();
    let mut told = Vec::new();
    let senders = async {
        for order in &orders {
            told.push(approve(db, &order.id, 1).await);
            tokio::time::sleep(Duration::from_millis(25)).await;
        }
        until_true(db, ALL_DONE).await;
    };

    Box::pin(run(host, db, senders)).await;

    for (number, (order, told)) in orders.iter().zip(told).enumerate() {
        let seen: Option<u32> = status(db, &order.id).await.result_as().unwrap().unwrap();
        assert_eq!(told, if seen.is_some() { Signalled::Sent } else { Signalled::TooLate });
        assert!(seen.is_some() || number % 2 == 1);
        assert_eq!(pages(db, &order.id).await, "1");
    }
}

#[testkit::test(OwnSchema)]
async fn job_sees_a_signal_if_and_only_if_it_was_sent_in_time_in_lambda(db: PgPool) {
    Box::pin(job_and_sender_agree(Host::Lambda, &db)).await;
}

#[testkit::test(OwnSchema)]
async fn job_sees_a_signal_if_and_only_if_it_was_sent_in_time_in_a_worker(db: PgPool) {
    Box::pin(job_and_sender_agree(Host::Worker, &db)).await;
}

async fn undone_job_stays_dead(host: Host, db: &PgPool) {
    create_pages(db).await;
    let (refused, cancelled) = (enqueue(db, PATIENT).await, enqueue(db, PATIENT).await);
    let service = async {
        until_true(db, "select bool_and(status = 'SLEEPING') from outbox").await;
        assert_eq!(approve(db, &refused, 0).await, Signalled::Sent);
        tailcar::cancel(&mut db.acquire().await.unwrap(), &cancelled).await.unwrap();
        until_true(db, "select count(*) = 2 from job_success").await;
    };

    Box::pin(run(host, db, service)).await;

    for job in [refused, cancelled] {
        let order = crate::groups::outbox::order(job.clone());
        tailcar::repair::operator::redrive::redrive(db, &order, None).await.unwrap();
        tailcar::reschedule(&mut db.acquire().await.unwrap(), &job, chrono::Utc::now()).await.unwrap();
        assert_eq!(
            (pages(db, &job).await, status(db, &job).await.state.is_finished()),
            ("1 7".to_owned(), true)
        );
    }
}

#[testkit::test(OwnSchema)]
async fn job_whose_undo_job_has_started_never_runs_again_in_lambda(db: PgPool) {
    Box::pin(undone_job_stays_dead(Host::Lambda, &db)).await;
}

#[testkit::test(OwnSchema)]
async fn job_whose_undo_job_has_started_never_runs_again_in_a_worker(db: PgPool) {
    Box::pin(undone_job_stays_dead(Host::Worker, &db)).await;
}

#[testkit::test(OwnSchema)]
async fn signal_of_another_type_costs_no_attempt_and_is_kept_for_another_release(db: PgPool) {
    create_pages(&db).await;
    let job = enqueue(&db, PATIENT).await;
    execute(&db, &format!("select tailcar_signal('{job}', 'approval', '\"yes\"')")).await;

    run(Host::Worker, &db, until(async || status(&db, &job).await.error.is_some())).await;

    let error = status(&db, &job).await.error.unwrap();
    assert!(error.contains(r#"the signal "approval" has another type"#), "{error}");
    assert_eq!(text(&db, "select attempt_count || ' ' || unrunnable_count from outbox").await, "0 1");
}

#[testkit::test(OwnSchema)]
async fn oversized_signal_is_refused_before_it_reaches_the_transaction(db: PgPool) {
    let (job, mut tx) = (enqueue(&db, PATIENT).await, db.begin().await.unwrap());

    let error = tailcar::signal(&mut tx, &job, Signal::new("text"), &"x".repeat(70_000)).await.unwrap_err();

    assert!(matches!(&error, tailcar::Error::Signal(why) if why.contains("\"text\"")), "{error}");
    assert_eq!(tailcar::signal(&mut tx, &job, APPROVAL.with("ada"), &1).await.unwrap(), Signalled::Sent);
}
