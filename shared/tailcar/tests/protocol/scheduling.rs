//! Jobs that wait for their time, and jobs that are cancelled.

use std::time::Duration;

use chrono::{DateTime, SubsecRound, TimeDelta, Utc};
use serde::{Deserialize, Serialize};
use sqlx::{AssertSqlSafe, PgPool};
use tailcar::attempt::finish::complete;
use tailcar::monitor::gauges;
use tailcar::relay::burial::{self, Unsendable};
use tailcar::relay::outbox::{self, Bounds, Cursor, EventKey, Postponed};
use tailcar::repair::reconciler::{self, Pace, Position};
use tailcar::{Cancellation, JobId, JobState, JobStatus, JobType, Payload, cancel, enqueue_all, job_state};
use testkit::jobs::{DESTINATION, claimed, put_in_state, queued_job, redrive};
use testkit::locks::wait_for_waiting;
use testkit::number::whole;
use testkit::outbox::buffers_in;
use testkit::pools::crowd;

const BOUNDS: Bounds = Bounds { events: 10, bytes: 10_000, body_bytes: 1_000 };

#[derive(Serialize, Deserialize)]
pub struct Reminder;

impl Payload for Reminder {
    const TYPE: JobType = JobType::new("reminder").destination(DESTINATION).max_age(Duration::from_mins(1));
}

pub fn tomorrow() -> DateTime<Utc> {
    Utc::now().trunc_subsecs(0) + TimeDelta::days(1)
}

pub async fn remind(db: &PgPool, key: &str, time: DateTime<Utc>) -> JobId {
    Reminder.key(key).run_at(time).enqueue(&mut db.acquire().await.unwrap()).await.unwrap().id
}

/// Runs each statement of the relay for a job that is locked, with a short lock timeout.
pub async fn assert_relay_does_not_wait(db: &PgPool, id: &JobId) {
    let (db, key) = (&crowd(db, 1).await, EventKey { event_id: id.to_string(), send_round: 0 });
    let failed = Postponed { key: key.clone(), delay: Duration::ZERO, error: "why".to_owned() };
    let refused = Unsendable { key: key.clone(), reason: "REFUSED", error: "why".to_owned() };
    assert!(outbox::read_due(db, DESTINATION, Cursor::START, BOUNDS).await.unwrap().events.is_empty());
    assert_eq!(outbox::mark_published(db, &[key]).await.unwrap(), 0);
    assert_eq!(outbox::postpone(db, &[failed]).await.unwrap(), 0);
    assert_eq!(burial::bury(db, &[refused]).await.unwrap(), 0);
}

/// The result of a function of the outbox as text, or its error.
pub async fn call(db: &PgPool, function: &str) -> String {
    let select =
        sqlx::query_scalar(AssertSqlSafe(format!("select concat(tailcar_outbox.tailcar_{function})")));
    select.fetch_one(db).await.unwrap_or_else(|error| error.to_string())
}

#[testkit::test(OwnSchema)]
async fn every_time_of_a_scheduled_job_is_its_due_time(db: PgPool) {
    let due = tomorrow();
    remind(&db, "rust", due).await;
    let redriven = remind(&db, "cancelled and redriven", due).await;
    cancel(&mut db.acquire().await.unwrap(), &redriven).await.unwrap();
    redrive(&db, &redriven).await;
    call(&db, &format!("enqueue_job('reminder', '{{}}', 'sql', '{DESTINATION}', run_at => '{due}')")).await;
    remind(&db, "sql", due).await;

    let times = "select job_key, status, array[enqueued_at, next_attempt_at, send_at] from tailcar_job_detail order by 1";
    let found: Vec<(String, String, [DateTime<Utc>; 3])> =
        sqlx::query_as(times).fetch_all(&db).await.unwrap();
    assert_eq!(
        found,
        ["cancelled and redriven", "rust", "sql"].map(|key| (key.to_owned(), "PENDING".to_owned(), [due; 3]))
    );
    assert_eq!(Reminder::state(&db, "sql").await.unwrap(), Some(JobState::Scheduled));
    assert_eq!(call(&db, "job_state('reminder', 'rust')").await, "scheduled");
}

