//! Moves of outbox events against a real PostgreSQL: each guard, and what a dead event does to its job.

use std::time::Duration;

use sqlx::PgPool;
use tailcar::relay::burial::{self, Unsendable};
use tailcar::relay::outbox::{self, Bounds, Cursor, Event, EventKey, Postponed};
use testkit::jobs::{claimed, die_where, queued_job, redrive, succeed_where};
use testkit::locks::wait_for_waiting;
use testkit::outbox::{count, fill, fill_events};

const NEWS: &str = "news";
const BOUNDS: Bounds = Bounds { events: 100, bytes: 1_000_000, body_bytes: 1_000 };

async fn due(db: &PgPool) -> Vec<Event> {
    outbox::read_due(db, NEWS, Cursor::START, BOUNDS).await.unwrap().events
}

async fn one_due(db: &PgPool) -> EventKey {
    fill(db, NEWS, "a", 1, "{}").await.unwrap();
    due(db).await.remove(0).key
}

fn unsendable(key: &EventKey) -> [Unsendable; 1] {
    [Unsendable { key: key.clone(), reason: "EMPTY_BODY", error: "the body is empty".to_owned() }]
}

fn postponed(key: &EventKey, delay: Duration) -> [Postponed; 1] {
    [Postponed { key: key.clone(), delay, error: "InternalError".to_owned() }]
}

async fn execute(db: &PgPool, sql: &'static str) {
    sqlx::query(sql).execute(db).await.unwrap();
}

/// `(status, dead_reason, last_error)` of the only job.
async fn job(db: &PgPool) -> (String, Option<String>, Option<String>) {
    sqlx::query_as("select status, dead_reason, last_error from jobs").fetch_one(db).await.unwrap()
}

/// The status of the only job's message, and how often sending it has failed.
async fn message(db: &PgPool) -> (String, i32) {
    let message =
        "select message_status, coalesce(send_failures, 0) from jobs left join outbox using (job_id)";
    sqlx::query_as(message).fetch_one(db).await.unwrap()
}

#[testkit::test(OwnSchema)]
async fn events_are_read_in_order_by_bounded_batches_until_none_is_left(db: PgPool) {
    fill(&db, NEWS, "a", 25, "{}").await.unwrap();
    fill(&db, "price", "a", 5, "{}").await.unwrap();

    let (mut cursor, mut lengths, mut ids) = (Cursor::START, Vec::new(), Vec::new());
    loop {
        let batch = outbox::read_due(&db, NEWS, cursor, Bounds { events: 10, ..BOUNDS }).await.unwrap();
        lengths.push((batch.events.len(), batch.more));
        cursor = batch.cursor;
        ids.extend(batch.events.iter().map(|event| event.key.event_id.clone()));
        if batch.events.is_empty() {
            break;
        }
    }

    assert_eq!(lengths, [(10, true), (10, true), (5, false), (0, false)]);
    let order = "select job_id from outbox where destination = 'news' order by sequence";
    assert_eq!(ids, sqlx::query_scalar::<_, String>(order).fetch_all(&db).await.unwrap());
}

#[testkit::test(OwnSchema)]
async fn bodies_of_a_read_are_bounded_and_one_too_long_stays_in_the_database(db: PgPool) {
    fill_events(&db, NEWS, 3, &"x".repeat(600)).await.unwrap();
    fill_events(&db, NEWS, 1, &"x".repeat(1_001)).await.unwrap();

    let by_bytes =
        outbox::read_due(&db, NEWS, Cursor::START, Bounds { bytes: 1_000, ..BOUNDS }).await.unwrap();
    let all = due(&db).await;

    assert_eq!((by_bytes.events.len(), by_bytes.more), (2, true));
    assert_eq!(all.iter().map(|event| event.body.is_some()).collect::<Vec<_>>(), [true, true, true, false]);
}

#[testkit::test(OwnSchema)]
async fn event_committed_late_is_behind_a_bare_cursor_and_found_from_the_start(db: PgPool) {
    let mut late = db.begin().await.unwrap();
    sqlx::query("select tailcar_enqueue_job('news')").execute(&mut *late).await.unwrap();
    fill(&db, NEWS, "b", 1, "{}").await.unwrap();
    let first = outbox::read_due(&db, NEWS, Cursor::START, BOUNDS).await.unwrap();
    assert_eq!(first.events.len(), 1);

    late.commit().await.unwrap();

    let behind = outbox::read_due(&db, NEWS, first.cursor, BOUNDS).await.unwrap();
    assert_eq!(behind.events.len(), 0, "the cursor has passed the late event");
    outbox::mark_published(&db, &[first.events[0].key.clone()]).await.unwrap();
    assert_eq!(due(&db).await.len(), 1);
}

