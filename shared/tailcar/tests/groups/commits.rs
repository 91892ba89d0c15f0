//! Jobs and ordered events follow the order of their commits, whichever statement comes first in a writer's transaction.

use std::time::Duration;

use sqlx::{PgConnection, PgPool};
use tailcar::relay::outbox::{Bounds, Cursor, read_ordered};
use tailcar::{Limit, NewEvent};

use crate::groups::outbox::{Outbox, job};

/// Two writers each write and then change a common row. The one that writes `first` changes the row second, and so commits last.
async fn overtake(
    db: &PgPool,
    first: impl AsyncFnOnce(&mut PgConnection),
    second: impl AsyncFnOnce(&mut PgConnection),
) {
    let change = "insert into lane (destination) values ('account') on conflict (destination) do update set failure_count = 0";
    let (mut slow, mut fast) = (db.begin().await.unwrap(), db.begin().await.unwrap());
    first(&mut slow).await;
    second(&mut fast).await;
    for mut tx in [fast, slow] {
        sqlx::query(change).execute(&mut *tx).await.unwrap();
        tx.commit().await.unwrap();
    }
}

/// Enqueues a job, a batch and another job.
async fn enqueue(tx: &mut PgConnection, keys: &[String]) {
    for part in [&keys[..1], &keys[1..5], &keys[5..]] {
        tailcar::enqueue_all(tx, part.iter().map(|key| job(key))).await.unwrap();
    }
}

#[testkit::test(OwnSchema, medium)]
async fn jobs_run_in_the_order_of_the_commits_and_then_of_their_transaction(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::in_order()], &[]).await;
    for group in ["a", ""] {
        let keys: Vec<_> = (1..=12).map(|number| format!("{group}{number}")).collect();

        overtake(
            &outbox.db,
            async |tx| enqueue(tx, &keys[6..]).await,
            async |tx| enqueue(tx, &keys[..6]).await,
        )
        .await;

        assert_eq!(outbox.drain().await, keys);
    }
}

#[testkit::test(OwnSchema)]
async fn latest_is_the_last_job_of_the_last_commit(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::latest(Duration::ZERO, Duration::ZERO)], &[]).await;
    let keys: Vec<_> = (1..=12).map(|number| format!("a{number}")).collect();

    overtake(&outbox.db, async |tx| enqueue(tx, &keys[6..]).await, async |tx| enqueue(tx, &keys[..6]).await)
        .await;

    assert_eq!(outbox.drain().await, ["a12"]);
}

#[testkit::test(OwnSchema)]
async fn events_are_sent_and_numbered_in_the_order_of_the_commits_and_then_of_their_transaction(db: PgPool) {
    let publish = async |tx: &mut PgConnection, bodies: [&str; 2]| {
        for body in bodies {
            let (destination, ordering_key) = ("ledger.fifo".to_owned(), Some("17".to_owned()));
            let event = NewEvent { destination, ordering_key, body: body.to_owned(), ..NewEvent::default() };
            tailcar::publish(tx, &event).await.unwrap();
        }
    };

    overtake(&db, async |tx| publish(tx, ["3", "4"]).await, async |tx| publish(tx, ["1", "2"]).await).await;

    let bounds = Bounds { events: 10, bytes: 10_000, body_bytes: 1_000 };
    let events = read_ordered(&db, "ledger.fifo", Cursor::START, "", bounds).await.unwrap().events;
    assert_eq!(events.iter().map(|event| event.body.as_deref().unwrap()).collect::<String>(), "1234");
}
