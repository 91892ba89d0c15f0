//! A relay with one lane and queues in memory. After an error it pauses for an hour, which a test can end.

#![allow(dead_code, reason = "the binaries `store` and `long` each use a part of this file")]

use std::time::Duration;

use sqlx::PgPool;
use tailcar::Backoff;
use tailcar::relay::sender::Sender;
use tailcar::relay::{LaneReport, OnDemand, Relay, Settings};
use testkit::Queues;
use tokio::time::{sleep, timeout};

/// The time of an invocation, far more than any test here needs.
pub const BUDGET: Duration = Duration::from_mins(1);
/// No event or lane waits longer after a failure.
pub const LONGEST_BACKOFF: Duration = Duration::from_hours(1);
pub const NEWS: &str = "news";

pub fn url(destination: &str) -> String {
    format!("https://sqs/1/{destination}")
}

/// One pass without lingering, and long pauses after errors.
pub fn settings(destinations: &[&str]) -> Settings {
    Settings {
        backoff: Backoff { base: LONGEST_BACKOFF, cap: LONGEST_BACKOFF },
        linger: Duration::ZERO,
        send_timeout: Duration::from_millis(500),
        ..Settings::new(destinations.iter().map(|name| ((*name).to_owned(), url(name))).collect())
    }
}

pub fn on_demand() -> OnDemand {
    OnDemand::new(url("wake"), Vec::new())
}

/// A relay for the lane [`NEWS`], with healthy queues.
pub fn relay(db: &PgPool) -> Relay<Queues> {
    Relay::new(db.clone(), Queues::default(), settings(&[NEWS]))
}

/// Runs one invocation, and returns its report on the lane.
pub async fn drain<S: Sender>(relay: &Relay<S>) -> LaneReport {
    let mut report = relay.run(BUDGET).await.unwrap();
    report.destinations.remove(NEWS).unwrap()
}

/// Runs `test` beside one invocation of `relay`, which has to linger for [`BUDGET`]. A shorter time could end before a busy
/// machine has done the work.
pub async fn while_lingering<S: Sender>(relay: &Relay<S>, test: impl Future<Output = ()>) {
    tokio::select! {
        report = drain(relay) => panic!("the invocation ended before the test: {report:?}"),
        () = test => {}
    }
}

pub async fn execute(db: &PgPool, sql: &'static str) {
    sqlx::query(sql).execute(db).await.unwrap();
}

pub async fn number(db: &PgPool, sql: &'static str) -> i64 {
    sqlx::query_scalar(sql).fetch_one(db).await.unwrap()
}

/// Waits until `count` is not zero.
pub async fn until(db: &PgPool, count: &'static str) {
    let poll = async {
        while number(db, count).await == 0 {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(BUDGET / 2, poll).await.expect(count);
}
