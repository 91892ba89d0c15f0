//! What fits into a message and into a batch, and what happens to the rest.

use sqlx::PgPool;
use testkit::QueueFault;
use testkit::outbox::{EVENT_ATTRIBUTE_BYTES, fill, fill_events};

use crate::relay::fixtures::{NEWS, drain, relay, url};

const MIB: usize = 1_048_576;
const LONGEST: usize = MIB - EVENT_ATTRIBUTE_BYTES;

#[testkit::test(OwnSchema)]
async fn one_mebibyte_goes_out_and_whatever_can_never_is_dead_while_the_rest_flows(db: PgPool) {
    fill_events(&db, NEWS, 1, &"x".repeat(LONGEST)).await.unwrap();
    fill_events(&db, NEWS, 1, &"x".repeat(LONGEST + 1)).await.unwrap();
    fill_events(&db, NEWS, 1, "a\u{1}b").await.unwrap();
    fill_events(&db, NEWS, 1, "").await.unwrap();
    fill_events(&db, NEWS, 10, &"y".repeat(200 * 1024)).await.unwrap();
    fill(&db, NEWS, "small", 30, "{}").await.unwrap();
    let relay = relay(&db);

    let report = drain(&relay).await;

    assert_eq!((report.published, report.dead), (41, 3));
    let taken = relay.sender().taken(&url(NEWS));
    assert_eq!(taken.iter().filter(|entry| entry.body.len() == LONGEST).count(), 1);
    let reasons: Vec<(String, i32, String)> = sqlx::query_as(
        "select event.dead_reason, octet_length(body), job.dead_reason from integration_event as event join jobs as job using (job_id)
          where event.status = 'DEAD' order by octet_length(body)",
    )
    .fetch_all(&db)
    .await
    .unwrap();
    let dead = |reason: &str, bytes: usize| {
        (reason.to_owned(), i32::try_from(bytes).unwrap(), "UNSENDABLE".to_owned())
    };
    assert_eq!(
        reasons,
        [dead("EMPTY_BODY", 0), dead("INVALID_CHARACTERS", 3), dead("MESSAGE_TOO_LARGE", LONGEST + 1)],
        "the body is kept"
    );
}

#[testkit::test(OwnSchema)]
async fn ten_events_of_200_kib_become_several_calls(db: PgPool) {
    fill_events(&db, NEWS, 10, &"y".repeat(200 * 1024)).await.unwrap();

    let report = drain(&relay(&db)).await;

    assert_eq!((report.published, report.batches, report.splits, report.dead), (10, 2, 0, 0));
}

#[testkit::test(OwnSchema)]
async fn maximum_of_the_queue_itself_is_respected(db: PgPool) {
    fill_events(&db, NEWS, 5, &"x".repeat(1_024 - EVENT_ATTRIBUTE_BYTES)).await.unwrap();
    fill_events(&db, NEWS, 1, &"x".repeat(1_025 - EVENT_ATTRIBUTE_BYTES)).await.unwrap();
    let relay = relay(&db);
    relay.sender().set_message_bytes_max(&url(NEWS), 1_024);

    let report = drain(&relay).await;

    assert_eq!((report.published, report.dead, report.batches), (5, 1, 1));
}

#[testkit::test(OwnSchema)]
async fn batch_refused_as_too_long_is_cut_and_made_again(db: PgPool) {
    fill(&db, NEWS, "a", 10, "{}").await.unwrap();
    let relay = relay(&db);
    relay.sender().fail_next(&url(NEWS), [QueueFault::Call("BatchRequestTooLong")]);

    let report = drain(&relay).await;

    assert_eq!((report.published, report.batches, report.splits, report.dead), (10, 3, 1, 0));
}