#[testkit::test(OwnSchema)]
async fn time_in_the_past_is_now_and_one_beyond_the_calendar_is_refused(db: PgPool) {
    remind(&db, "yesterday", Utc::now() - TimeDelta::days(1)).await;
    remind(&db, "long\0ago", DateTime::<Utc>::MIN_UTC).await;
    let at_once = "job_state((tailcar_outbox.tailcar_enqueue_job('reminder', run_at => '-infinity')).job_id)";
    assert_eq!(call(&db, at_once).await, "queued");
    let never = Reminder.run_at(DateTime::<Utc>::MAX_UTC).enqueue(&mut db.acquire().await.unwrap()).await;

    assert_eq!(
        whole(&db, "select count(*) from jobs where enqueued_at between created_at and now()").await,
        3
    );
    assert!(format!("{never:?}").contains("after the year 9999"), "{never:?}");
    assert!(call(&db, "enqueue_job('reminder', run_at => 'infinity')").await.contains("after the year 9999"));
}

#[testkit::test(OwnSchema, medium)]
async fn scheduled_jobs_count_in_no_gauge_and_more_of_them_cost_nothing_more(db: PgPool) {
    remind(&db, "due", Utc::now()).await;
    let (mut connection, mut costs) = (db.acquire().await.unwrap(), Vec::new());
    for count in [3_000, 9_000] {
        enqueue_all(&mut connection, (0..count).map(|_| Reminder.run_at(tomorrow()))).await.unwrap();
        sqlx::query("analyze job, outbox").execute(&db).await.unwrap();

        let minute = buffers_in(&mut connection, &["job", "outbox"], async |db| {
            assert_eq!(gauges::unfinished(&mut *db).await.unwrap()[0].count, 1);
            assert_eq!(gauges::new_events(&mut *db).await.unwrap()[0].count, 1);
            assert_eq!(
                outbox::read_due(&mut *db, DESTINATION, Cursor::START, BOUNDS).await.unwrap().events.len(),
                1
            );
            let mut next = Some(Position::default());
            while let Some(position) = next {
                next = reconciler::requeue(&mut *db, &Pace::default(), &position).await.unwrap().next;
            }
        });
        costs.push(minute.await.unwrap().1);
    }
    assert!(costs[1] < costs[0] + 100, "buffers: {costs:?}");
}

#[testkit::test(OwnSchema)]
async fn job_is_cancelled_exactly_if_it_could_still_run_and_then_needs_nobody(db: PgPool) {
    let expected = [
        "(CANCELLED,queued)",
        "(CANCELLED,running)",
        "(CANCELLED,retrying)",
        "(FINISHED,succeeded)",
        "(CANCELLED,dead)",
    ];
    for (status, expected) in testkit::jobs::ORDINARY_STATES.into_iter().zip(expected) {
        put_in_state(&db, &remind(&db, status.as_str(), Utc::now()).await, status).await;
        assert_eq!(call(&db, &format!("cancel_job('reminder', '{status}')")).await, expected);
    }

    assert_eq!(call(&db, "cancel_job('reminder', 'PENDING')").await, "(FINISHED,cancelled)");
    assert_eq!(call(&db, "cancel_job('reminder', 'nobody')").await, "(UNKNOWN,)");
    assert_eq!(Reminder::state(&db, "nobody").await.unwrap(), None);
    let dead = gauges::dead(&db).await.unwrap();
    let cancelled = dead.iter().find(|dead| dead.reason == "CANCELLED").unwrap();
    assert_eq!((cancelled.count, cancelled.needs_somebody()), (4, false));
    assert_eq!(whole(&db, "select count(*) from job_failure where error like '%cancel%'").await, 0);
    assert_eq!(whole(&db, "select count(*) from outbox").await, 0);
}

