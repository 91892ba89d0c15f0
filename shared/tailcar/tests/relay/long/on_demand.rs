//! Whole runs of a relay with `Profile=on-demand`. Each may linger for an hour, so one that ends has decided to.

use std::time::Duration;

use sqlx::PgPool;
use tailcar::database::{pool, runner};
use tailcar::job::JobStatus;
use tailcar::relay::{Relay, RelayReport, Settings};
use testkit::Queues;
use testkit::jobs::{new_job, put_in_state, queued_job};
use testkit::network::Network;
use testkit::queues::QueueFault;
use tokio::time::timeout;

use crate::relay::fixtures::{BUDGET, NEWS, execute, on_demand, settings, until};

const HOUR: Duration = Duration::from_hours(1);
const SENT: &str = "select count(*) from outbox where sent_at is not null";

fn relay(db: &PgPool, linger: Duration) -> Relay<Queues> {
    Relay::new(db.clone(), Queues::default(), Settings { linger, ..settings(&[NEWS, "idle"]) })
}

async fn run(relay: &Relay<Queues>, wake_up: Option<&str>) -> RelayReport {
    let wake_ups = wake_up.into_iter().map(str::to_owned).collect();
    timeout(BUDGET, Box::pin(relay.run_on_demand(&on_demand(), wake_ups, HOUR))).await.unwrap().unwrap()
}

#[testkit::test(OwnSchema)]
async fn scheduled_run_without_work_asks_little_and_has_workers_stand_by(db: PgPool) {
    let network = Network::before(&db.connect_options()).await;
    let relay = relay(&pool::lazy(network.options.clone(), 1), HOUR);
    run(&relay, None).await;
    network.round_trips();

    run(&relay, None).await;

    let round_trips = network.round_trips();
    assert!(round_trips <= 40, "{round_trips}");
    assert!(runner::since_relay(&db).await.unwrap().is_some());
}

#[testkit::test(OwnSchema)]
async fn late_commit_is_sent_by_the_first_wake_up_while_further_ones_exit(db: PgPool) {
    let (relay, job, mut tx) = (relay(&db, HOUR), new_job("late"), db.begin().await.unwrap());
    tailcar::enqueue_one(&mut tx, &job).await.unwrap();
    let meanwhile = async {
        until(&db, "select count(*) from tailcar_wake_up").await;
        assert!(run(&relay, Some("second")).await.destinations.is_empty());
        until(&db, "select count(*) from tailcar_wake_up where awake_until < now() - interval '2 s'").await;
        tx.commit().await.unwrap();
        until(&db, SENT).await;
        put_in_state(&db, &job.identity.job_id(), JobStatus::Succeeded).await;
    };

    let (report, ()) = tokio::join!(run(&relay, Some("first")), meanwhile);

    assert_eq!(report.destinations[NEWS].published, 1);
    assert_eq!(relay.sender().calls(&on_demand().queue_url), 0);
}

#[testkit::test(OwnSchema)]
async fn run_that_is_still_needed_near_its_end_wakes_a_successor_even_at_the_second_try(db: PgPool) {
    let (job, first, queue) =
        (queued_job(&db).await, relay(&db, Duration::from_secs(12)), on_demand().queue_url);
    first.sender().fail_next(&queue, [QueueFault::NoAnswer]);
    let successor = async {
        while first.sender().count(&queue) == 0 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        run(&relay(&db, HOUR), Some("successor")).await
    };
    let consumer = async {
        until(&db, "select count(*) from tailcar_wake_up where holder = 'successor'").await;
        put_in_state(&db, &job, JobStatus::Succeeded).await;
    };

    tokio::join!(run(&first, None), successor, consumer);

    assert_eq!(first.sender().calls(&queue), 2);
}

#[testkit::test(OwnSchema)]
async fn scheduled_run_sends_although_the_holder_is_dead_or_the_duty_is_locked(db: PgPool) {
    execute(&db, "insert into tailcar_wake_up values (true, 'dead', now() + '1 hour', 1, now())").await;
    let send = async |linger| {
        execute(&db, "select tailcar_publish('news', 'paid')").await;
        run(&relay(&db, linger), None).await.destinations[NEWS].published
    };
    assert_eq!(send(HOUR).await, 1);

    let mut tx = db.begin().await.unwrap();
    sqlx::query("lock tailcar_wake_up").execute(&mut *tx).await.unwrap();
    assert_eq!(send(Duration::from_secs(3)).await, 1);
}

#[testkit::test(OwnSchema)]
async fn wake_up_that_meets_a_leaving_relay_takes_over_also_where_the_default_is_serializable(db: PgPool) {
    let strict = (*db.connect_options()).clone().options([("default_transaction_isolation", "serializable")]);
    let (relay, mut tx) = (relay(&pool::lazy(strict, 3), HOUR), db.begin().await.unwrap());
    execute(&db, "insert into tailcar_wake_up values (true, 'leaving', now() + '1 hour', 1, now())").await;
    sqlx::query("update tailcar_wake_up set holder = null, lease_until = '-infinity'")
        .execute(&mut *tx)
        .await
        .unwrap();
    let leave = async {
        until(&db, "select count(*) from pg_stat_activity where wait_event_type = 'Lock' and datname = current_database()").await;
        tx.commit().await.unwrap();
    };

    let (report, ()) = tokio::join!(run(&relay, Some("next")), leave);

    assert!(report.destinations.contains_key(NEWS));
}

#[testkit::test(OwnSchema)]
async fn statement_that_outlasts_its_run_leaves_the_whole_pool_to_the_next(db: PgPool) {
    let (relays, mut tx) = (pool::lazy((*db.connect_options()).clone(), 2), db.begin().await.unwrap());
    sqlx::query("lock tailcar_wake_up").execute(&mut *tx).await.unwrap();

    run(&relay(&relays, Duration::from_secs(1)), None).await;

    assert!(tokio::try_join!(relays.acquire(), relays.acquire()).is_ok());
}
