//! A job that has succeeded loses its event long before its retention ends, and nobody misses that.

use std::time::Duration;

use serde_json::json;
use sqlx::{AssertSqlSafe, PgConnection, PgPool};
use tailcar::attempt::answer::Answer;
use tailcar::attempt::claim::claim_suspect;
use tailcar::job::JobStatus;
use tailcar::lambda::time_left::TimeLeft;
use tailcar::monitor::gauges;
use tailcar::relay::outbox::{self, Bounds, Cursor};
use tailcar::repair::dead_letter::decide::{Decision, SPACING, decide};
use tailcar::repair::janitor::{self, JanitorReport, Retention};
use tailcar::repair::operator::inspect;
use tailcar::repair::reconciler::{self, Pace, Position};
use tailcar::{Cancellation, Enqueued, JobState, NewJob};
use testkit::jobs::{DESTINATION, LEASE, asked, new_job, put_in_state, queued, queued_job, redrive};
use testkit::number::whole;
use testkit::outbox::{buffers_of, count, fill, vacuum};

use crate::repair::fixtures::{events, relay};

/// The events of this many jobs stay.
const KEPT: i64 = 10_000;

async fn execute(db: &PgPool, sql: &str) {
    sqlx::raw_sql(AssertSqlSafe(sql)).execute(db).await.unwrap();
}

async fn clean(db: &PgPool) -> JanitorReport {
    janitor::run(db, &Retention::default(), TimeLeft::lasting(Duration::from_hours(1))).await.unwrap()
}

/// Has `jobs` jobs of the destination `filler` succeed.
async fn succeed(db: &PgPool, jobs: i64) {
    let rows = format!(
        "set local session_replication_role = replica;
         with made as (
             insert into job (job_id, job_key, job_type, destination, max_attempts, payload, attempt_count, status, finished_at)
             select tailcar_random_id(), n, 'filler', 'filler', 8, jsonb_build_object('data', repeat('x', 90)), 1,
                    'SUCCEEDED', clock_timestamp()
               from generate_series(1, {jobs}) as n
             returning job_id
         )
         insert into outbox_event (event_id, job_id, event_type, destination, redrive_generation, body, status, published_at)
         select 'filler:' || job_id || ':0', job_id, 'filler', 'filler', 0, repeat('x', 240), 'PUBLISHED', now() from made"
    );
    execute(db, &rows).await;
}

#[testkit::test(OwnSchema)]
async fn only_sent_events_of_jobs_that_succeed_after_the_first_run_go(db: PgPool) {
    let earlier = queued_job(&db).await;
    put_in_state(&db, &earlier, JobStatus::Succeeded).await;
    clean(&db).await;
    let mut kept = vec![earlier];
    for status in [JobStatus::Pending, JobStatus::Claimed, JobStatus::Retry, JobStatus::Dead] {
        kept.push(queued_job(&db).await);
        put_in_state(&db, kept.last().unwrap(), status).await;
    }
    execute(&db, "update job set dismissed_at = clock_timestamp() where status = 'DEAD'").await;
    let redriven = queued_job(&db).await;
    put_in_state(&db, &redriven, JobStatus::Dead).await;
    redrive(&db, &redriven).await;
    put_in_state(&db, &redriven, JobStatus::Succeeded).await;
    let redriven_event = "select tailcar_publish('mail', 'x', id => 'once');
                          select tailcar_bury(array[event_id], '{0}', '{R}', '{e}', 'UNSENDABLE') from outbox_event where job_id is null;
                          update outbox_event set status = 'NEW', dead_reason = null where destination = 'mail';
                          update job set status = 'PENDING', dead_reason = null, finished_at = null where destination = 'mail'";
    execute(&db, redriven_event).await;
    relay(&db).await;
    assert_eq!(
        whole(&db, "select count(*) from job where destination = 'mail' and status = 'SUCCEEDED'").await,
        1
    );
    kept.push(queued_job(&db).await);
    put_in_state(&db, kept.last().unwrap(), JobStatus::Succeeded).await;
    let (of_redriven, jobs) =
        (events(&db, &redriven).await.len() as u64, whole(&db, "select count(*) from job").await);
    succeed(&db, KEPT + 2_500).await;

    let report = clean(&db).await;

    assert_eq!(report, JanitorReport { events: 2_500 + of_redriven, ..JanitorReport::default() });
    assert_eq!(events(&db, &redriven).await.len(), 0);
    for id in &kept {
        assert_eq!(events(&db, id).await.len(), 1);
    }
    assert_eq!(count(&db, "mail", "PUBLISHED").await.unwrap(), 1);
    assert_eq!(count(&db, "filler", "PUBLISHED").await.unwrap(), KEPT);
    assert_eq!(whole(&db, "select count(*) from job").await, jobs + KEPT + 2_500);
    assert_eq!(clean(&db).await, JanitorReport::default());
}

