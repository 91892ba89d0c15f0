//! The relay beside writers and consumers that get to a job's row before it does.

use std::time::Duration;

use sqlx::{PgPool, PgTransaction};
use tailcar::relay::sender::{BatchEntry, SendError, SendReply, Sender};
use tailcar::relay::{LaneReport, Relay, Settings};
use tailcar::{JobId, JobStatus, cancel};
use testkit::Queues;
use testkit::jobs::{end_lease, put_in_state, queued_job};
use testkit::outbox::count;
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::relay::fixtures::{BUDGET, NEWS, drain, execute, settings, url};

/// A busy lane is polled every 10 ms, and these relays linger for a second.
const POLLS_MAX: u64 = 110;

fn lingering() -> Settings {
    Settings { linger: Duration::from_secs(1), ..settings(&[NEWS]) }
}

/// Runs invocations until one has called the queue. On a busy machine, a second can pass before the first read.
async fn send<S: Sender>(relay: &Relay<S>) -> LaneReport {
    let invocations = async {
        loop {
            let report = drain(relay).await;
            if report.batches > 0 {
                return report;
            }
        }
    };
    timeout(BUDGET / 2, invocations).await.expect("the relay sends nothing")
}

/// A queue that lets somebody act on the job during the first call, which is between the relay's read and its mark.
struct Rival {
    db: PgPool,
    queues: Queues,
    job: JobId,
    /// Where a consumer takes the job. Without one, a writer cancels it and does not commit.
    status: Option<JobStatus>,
    open: Mutex<Option<PgTransaction<'static>>>,
}

impl Rival {
    fn relay(db: &PgPool, job: &JobId, status: Option<JobStatus>) -> Relay<Self> {
        let rival = Self {
            db: db.clone(),
            queues: Queues::default(),
            job: job.clone(),
            status,
            open: Mutex::default(),
        };
        Relay::new(db.clone(), rival, Settings { send_timeout: Duration::from_secs(20), ..lingering() })
    }
}

impl Sender for Rival {
    async fn send(&self, queue_url: &str, entries: &[BatchEntry]) -> Result<SendReply, SendError> {
        match self.status {
            _ if self.queues.calls(queue_url) > 0 => {}
            Some(status) => put_in_state(&self.db, &self.job, status).await,
            None => {
                let mut tx = self.db.begin().await.unwrap();
                cancel(&mut tx, &self.job).await.unwrap();
                *self.open.lock().await = Some(tx);
            }
        }
        self.queues.send(queue_url, entries).await
    }

    async fn message_bytes_max(&self, queue_url: &str) -> Result<usize, SendError> {
        self.queues.message_bytes_max(queue_url).await
    }
}

#[testkit::test(OwnSchema, medium)]
async fn job_that_an_open_transaction_has_cancelled_delays_no_other_and_is_sent_after_a_rollback(db: PgPool) {
    let (cancelled, _other) = (queued_job(&db).await, queued_job(&db).await);
    let mut tx = db.begin().await.unwrap();
    cancel(&mut tx, &cancelled).await.unwrap();
    let relay = Relay::new(db.clone(), Queues::default(), lingering());

    let report = send(&relay).await;

    assert_eq!((report.published, relay.sender().count(&url(NEWS))), (1, 1));
    assert!(report.reads <= POLLS_MAX, "the relay looks in a loop: {report:?}");
    tx.rollback().await.unwrap();
    assert_eq!(send(&relay).await.published, 1);
    assert!(relay.sender().taken(&url(NEWS))[1].body.contains(cancelled.as_str()));
}

#[testkit::test(OwnSchema, medium)]
async fn job_that_is_cancelled_while_it_is_sent_is_not_sent_again_unless_that_is_rolled_back(db: PgPool) {
    let (cancelled, _other) = (queued_job(&db).await, queued_job(&db).await);
    let relay = Rival::relay(&db, &cancelled, None);

    let report = send(&relay).await;

    assert_eq!((report.published, relay.sender().queues.count(&url(NEWS))), (1, 2), "{report:?}");
    assert!(report.reads <= POLLS_MAX, "the relay looks in a loop: {report:?}");
    relay.sender().open.lock().await.take().unwrap().rollback().await.unwrap();
    send(&relay).await;
    assert_eq!(
        (count(&db, NEWS, "PUBLISHED").await.unwrap(), relay.sender().queues.count(&url(NEWS))),
        (2, 3)
    );
}

#[testkit::test(OwnSchema, medium)]
async fn claim_that_comes_before_the_mark_causes_no_second_message(db: PgPool) {
    for status in [JobStatus::Claimed, JobStatus::Retry, JobStatus::Succeeded, JobStatus::Dead] {
        execute(&db, "delete from job").await;
        let job = queued_job(&db).await;
        let relay = Rival::relay(&db, &job, Some(status));

        send(&relay).await;
        if status == JobStatus::Claimed {
            end_lease(&db, &job).await;
            drain(&relay).await;
        }

        assert_eq!(relay.sender().queues.count(&url(NEWS)), 1, "{status}");
        assert_eq!(count(&db, NEWS, "PUBLISHED").await.unwrap(), 1, "{status}");
    }
}
