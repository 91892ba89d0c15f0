//! Only one relay at a time has a lane, and one that has lost it can no longer change it.

use std::time::Duration;

use sqlx::PgPool;
use tailcar::relay::sender::{BatchEntry, SendError, SendReply, Sender};
use tailcar::relay::{Ending, Relay, Settings};
use testkit::outbox::{count, fill};
use testkit::{QueueFault, Queues};

use crate::relay::fixtures::{
    BUDGET, NEWS, drain, execute, number, relay, settings, until, url, while_lingering,
};

#[testkit::test(OwnSchema)]
async fn lane_is_free_after_a_drain_and_nothing_is_sent_twice(db: PgPool) {
    fill(&db, NEWS, "a", 25, "{}").await.unwrap();
    let relay = relay(&db);
    drain(&relay).await;

    let again = drain(&relay).await;

    assert_eq!((again.published, again.batches, again.ending), (0, 0, Ending::Drained));
    assert_eq!(
        number(&db, "select count(*) from lane where lease_token is null and failure_count = 0").await,
        1
    );
}

#[testkit::test(OwnSchema, medium)]
async fn overlapping_invocations_hand_the_lane_over_and_send_each_event_once(db: PgPool) {
    let short = Settings { linger: Duration::from_millis(500), ..settings(&[NEWS]) };
    let long = Settings { linger: BUDGET, ..settings(&[NEWS]) };
    let first = Relay::new(db.clone(), Queues::default(), short);
    let second = Relay::new(db.clone(), Queues::default(), long);
    fill(&db, NEWS, "a", 300, "{}").await.unwrap();

    let first_and_then = async {
        drain(&first).await;
        fill(&db, NEWS, "b", 300, "{}").await.unwrap();
        until(&db, "select count(sent_at) / 600 from outbox").await;
    };
    while_lingering(&second, first_and_then).await;

    assert_eq!(first.sender().count(&url(NEWS)) + second.sender().count(&url(NEWS)), 600);
}

#[testkit::test(OwnSchema)]
async fn lane_of_a_relay_that_died_is_drained_when_its_lease_ends(db: PgPool) {
    fill(&db, NEWS, "a", 20, "{}").await.unwrap();
    let relay = relay(&db);
    drain(&Relay::new(db.clone(), Queues::default(), settings(&[NEWS]))).await;
    fill(&db, NEWS, "b", 20, "{}").await.unwrap();
    execute(&db, "update lane set lease_token = gen_random_uuid(), lease_until = now() + interval '10 s'")
        .await;
    assert_eq!(drain(&relay).await.ending, Ending::Held);

    testkit::elapse(&db, Duration::from_secs(10)).await;

    assert_eq!(drain(&relay).await.published, 20);
}

/// A queue that first runs a statement on every call: another relay takes the lane, or the event becomes NEW again.
struct Meddler {
    db: PgPool,
    queues: Queues,
    meddling: &'static str,
}

impl Sender for Meddler {
    async fn send(&self, queue_url: &str, entries: &[BatchEntry]) -> Result<SendReply, SendError> {
        execute(&self.db, self.meddling).await;
        self.queues.send(queue_url, entries).await
    }

    async fn message_bytes_max(&self, queue_url: &str) -> Result<usize, SendError> {
        self.queues.message_bytes_max(queue_url).await
    }
}

fn meddled(db: &PgPool, meddling: &'static str) -> Relay<Meddler> {
    let meddler = Meddler { db: db.clone(), queues: Queues::default(), meddling };
    Relay::new(db.clone(), meddler, settings(&[NEWS]))
}

#[testkit::test(OwnSchema)]
async fn relay_that_lost_its_lane_while_sending_leaves_the_lane_to_its_heir(db: PgPool) {
    fill(&db, NEWS, "a", 10, "{}").await.unwrap();
    let heir = "update lane set lease_token = '00000000-0000-0000-0000-000000000001', lease_until = now() + interval '1 h'";
    let relay = meddled(&db, heir);
    relay.sender().queues.fail_next(&url(NEWS), [QueueFault::NoAnswer]);

    drain(&relay).await;

    let kept = "select count(*) from lane where failure_count = 0
                   and lease_token = '00000000-0000-0000-0000-000000000001'";
    assert_eq!(number(&db, kept).await, 1);
    assert_eq!(count(&db, NEWS, "NEW").await.unwrap(), 10);
}

#[testkit::test(OwnSchema)]
async fn event_that_became_new_again_while_it_was_sent_is_sent_again(db: PgPool) {
    fill(&db, NEWS, "a", 10, "{}").await.unwrap();
    let relay = meddled(&db, "update outbox set send_round = send_round + 1 where send_round = 0");

    let report = drain(&relay).await;

    assert_eq!(
        (report.published, report.repeated),
        (10, 10),
        "sent under the old round, and again under the new one"
    );
}
