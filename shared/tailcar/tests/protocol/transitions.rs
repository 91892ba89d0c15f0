//! Compares each statement with the table in `job::state`: from every state it moves the row exactly where
//! `JobStatus::after` says, or changes no column.

use std::assert_matches;
use std::time::Duration;

use sqlx::PgPool;
use tailcar::attempt::claim::{Claim, claim_suspect};
use tailcar::attempt::finish;
use tailcar::job::JobStatus;
use tailcar::{DeadReason, JobId};
use testkit::give_back::{self, ClaimEnd};
use testkit::jobs::{
    DESTINATION, LEASE, asked, claimed, dead_reason_of, end_lease, fence_of, put_in_state, queued_job,
    redrive, row, state_of,
};
use testkit::transition::Transition;

/// The moves out of CLAIMED.
#[derive(Clone, Copy, Debug)]
enum Leave {
    Complete,
    Retry,
    Release,
    Defer,
    Bury,
}

impl Leave {
    const ALL: [Self; 5] = [Self::Complete, Self::Retry, Self::Release, Self::Defer, Self::Bury];

    fn transition(self) -> Transition {
        match self {
            Self::Complete => Transition::Complete,
            Self::Retry => Transition::Retry,
            Self::Release | Self::Defer => Transition::Release,
            Self::Bury => Transition::Bury,
        }
    }

    /// Makes the move; returns whether it succeeded.
    async fn make(self, db: &PgPool, claim: &Claim) -> bool {
        let delay = Duration::from_secs(2);
        let retried = match self {
            Self::Complete => return finish::complete(db, &[claim]).await.unwrap().len() == 1,
            Self::Bury => give_back::bury(db, claim, &DeadReason::Handler("UNREADABLE"), "why").await,
            Self::Retry => give_back::retry(db, claim, delay, "why").await,
            Self::Release => give_back::release(db, claim, delay, "why").await,
            Self::Defer => give_back::defer(db, claim, delay, "why").await,
        };
        retried.unwrap() != ClaimEnd::Lost
    }
}

/// Moves a job that `claim` holds to `status`. Except for CLAIMED, the claim has then lost it.
async fn move_on(db: &PgPool, id: &JobId, claim: &Claim, status: JobStatus) {
    let leave = match status {
        JobStatus::Claimed => return,
        JobStatus::Retry => Leave::Release,
        JobStatus::Succeeded => Leave::Complete,
        JobStatus::Pending | JobStatus::Dead => Leave::Bury,
        _ => panic!("no move leads to {status}"),
    };
    assert!(leave.make(db, claim).await);
    if status == JobStatus::Pending {
        redrive(db, id).await;
    }
}

#[testkit::test(OwnSchema)]
async fn claim_moves_every_state_as_the_table_says(db: PgPool) {
    for from in testkit::jobs::ORDINARY_STATES {
        let id = queued_job(&db).await;
        put_in_state(&db, &id, from).await;
        if from == JobStatus::Claimed {
            end_lease(&db, &id).await;
        }
        let before = fence_of(&db, &id).await;

        claim_suspect(&db, DESTINATION, &asked(&db, &id).await, LEASE).await.unwrap();

        let expected = Transition::Claim.apply(from);
        assert_eq!(state_of(&db, &id).await, *expected.as_ref().unwrap_or(&from), "claim from {from}");
        assert_eq!(fence_of(&db, &id).await != before, expected.is_ok(), "fence after claim from {from}");
    }
}

#[testkit::test(OwnSchema)]
async fn claim_leaves_a_live_lease_alone(db: PgPool) {
    let id = queued_job(&db).await;
    put_in_state(&db, &id, JobStatus::Claimed).await;
    let before = row(&db, &id).await;

    claim_suspect(&db, DESTINATION, &asked(&db, &id).await, LEASE).await.unwrap();

    assert_eq!(row(&db, &id).await, before);
}

