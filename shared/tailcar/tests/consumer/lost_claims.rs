//! What can happen between `prepare` and `apply`: another claim takes over, or the window is corrected.

use sqlx::PgPool;
use tailcar::NewJob;
use tailcar::job::JobStatus;
use testkit::inbox::body;
use testkit::jobs::{dead_reason_of, fence_of, new_job, put_in_state, queued, queued_job, state_of};
use testkit::windows::{first_minute, opened};

use crate::consumer::script::{Act, Bench};

#[testkit::test(OwnSchema)]
async fn lost_claim_rolls_its_effects_back_and_keeps_the_message(db: PgPool) {
    let id = queued_job(&db).await;
    let neighbour = queued_job(&db).await;
    let bench = Bench::new(&db, &[(&id, Act::TakenOver)]).await;

    let kept = bench.consume(&[("lost", body(&id, 0)), ("fine", body(&neighbour, 0))]).await;

    assert_eq!(kept, ["lost"]);
    assert_eq!(bench.effects_of(&id).await, 0);
    assert_eq!(state_of(&db, &id).await, JobStatus::Claimed, "the new claim holds it");
    assert_eq!(fence_of(&db, &id).await.0, 2);
    assert_eq!(bench.effects_of(&neighbour).await, 1);
}

#[testkit::test(OwnSchema)]
async fn correction_between_claim_and_apply_leaves_no_effect(db: PgPool) {
    let window = opened(&db, first_minute()).await;
    let id = queued(&db, &NewJob { window: Some(window.clone()), ..new_job("corrected") }).await;
    let bench = Bench::new(&db, &[(&id, Act::Corrected(window))]).await;

    let kept = bench.consume(&[("m", body(&id, 0))]).await;

    assert_eq!(kept, Vec::<String>::new());
    assert_eq!(bench.effects_of(&id).await, 0);
    assert_eq!(dead_reason_of(&db, &id).await.as_deref(), Some("STALE"));
}

#[testkit::test(OwnSchema)]
async fn job_of_a_current_window_has_its_effect(db: PgPool) {
    let window = opened(&db, first_minute()).await;
    let id = queued(&db, &NewJob { window: Some(window), ..new_job("current") }).await;
    let bench = Bench::new(&db, &[]).await;

    bench.consume(&[("m", body(&id, 0))]).await;

    assert_eq!(bench.effects_of(&id).await, 1);
    assert_eq!(state_of(&db, &id).await, JobStatus::Succeeded);
}

/// A failed commit looks the same as one whose answer was lost, so neither counts as success.
#[testkit::test(OwnSchema)]
async fn job_whose_commit_fails_is_applied_again_and_its_neighbour_is_done(db: PgPool) {
    let (id, neighbour) = (queued_job(&db).await, queued_job(&db).await);
    let bench = Bench::new(&db, &[(&id, Act::CommitFails)]).await;

    let kept = bench.consume(&[("m", body(&id, 0)), ("fine", body(&neighbour, 0))]).await;

    assert_eq!(kept, [""; 0]);
    assert_eq!((bench.effects_of(&id).await, bench.effects_of(&neighbour).await), (1, 1));
    assert_eq!(bench.prepared(), [id, neighbour]);
}

#[testkit::test(OwnSchema)]
async fn constraint_that_is_checked_at_the_commit_fails_only_its_own_job(db: PgPool) {
    let (id, neighbour) = (queued_job(&db).await, queued_job(&db).await);
    let bench = Bench::new(&db, &[(&id, Act::BreaksAConstraint)]).await;

    let kept = bench.consume(&[("m", body(&id, 0)), ("fine", body(&neighbour, 0))]).await;

    assert_eq!(kept, ["m"]);
    assert_eq!((bench.effects_of(&id).await, bench.effects_of(&neighbour).await), (0, 1));
    assert_eq!(fence_of(&db, &id).await.0, 1, "the attempt counts");
}

/// So a job whose holder died is not blocked for longer than that holder could have run, and a living holder
/// never loses its job.
#[testkit::test(OwnSchema)]
async fn claim_holds_for_the_time_that_is_left_and_a_margin(db: PgPool) {
    let (new, tried) = (queued_job(&db).await, queued_job(&db).await);
    put_in_state(&db, &tried, JobStatus::Retry).await;
    let bench = Bench::new(&db, &[(&new, Act::ReadsLease), (&tried, Act::ReadsLease)]).await;

    bench.consume(&[("new", body(&new, 0)), ("tried", body(&tried, 0))]).await;

    let leases = bench.leases();
    assert_eq!(leases.len(), 2);
    assert!(leases.iter().all(|lease| (61.0..=70.0).contains(lease)), "{leases:?}");
}
