//! Repeats, order, and messages that cannot be stored.

use std::collections::BTreeMap;
use std::time::Duration;

use sqlx::PgPool;
use sqlx::postgres::PgPoolOptions;
use tailcar::repair::janitor::remove_quarantined;
use tailcar::{Failure, Job, JobStatus, NewEvent, ReceivedMessage};
use testkit::HandlerKit;
use testkit::jobs::redrive;

use super::envelopes::sns;
use super::{Placed, execute, message, queue, texts};

const IN_ORDER: &str =
    "insert into tailcar_limit (destination, concurrency, in_order, digest, held_until, applied_until)
                        values ('placed', 1, true, '', now(), 'infinity')";
const IDS_IN_ORDER: &str =
    "select payload ->> 'id' from job join tailcar_turn using (job_id) order by job.group_name, place";

async fn admitted(db: &PgPool) -> Vec<String> {
    execute(db, "select tailcar_admit('placed')").await;
    texts(db, "select payload ->> 'id' from tailcar_turn join job using (job_id) where state = 'admitted' order by 1").await
}

async fn publish_number(tx: &mut sqlx::PgConnection, job: Job<Placed>) -> Result<(), Failure> {
    let body = job.payload.0.json::<u32>()?.to_string();
    tailcar::publish(tx, &NewEvent { destination: "numbers".to_owned(), body, ..NewEvent::default() })
        .await?;
    Ok(())
}

/// The model is SQS itself: a batch begins anywhere up to the first message that is not stored yet.
#[testkit::test(OwnSchema)]
async fn overlapping_batches_store_each_message_once_and_in_the_order_of_its_group(db: PgPool) {
    let (mut dice, orders) = (fastrand::Rng::with_seed(107), queue("q.fifo"));
    let all: Vec<_> =
        (0..150).map(|number| message(&format!("{}{number:03}", dice.char('a'..='c')), "x")).collect();
    let mut stored: usize = 0;
    while stored < all.len() {
        let [one, other] = [(); 2].map(|()| {
            let start = stored.saturating_sub(dice.usize(..6));
            start..all.len().min(start + dice.usize(1..=10))
        });
        stored = stored.max(one.end).max(other.end);
        tokio::try_join!(orders.store(&db, &all[one]), orders.store(&db, &all[other])).unwrap();
    }

    let mut ids: Vec<_> = all.into_iter().map(|message| message.id).collect();
    ids.sort();
    assert_eq!(texts(&db, IDS_IN_ORDER).await, ids);
}

#[testkit::test(OwnSchema, medium)]
async fn repeat_changes_no_job_and_waits_for_no_lock(db: PgPool) {
    let orders = queue("q");
    orders.store(&db, &[message("1", "first"), message("1", "\0"), message("2", "first")]).await.unwrap();
    assert_eq!(
        texts(&db, "select distinct xmin::text from job").await.len(),
        1,
        "a batch takes one transaction"
    );
    for change in [
        "update outbox set status = 'RETRY', attempt_count = 1",
        "update outbox set status = 'CLAIMED', claimed_by = gen_random_uuid(), lease_until = now()",
        "select tailcar_record_death(outbox, 'REFUSED', null) from outbox",
        "select tailcar_revive(job_id, now(), now()) from job;
         select tailcar_complete(array[job.job_id], array[claimed_by], '{1}')
           from job, tailcar_claim_job(destination, job.job_id, 1, '1 min', true) as claim",
    ] {
        execute(&db, change).await;
        let before = texts(&db, "select job::text from tailcar_job_detail as job order by job_id").await;
        let open = db.begin_with("begin; delete from job").await.unwrap();

        orders.store(&db, &[message("1", "second"), message("2", "\0")]).await.unwrap();

        open.rollback().await.unwrap();
        assert_eq!(
            texts(&db, "select job::text from tailcar_job_detail as job order by job_id").await,
            before
        );
    }
    assert_eq!(
        texts(&db, "select payload ->> 'body' from job union select body from quarantined_message").await,
        ["first"]
    );
}

