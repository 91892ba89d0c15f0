//! The relay through the SDK against an emulator: real responses of SQS, as the relay reads them.
//!
//! `make test` starts an emulator.

mod order;
mod proxy;
mod wire;

use std::time::Duration;

use aws_config::SdkConfig;
use aws_sdk_sqs::types::QueueAttributeName;
use sqlx::PgPool;
use tailcar::relay::sqs::SqsSender;
use tailcar::relay::{Ending, LaneReport, Relay, Settings};
use testkit::outbox::{EVENT_ATTRIBUTE_BYTES, fill, fill_events};

const NEWS: &str = "news";
const MIB: usize = 1_048_576;
const LONGEST: usize = MIB - EVENT_ATTRIBUTE_BYTES;

async fn emulator() -> SdkConfig {
    std::env::var_os("AWS_ENDPOINT_URL").expect("run it with `make test`, which starts the emulator");
    tailcar::lambda::aws::load().await
}

async fn drain(db: &PgPool, aws: &SdkConfig, queue_url: String) -> LaneReport {
    let settings =
        Settings { linger: Duration::ZERO, ..Settings::new([(NEWS.to_owned(), queue_url)].into()) };
    let relay = Relay::new(db.clone(), SqsSender::new(aws, settings.send_timeout), settings);
    relay.run(Duration::from_mins(1)).await.unwrap().destinations.remove(NEWS).unwrap()
}

/// Creates a queue that accepts messages of up to `bytes`.
async fn queue(aws: &SdkConfig, bytes: usize) -> String {
    let name = format!("relay-{}", uuid::Uuid::new_v4());
    let queue = tailcar::lambda::aws::sqs(aws)
        .create_queue()
        .queue_name(name)
        .attributes(QueueAttributeName::MaximumMessageSize, bytes.to_string());
    queue.send().await.unwrap().queue_url.unwrap()
}

async fn arrived(aws: &SdkConfig, queue_url: &str) -> usize {
    let name = QueueAttributeName::ApproximateNumberOfMessages;
    let asked = tailcar::lambda::aws::sqs(aws)
        .get_queue_attributes()
        .queue_url(queue_url)
        .attribute_names(name.clone());
    asked.send().await.unwrap().attributes.unwrap()[&name].parse().unwrap()
}

#[testkit::test(OwnSchema, medium)]
async fn messages_of_every_size_arrive_and_what_the_queue_can_not_take_is_dead(db: PgPool) {
    let aws = emulator().await;
    let queue_url = queue(&aws, MIB).await;
    fill_events(&db, NEWS, 1, &"x".repeat(LONGEST)).await.unwrap();
    fill_events(&db, NEWS, 1, &"x".repeat(LONGEST + 1)).await.unwrap();
    fill_events(&db, NEWS, 10, &"y".repeat(200 * 1024)).await.unwrap();
    fill(&db, NEWS, "small", 100, "{}").await.unwrap();
    let with_key = "update outbox set ordering_key = 'us8:AAPL', trace_header = 'Root=1-5759e988-bd862e3fe1be46a994272793'";
    sqlx::query(with_key).execute(&db).await.unwrap();

    let report = drain(&db, &aws, queue_url.clone()).await;

    assert_eq!((report.published, report.dead, report.ending), (111, 1, Ending::Drained), "{report:?}");
    assert_eq!(arrived(&aws, &queue_url).await, 111);
}

#[testkit::test(OwnSchema)]
async fn maximum_of_the_queue_itself_is_asked_for_and_respected(db: PgPool) {
    let aws = emulator().await;
    let queue_url = queue(&aws, 1_024).await;
    fill_events(&db, NEWS, 3, &"x".repeat(1_024 - EVENT_ATTRIBUTE_BYTES)).await.unwrap();
    fill_events(&db, NEWS, 1, &"x".repeat(1_025 - EVENT_ATTRIBUTE_BYTES)).await.unwrap();

    let report = drain(&db, &aws, queue_url).await;

    assert_eq!((report.published, report.dead, report.batches), (3, 1, 1), "{report:?}");
}

#[testkit::test(OwnSchema)]
async fn queue_that_is_missing_is_the_lanes_trouble(db: PgPool) {
    let aws = emulator().await;
    let queue_url = queue(&aws, MIB).await.replace("relay-", "missing-");
    fill(&db, NEWS, "a", 10, "{}").await.unwrap();

    let report = drain(&db, &aws, queue_url).await;

    assert_eq!((report.ending, report.dead, report.transient), (Ending::BackingOff, 0, 0), "{report:?}");
    let reason = report.last_error.unwrap();
    assert!(reason.contains("QueueDoesNotExist") || reason.contains("NonExistentQueue"), "{reason}");
}

#[testkit::test(OwnSchema)]
async fn endpoint_that_can_not_be_reached_is_the_lanes_trouble(db: PgPool) {
    // Bound but not listening: it refuses connections, and nobody else can have the port.
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = format!("http://{}", closed.local_addr().unwrap());
    let aws = testkit::secrets_manager::aws_at(&address);
    fill(&db, NEWS, "a", 10, "{}").await.unwrap();

    let report = drain(&db, &aws, format!("{address}/1/news")).await;

    assert_eq!((report.ending, report.dead, report.transient), (Ending::BackingOff, 0, 0), "{report:?}");
    assert!(report.last_error.unwrap().starts_with("no answer"));
}
