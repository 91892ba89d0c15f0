//! The rate of each group, and that of a whole destination.

use std::time::Duration;

use sqlx::PgPool;
use tailcar::Limit;
use tailcar::relay::admission::{admit, hold_back};
use tailcar::relay::{Relay, Settings};

use crate::groups::outbox::{HOUR, NONE, Outbox, SYNC, job, jobs};

#[testkit::test(OwnSchema, medium)]
async fn no_span_of_a_period_has_more_admissions_than_the_rate(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::group_rate(3, HOUR)], &["a1", "a2"]).await;
    assert_eq!(outbox.drain().await, ["a1", "a2"]);
    outbox.elapse(30).await;
    outbox.add(&["a3", "a4", "a5", "a6", "b1", "1"]).await;
    assert_eq!(outbox.drain().await, ["1", "a3", "b1"]);
    let wait = outbox.admit().await.wait.unwrap();
    assert!((29..32).contains(&(wait.as_secs() / 60)), "{wait:?}");

    for (minutes, admitted) in [(29, &[][..]), (3, &["a4", "a5"]), (27, &[]), (3, &["a6"])] {
        outbox.elapse(minutes).await;
        assert_eq!(outbox.drain().await, admitted);
    }
    outbox.elapse(62).await;
    outbox.assert_tidy().await;
    assert_eq!(outbox.text("select count(*) from tailcar_admission").await, "0");
}

#[testkit::test(OwnSchema)]
async fn no_more_than_one_period_gathers_while_the_consumer_is_away(db: PgPool) {
    let outbox = Outbox::new(db, &[], &[]).await;
    for rule in [Limit::group_rate(2, HOUR), Limit::destination_rate(2, HOUR)] {
        outbox.execute("delete from job; delete from tailcar_admission").await;
        outbox.limit(&[rule]).await;
        outbox.add(&["a1", "a2", "a3", "a4"]).await;
        assert_eq!(outbox.send().await, ["a1", "a2"]);
        outbox.elapse(180).await;
        assert_eq!(outbox.send().await, NONE);

        let _running = outbox.start("a1").await;
        outbox.elapse(1).await;

        assert_eq!(outbox.send().await, ["a3"]);
    }
}

#[testkit::test(OwnSchema, medium)]
async fn groups_and_jobs_without_one_share_the_rate_of_their_destination_in_turn(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::destination_rate(1, HOUR)], &["a1", "a2", "a3", "a4"]).await;
    let mut done = outbox.drain().await;
    outbox.add(&["b1", "b2"]).await;
    outbox.add(&["1"]).await;
    for _ in 0..6 {
        outbox.elapse(62).await;
        done.extend(outbox.drain().await);
    }
    assert_eq!(done, ["a1", "a2", "b1", "1", "a3", "b2", "a4"]);
}

#[testkit::test(OwnSchema)]
async fn retry_counts_against_the_rate(db: PgPool) {
    let outbox = Outbox::new(db, &[], &["1"]).await;
    outbox.send().await;
    let running = outbox.start("1").await;
    outbox.limit(&[Limit::destination_rate(1, HOUR)]).await;
    outbox.admit().await;
    let end = testkit::give_back::retry(&outbox.db, &running, Duration::ZERO, "down").await;
    assert_eq!(end.unwrap(), testkit::give_back::ClaimEnd::InOutbox, "it began before the rate");
    assert_eq!(outbox.send().await, ["1"]);

    outbox.fail("1", Duration::ZERO).await;

    assert_eq!(outbox.send().await, NONE);
    outbox.elapse(62).await;
    assert_eq!(outbox.send().await, ["1"]);
}

#[testkit::test(OwnSchema)]
async fn burst_without_groups_starts_at_the_first_admission(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::destination_rate(2, HOUR)], &[]).await;
    outbox.admit().await;
    outbox.enqueue(jobs("", 1..=1_500)).await;

    let first = admit(&outbox.db, SYNC).await.unwrap();

    assert_eq!((first.admitted, first.may_send), (2, true));
    assert_eq!(outbox.send().await, ["1", "2"]);
}

