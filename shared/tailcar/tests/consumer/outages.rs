//! The database goes away and comes back: no call is made twice, and no batch waits for its visibility timeout.

use std::assert_matches;
use std::future::ready;
use std::time::Duration;

use sqlx::PgPool;
use tailcar::consumer::Error;
use tailcar::database::pool;
use tailcar::lambda::time_left::TimeLeft;
use testkit::inbox::{body, event};
use testkit::jobs::{end_lease, queued_job};
use testkit::network::Network;
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::consumer::calls::{Consumer, MINUTE, jobs};
use crate::consumer::script::{Act, Bench};
use crate::consumer::statements::outcomes;

/// Long enough for several tries to fail.
const OUTAGE: Duration = Duration::from_secs(1);

async fn behind_network(db: &PgPool) -> (Network, PgPool) {
    let network = Network::before(&db.connect_options()).await;
    let pool = pool::lazy(network.options.clone(), 8);
    (network, pool)
}

#[testkit::test(OwnSchema)]
async fn calls_that_end_in_an_outage_are_recorded_after_it(db: PgPool) {
    let ((network, pool), called) = (behind_network(&db).await, Notify::new());
    let mails = jobs(&db, 10, 8).await;
    let consumer = Consumer::new(&pool, |_| {
        network.go_down();
        called.notify_one();
        ready(Ok(()))
    });
    let outage = async {
        called.notified().await;
        sleep(OUTAGE).await;
        network.come_up();
    };

    let (kept, ()) = tokio::join!(consumer.consume(&mails, MINUTE), outage);

    assert_eq!((kept.unwrap(), consumer.calls()), (0, 10));
    assert_eq!(outcomes(&db, &mails).await, ["SUCCEEDED 1"; 10]);
}

#[testkit::test(OwnSchema, medium)]
async fn call_whose_invocation_ends_in_an_outage_is_recorded_by_the_next(db: PgPool) {
    let (network, pool) = behind_network(&db).await;
    let mail = jobs(&db, 1, 8).await;
    let consumer = Consumer::new(&pool, |_| {
        network.go_down();
        ready(Ok(()))
    });
    let unconfirmed = consumer.consume(&mail, Duration::from_secs(3)).await;
    assert_matches!(unconfirmed, Err(Error::NoOutcome));
    assert_eq!(consumer.visibility_of(&mail[0]), Some(1));
    network.come_up();
    end_lease(&db, &mail[0]).await;

    assert_eq!(consumer.consume(&mail, MINUTE).await.unwrap(), 0);

    assert_eq!((consumer.calls(), outcomes(&db, &mail).await), (1, vec!["SUCCEEDED 1".to_owned()]));
}

#[testkit::test(OwnSchema)]
async fn apply_is_repeated_without_prepare_until_nothing_is_in_its_way(db: PgPool) {
    for code in ["55P03", "40P01", "40001", "57P01"] {
        let id = queued_job(&db).await;
        let bench = Bench::new(&db, &[(&id, Act::MeetsTwice(code))]).await;

        assert_eq!(bench.consume(&[("m", body(&id, 0))]).await, [""; 0], "{code}");

        assert_eq!((bench.prepared().len(), bench.effects_of(&id).await), (1, 1), "{code}");
    }
}

#[testkit::test(OwnSchema)]
async fn batch_that_arrives_in_a_short_outage_runs_after_it(db: PgPool) {
    let (network, pool) = behind_network(&db).await;
    let (mail, consumer) = (jobs(&db, 1, 8).await, Consumer::new(&pool, |_| ready(Ok(()))));
    network.go_down();
    let outage = async {
        sleep(OUTAGE).await;
        network.come_up();
    };

    let (kept, ()) = tokio::join!(consumer.consume(&mail, MINUTE), outage);

    assert_eq!((kept.unwrap(), consumer.calls()), (0, 1));
}

#[testkit::test(OwnSchema)]
async fn batch_that_cannot_be_claimed_comes_back_within_a_minute(db: PgPool) {
    let (network, pool) = behind_network(&db).await;
    let (mails, consumer) = (jobs(&db, 2, 8).await, Consumer::new(&pool, |_| ready(Ok(()))));
    let mut event =
        event(&[(mails[0].as_str(), body(&mails[0], 0)), (mails[1].as_str(), body(&mails[1], 0))]);
    event["Records"][1]["attributes"]["ApproximateReceiveCount"] = "15".into();
    network.go_down();

    let failed = consumer.0.consume(event, TimeLeft::lasting(Duration::from_secs(2))).await;

    assert_matches!(failed, Err(Error::Claim(_)));
    assert_eq!([consumer.visibility_of(&mails[0]), consumer.visibility_of(&mails[1])], [Some(1), Some(60)]);
}

#[testkit::test(OwnSchema)]
async fn connections_that_were_dropped_in_silence_cost_no_batch(db: PgPool) {
    let (network, pool) = behind_network(&db).await;
    let consumer = Consumer::new(&pool, |_| ready(Ok(())));
    drop(futures::future::join_all((0..8).map(|_| pool.acquire())).await);
    while pool.num_idle() < 8 {
        tokio::task::yield_now().await;
    }
    network.swallow();

    // Too short for a second try, or for a second with each connection.
    let kept = consumer.consume(&jobs(&db, 1, 8).await, Duration::from_secs(7)).await;

    assert_eq!((kept.unwrap(), consumer.calls()), (0, 1));
}

#[testkit::test(OwnSchema, medium)]
async fn query_of_a_handler_that_fails_in_the_outage_of_its_own_database_uses_no_attempt(db: PgPool) {
    let ((network, pool), failed) = (behind_network(&db).await, Notify::new());
    let mail = jobs(&db, 1, 8).await;
    let consumer = Consumer::new(&pool, async |_| {
        let mut connection = pool.acquire().await?;
        network.go_down();
        loop {
            sqlx::query("select").execute(&mut *connection).await.inspect_err(|_| failed.notify_one())?;
        }
    });
    let outage = async {
        failed.notified().await;
        sleep(4 * OUTAGE).await;
        network.come_up();
    };

    tokio::join!(consumer.consume(&mail, MINUTE), outage).0.unwrap();

    assert_eq!(outcomes(&db, &mail).await, ["RETRY 0"]);
}
