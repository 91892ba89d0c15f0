//! Jobs that are moved to another time. The crossing model tries that in every state.

use chrono::{DateTime, TimeDelta, Utc};
use sqlx::PgPool;
use tailcar::{JobState, JobStatus, Payload, Rescheduling};
use testkit::jobs::put_in_state;
use testkit::number::whole;

use crate::protocol::scheduling::{Reminder, assert_relay_does_not_wait, call, remind, tomorrow};

#[testkit::test(OwnSchema)]
async fn job_is_moved_exactly_if_it_waits_or_was_cancelled(db: PgPool) {
    let expected = [
        "RESCHEDULED,queued",
        "TOO_LATE,running",
        "RESCHEDULED,retrying",
        "TOO_LATE,succeeded",
        "TOO_LATE,dead",
    ];
    for (status, expected) in testkit::jobs::ORDINARY_STATES.into_iter().zip(expected) {
        put_in_state(&db, &remind(&db, status.as_str(), Utc::now()).await, status).await;
        let moved = call(&db, &format!("reschedule_job('reminder', '{status}', now() + '1 day')")).await;
        assert_eq!(moved, format!("({expected})"));
    }
    call(&db, "cancel_job('reminder', 'DEAD')").await;

    assert_eq!(
        call(&db, "reschedule_job('reminder', 'DEAD', now() + '1 day')").await,
        "(RESCHEDULED,cancelled)"
    );
    assert_eq!(whole(&db, "select count(*) from job where tailcar_job_state(job_id) = 'scheduled'").await, 3);
    assert_eq!(call(&db, "reschedule_job('reminder', 'nobody', now())").await, "(UNKNOWN,)");
    assert!(call(&db, "reschedule_job('reminder', 'DEAD', null)").await.contains("run_at is missing"));
    assert!(
        call(&db, "reschedule_job('reminder', 'DEAD', 'infinity')").await.contains("after the year 9999")
    );
}

#[testkit::test(OwnSchema)]
async fn only_attempt_that_has_begun_is_not_given_back_by_cancelling_first(db: PgPool) {
    for (key, expected) in [("begun", "(TOO_LATE,cancelled)"), ("waiting", "(RESCHEDULED,cancelled)")] {
        let id = remind(&db, key, Utc::now()).await;
        sqlx::query("update outbox set max_attempts = 1").execute(&db).await.unwrap();
        if key == "begun" {
            put_in_state(&db, &id, JobStatus::Claimed).await;
        }
        call(&db, &format!("cancel_job('reminder', '{key}')")).await;

        assert_eq!(call(&db, &format!("reschedule_job('reminder', '{key}', now())")).await, expected);
    }
}

#[testkit::test(OwnSchema)]
async fn appointment_that_moves_away_and_back_has_one_reminder_for_its_tenant(db: PgPool) {
    let (first, second) = (tomorrow(), tomorrow() + TimeDelta::days(1));
    for constraints in ["set constraints all deferred", "set constraints all immediate"] {
        let mut tx = db.begin().await.unwrap();
        sqlx::raw_sql(constraints).execute(&mut *tx).await.unwrap();
        Reminder.key(constraints).tenant("acme").run_at(first).enqueue(&mut tx).await.unwrap();
        Reminder::reschedule(&mut tx, constraints, second).await.unwrap();
        Reminder::cancel(&mut tx, constraints).await.unwrap();

        let back = Reminder::reschedule(&mut tx, constraints, first).await.unwrap();

        tx.commit().await.unwrap();
        assert_eq!(back, Rescheduling::Rescheduled { was: JobState::Cancelled });
        let events =
            "select send_at, outbox.ordering_key from outbox join job using (job_id) where job_key = $1";
        let events: Vec<(DateTime<Utc>, String)> =
            sqlx::query_as(events).bind(constraints).fetch_all(&db).await.unwrap();
        assert_eq!(events, [(first, "acme".to_owned())]);
    }
}

#[testkit::test(OwnSchema)]
async fn move_that_is_not_committed_does_not_stall_the_relay(db: PgPool) {
    let id = remind(&db, "a", tomorrow()).await;
    for time in [DateTime::<Utc>::MIN_UTC, tomorrow() + TimeDelta::days(1)] {
        let mut tx = db.begin().await.unwrap();

        let moved = Reminder::reschedule(&mut tx, "a", time).await.unwrap();

        assert_eq!(moved, Rescheduling::Rescheduled { was: JobState::Scheduled });
        assert_relay_does_not_wait(&db, &id).await;
        tx.rollback().await.unwrap();
    }
}