#[testkit::test(OwnSchema, medium)]
async fn jobs_of_the_smoke_test_pass_a_limit_that_is_used_up(db: PgPool) {
    let outbox = Outbox::new(db, &[], &[]).await;
    for limit in [Limit::destination_rate(1, HOUR), Limit::group_rate(1, HOUR), Limit::concurrency(1)] {
        outbox.execute("delete from job; delete from artifact; delete from tailcar_admission").await;
        outbox.limit(&[limit]).await;
        outbox.add(&["1", "2"]).await;
        assert_eq!(outbox.send().await, ["1"]);

        outbox.execute("select tailcar_start_smoke('run', '{sync}', '', 0)").await;

        outbox.admit().await;
        assert_eq!(outbox.due_events().await.len(), 5, "{limit:?}");
        let claimed = "select count(*) from outbox, tailcar_claim_job('sync', outbox.job_id, 0, '1 hour', false) as claim
                        where outbox.job_type = 'tailcar-smoke' and answer = 'won'";
        assert_eq!(outbox.text(claimed).await, "5", "{limit:?}");
    }
}

/// Returns an outbox with a new rate of one job an hour, which job 1 has used up. Job 2 was enqueued before the rate was declared,
/// and committed after the last admission.
async fn with_a_job_that_missed_the_rate(db: PgPool) -> Outbox {
    let outbox = Outbox::new(db, &[], &["1"]).await;
    let mut writer = outbox.db.begin().await.unwrap();
    job("2").enqueue(&mut writer).await.unwrap();
    outbox.limit(&[Limit::destination_rate(1, HOUR)]).await;
    assert!(outbox.admit().await.has_rate);
    writer.commit().await.unwrap();
    outbox
}

#[testkit::test(OwnSchema)]
async fn worker_claims_only_the_jobs_that_the_rate_has_admitted(db: PgPool) {
    let outbox = with_a_job_that_missed_the_rate(db).await;

    let won =
        "select string_agg(job_id, ' ') from tailcar_exchange('sync', '{}', '{}', 9, '1 hour', '{}', null, 0)
                where answer = 'won'";

    assert_eq!(outbox.text(won).await, job("1").id().to_string());
}

#[testkit::test(OwnSchema)]
async fn job_without_a_group_that_commits_between_admission_and_read_is_held_back(db: PgPool) {
    let outbox = with_a_job_that_missed_the_rate(db).await;
    let read = outbox.due_events().await;
    let ids: Vec<_> = read.iter().map(|event| event.key.event_id.as_str()).collect();

    assert_eq!(hold_back(&outbox.db, &ids).await.unwrap(), [job("2").id().to_string()]);
    assert_eq!(outbox.send().await, ["1"]);
}

#[testkit::test(OwnSchema)]
async fn relay_that_lingers_keeps_back_half_of_a_quota_but_nothing_of_a_short_rate(db: PgPool) {
    let outbox = Outbox::new(db, &[], &[]).await;
    let queues = [(SYNC.to_owned(), "https://sqs/1/sync".to_owned())].into();
    let relay = Relay::new(outbox.db.clone(), testkit::Queues::default(), Settings::new(queues));
    for (period, sent) in [(HOUR, 5), (HOUR / 60, 10)] {
        outbox.execute("delete from job; delete from tailcar_admission; delete from lane").await;
        outbox.limit(&[Limit::destination_rate(10, period)]).await;
        outbox.enqueue(jobs("a", 1..=12)).await;

        tokio::select! {
            _ = relay.run(HOUR) => {}
            () = outbox.until("select count(sent_at) > 0 from outbox") => {}
        }
        outbox.execute("update lane set watched_until = now()").await;
        outbox.send_all().await;

        assert_eq!(
            outbox.text("select count(*) from jobs where message_status = 'PUBLISHED'").await,
            sent.to_string()
        );
    }
}

#[testkit::test(OwnSchema)]
async fn relay_that_does_not_linger_sends_all_that_the_rate_allows(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::destination_rate(100, HOUR)], &[]).await;
    outbox.enqueue(jobs("a", 1..=120)).await;
    let queues = [(SYNC.to_owned(), "https://sqs/1/sync".to_owned())].into();
    let settings = Settings { linger: Duration::ZERO, ..Settings::new(queues) };
    let relay = Relay::new(outbox.db.clone(), testkit::Queues::default(), settings);
    let sent = async || {
        relay.run(Duration::from_mins(1)).await.unwrap();
        outbox.text("select count(*) from jobs where message_status = 'PUBLISHED'").await
    };
    assert_eq!(sent().await, "100");

    outbox.succeed("a1").await;
    let _running = outbox.start("a2").await;
    outbox.elapse(62).await;

    assert_eq!(sent().await, "102", "the other 98 have yet to start");
}