#[testkit::test(OwnSchema)]
async fn event_is_published_once_and_leaves_the_lane(db: PgPool) {
    let key = one_due(&db).await;

    assert_eq!(outbox::mark_published(&db, std::slice::from_ref(&key)).await.unwrap(), 1);
    assert_eq!(outbox::mark_published(&db, &[key]).await.unwrap(), 0);

    assert_eq!(count(&db, NEWS, "PUBLISHED").await.unwrap(), 1);
    assert!(due(&db).await.is_empty());
}

#[testkit::test(OwnSchema)]
async fn stale_relay_can_neither_swallow_nor_kill_nor_delay_what_was_renewed(db: PgPool) {
    let stale = one_due(&db).await;
    outbox::mark_published(&db, std::slice::from_ref(&stale)).await.unwrap();
    execute(&db, "select tailcar_resend(array[job_id], array[now()]) from job").await;

    assert_eq!(outbox::mark_published(&db, std::slice::from_ref(&stale)).await.unwrap(), 0);
    assert_eq!(outbox::postpone(&db, &postponed(&stale, Duration::from_mins(1))).await.unwrap(), 0);
    assert_eq!(burial::bury(&db, &unsendable(&stale)).await.unwrap(), 0);

    assert_eq!(message(&db).await, ("NEW".to_owned(), 0));
    assert_eq!(job(&db).await.0, "PENDING");
    assert_eq!(due(&db).await[0].key, EventKey { send_round: 1, ..stale });
}

#[testkit::test(OwnSchema)]
async fn dead_event_is_not_moved_by_anybody(db: PgPool) {
    let key = one_due(&db).await;
    assert_eq!(burial::bury(&db, &unsendable(&key)).await.unwrap(), 1);

    outbox::mark_published(&db, std::slice::from_ref(&key)).await.unwrap();
    assert_eq!(outbox::postpone(&db, &postponed(&key, Duration::ZERO)).await.unwrap(), 0);
    assert_eq!(burial::bury(&db, &unsendable(&key)).await.unwrap(), 0);

    assert_eq!(message(&db).await, ("DEAD".to_owned(), 0));
}

#[testkit::test(OwnSchema)]
async fn event_postponed_counts_its_failure_and_waits(db: PgPool) {
    let key = one_due(&db).await;

    assert_eq!(outbox::postpone(&db, &postponed(&key, Duration::from_mins(1))).await.unwrap(), 1);

    assert!(due(&db).await.is_empty());
    assert_eq!(message(&db).await, ("NEW".to_owned(), 1));
    let waits = "select send_at between now() + interval '50 s' and now() + interval '60 s' from outbox";
    assert!(sqlx::query_scalar::<_, bool>(waits).fetch_one(&db).await.unwrap());
}

#[testkit::test(OwnSchema)]
async fn dead_event_takes_its_unfinished_job_with_it(db: PgPool) {
    for (label, state) in [
        ("pending", "update outbox set status = 'PENDING'"),
        ("retry", "update outbox set status = 'RETRY', attempt_count = 1"),
        (
            "abandoned",
            "update outbox set status = 'CLAIMED', attempt_count = 1, claimed_by = gen_random_uuid(), lease_until = now() - interval '1 s'",
        ),
    ] {
        execute(&db, "truncate job").await;
        let key = one_due(&db).await;
        execute(&db, state).await;

        assert_eq!(burial::bury(&db, &unsendable(&key)).await.unwrap(), 1, "{label}");

        let error = Some("EMPTY_BODY: the body is empty".to_owned());
        assert_eq!(job(&db).await, ("DEAD".to_owned(), Some("UNSENDABLE".to_owned()), error), "{label}");
    }
}

