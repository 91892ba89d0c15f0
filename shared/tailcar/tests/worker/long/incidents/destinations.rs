//! Destinations and queues that are unknown, removed, missing or declared in two ways.

use tailcar::{Limit, ReceivedMessage};

use super::*;

/// [`Call`] after it has moved to another destination.
#[derive(Clone, Serialize, Deserialize)]
pub struct MovedCall {}

impl Payload for MovedCall {
    const TYPE: JobType = JobType::new("call").destination("elsewhere");
}

pub fn after_the_move(db: &PgPool) -> Worker {
    Worker::new(pool(db, 4), || Pipeline::new().external(async |_: Job<MovedCall>| anyhow::Ok(())))
}

/// Returns the URL that a queue will have, and a function that creates it.
async fn missing_queue() -> (String, impl AsyncFn()) {
    let sqs = tailcar::lambda::aws::sqs(&tailcar::lambda::aws::load().await);
    let create = sqs.create_queue().queue_name(format!("late-{}", uuid::Uuid::new_v4()));
    let url = create.clone().send().await.unwrap().queue_url.unwrap();
    sqs.delete_queue().queue_url(&url).send().await.unwrap();
    (url, async move || drop(create.clone().send().await.unwrap()))
}

#[testkit::test(OwnSchema)]
async fn job_in_a_misnamed_destination_runs_once_it_is_moved(db: PgPool) {
    let service = Service::quick();
    let worker = Running::spawn(service.worker(&db));
    worker.until_health("200").await;
    execute(&db, "select tailcar_enqueue_job('call', destination => 'cals')").await;

    let problem =
        expect_problem(&db, &["Nothing can be sent to cals", "tailcar move --destination cals"]).await;

    act(&db, "move", "true").await;
    until_true(&db, &format!("{ALL_DONE} where destination = 'calls'")).await;
    expect_cure(&db, "blocked", &problem).await;
    worker.stop().await;
    assert_eq!(service.calls(), 1);
}

#[testkit::test(OwnSchema)]
async fn events_for_a_missing_queue_are_sent_once_it_exists(db: PgPool) {
    let (url, create) = missing_queue().await;
    let worker = Running::spawn(
        Worker::new(pool(&db, 3), || Pipeline::new().event_queue("audit")).send_to("audit", url),
    );
    worker.until_health("200").await;
    execute(&db, "select tailcar_publish('audit', 'x')").await;

    let problem = expect_problem(&db, &["Nothing can be sent to audit", "that its queue exists"]).await;

    create().await;
    until_true(&db, "select status = 'PUBLISHED' from integration_event").await;
    expect_cure(&db, "blocked", &problem).await;
    worker.stop().await;
}

#[testkit::test(OwnSchema)]
async fn queue_that_cannot_be_received_is_a_problem_until_a_minute_after_it_can(db: PgPool) {
    #[derive(Serialize, Deserialize)]
    struct Placed(ReceivedMessage);
    impl Payload for Placed {
        const TYPE: JobType = JobType::new("placed");
    }
    let (url, create) = missing_queue().await;
    let jobs = || Pipeline::new().external(async |_: Job<Placed>| anyhow::Ok(())).receive::<Placed>("orders");
    let worker = Running::spawn(Worker::new(pool(&db, 3), jobs).receive_from("orders", &url));

    let problem = expect_problem(&db, &["Cannot receive from queue orders", "check the queue's URL"]).await;

    create().await;
    let sqs = tailcar::lambda::aws::sqs(&tailcar::lambda::aws::load().await);
    sqs.send_message().queue_url(url).message_body("{}").send().await.unwrap();
    until_true(&db, ALL_DONE).await;
    execute(&db, "update tailcar_received_queue set failed_at = failed_at - interval '1 min'").await;
    expect_cure(&db, "cannot_receive", &problem).await;
    worker.stop().await;
}

#[testkit::test(OwnSchema)]
async fn jobs_of_a_removed_destination_run_once_they_are_moved(db: PgPool) {
    let old = Running::spawn(Service::quick().worker(&db));
    old.until_health("200").await;
    let worker = deploy(old, after_the_move(&db)).await;
    add(&db, Call {}, 3).await;
    execute(&db, "update tailcar_limit set held_until = now() where destination = 'calls'").await;

    let problem =
        expect_problem(&db, &["calls was removed from the pipeline, but still has 3 jobs", "tailcar move"])
            .await;

    act(&db, "move", "true").await;
    until_true(&db, ALL_DONE).await;
    expect_cure(&db, "stalled", &problem).await;
    worker.stop().await;
}

#[testkit::test(OwnSchema)]
async fn jobs_of_a_handler_that_cannot_start_run_after_a_deploy(db: PgPool) {
    add(&db, Call {}, 2).await;
    let lacks_token = || {
        Pipeline::new().handler_from(async |_| {
            let handler = tailcar::external(async |_: Job<Call>| anyhow::Ok(()));
            Err(tailcar::Failed::from("MAIL_TOKEN is not set")).map(|()| handler)
        })
    };
    Worker::new(pool(&db, 3), lacks_token).run_until(std::future::pending::<()>()).await.unwrap_err();

    let problem = expect_problem(&db, &["MAIL_TOKEN is not set", "deploy a fix"]).await;

    let worker = Running::spawn(Service::quick().worker(&db));
    until_true(&db, ALL_DONE).await;
    expect_cure(&db, "cannot_start", &problem).await;
    worker.stop().await;
}

#[testkit::test(OwnSchema)]
async fn releases_disagree_until_the_deploy_is_finished(db: PgPool) {
    let calls = Service::quick().pipeline();
    let old = Running::spawn(Service::quick().worker(&db));
    let new = Running::spawn(Worker::new(pool(&db, 4), || calls().limit("calls", Limit::in_order())));
    tokio::join!(old.until_health("200"), new.until_health("200"));
    execute(&db, "update tailcar_hold set began_at = began_at - interval '1 h'").await;

    let problem = expect_problem(&db, &["disagreed about the limits of calls", "Finish the deploy"]).await;

    old.stop().await;
    expect_cure(&db, "disagreement", &problem).await;
    new.stop().await;
}
