//! What the queue returns for each entry of a batch, or fails to return.

use sqlx::PgPool;
use tailcar::relay::Ending;
use tailcar::relay::sender::BatchEntry;
use testkit::QueueFault;
use testkit::outbox::{fill, fill_events};

use crate::relay::fixtures::{LONGEST_BACKOFF, NEWS, drain, number, relay, url};

#[testkit::test(OwnSchema)]
async fn lost_answer_repeats_messages_and_loses_none(db: PgPool) {
    fill(&db, NEWS, "a", 10, "{}").await.unwrap();
    let relay = relay(&db);
    relay.sender().fail_next(&url(NEWS), [QueueFault::LostAnswer]);

    let first = drain(&relay).await;
    assert_eq!((first.published, first.ending), (0, Ending::BackingOff));
    testkit::elapse(&db, LONGEST_BACKOFF).await;
    let second = drain(&relay).await;

    assert_eq!(second.published, 10);
    assert_eq!(relay.sender().count(&url(NEWS)), 20);
    assert_eq!(number(&db, "select max(send_failures)::bigint from outbox").await, 0);
}

#[testkit::test(OwnSchema)]
async fn each_entry_has_the_answer_with_its_own_id(db: PgPool) {
    for label in ["0", "1", "2", "3"] {
        fill_events(&db, NEWS, 1, &format!("body {label}")).await.unwrap();
    }
    let relay = relay(&db);
    relay.sender().fail_next(&url(NEWS), [QueueFault::Refuse(2, "InternalError", false)]);

    let first = drain(&relay).await;

    assert_eq!((first.published, first.transient), (3, 1));
    let left: Vec<(String, i32)> =
        sqlx::query_as("select body, attempt_count from integration_event where status = 'NEW'")
            .fetch_all(&db)
            .await
            .unwrap();
    assert_eq!(left, [("body 2".to_owned(), 1)]);
    testkit::elapse(&db, LONGEST_BACKOFF).await;
    drain(&relay).await;
    assert_eq!(bodies(&relay.sender().taken(&url(NEWS))), ["body 0", "body 1", "body 2", "body 3"]);
}

fn bodies(entries: &[BatchEntry]) -> Vec<&str> {
    let mut bodies: Vec<_> = entries.iter().map(|entry| entry.body.as_str()).collect();
    bodies.sort_unstable();
    bodies
}

#[testkit::test(OwnSchema)]
async fn entry_in_neither_list_counts_as_not_sent(db: PgPool) {
    fill(&db, NEWS, "a", 3, "{}").await.unwrap();
    let relay = relay(&db);
    relay.sender().fail_next(&url(NEWS), [QueueFault::Forget(1)]);

    let first = drain(&relay).await;
    testkit::elapse(&db, LONGEST_BACKOFF).await;
    let second = drain(&relay).await;

    assert_eq!((first.published, first.transient, second.published), (2, 1, 1));
    assert_eq!(relay.sender().count(&url(NEWS)), 3);
}

#[testkit::test(OwnSchema, medium)]
async fn blame_by_the_queue_kills_no_event_when_the_code_says_otherwise(db: PgPool) {
    fill(&db, NEWS, "a", 3, "{}").await.unwrap();
    let relay = relay(&db);
    relay.sender().fail_next(&url(NEWS), [QueueFault::Refuse(0, "KMS.AccessDeniedException", true)]);

    let report = drain(&relay).await;

    assert_eq!(
        (report.published, report.dead, report.transient, report.ending),
        (2, 0, 0, Ending::BackingOff)
    );
    assert_eq!(number(&db, "select max(send_failures)::bigint from outbox").await, 0);
}

#[testkit::test(OwnSchema)]
async fn entry_blamed_with_a_code_nobody_knows_is_dead_and_the_rest_flows(db: PgPool) {
    fill(&db, NEWS, "a", 3, "{}").await.unwrap();
    let relay = relay(&db);
    relay.sender().fail_next(&url(NEWS), [QueueFault::Refuse(0, "Surprise", true)]);

    let report = drain(&relay).await;

    assert_eq!((report.published, report.dead, report.ending), (2, 1, Ending::Drained));
}