#[testkit::test(OwnSchema)]
async fn dead_event_leaves_alone_a_job_that_is_finished_or_of_another_generation(db: PgPool) {
    for state in ["succeeded", "stale", "redriven", "redriven and claimed"] {
        execute(&db, "truncate job").await;
        let key = one_due(&db).await;
        let id = key.event_id.parse().unwrap();
        match state {
            "succeeded" => succeed_where(&db, "true").await,
            "stale" => die_where(&db, "STALE", "true").await,
            _ => {
                die_where(&db, "DLQ", "true").await;
                redrive(&db, &id).await;
            }
        }
        if state.ends_with("claimed") {
            claimed(&db, &id).await;
        }
        let before = job(&db).await;

        assert_eq!(burial::bury(&db, &unsendable(&key)).await.unwrap(), 0, "{state}");

        assert_eq!(job(&db).await, before, "{state}");
    }
}

#[testkit::test(OwnSchema)]
async fn event_whose_job_is_being_worked_on_stays_new_and_is_looked_at_when_that_lease_ends(db: PgPool) {
    let key = one_due(&db).await;
    execute(
        &db,
        "update outbox set status = 'CLAIMED', attempt_count = 1, claimed_by = gen_random_uuid(), lease_until = now() + interval '1 h'",
    )
    .await;

    assert_eq!(burial::bury(&db, &unsendable(&key)).await.unwrap(), 0);

    assert_eq!(message(&db).await.0, "NEW");
    assert_eq!(job(&db).await.0, "CLAIMED");
    assert!(due(&db).await.is_empty());
    testkit::elapse(&db, Duration::from_hours(1)).await;
    assert_eq!(due(&db).await[0].key, key);
}

#[testkit::test(OwnSchema)]
async fn claim_that_wins_the_race_against_a_burial_keeps_its_job(db: PgPool) {
    let key = one_due(&db).await;
    let mut claim = db.begin().await.unwrap();
    sqlx::query(
        "update outbox set status = 'CLAIMED', attempt_count = 1, claimed_by = gen_random_uuid(), lease_until = now() + interval '1 h'",
    )
    .execute(&mut *claim)
    .await
    .unwrap();

    let buried = burial::bury(&testkit::pools::crowd(&db, 1).await, &unsendable(&key)).await.unwrap();
    claim.commit().await.unwrap();

    assert_eq!(buried, 0);
    assert_eq!(job(&db).await.0, "CLAIMED");
}

#[testkit::test(OwnSchema)]
async fn events_of_unknown_destinations_are_found_after_the_grace_and_no_more_than_asked_for(db: PgPool) {
    for destination in ["alpha", NEWS, "omega", "price"] {
        fill(&db, destination, "a", 3, "{}").await.unwrap();
    }
    let configured = [NEWS.to_owned(), "price".to_owned()];
    let grace = Duration::from_mins(10);
    let find = async |limit| burial::find_unroutable(&db, &configured, grace, limit).await.unwrap();
    assert!(find(100).await.is_empty(), "a rolling deploy may still bring their relay");

    testkit::elapse(&db, Duration::from_mins(11)).await;

    let mut destinations: Vec<_> = find(100).await.into_iter().map(|event| event.destination).collect();
    destinations.sort();
    assert_eq!(destinations, ["alpha", "alpha", "alpha", "omega", "omega", "omega"]);
    assert_eq!(find(4).await.len(), 4);
}

#[testkit::test(OwnSchema)]
async fn late_mark_does_not_fail_a_completion_at_repeatable_read(db: PgPool) {
    let id = queued_job(&db).await;
    let key = due(&db).await.remove(0).key;
    let claim = claimed(&db, &id).await.claim;
    let mut handler = db.begin_with("begin isolation level repeatable read; select from job").await.unwrap();

    assert_eq!(outbox::mark_published(&db, std::slice::from_ref(&key)).await.unwrap(), 1);
    assert_eq!(outbox::postpone(&db, &postponed(&key, Duration::ZERO)).await.unwrap(), 0);
    assert!(due(&db).await.is_empty());

    assert_eq!(tailcar::attempt::finish::complete(&mut *handler, &[&claim]).await.unwrap().len(), 1);
    handler.commit().await.unwrap();
}

#[testkit::test(OwnSchema)]
async fn message_that_arrives_during_its_mark_wins_its_job(db: PgPool) {
    let id = queued_job(&db).await;
    let key = due(&db).await.remove(0).key;
    let mut relay = db.begin().await.unwrap();
    assert_eq!(outbox::mark_published(&mut *relay, &[key]).await.unwrap(), 1);

    let commit = async {
        wait_for_waiting(&db, 1).await;
        relay.commit().await.unwrap();
    };
    tokio::join!(claimed(&db, &id), commit);

    assert_eq!(job(&db).await.0, "CLAIMED");
}
