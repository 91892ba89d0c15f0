//! Every answer, and what happens to its message.

use std::time::Duration;

use sqlx::PgPool;
use tailcar::attempt::finish;
use tailcar::job::JobStatus;
use tailcar::{Identity, JobId, NewJob};
use testkit::inbox::{body, event, kept};
use testkit::jobs::{
    age, claimed, end_lease, new_job, put_in_state, queued, queued_job, redrive, state_of, wait,
};
use testkit::windows::{corrected, first_minute, opened};

use crate::consumer::script::Bench;

async fn in_state(db: &PgPool, status: JobStatus) -> JobId {
    let id = queued_job(db).await;
    put_in_state(db, &id, status).await;
    id
}

/// Consumes one message; returns whether it is kept and when it comes back.
async fn fate(bench: &Bench, body: String) -> (bool, Option<i32>) {
    let kept = bench.consume(&[("m", body)]).await;
    (!kept.is_empty(), bench.visibility_of("m"))
}

const ACKNOWLEDGED: (bool, Option<i32>) = (false, None);

#[testkit::test(OwnSchema)]
async fn won_job_is_done_and_its_message_acknowledged(db: PgPool) {
    let id = queued_job(&db).await;
    let bench = Bench::new(&db, &[]).await;

    assert_eq!(fate(&bench, body(&id, 0)).await, ACKNOWLEDGED);

    assert_eq!(state_of(&db, &id).await, JobStatus::Succeeded);
    assert_eq!(bench.effects_of(&id).await, 1);
}

#[testkit::test(OwnSchema)]
async fn message_of_a_terminal_or_younger_job_is_acknowledged_without_the_handler(db: PgPool) {
    let again = in_state(&db, JobStatus::Dead).await;
    redrive(&db, &again).await;
    let ids = [in_state(&db, JobStatus::Succeeded).await, in_state(&db, JobStatus::Dead).await, again];
    let bench = Bench::new(&db, &[]).await;

    for id in ids {
        assert_eq!(fate(&bench, body(&id, 0)).await, ACKNOWLEDGED);
    }

    assert_eq!(bench.prepared(), []);
}

#[testkit::test(OwnSchema)]
async fn message_of_a_job_that_is_dead_now_is_acknowledged_without_the_handler(db: PgPool) {
    let window = opened(&db, first_minute()).await;
    let stale = queued(&db, &NewJob { window: Some(window.clone()), ..new_job("stale") }).await;
    corrected(&db, &window).await;
    let max_age = Some(Duration::from_mins(10));
    let expired = queued(&db, &NewJob { max_age, ..new_job("expired") }).await;
    age(&db, &expired).await;
    let exhausted = queued(&db, &NewJob { max_attempts: 1, ..new_job("exhausted") }).await;
    let _ = claimed(&db, &exhausted).await;
    end_lease(&db, &exhausted).await;
    let bench = Bench::new(&db, &[]).await;

    for id in [stale, expired, exhausted] {
        assert_eq!(fate(&bench, body(&id, 0)).await, ACKNOWLEDGED);
        assert_eq!(state_of(&db, &id).await, JobStatus::Dead);
    }

    assert_eq!(bench.prepared(), []);
}

#[testkit::test(OwnSchema)]
async fn held_message_comes_back_when_the_lease_ends(db: PgPool) {
    let id = in_state(&db, JobStatus::Claimed).await;
    let bench = Bench::new(&db, &[]).await;

    let (kept, visibility) = fate(&bench, body(&id, 0)).await;

    assert!(kept);
    assert!((55..=60).contains(&visibility.unwrap()), "{visibility:?}");
    assert_eq!(bench.prepared(), []);
}

/// A sandbox that froze before its COMMIT keeps its job's row locked until the server ends it. With one
/// delivery a second, the message would reach the dead-letter queue meanwhile.
#[testkit::test(OwnSchema)]
async fn message_whose_job_stays_locked_comes_back_later_each_time(db: PgPool) {
    let id = queued_job(&db).await;
    let mut completing = db.begin().await.unwrap();
    let claim = claimed(&db, &id).await.claim;
    testkit::jobs::end_lease(&db, &id).await;
    let _ = finish::complete(&mut *completing, &[&claim]).await.unwrap();
    let bench = Bench::new(&db, &[]).await;

    for (receives, seconds) in [(1, 1), (2, 2), (6, 32)] {
        let mut event = event(&[("m", body(&id, 0))]);
        event["Records"][0]["attributes"]["ApproximateReceiveCount"] = receives.to_string().into();
        assert_eq!(kept(&bench.consume_event(event, Duration::from_mins(1)).await), ["m"]);
        assert_eq!(bench.visibility_of("m"), Some(seconds), "delivery {receives}");
    }

    completing.commit().await.unwrap();
    assert_eq!(bench.consume(&[("m", body(&id, 0))]).await, Vec::<String>::new());
}

#[testkit::test(OwnSchema)]
async fn early_message_comes_back_when_its_job_is_due(db: PgPool) {
    let id = in_state(&db, JobStatus::Retry).await;
    wait(&db, &id, Duration::from_secs(50)).await;
    let bench = Bench::new(&db, &[]).await;

    let (kept, visibility) = fate(&bench, body(&id, 0)).await;

    assert!(kept);
    assert!((45..=50).contains(&visibility.unwrap()), "{visibility:?}");
    assert_eq!(bench.prepared(), []);
}

#[testkit::test(OwnSchema)]
async fn message_nobody_can_decide_is_left_and_soon_back(db: PgPool) {
    let elsewhere = queued(&db, &NewJob { destination: "price".to_owned(), ..new_job("elsewhere") }).await;
    let bodies = [
        String::new(),
        "not a message".to_owned(),
        body(&Identity::new("no such job").job_id(), 0),
        body(&elsewhere, 0),
        body(&queued_job(&db).await, 1),
    ];
    let bench = Bench::new(&db, &[]).await;

    for body in bodies {
        assert_eq!(fate(&bench, body.clone()).await, (true, Some(10)), "{body}");
    }

    assert_eq!(bench.prepared(), []);
}

#[testkit::test(OwnSchema)]
async fn only_a_job_whose_last_attempt_never_ended_is_run_after_the_others(db: PgPool) {
    let retried = in_state(&db, JobStatus::Retry).await;
    let abandoned = in_state(&db, JobStatus::Claimed).await;
    end_lease(&db, &abandoned).await;
    let new = queued_job(&db).await;
    let bench = Bench::new(&db, &[]).await;

    let kept =
        bench.consume(&[("a", body(&abandoned, 0)), ("r", body(&retried, 0)), ("n", body(&new, 0))]).await;

    assert_eq!(kept, Vec::<String>::new());
    assert_eq!(bench.prepared(), [retried, new, abandoned]);
}
