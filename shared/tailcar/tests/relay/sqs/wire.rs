//! Responses that the emulator never gives, in the form that the API model of SQS defines.

use std::sync::mpsc;

use aws_config::SdkConfig;
use aws_sdk_sqs::error::SdkError;
use serde_json::{Value, json};
use sqlx::PgPool;
use tailcar::relay::{Ending, LaneReport};
use testkit::outbox::fill;
use testkit::wire::{Response, serve};

use super::{NEWS, drain};

/// Status, shape and code of each error of `SendMessageBatch` that no event can cause.
const MODELLED: [(u16, &str, &str); 16] = [
    (400, "BatchEntryIdsNotDistinct", "AWS.SimpleQueueService.BatchEntryIdsNotDistinct"),
    (400, "EmptyBatchRequest", "AWS.SimpleQueueService.EmptyBatchRequest"),
    (404, "InvalidAddress", "InvalidAddress"),
    (400, "InvalidBatchEntryId", "AWS.SimpleQueueService.InvalidBatchEntryId"),
    (403, "InvalidSecurity", "InvalidSecurity"),
    (400, "KmsAccessDenied", "KMS.AccessDeniedException"),
    (400, "KmsDisabled", "KMS.DisabledException"),
    (400, "KmsInvalidKeyUsage", "KMS.InvalidKeyUsageException"),
    (400, "KmsInvalidState", "KMS.InvalidStateException"),
    (400, "KmsNotFound", "KMS.NotFoundException"),
    (403, "KmsOptInRequired", "KMS.OptInRequired"),
    (400, "KmsThrottled", "KMS.ThrottlingException"),
    (400, "QueueDoesNotExist", "AWS.SimpleQueueService.NonExistentQueue"),
    (403, "RequestThrottled", "RequestThrottled"),
    (400, "TooManyEntriesInBatchRequest", "AWS.SimpleQueueService.TooManyEntriesInBatchRequest"),
    (400, "UnsupportedOperation", "AWS.SimpleQueueService.UnsupportedOperation"),
];

/// An SQS whose response to `SendMessageBatch` is made from the entries.
fn sqs(respond: impl Fn(&[Value]) -> Response + Send + 'static) -> SdkConfig {
    serve(move |operation, input| match operation {
        "SendMessageBatch" => respond(input["Entries"].as_array().map_or(&[], Vec::as_slice)),
        _ => Response::new(200, "{}"),
    })
}

fn error(status: u16, shape: &str, code: &str) -> Response {
    Response::error(status, &format!("com.amazonaws.sqs#{shape}")).with_query_code(code)
}

fn accept(entries: &[Value]) -> Response {
    let sent =
        entries.iter().map(|entry| json!({ "Id": entry["Id"], "MessageId": "m", "MD5OfMessageBody": "" }));
    Response::new(200, &json!({ "Successful": sent.collect::<Value>(), "Failed": [] }))
}

async fn run(db: &PgPool, aws: &SdkConfig) -> LaneReport {
    sqlx::query("delete from lane").execute(db).await.unwrap();
    drain(db, aws, format!("{}/1/news", aws.endpoint_url().unwrap())).await
}

async fn assert_only_the_lane_backs_off(db: &PgPool, aws: &SdkConfig, cause: &str) {
    let report = run(db, aws).await;
    assert_eq!((report.ending, report.dead, report.transient), (Ending::BackingOff, 0, 0), "{report:?}");
    assert!(report.last_error.as_ref().unwrap().contains(cause), "{report:?}");
}

#[tokio::test]
async fn sdk_reads_each_of_these_responses_as_the_error_of_its_model() {
    for (status, shape, code) in MODELLED {
        let client = aws_sdk_sqs::Client::new(&sqs(move |_| error(status, shape, code)));
        let read =
            client.send_message_batch().send().await.map_err(SdkError::into_service_error).unwrap_err();
        assert!(format!("{read:?}").starts_with(shape), "{read:?}");
    }
}

#[testkit::test(OwnSchema, medium)]
async fn error_of_the_queue_or_its_key_costs_no_event_an_attempt(db: PgPool) {
    fill(&db, NEWS, "a", 1, "{}").await.unwrap();
    let common = ["AccessDenied", "InvalidAction", "NotAuthorized", "RequestExpired", "ThrottlingException"];
    for (status, shape, code) in MODELLED.into_iter().chain(common.map(|code| (400, code, code))) {
        assert_only_the_lane_backs_off(&db, &sqs(move |_| error(status, shape, code)), code).await;

        let of_the_entry = sqs(move |entries| {
            let failed = json!({ "Id": entries[0]["Id"], "Code": code, "SenderFault": true });
            Response::new(200, &json!({ "Successful": [], "Failed": [failed] }))
        });
        assert_only_the_lane_backs_off(&db, &of_the_entry, code).await;
    }
}

#[testkit::test(OwnSchema)]
async fn outage_without_a_known_code_costs_no_event_an_attempt(db: PgPool) {
    fill(&db, NEWS, "a", 1, "{}").await.unwrap();
    for status in [403, 429, 500] {
        assert_only_the_lane_backs_off(&db, &sqs(move |_| error(status, "Novel", "Novel")), "Novel").await;
    }
    assert_only_the_lane_backs_off(&db, &sqs(|_| Response::new(502, "<h1>Bad Gateway</h1>")), "502").await;
}

#[testkit::test(OwnSchema)]
async fn call_that_sqs_finds_too_long_is_split(db: PgPool) {
    fill(&db, NEWS, "a", 2, "{}").await.unwrap();
    let aws = sqs(|entries| match entries {
        [_] => accept(entries),
        _ => error(400, "BatchRequestTooLong", "AWS.SimpleQueueService.BatchRequestTooLong"),
    });

    let report = run(&db, &aws).await;

    assert_eq!((report.published, report.splits), (2, 1), "{report:?}");
}

#[testkit::test(OwnSchema)]
async fn only_a_trace_header_of_x_ray_reaches_sqs_and_without_its_lineage(db: PgPool) {
    let (sent, received) = mpsc::channel();
    let aws = sqs(move |entries| {
        sent.send(entries[0]["MessageSystemAttributes"]["AWSTraceHeader"]["StringValue"].clone()).unwrap();
        accept(entries)
    });
    let root = "Root=1-5759e988-bd862e3fe1be46a994272793";
    let whole = format!("{root};Parent=53995c3f42cd8ad8;Sampled=1");
    for (header, sent) in [
        (root, Some(root)),
        (&format!("{whole};Lineage=1:a87bd80c:0"), Some(&whole)),
        (
            &format!("Self=1-67891234-12456789abcdef0123456789;{root};Sampled=?;"),
            Some(&format!("{root};Sampled=?")),
        ),
        ("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01", None),
        ("Root=dummy;Parent=53995c3f42cd8ad8;Sampled=0", None),
        ("Root=1-0-bd862e3fe1be46a994272793", None),
        ("Parent=53995c3f42cd8ad8", None),
        (&format!("{root};Parent=none"), None),
        (&format!("{root};Sampled=true"), None),
        (&format!("{root};Baggage={}", "x".repeat(256)), None),
    ] {
        fill(&db, NEWS, header, 1, "{}").await.unwrap();
        sqlx::query("update outbox set trace_header = $1").bind(header).execute(&db).await.unwrap();

        assert_eq!(run(&db, &aws).await.published, 1);
        assert_eq!(received.try_recv().unwrap().as_str(), sent);
    }
}
