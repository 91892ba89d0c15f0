//! Queues that are missing, throttled or silent: the lane backs off, and no event counts an attempt.

use std::time::Duration;

use sqlx::PgPool;
use tailcar::Backoff;
use tailcar::relay::sender::{BatchEntry, SendError, SendReply, Sender};
use tailcar::relay::{Ending, Relay, RelayReport, Settings};
use testkit::outbox::{count, fill, fill_events};
use testkit::{Health, QueueFault, Queues};
use tokio::sync::watch;

use crate::relay::fixtures::{
    BUDGET, LONGEST_BACKOFF, NEWS, drain, number, relay, settings, until, url, while_lingering,
};

#[testkit::test(OwnSchema)]
async fn missing_throttled_and_black_holed_queues_leave_the_healthy_one_unaffected(db: PgPool) {
    let lanes = ["missing", "throttled", "hole", NEWS];
    for lane in lanes {
        fill(&db, lane, "a", 1_000, "{}").await.unwrap();
    }
    let relay = Relay::new(db.clone(), Queues::default(), settings(&lanes));
    relay.sender().set_health(&url("missing"), Health::Missing);
    relay.sender().set_health(&url("throttled"), Health::Throttled);
    relay.sender().set_health(&url("hole"), Health::BlackHole);

    let report = relay.run(BUDGET).await.unwrap();
    assert_eq!(report.errors(), 0, "a queue in trouble is not an error of the relay");
    let RelayReport { destinations, .. } = report;

    assert_eq!((destinations[NEWS].published, destinations[NEWS].ending), (1_000, Ending::Drained));
    for (lane, reason) in [
        ("missing", "QueueDoesNotExist"),
        ("throttled", "RequestThrottled"),
        ("hole", "timed out after 500ms"),
    ] {
        let report = &destinations[lane];
        assert_eq!((report.ending, report.published, report.back_offs), (Ending::BackingOff, 0, 1), "{lane}");
        assert!(report.last_error.as_ref().unwrap().contains(reason), "{report:?}");
    }
    assert_eq!(
        number(&db, "select max(send_failures)::bigint from outbox").await,
        0,
        "no event counts an attempt"
    );
    assert_eq!(number(&db, "select count(*) from outbox where sent_at is null").await, 3_000);
}

/// Two queues. The call to one hangs from before the first message of [`NEWS`] until its last, and then fails.
struct Hanging {
    healthy: Queues,
    began: watch::Sender<bool>,
    ended: watch::Sender<bool>,
}

impl Hanging {
    /// More than the relay reads ahead, so the healthy lane must also read and mark during the call.
    const MESSAGES: u16 = 2_000;
}

impl Sender for Hanging {
    async fn send(&self, queue_url: &str, entries: &[BatchEntry]) -> Result<SendReply, SendError> {
        if queue_url != url(NEWS) {
            self.began.send_replace(true);
            self.ended.subscribe().wait_for(|ended| *ended).await.unwrap();
            return Err(SendError::unanswered("outlasted the healthy lane"));
        }
        let reply = self.healthy.send(queue_url, entries).await;
        if self.healthy.count(queue_url) == usize::from(Self::MESSAGES) {
            self.ended.send_replace(true);
        }
        reply
    }

    async fn message_bytes_max(&self, queue_url: &str) -> Result<usize, SendError> {
        if queue_url == url(NEWS) {
            self.began.subscribe().wait_for(|began| *began).await.unwrap();
        }
        self.healthy.message_bytes_max(queue_url).await
    }
}

