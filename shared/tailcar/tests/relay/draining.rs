//! What one drain sends, what it costs, and what it leaves when its time is up.

use std::time::Duration;

use sqlx::PgPool;
use tailcar::relay::sender::{BatchEntry, SendError, SendReply, Sender};
use tailcar::relay::{Ending, Relay, Settings};
use testkit::Queues;
use testkit::outbox::{count, fill};

use crate::relay::fixtures::{BUDGET, NEWS, drain, execute, number, relay, settings, url, while_lingering};

#[testkit::test(OwnSchema)]
async fn hundred_events_are_ten_batches_and_an_eleventh_idle_look(db: PgPool) {
    fill(&db, NEWS, "a", 100, "{}").await.unwrap();
    let relay = relay(&db);

    let report = drain(&relay).await;

    assert_eq!((report.published, report.batches, report.reads, report.empty_reads), (100, 10, 2, 1));
    assert_eq!(report.ending, Ending::Drained);
    assert_eq!((relay.sender().calls(&url(NEWS)), relay.sender().count(&url(NEWS))), (10, 100));
    assert_eq!(count(&db, NEWS, "PUBLISHED").await.unwrap(), 100);
}

#[testkit::test(OwnSchema)]
async fn thousand_events_take_two_writes_and_four_looks(db: PgPool) {
    fill(&db, NEWS, "a", 1_000, "{}").await.unwrap();

    let report = drain(&relay(&db)).await;

    // Two full reads, an empty one after them, and one more from the start.
    assert_eq!((report.published, report.writes, report.reads, report.empty_reads), (1_000, 2, 4, 2));
}

#[testkit::test(OwnSchema)]
async fn transactions_that_commit_in_the_other_order_are_both_delivered(db: PgPool) {
    let settings = Settings { linger: BUDGET, ..settings(&[NEWS]) };
    let relay = Relay::new(db.clone(), Queues::default(), settings);
    let mut first = db.begin().await.unwrap();
    insert(&mut first).await;
    let mut second = db.begin().await.unwrap();
    insert(&mut second).await;

    let commits = async {
        second.commit().await.unwrap();
        until(|| relay.sender().count(&url(NEWS)) == 1).await;
        first.commit().await.unwrap();
        until(|| relay.sender().count(&url(NEWS)) == 2).await;
    };
    while_lingering(&relay, commits).await;
}

/// Enqueues a job, which is due from the start of the transaction.
async fn insert(tx: &mut sqlx::PgConnection) {
    sqlx::query("select tailcar_enqueue_job('news')").execute(tx).await.unwrap();
}

/// Waits until `holds`, and fails the test if that takes too long.
async fn until(holds: impl Fn() -> bool) {
    let held = async {
        while !holds() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(BUDGET, held).await.unwrap();
}

#[testkit::test(OwnSchema)]
async fn ordering_key_and_trace_travel_with_each_entry(db: PgPool) {
    fill(&db, NEWS, "a", 1, "{}").await.unwrap();
    execute(
        &db,
        "update outbox set ordering_key = 'AAPL', trace_header = 'Root=1-5759e988-bd862e3fe1be46a994272793'",
    )
    .await;
    let relay = relay(&db);

    drain(&relay).await;

    let entry = relay.sender().taken(&url(NEWS)).remove(0);
    assert_eq!(entry.group_id.as_deref(), Some("AAPL"));
    assert_eq!(entry.trace_header.as_deref(), Some("Root=1-5759e988-bd862e3fe1be46a994272793"));
}

#[testkit::test(OwnSchema)]
async fn events_of_an_unknown_destination_are_dead_with_their_jobs_after_the_grace(db: PgPool) {
    fill(&db, "nowhere", "a", 3, "{}").await.unwrap();
    let relay = relay(&db);
    assert_eq!(relay.run(BUDGET).await.unwrap().unknown_destination, 0);

    testkit::elapse(&db, Duration::from_mins(11)).await;

    assert_eq!(relay.run(BUDGET).await.unwrap().unknown_destination, 3);
    let dead = "select count(*) from jobs where dead_reason = 'UNSENDABLE' and last_error like 'UNKNOWN_DESTINATION: %'";
    assert_eq!(number(&db, dead).await, 3);
}

/// A queue that checks for open transactions of the relay on every call.
struct Witness {
    db: PgPool,
    queues: Queues,
}

impl Sender for Witness {
    async fn send(&self, queue_url: &str, entries: &[BatchEntry]) -> Result<SendReply, SendError> {
        let open = "select count(*) from pg_stat_activity
                     where datname = current_database() and state like 'idle in transaction%'";
        assert_eq!(number(&self.db, open).await, 0, "a transaction is open while a message is sent");
        self.queues.send(queue_url, entries).await
    }

    async fn message_bytes_max(&self, queue_url: &str) -> Result<usize, SendError> {
        self.queues.message_bytes_max(queue_url).await
    }
}

#[testkit::test(OwnSchema)]
async fn no_transaction_is_open_while_a_message_is_sent(db: PgPool) {
    fill(&db, NEWS, "a", 100, "{}").await.unwrap();
    let witness = Witness { db: db.clone(), queues: Queues::default() };

    let report = drain(&Relay::new(db.clone(), witness, settings(&[NEWS]))).await;

    assert_eq!(report.published, 100);
}

#[testkit::test(OwnSchema, medium)]
async fn relay_whose_time_is_up_marks_what_it_sent_and_leaves_the_rest(db: PgPool) {
    fill(&db, NEWS, "a", 2_000, "{}").await.unwrap();
    let slow = Settings { in_flight: 1, ..settings(&[NEWS]) };
    let relay = Relay::new(db.clone(), Queues::with_latency(Duration::from_millis(50)), slow.clone());

    // Enough for a busy machine to send some. All would take ten seconds.
    let report =
        relay.run(slow.margin() + Duration::from_secs(3)).await.unwrap().destinations.remove(NEWS).unwrap();

    assert_eq!(report.ending, Ending::OutOfTime);
    assert!(report.published > 0 && report.published < 2_000, "{report:?}");
    assert_eq!(relay.sender().count(&url(NEWS)), usize::try_from(report.published).unwrap());
    assert_eq!(number(&db, "select count(*) from lane where lease_token is null").await, 1);
}