#[testkit::test(OwnSchema, medium)]
async fn move_out_of_claimed_happens_from_no_other_state(db: PgPool) {
    for leave in Leave::ALL {
        for from in testkit::jobs::ORDINARY_STATES {
            let id = queued_job(&db).await;
            let claim = claimed(&db, &id).await.claim;
            move_on(&db, &id, &claim, from).await;
            let before = row(&db, &id).await;

            let happened = leave.make(&db, &claim).await;

            let holds = from == JobStatus::Claimed;
            assert_eq!(happened, holds, "{leave:?} from {from}");
            if holds {
                assert_eq!(state_of(&db, &id).await, leave.transition().apply(from).unwrap(), "{leave:?}");
            } else {
                assert_eq!(row(&db, &id).await, before, "{leave:?} from {from}");
            }
        }
    }
}

/// The row differs from the claim in nothing but its token.
#[testkit::test(OwnSchema)]
async fn each_guard_alone_refuses_a_former_claim(db: PgPool) {
    for leave in Leave::ALL {
        let id = queued_job(&db).await;
        let claim = claimed(&db, &id).await.claim;
        let other_token = "update outbox set claimed_by = gen_random_uuid() where job_id = $1";
        sqlx::query(other_token).bind(id.as_str()).execute(&db).await.unwrap();
        let before = row(&db, &id).await;

        assert!(!leave.make(&db, &claim).await, "{leave:?}");

        assert_eq!(row(&db, &id).await, before, "{leave:?}");
    }
}

#[testkit::test(OwnSchema)]
async fn complete_after_lease_was_taken_over_changes_nothing(db: PgPool) {
    let id = queued_job(&db).await;
    let stale = claimed(&db, &id).await.claim;
    end_lease(&db, &id).await;
    let fresh = claimed(&db, &id).await.claim;
    assert_eq!(fresh.attempt_count(), 2);

    assert_eq!(finish::complete(&db, &[&stale]).await.unwrap().len(), 0);
    assert_eq!(finish::complete(&db, &[&fresh]).await.unwrap().len(), 1);
}

#[testkit::test(OwnSchema)]
async fn lease_that_ran_out_without_a_successor_still_completes(db: PgPool) {
    let id = queued_job(&db).await;
    let claim = claimed(&db, &id).await.claim;
    end_lease(&db, &id).await;

    assert_eq!(finish::complete(&db, &[&claim]).await.unwrap().len(), 1);
}

#[testkit::test(OwnSchema)]
async fn failure_of_the_last_allowed_attempt_is_dead_at_once(db: PgPool) {
    let id = queued_job(&db).await;
    let delay = Duration::from_secs(2);
    for _ in 1..8 {
        let claim = claimed(&db, &id).await.claim;
        assert_matches!(give_back::retry(&db, &claim, delay, "why").await.unwrap(), ClaimEnd::Waiting { .. });
        testkit::jobs::wait(&db, &id, Duration::ZERO).await;
    }

    let last = claimed(&db, &id).await.claim;
    assert_eq!(give_back::retry(&db, &last, delay, "why").await.unwrap(), ClaimEnd::Dead);

    assert_eq!(state_of(&db, &id).await, JobStatus::Dead);
    assert_eq!(dead_reason_of(&db, &id).await.as_deref(), Some("ATTEMPTS_EXHAUSTED"));
}

#[testkit::test(OwnSchema)]
async fn retry_waits_by_the_database_clock_and_answers_that_wait(db: PgPool) {
    let id = queued_job(&db).await;
    let claim = claimed(&db, &id).await.claim;

    let retried = give_back::retry(&db, &claim, Duration::from_mins(1), "why").await.unwrap();

    let ClaimEnd::Waiting { wait } = retried else { panic!("{retried:?}") };
    assert!(wait <= Duration::from_mins(1) && wait > Duration::from_secs(55), "{wait:?}");
    let due: f64 = sqlx::query_scalar("select extract(epoch from next_attempt_at - now())::float8 from jobs")
        .fetch_one(&db)
        .await
        .unwrap();
    assert!((due - wait.as_secs_f64()).abs() < 5.0, "{due}");
}
