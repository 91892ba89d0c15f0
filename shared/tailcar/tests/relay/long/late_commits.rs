//! While reading from the start is slow, the relay still finds every late commit, and its lanes do not read from there.

use std::time::Duration;

use sqlx::PgPool;
use tailcar::relay::{Relay, Settings};
use testkit::Queues;
use testkit::rescans::slow_down_rescans_from_the_start;
use tokio::time::sleep;

use crate::relay::fixtures::{BUDGET, NEWS, execute, number, settings, until, url};

const PUBLISH: &str = "select tailcar_publish('news', 'prompt')";
const LATE_IS_SENT: &str =
    "select count(*) from integration_event where body = 'late' and status = 'PUBLISHED'";

/// Runs `test` while a steady flow of events keeps the lane's cursor at the present. Returns how often `late` was sent.
async fn beside_busy_relay(db: &PgPool, reach: &str, test: impl AsyncFnOnce()) -> usize {
    let relay =
        Relay::new(db.clone(), Queues::default(), Settings { linger: 3 * BUDGET, ..settings(&[NEWS]) });
    let flow = async {
        loop {
            execute(db, PUBLISH).await;
            sleep(Duration::from_millis(200)).await;
        }
    };
    let test = async {
        slow_down_rescans_from_the_start(db, reach).await;
        test().await;
    };
    tokio::select! {
        ended = Box::pin(relay.run(4 * BUDGET)) => panic!("{ended:?}"),
        () = flow => {}
        () = test => {}
    }
    relay.sender().taken(&url(NEWS)).iter().filter(|entry| entry.body == "late").count()
}

#[testkit::test(OwnSchema)]
async fn event_of_a_transaction_that_outlasts_the_reach_is_sent_once(db: PgPool) {
    let test = async || {
        let long = db.begin_with("begin; select tailcar_publish('news', 'late'), pg_sleep(5)").await.unwrap();

        long.commit().await.unwrap();

        until(&db, LATE_IS_SENT).await;
    };
    assert_eq!(Box::pin(beside_busy_relay(&db, "'0'", test)).await, 1);
}

#[testkit::test(OwnSchema)]
async fn lane_goes_back_only_as_far_as_a_rescan_has_found_an_event(db: PgPool) {
    // No transaction that began so long ago has ended, so only a read from the start could find the older event.
    let two_old_events = "select tailcar_publish('news', 'late'), tailcar_publish('news', 'out of reach');
                          update integration_event set next_attempt_at = now() - interval '1 min' where body = 'late';
                          update integration_event set next_attempt_at = now() - interval '1 h' where body = 'out of reach'";
    let test = async || {
        sqlx::raw_sql(two_old_events).execute(&db).await.unwrap();

        until(&db, LATE_IS_SENT).await;
    };

    assert_eq!(Box::pin(beside_busy_relay(&db, "reach", test)).await, 1);

    assert_eq!(
        number(&db, "select count(*) from integration_event where body = 'out of reach' and status = 'NEW'")
            .await,
        1
    );
}
