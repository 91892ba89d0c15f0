//! Workers, stacks and local runs on one outbox.

use std::future::ready;

use tailcar::relay::sqs::SqsSender;
use tailcar::relay::{Relay, Settings};
use tailcar::serve::SqsQueue;
use tailcar::{Step, Steps};

use super::fixtures::*;

/// A queue in the emulator, and a relay that sends to it whatever is due.
async fn stack(db: &PgPool) -> (String, SqsQueue, impl AsyncFn()) {
    std::env::var_os("AWS_ENDPOINT_URL").expect("run it with `make test`, which starts the emulator");
    let aws = tailcar::lambda::aws::load().await;
    let sqs = tailcar::lambda::aws::sqs(&aws);
    let url = sqs
        .create_queue()
        .queue_name(format!("worker-{}", uuid::Uuid::new_v4()))
        .send()
        .await
        .unwrap()
        .queue_url
        .unwrap();
    let settings =
        Settings { linger: Duration::ZERO, ..Settings::new([("calls".to_owned(), url.clone())].into()) };
    let relay = Relay::new(db.clone(), SqsSender::new(&aws, settings.send_timeout), settings);
    (url.clone(), SqsQueue::new(sqs, &url), async move || drop(relay.run(PATIENCE).await.unwrap()))
}

fn beside(db: &PgPool, service: &Arc<Service>, url: &str) -> Running {
    let calls = service.pipeline();
    Running::spawn(
        Worker::new(pool(db, 3), || calls().leave_to_workers("calls")).queue("calls", url).lease(LEASE),
    )
}

#[testkit::test(OwnSchema, medium)]
async fn job_from_sqs_that_lasts_many_leases_runs_once_and_its_message_is_deleted(db: PgPool) {
    let ((url, queue, relay), service) = (stack(&db).await, Service::silent());
    add(&db, Call {}, 1).await;
    relay().await;
    let workers = [beside(&db, &service, &url), beside(&db, &service, &url)];
    service.until_called(1).await;

    until_three_leases_have_passed(&db).await;

    service.answer();
    until(async || queue.depth().await.unwrap() == 0).await;
    futures::future::join_all(workers.map(Running::stop)).await;
    assert_eq!((service.calls(), text(&db, ALL_DONE).await), (1, "true".to_owned()));
    assert_eq!(text(&db, "select count(*) from tailcar_job_type").await, "0", "that is the stack's work");
}

#[derive(Clone, Serialize, Deserialize)]
struct Pages {}

impl Payload for Pages {
    const TYPE: JobType = JobType::new("pages").destination("calls");
}

impl Steps for Pages {
    type Checkpoint = u32;
}

#[testkit::test(OwnSchema, medium)]
async fn job_from_sqs_takes_each_of_its_steps_once_and_leaves_no_message(db: PgPool) {
    let (url, queue, relay) = stack(&db).await;
    execute(&db, "create table public.page (number bigint)").await;
    add(&db, Pages {}, 1).await;
    relay().await;
    let write_page = async |tx: &mut sqlx::PgConnection, job: Job<Pages>| {
        let page = job.checkpoint().unwrap_or(0);
        sqlx::query("insert into public.page values ($1)").bind(i64::from(page)).execute(tx).await?;
        Ok::<_, Failure>(if page == 4 { Step::Done(()) } else { Step::Continue(page + 1) })
    };
    let pipeline = move || Pipeline::new().transaction(write_page).leave_to_workers("calls");
    let worker = Running::spawn(Worker::new(pool(&db, 4), pipeline).queue("calls", &url));

    until(async || {
        relay().await;
        text(&db, ALL_DONE).await == "true" && queue.depth().await.unwrap() == 0
    })
    .await;

    worker.stop().await;
    let pages = "select string_agg(number::text, ' ' order by number) from public.page";
    assert_eq!(text(&db, pages).await, "0 1 2 3 4");
}

#[testkit::test(OwnSchema)]
async fn queue_that_does_not_exist_makes_the_worker_unhealthy_but_does_not_end_it(db: PgPool) {
    let (url, ..) = stack(&db).await;

    let worker = beside(&db, &Service::quick(), &format!("{url}-gone"));

    worker.until_health("503 cannot take jobs for calls").await;
    worker.stop().await;
}

#[testkit::test(OwnSchema, medium)]
async fn worker_stands_by_while_a_relay_runs_and_then_finds_what_that_has_sent(db: PgPool) {
    let ((.., relay), service) = (stack(&db).await, Service::quick());
    let worker = Running::spawn(service.worker(&db).lease(LEASE));
    worker.until_health("200 running").await;

    relay().await;
    worker.until_health("200 standing by").await;
    add(&db, Call {}, 3).await;
    relay().await;
    add(&db, Call {}, 3).await;
    // Longer than any pause between its looks, and than its reconciler waits.
    tokio::time::sleep(2 * LEASE).await;
    assert_eq!(service.calls(), 0);

    execute(&db, "update lane set relayed_at = now() - interval '5 min'").await;
    until_true(&db, ALL_DONE).await;
    worker.stop().await;
}

#[testkit::test(OwnSchema)]
async fn worker_goes_on_with_the_destination_that_no_relay_serves(db: PgPool) {
    let ((.., relay), service) = (stack(&db).await, Service::quick());
    relay().await;
    add(&db, Call {}, 1).await;
    add(&db, Once {}, 3).await;
    let calls = service.pipeline();
    let jobs = || calls().external(async |_: Job<Once>| anyhow::Ok(())).event_queue("audit");

    let worker = Running::spawn(Worker::new(pool(&db, 4), jobs));

    worker.until_health("200 running, and standing by for calls").await;
    until_true(&db, &format!("{ALL_DONE} where job_type = 'once'")).await;
    worker.stop().await;
    assert_eq!(service.calls(), 0);
}

#[testkit::test(OwnSchema)]
async fn worker_follows_a_local_run_at_once_and_the_next_local_run_is_refused(db: PgPool) {
    let service = Service::quick();
    add(&db, Call {}, 1).await;
    service.pipeline()().run_until(&db, until_true(&db, ALL_DONE)).await.unwrap();

    let worker = Running::spawn(service.worker(&db));
    worker.until_health("200 running").await;
    worker.stop().await;

    let refusal = service.pipeline()().run_until(&db, ready(())).await.unwrap_err().to_string();
    assert!(refusal.contains("or to workers"), "{refusal}");
}
