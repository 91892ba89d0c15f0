//! One group's backlog, campaign or locked job costs the others nothing.

use std::time::Duration;

use chrono::Utc;
use sqlx::{PgPool, Postgres, Transaction};
use tailcar::Limit;
use tailcar::attempt::answer::Answer;
use tailcar::relay::admission::admit;
use testkit::consumer::claim_new_first;
use testkit::give_back;

use crate::groups::outbox::{HOUR, NONE, Outbox, SYNC, job, jobs};

/// A writer that has cancelled the job, and stays open.
async fn cancelling(outbox: &Outbox, key: &str) -> Transaction<'static, Postgres> {
    let mut writer = outbox.db.begin().await.unwrap();
    tailcar::cancel(&mut writer, &job(key).id()).await.unwrap();
    writer
}

#[testkit::test(OwnSchema, medium)]
async fn backlog_takes_a_quota_no_faster_than_workers_take_its_jobs(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::destination_rate(50, HOUR)], &[]).await;
    outbox.enqueue(jobs("a", 1..=60)).await;
    outbox.admit().await;
    outbox.add(&["b1"]).await;

    outbox.work(30).await;

    assert_eq!(outbox.state("b1").await, "SUCCEEDED");
}

#[testkit::test(OwnSchema)]
async fn backlog_in_a_queue_leaves_half_of_a_quota_until_it_has_started(db: PgPool) {
    let outbox = Outbox::new(db, &[Limit::destination_rate(16, HOUR)], &[]).await;
    outbox.watch().await;
    let mut sent = Vec::new();
    for (group, share) in [("a", 8..=8), ("", 2..=4)] {
        outbox.enqueue(jobs(group, 1..=20)).await;
        let of_group = outbox.send_all().await;
        assert!(share.contains(&of_group.len()), "{of_group:?}");
        sent.extend(of_group);
    }
    outbox.add(&["b1"]).await;
    assert_eq!(outbox.drain().await, ["b1"]);

    for key in &sent {
        let _running = outbox.start(key).await;
    }
    outbox.elapse(1).await;

    assert_eq!(outbox.drain().await.len(), 15 - sent.len(), "idle consumers get the rest");
}

#[testkit::test(OwnSchema)]
async fn pause_that_waits_for_a_writer_holds_up_no_other_group(db: PgPool) {
    let outbox = Outbox::new(testkit::pools::crowd(&db, 4).await, &[], &["a1"]).await;
    outbox.send().await;
    let running = outbox.start("a1").await;
    let writer = cancelling(&outbox, "a1").await;
    let neighbour = async {
        outbox
            .until("select count(*) = 1 from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'")
            .await;
        outbox.add(&["b1"]).await;
        assert_eq!(outbox.drain().await, ["b1"]);
        writer.commit().await.unwrap();
    };

    let (end, ()) = tokio::join!(give_back::pause_group(&outbox.db, &running, HOUR, "429"), neighbour);

    assert_eq!(end.unwrap(), give_back::ClaimEnd::Lost);
}

#[testkit::test(OwnSchema, medium)]
async fn locked_job_holds_up_its_group_only_if_that_runs_in_order(db: PgPool) {
    let outbox = Outbox::new(db, &[], &[]).await;
    for wait in [Duration::ZERO, HOUR] {
        for (rule, meanwhile) in [(Limit::concurrency(1), &["a2", "a3"][..]), (Limit::in_order(), &[])] {
            outbox.execute("delete from job").await;
            outbox.limit(&[rule]).await;
            outbox.enqueue(vec![job("a1").run_at(Utc::now() + wait), job("a2"), job("a3")]).await;
            outbox.elapse(61).await;
            let writer = cancelling(&outbox, "a1").await;

            assert_eq!(outbox.drain().await, meanwhile, "{rule:?}, {wait:?}");

            writer.rollback().await.unwrap();
            outbox.elapse(1).await;
            assert_eq!(outbox.send().await, ["a1"]);
        }
    }
}