#[testkit::test(OwnSchema)]
async fn message_that_the_database_refuses_holds_back_only_the_rest_of_its_group(db: PgPool) {
    execute(&db, "alter table job add check (payload ->> 'id' <> 'a2')").await;
    let batch = ["a1", "a2", "b1", "a3", "b2"].map(|id| message(id, "x"));

    assert_eq!(queue("q.fifo").store(&db, &batch).await.unwrap_err().positions, [1, 3]);
    assert_eq!(texts(&db, IDS_IN_ORDER).await, ["a1", "b1", "b2"]);
    assert_eq!(queue("q").store(&db, &batch).await.unwrap_err().positions, [1]);
}

#[testkit::test(OwnSchema, medium)]
async fn unstorable_message_is_kept_whole_and_blocks_its_group_until_it_is_dismissed(db: PgPool) {
    execute(&db, IN_ORDER).await;
    let (too_long, longest, with_nul) =
        ("\"".repeat(1 << 20), "\"".repeat((1 << 20) - 22), sns("\0").to_string());
    let batch = [("a1", &*too_long), ("a2", "x"), ("b1", &longest), ("c1", "x"), ("c2", &with_nul)];

    queue("q.fifo").store(&db, &batch.map(|(id, body)| message(id, body))).await.unwrap();

    let copies = "select group_name, body from quarantined_message join jobs on job_id = message_id where dead_reason = 'UNSTORABLE'";
    let copies = BTreeMap::<String, String>::from_iter(sqlx::query_as(copies).fetch_all(&db).await.unwrap());
    assert!(copies["a"] == too_long && copies["c"] == with_nul && copies.len() == 2);
    assert_eq!(admitted(&db).await, ["b1", "c1"]);
    assert_eq!(remove_quarantined(&db, Duration::ZERO, 9).await.unwrap(), 0);

    execute(&db, "update job_death set dismissed_at = now() where turn_group = 'a'").await;
    assert_eq!(admitted(&db).await, ["a2", "b1", "c1"]);
    assert_eq!(remove_quarantined(&db, Duration::ZERO, 9).await.unwrap(), 1);

    let erase = "select tailcar_delete_jobs(null, action_id, 'ada', 'erasure')
                   from tailcar_delete_jobs(array(select job_id from job), null, 'ada', 'preview')";
    execute(&db, erase).await;
    assert!(texts(&db, "select body from quarantined_message").await.is_empty());
}

#[testkit::test(OwnSchema)]
async fn redrive_of_a_quarantined_message_does_not_run_the_handler(db: PgPool) {
    let kit = HandlerKit::beside(db.clone(), tailcar::external(async |_: Job<Placed>| Ok::<_, Failure>(())));
    queue("q").store(&db, &[message("1", sns("\0").to_string())]).await.unwrap();
    let job = texts(&db, "select job_id from job").await.remove(0).try_into().unwrap();

    redrive(&db, &job).await;

    assert_eq!(kit.deliver(&job).await, JobStatus::Dead);
    kit.assert_dead(&job, "BAD_PAYLOAD").await;
}

#[testkit::test(OwnSchema)]
async fn kit_applies_a_message_once_and_an_unreadable_body_makes_a_dead_job(db: PgPool) {
    let kit = HandlerKit::beside(db.clone(), tailcar::transaction(publish_number));

    kit.receive(ReceivedMessage::new("1", "17")).await;
    kit.receive(ReceivedMessage::new("1", "18")).await;
    let unreadable = kit.receive(ReceivedMessage::new("2", "seventeen")).await;

    kit.assert_dead(&unreadable, "BAD_PAYLOAD").await;
    let published = testkit::published(&db, "numbers").await;
    assert_eq!(published.into_iter().map(|event| event.body).collect::<Vec<_>>(), ["17"]);
}

mod needs_session {
    use super::*;

    #[testkit::test(OwnSchema)]
    async fn consumers_role_may_store_and_quarantine(db: PgPool) {
        let consumer =
            PgPoolOptions::new().connect_with(testkit::pools::login(&db, "consumer").await).await.unwrap();

        queue("q.fifo").store(&consumer, &[message("1", "x"), message("2", "\0")]).await.unwrap();

        assert_eq!(texts(&db, "select status from jobs order by 1").await, ["DEAD", "PENDING"]);
    }
}