#[testkit::test(OwnSchema)]
async fn dead_job_that_is_cancelled_escapes_the_redrive_of_its_cause_and_a_stale_one_stays_stale(db: PgPool) {
    let mut connection = db.acquire().await.unwrap();
    for key in ["wanted", "withdrawn", "stale"] {
        put_in_state(&db, &remind(&db, key, Utc::now()).await, JobStatus::Dead).await;
    }
    sqlx::query("update job_death set dead_reason = 'STALE' where job_id = (select job_id from job where job_key = 'stale')").execute(&db).await.unwrap();

    assert_eq!(
        Reminder::cancel(&mut connection, "withdrawn").await.unwrap(),
        Cancellation::Cancelled { was: JobState::Dead }
    );
    assert_eq!(
        Reminder::cancel(&mut connection, "stale").await.unwrap(),
        Cancellation::Finished(JobState::Dead)
    );
    let all = serde_json::json!({ "action": "redrive", "filter": {}, "who": "on call", "why": "it is back" });
    tailcar::repair::operator::answer(&db, &all).await.unwrap();

    let ends = sqlx::query_scalar::<_, String>(
        "select concat_ws(', ', status, dead_reason, last_error) from jobs order by job_key",
    );
    assert_eq!(
        ends.fetch_all(&db).await.unwrap(),
        [
            "DEAD, STALE, it cannot be read",
            "PENDING",
            "DEAD, CANCELLED, cancelled while it was dead of UNREADABLE: it cannot be read"
        ]
    );
}

#[testkit::test(OwnSchema)]
async fn job_keeps_its_tenant_however_often_it_is_cancelled_and_redriven(db: PgPool) {
    let mut connection = db.acquire().await.unwrap();
    let id = Reminder.key("a").tenant("acme").enqueue(&mut connection).await.unwrap().id;
    for _ in 0..2 {
        cancel(&mut connection, &id).await.unwrap();
        redrive(&db, &id).await;

        let due = outbox::read_due(&db, DESTINATION, Cursor::START, BOUNDS).await.unwrap();
        let tenants: Vec<_> = due.events.iter().map(|event| event.ordering_key.as_deref()).collect();
        assert_eq!(tenants, [Some("acme")]);
    }
}

#[testkit::test(OwnSchema)]
async fn cancel_that_is_not_committed_neither_stalls_the_relay_nor_counts(db: PgPool) {
    let id = remind(&db, "kept", tomorrow()).await;
    let mut tx = db.begin().await.unwrap();

    assert_eq!(
        Reminder::cancel(&mut tx, "kept").await.unwrap(),
        Cancellation::Cancelled { was: JobState::Scheduled }
    );
    assert_relay_does_not_wait(&db, &id).await;
    tx.rollback().await.unwrap();

    assert_eq!(Reminder::state(&db, "kept").await.unwrap(), Some(JobState::Scheduled));
}

#[testkit::test(OwnSchema)]
async fn cancel_waits_for_a_completion_under_way_and_is_then_too_late(db: PgPool) {
    let id = queued_job(&db).await;
    let claim = claimed(&db, &id).await.claim;
    let (mut consumer, mut writer) = (db.begin().await.unwrap(), db.acquire().await.unwrap());
    assert_eq!(complete(&mut *consumer, &[&claim]).await.unwrap().len(), 1);

    let (cancelled, ()) = tokio::join!(cancel(&mut writer, &id), async {
        wait_for_waiting(&db, 1).await;
        consumer.commit().await.unwrap();
    });

    assert_eq!(cancelled.unwrap(), Cancellation::Finished(JobState::Succeeded));
}

#[testkit::test(OwnSchema)]
async fn completion_does_not_wait_for_a_cancel_under_way_and_is_too_late_after_it(db: PgPool) {
    let id = queued_job(&db).await;
    let claim = claimed(&db, &id).await.claim;
    let mut writer = db.begin().await.unwrap();
    cancel(&mut writer, &id).await.unwrap();

    assert!(complete(&db, &[&claim]).await.unwrap_err().is_transient());
    writer.commit().await.unwrap();

    assert!(complete(&db, &[&claim]).await.unwrap().is_empty());
    assert_eq!(job_state(&db, &id).await.unwrap(), Some(JobState::Cancelled));
}