#[testkit::test(OwnSchema, medium)]
async fn rate_goes_on_beside_a_locked_job_which_then_needs_a_new_turn(db: PgPool) {
    let outbox = Outbox::new(db, &[], &[]).await;
    let (of_all, of_group) = (Limit::destination_rate(1, HOUR), Limit::group_rate(1, HOUR));
    for (rule, locked, next) in [(of_all, "a1", "b1"), (of_all, "1", "2"), (of_group, "a1", "a2")] {
        outbox.execute("truncate job, tailcar_admission, tailcar_group_note cascade").await;
        outbox.limit(&[rule]).await;
        outbox.add(&[locked]).await;
        assert_eq!(outbox.send().await, [locked]);
        outbox.elapse(62).await;
        let writer = cancelling(&outbox, locked).await;
        let message = [testkit::jobs::asked(&outbox.db, &job(locked).id()).await];
        let deliver = async || claim_new_first(&outbox.db, SYNC, &message, HOUR).await.unwrap()[0].answer;
        assert_eq!(deliver().await, Answer::Held);
        outbox.add(&[next]).await;

        assert_eq!(outbox.drain().await, [next]);

        writer.rollback().await.unwrap();
        assert_eq!(deliver().await, Answer::InOutbox, "it would add to a burst");
        assert_eq!(outbox.send().await, NONE);
        outbox.elapse(62).await;
        assert_eq!(outbox.drain().await, [locked]);
    }
}

#[testkit::test(OwnSchema)]
async fn pause_ends_on_time_although_its_job_is_locked(db: PgPool) {
    let outbox = Outbox::new(db, &[], &["a1", "a2"]).await;
    outbox.send().await;
    outbox.throttle("a1").await;
    assert_eq!(outbox.send().await, NONE);
    outbox.elapse(61).await;
    let _writer = cancelling(&outbox, "a1").await;

    assert_eq!(outbox.drain().await, ["a2"]);
}

mod long {
    use super::*;

    #[testkit::test(OwnSchema)]
    async fn campaign_delays_no_retry_and_breaks_no_order(db: PgPool) {
        let outbox = Outbox::new(db, &[Limit::in_order()], &["retry1"]).await;
        outbox.lift_time_limit().await;
        let (start, later) = (Utc::now() + HOUR, Utc::now() + 2 * HOUR);
        outbox.enqueue([job("big0").run_at(later), job("third1").run_at(later)]).await;
        outbox.enqueue(jobs("big", 1..=2_500).map(|job| job.run_at(start))).await;
        outbox.send().await;
        outbox.fail("retry1", 2 * HOUR).await;
        outbox.admit().await;
        outbox.elapse(121).await;
        outbox.add(&["third2"]).await;

        admit(&outbox.db, SYNC).await.unwrap();

        let admitted =
            "select string_agg(job_key, ' ' order by job_key) from tailcar_job_detail where not is_parked";
        assert_eq!(outbox.text(admitted).await, "retry1 third1");
        assert_eq!(outbox.send().await, ["big0", "retry1", "third1"]);
    }

    #[testkit::test(OwnSchema)]
    async fn campaign_does_not_prolong_the_change_of_a_limit(db: PgPool) {
        let outbox = Outbox::new(db, &[], &[]).await;
        outbox.lift_time_limit().await;
        let start = Utc::now() + HOUR;
        outbox.enqueue(jobs("big", 1..=2_500).chain([job("b1")]).map(|job| job.run_at(start))).await;
        outbox.elapse(61).await;
        outbox.limit(&[Limit::concurrency(1)]).await;

        // One call passes all jobs of that time, one finds no more, and one admits.
        for _ in 0..3 {
            admit(&outbox.db, SYNC).await.unwrap();
        }

        outbox.succeed("b1").await;
    }

    #[testkit::test(OwnSchema)]
    async fn pause_stops_all_jobs_of_its_group_however_many_have_a_message(db: PgPool) {
        let outbox = Outbox::new(db, &[], &[]).await;
        outbox.enqueue(jobs("a", 1..=1_100)).await;
        outbox.send().await;

        outbox.throttle("a1").await;

        assert_eq!(outbox.ask("a1100").await.answer, Answer::InOutbox);
        let message = [testkit::jobs::asked(&outbox.db, &job("a1099").id()).await];
        assert_eq!(
            claim_new_first(&outbox.db, SYNC, &message, HOUR).await.unwrap()[0].answer,
            Answer::InOutbox
        );
        assert_eq!(outbox.send().await, NONE);
        outbox.elapse(61).await;
        let sent = outbox.send().await;
        assert!(["a1099", "a1100"].iter().all(|key| sent.iter().any(|sent| sent == key)));
    }
}

#[testkit::test(OwnSchema)]
async fn group_stays_paused_when_an_old_message_of_its_job_returns(db: PgPool) {
    let outbox = Outbox::new(db, &[], &["a1"]).await;
    outbox.send().await;
    outbox.throttle("a1").await;

    outbox.execute("select tailcar_resend(array[job_id], array[now()], 'returned') from outbox").await;

    outbox.add(&["a2"]).await;
    assert_eq!(outbox.send().await, NONE);
}
