//! Events for others are written with the caller's rows, once for each id, and only if SQS can take them.

use std::collections::BTreeMap;

use futures::future::join_all;
use sqlx::PgPool;
use tailcar::{Error, NewEvent, publish};

fn event(destination: &str, body: &str) -> NewEvent {
    NewEvent { destination: destination.to_owned(), body: body.to_owned(), ..NewEvent::default() }
}

fn with_attribute(name: &str, value: &str) -> NewEvent {
    NewEvent { attributes: BTreeMap::from([(name.to_owned(), value.to_owned())]), ..event("mail", "x") }
}

async fn count(db: &PgPool) -> i64 {
    sqlx::query_scalar("select count(*) from integration_event").fetch_one(db).await.unwrap()
}

#[testkit::test(OwnSchema)]
async fn event_is_there_exactly_when_its_transaction_commits(db: PgPool) {
    let mut tx = db.begin().await.unwrap();
    publish(&mut tx, &event("mail", "x")).await.unwrap();
    tx.rollback().await.unwrap();
    assert_eq!(count(&db).await, 0);

    let mut tx = db.begin().await.unwrap();
    publish(&mut tx, &event("mail", "x")).await.unwrap();
    tx.commit().await.unwrap();
    assert_eq!(count(&db).await, 1);
}

#[testkit::test(OwnSchema)]
async fn same_id_is_written_once_however_many_publish_it_at_the_same_moment(db: PgPool) {
    let event = NewEvent { id: Some("order A-17".to_owned()), ..with_attribute("kind", "placed") };
    let published = join_all((0..8).map(async |_| {
        let mut tx = db.begin().await.unwrap();
        let event_id = publish(&mut tx, &event).await.unwrap();
        tx.commit().await.unwrap();
        event_id
    }));

    let ids = published.await;

    assert!(ids.iter().all(|id| *id == ids[0]), "{ids:?}");
    assert_eq!(count(&db).await, 1);

    publish(&mut db.acquire().await.unwrap(), &NewEvent { destination: "news".to_owned(), ..event })
        .await
        .unwrap();
    assert_eq!(count(&db).await, 2, "the same id for another queue");
}

/// The trigger takes the janitor's place: it removes the old event when the new one has met it.
#[testkit::test(OwnSchema)]
async fn event_is_written_if_the_one_with_its_id_vanishes_meanwhile(db: PgPool) {
    let event = NewEvent { id: Some("order A-17".to_owned()), ..event("mail", "x") };
    let mut tx = db.acquire().await.unwrap();
    let old = publish(&mut tx, &event).await.unwrap();
    let janitor = "create function clean() returns trigger language plpgsql as
                       $$ begin delete from integration_event where status = 'PUBLISHED'; return null; end $$;
                   create trigger clean after insert on integration_event execute function clean();
                   update integration_event set status = 'PUBLISHED', published_at = now()";
    sqlx::raw_sql(janitor).execute(&mut *tx).await.unwrap();

    assert_ne!(publish(&mut tx, &event).await.unwrap(), old);
    assert_eq!(count(&db).await, 1);
}

#[testkit::test(OwnSchema)]
async fn what_sqs_cannot_take_is_refused_with_the_reason(db: PgPool) {
    let mut tx = db.acquire().await.unwrap();
    let first = NewEvent { id: Some("A-17".to_owned()), ..event("mail", "x") };
    publish(&mut tx, &first).await.unwrap();
    let (key, long) = (Some("key".to_owned()), Some("x".repeat(1_025)));
    let nine = (0..9).map(|number| (number.to_string(), "x".to_owned())).collect();
    let cases = [
        (event("", "x"), "destination is empty"),
        (event("mail", ""), "body is empty"),
        (event("mail", "a\u{b}"), "body contains U+000B, which SQS refuses"),
        (event("mail", "\u{ffff}"), "body contains U+FFFF, which SQS refuses"),
        (event("mail", "\0"), "invalid byte sequence"),
        (event("mail", &"x".repeat(1_048_449)), "body and attributes have 1048577 bytes"),
        (with_attribute("two words", "x"), "the attribute \"two words\""),
        (with_attribute("AWS.x", "x"), "the attribute \"AWS.x\""),
        (with_attribute("tailcar_sequence", "x"), "the attribute \"tailcar_sequence\""),
        (with_attribute("kind", ""), "the attribute \"kind\""),
        (NewEvent { attributes: nine, ..event("mail", "x") }, "attributes has 9 fields, and may have 8"),
        (NewEvent { ordering_key: key, ..event("mail", "x") }, "the queue mail has no order"),
        (
            NewEvent { ordering_key: long.clone(), ..event("a.fifo", "x") },
            "ordering_key is empty or has more than 1024 bytes",
        ),
        (NewEvent { id: long, ..event("mail", "x") }, "id is empty or has more than 1024 bytes"),
        (
            NewEvent { id: Some(String::new()), ..event("mail", "x") },
            "id is empty or has more than 1024 bytes",
        ),
        (NewEvent { body: "y".to_owned(), ..first }, "an event with the id \"A-17\" was published before"),
    ];
    for (event, reason) in cases {
        let Err(Error::Event(error)) = publish(&mut tx, &event).await else { panic!("accepted: {reason}") };
        assert!(error.to_string().contains(reason), "{error}");
    }
    assert_eq!(count(&db).await, 1);
}
