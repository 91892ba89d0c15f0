//! A job that moves between the outbox, the successes and the deaths is in exactly one of them, and loses nothing on the way.

use std::time::Duration;

use chrono::Utc;
use serde_json::json;
use sqlx::{PgConnection, PgPool};
use tailcar::attempt::claim::Claim;
use tailcar::attempt::finish;
use tailcar::relay::outbox::{Bounds, Cursor, read_due};
use tailcar::repair::janitor::remove_jobs;
use tailcar::repair::operator::order::{Order, Selection};
use tailcar::{DeadReason, JobId, JobStatus, NewJob, Part, cancel, reschedule};
use testkit::give_back;
use testkit::jobs::{
    DESTINATION, claimed, inconsistencies, new_job, put_in_state, queued, queued_job, redrive,
};
use testkit::number::whole;
use tokio::time::sleep;

use crate::protocol::scheduling::tomorrow;

#[testkit::test(OwnSchema)]
async fn ordering_key_workflow_number_and_artifact_survive_every_move(db: PgPool) {
    testkit::artifacts::referenced(&db, "k").await;
    let artifact = Some(Part { key: "k".to_owned(), offset: 7, length: 9 });
    let job = NewJob { artifact: artifact.clone(), ordering_key: Some("acme".to_owned()), ..new_job("a") };
    let id = queued(&db, &job).await;
    let conflict = DeadReason::Handler("WORKFLOW_CONFLICT");
    let _ = give_back::bury(&db, &claimed(&db, &id).await.claim, &conflict, "taken").await.unwrap();
    let mut writer = db.acquire().await.unwrap();

    for moves in
        ["redrive", "die redrive", "cancel redrive", "cancel hasten", "die cancel hasten", "postpone hasten"]
    {
        for step in moves.split(' ') {
            match step {
                "redrive" => redrive(&db, &id).await,
                "die" => put_in_state(&db, &id, JobStatus::Dead).await,
                "cancel" => drop(cancel(&mut writer, &id).await.unwrap()),
                "postpone" => drop(reschedule(&mut writer, &id, tomorrow()).await.unwrap()),
                _ => drop(reschedule(&mut writer, &id, Utc::now()).await.unwrap()),
            }
            assert_eq!(whole(&db, "select workflow_generation from tailcar_job_detail").await, 1, "{moves}");
            assert_eq!(inconsistencies(&db).await, [""; 0], "{moves}");
            let refusal = sqlx::query("delete from artifact").execute(&db).await.unwrap_err();
            assert_eq!(refusal.as_database_error().unwrap().constraint(), Some("job_artifact_fkey"));
        }
        let bounds = Bounds { events: 10, bytes: 10_000, body_bytes: 1_000 };
        let due = read_due(&db, DESTINATION, Cursor::START, bounds).await.unwrap().events;
        assert_eq!(due.iter().map(|event| event.ordering_key.as_deref()).collect::<Vec<_>>(), [Some("acme")]);
    }
    assert_eq!(claimed(&db, &id).await.artifact, artifact);
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Move {
    Complete,
    Die,
    Cancel,
    Reschedule,
    Redrive,
    Retire,
    Delete,
}

impl Move {
    const ALL: [Self; 7] = [
        Self::Complete,
        Self::Die,
        Self::Cancel,
        Self::Reschedule,
        Self::Redrive,
        Self::Retire,
        Self::Delete,
    ];

    async fn make(self, db: &PgPool, session: &mut PgConnection, id: &JobId, claim: &Claim) {
        match self {
            // A completion gives up if it meets a lock.
            Self::Complete => {
                drop(
                    finish::complete(session, &[claim]).await.map_err(|error| assert!(error.is_transient())),
                );
            }
            Self::Die => {
                let _ = give_back::bury(session, claim, &DeadReason::Handler("LATE"), "why").await.unwrap();
            }
            Self::Cancel => drop(cancel(session, id).await.unwrap()),
            Self::Reschedule => drop(reschedule(session, id, Utc::now()).await.unwrap()),
            Self::Redrive => {
                let selection = Selection::Ids(vec![id.clone()]);
                let order =
                    Order { selection, dry_run: false, who: "ada".to_owned(), why: "a test".to_owned() };
                tailcar::repair::operator::redrive::redrive(db, &order, None).await.unwrap();
            }
            Self::Retire => drop(remove_jobs(session, Duration::ZERO, 10, &mut None).await.unwrap()),
            Self::Delete => drop(sqlx::query("delete from job").execute(session).await.unwrap()),
        }
    }
}

/// The first move stays uncommitted until the second has ended or waits for it.
#[testkit::test(OwnSchema, medium)]
async fn job_is_in_exactly_one_table_after_any_two_moves_at_the_same_moment(db: PgPool) {
    const WAITING: &str = "select count(*) from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'";
    // A redrive commits its own transaction, so it can only come second.
    let firsts = Move::ALL.into_iter().filter(|first| *first != Move::Redrive);
    for (first, second) in firsts.flat_map(|first| Move::ALL.map(|second| (first, second))) {
        for before in [None, Some(Move::Die), Some(Move::Cancel)] {
            let id = queued_job(&db).await;
            let claim = claimed(&db, &id).await.claim;
            let (mut tx, mut other) = (db.begin().await.unwrap(), db.acquire().await.unwrap());
            if let Some(before) = before {
                before.make(&db, &mut other, &id, &claim).await;
            }
            first.make(&db, &mut tx, &id, &claim).await;

            let mut rival = Box::pin(second.make(&db, &mut other, &id, &claim));
            let has_ended = loop {
                tokio::select! {
                    () = &mut rival => break true,
                    () = sleep(Duration::from_millis(5)) => {}
                }
                if whole(&db, WAITING).await > 0 {
                    break false;
                }
            };
            tx.commit().await.unwrap();
            if !has_ended {
                rival.await;
            }

            let case = format!("{before:?}, then {first:?} beside {second:?}");
            assert_eq!(inconsistencies(&db).await, [""; 0], "{case}");
            let statuses = sqlx::query_scalar("select coalesce(jsonb_agg(status), '[]') from jobs");
            let statuses: serde_json::Value = statuses.fetch_one(&db).await.unwrap();
            match (before, first) {
                _ if second == Move::Delete => assert_eq!(statuses, json!([]), "{case}"),
                (None, Move::Complete) => assert_eq!(statuses, json!(["SUCCEEDED"]), "{case}"),
                (Some(Move::Cancel), Move::Reschedule) => assert_ne!(statuses, json!([]), "{case}"),
                (None, Move::Die | Move::Cancel) => assert_ne!(statuses, json!(["SUCCEEDED"]), "{case}"),
                _ => {}
            }
            sqlx::query("delete from job").execute(&db).await.unwrap();
        }
    }
}