/// Lanes that ran one after another, in either order, would wait for each other until their calls time out.
#[testkit::test(OwnSchema)]
async fn healthy_lane_is_drained_while_a_call_of_another_hangs(db: PgPool) {
    fill(&db, "hanging", "a", 1, "{}").await.unwrap();
    fill(&db, NEWS, "a", Hanging::MESSAGES.into(), "{}").await.unwrap();
    let queues = Hanging {
        healthy: Queues::default(),
        began: watch::Sender::new(false),
        ended: watch::Sender::new(false),
    };
    let settings = Settings { send_timeout: BUDGET / 2, in_flight: 1, ..settings(&["hanging", NEWS]) };

    let lanes = Relay::new(db, queues, settings).run(BUDGET).await.unwrap().destinations;

    assert_eq!(lanes["hanging"].last_error.as_deref(), Some("no answer: outlasted the healthy lane"));
    assert_eq!(lanes[NEWS].published, u64::from(Hanging::MESSAGES));
}

#[testkit::test(OwnSchema)]
async fn lane_in_trouble_sends_one_probe_and_flows_at_once_when_it_is_well(db: PgPool) {
    fill(&db, NEWS, "a", 200, "{}").await.unwrap();
    let relay = relay(&db);
    relay.sender().set_health(&url(NEWS), Health::Throttled);
    drain(&relay).await;
    let calls = relay.sender().calls(&url(NEWS));

    let early = drain(&relay).await;
    assert_eq!((early.ending, early.reads), (Ending::BackingOff, 0), "it is too early for a probe");

    testkit::elapse(&db, LONGEST_BACKOFF).await;
    let probed = drain(&relay).await;
    assert_eq!((probed.batches, probed.back_offs, probed.published), (1, 1, 0));
    assert_eq!(relay.sender().calls(&url(NEWS)), calls + 1);

    testkit::elapse(&db, LONGEST_BACKOFF).await;
    relay.sender().set_health(&url(NEWS), Health::Well);
    let recovered = drain(&relay).await;
    assert_eq!((recovered.published, recovered.batches), (200, 21), "the probe sends one event");
    assert_eq!(number(&db, "select failure_count::bigint from lane").await, 0);
    assert_eq!(number(&db, "select max(send_failures)::bigint from outbox").await, 0);
}

#[testkit::test(OwnSchema)]
async fn lane_in_trouble_is_tried_again_while_lingering_until_everything_flowed(db: PgPool) {
    fill(&db, NEWS, "a", 50, "{}").await.unwrap();
    let backoff = Backoff { base: Duration::from_millis(20), cap: Duration::from_millis(50) };
    let settings = Settings { linger: BUDGET, backoff, ..settings(&[NEWS]) };
    let relay = Relay::new(db.clone(), Queues::default(), settings);
    relay.sender().fail_next(&url(NEWS), [QueueFault::NoAnswer, QueueFault::NoAnswer, QueueFault::NoAnswer]);

    while_lingering(&relay, until(&db, "select count(sent_at) / 50 from outbox")).await;

    assert_eq!(relay.sender().count(&url(NEWS)), 50);
    assert_eq!(number(&db, "select failure_count::bigint from lane").await, 0);
}

/// The queue refuses any call that contains the oldest events, without a clear reason.
#[testkit::test(OwnSchema, medium)]
async fn events_that_fail_every_call_they_are_in_do_not_block_their_lane(db: PgPool) {
    fill_events(&db, NEWS, 12, "bad").await.unwrap();
    fill_events(&db, NEWS, 100, "good").await.unwrap();
    let relay = relay(&db);
    relay.sender().poison(&url(NEWS), "bad");

    // Each bad one fails a probe once. After that it does not hold up the others, however often it is due.
    for _ in 0..20 {
        drain(&relay).await;
        testkit::elapse(&db, LONGEST_BACKOFF).await;
    }
    let later = drain(&relay).await;
    fill_events(&db, NEWS, 50, "good").await.unwrap();
    testkit::elapse(&db, LONGEST_BACKOFF).await;
    let latest = drain(&relay).await;

    assert_eq!(count(&db, NEWS, "PUBLISHED").await.unwrap(), 150);
    assert_eq!(count(&db, NEWS, "NEW").await.unwrap(), 12, "they are tried again and again");
    assert_eq!((later.back_offs, latest.back_offs), (0, 0));
}