#[testkit::test(OwnSchema)]
async fn job_without_its_event_still_answers_for_its_message_and_its_key(db: PgPool) {
    clean(&db).await;
    let job = new_job("trimmed");
    let id = queued(&db, &job).await;
    put_in_state(&db, &id, JobStatus::Succeeded).await;
    relay(&db).await;
    succeed(&db, KEPT).await;
    assert_eq!(clean(&db).await.events, 1);
    let (message, mut writer) = (asked(&db, &id).await, db.acquire().await.unwrap());

    assert_eq!(claim_suspect(&db, DESTINATION, &message, LEASE).await.unwrap().answer, Answer::Finished);
    assert_eq!(decide(&db, DESTINATION, &[message], SPACING).await.unwrap(), [Decision::Finished]);
    let again = [job.clone(), NewJob { payload: json!({"other": 1}), ..job }];
    assert_eq!(tailcar::enqueue(&mut writer, &again).await.unwrap(), [Enqueued::Known, Enqueued::Conflict]);
    assert_eq!(tailcar::cancel(&mut writer, &id).await.unwrap(), Cancellation::Finished(JobState::Succeeded));
    assert_eq!(tailcar::job_state(&db, &id).await.unwrap(), Some(JobState::Succeeded));
    let shown = inspect::job(&db, &id).await.unwrap().unwrap();
    assert_eq!((&shown["state"], &shown["events"]), (&json!("succeeded"), &json!([])));

    execute(&db, "update job set finished_at = now() - interval '36 days' where destination = 'news'").await;
    assert_eq!(clean(&db).await, JanitorReport { jobs: 1, ..JanitorReport::default() });
}

#[testkit::test(OwnSchema)]
async fn plans_made_for_a_trimmed_outbox_hold_in_a_backlog(db: PgPool) {
    const BOUNDS: Bounds = Bounds { events: 100, bytes: 1 << 20, body_bytes: 1 << 20 };
    execute(&db, "alter table job set (autovacuum_enabled = false); alter table outbox_event set (autovacuum_enabled = false)").await;
    clean(&db).await;
    succeed(&db, 15_000).await;
    clean(&db).await;
    // As small as if it had always been trimmed.
    vacuum(&db, &["job", "outbox_event"]).await;
    execute(&db, "vacuum full outbox_event").await;
    vacuum(&db, &["outbox_event"]).await;
    let bytes = whole(&db, "select pg_total_relation_size('job') / 15000").await;
    assert!(bytes <= 1_000, "a job keeps {bytes} bytes");
    let all = async |db: &mut PgConnection| {
        let watch = sqlx::query("select tailcar_outbox.tailcar_due_destinations('{news, idle}', null)");
        watch.execute(&mut *db).await.unwrap();
        let due = outbox::read_due(&mut *db, "news", Cursor::START, BOUNDS).await.unwrap().events;
        let keys: Vec<_> = due.into_iter().map(|event| event.key).collect();
        outbox::mark_published(&mut *db, &keys).await.unwrap();
        reconciler::requeue(&mut *db, &Pace { limit: 100, ..Pace::default() }, &Position::default())
            .await
            .unwrap();
        gauges::new_events(&mut *db).await.unwrap();
        gauges::dead_events(&mut *db).await.unwrap();
        janitor::remove_jobs(&mut *db, Duration::ZERO, 10).await.unwrap();
    };
    let mut session = db.acquire().await.unwrap();
    // PostgreSQL may keep a plan after five executions.
    for _ in 0..8 {
        all(&mut session).await;
    }
    fill(&db, "news", "backlog", 20_000, "{}").await.unwrap();

    let rows_read = async |db: &mut PgConnection| {
        let read = "select sum(pg_stat_get_xact_tuples_returned(oid))::bigint
                      from pg_class left join pg_index on indexrelid = oid
                     where coalesce(indrelid, oid) = 'outbox_event'::regclass";
        let before: i64 = sqlx::query_scalar(read).fetch_one(&mut *db).await.unwrap();
        all(db).await;
        sqlx::query_scalar::<_, i64>(read).fetch_one(db).await.unwrap() - before
    };
    let (rows, _) = buffers_of(&mut session, rows_read).await.unwrap();

    // The gauge counts 2,000.
    assert!((2_000..4_000).contains(&rows), "{rows} rows beside a backlog of 20,000");
}
