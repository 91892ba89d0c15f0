//! What keeps a relay on duty with `Profile=on-demand`, and what does not.

use std::time::Duration;

use sqlx::PgPool;
use tailcar::database::Declarations;
use tailcar::database::limits::Declaration;
use tailcar::job::JobStatus;
use tailcar::job::limit::Limits;
use tailcar::relay::OnDemand;
use tailcar::relay::duty::{Duty, Step};
use tailcar::{JobId, JobRequest, Limit, NewEvent};
use testkit::jobs::{new_job, put_in_state, queued_job, wait};

use crate::relay::fixtures::{BUDGET, NEWS, drain, execute, on_demand, relay};

const MINUTE: Duration = Duration::from_mins(1);
const HOUR: Duration = Duration::from_hours(1);

/// Whether a scheduled run stays when it has sent all that is due: beside a consumer function, and beside workers.
async fn stays(db: &PgPool) -> [bool; 2] {
    drain(&relay(db)).await;
    let (destinations, mut stays) = (vec![NEWS.to_owned()], [false; 2]);
    for (stays, for_workers) in stays.iter_mut().zip([Vec::new(), destinations.clone()]) {
        let settings = OnDemand { for_workers, ..on_demand() };
        let (duty, mut step) = (Duty::new(&settings, &destinations, Vec::new()), Step::Arrive);
        while !matches!(step, Step::Stay | Step::Exit) {
            step = duty.advance(&mut db.acquire().await.unwrap(), step, BUDGET).await.unwrap();
        }
        *stays = step == Step::Stay;
    }
    stays
}

/// Enqueues two jobs under `limit`, sends what it allows, and returns the first.
async fn two_under(db: &PgPool, limit: Limit, group: Option<&str>) -> JobId {
    execute(db, "truncate job, tailcar_admission, tailcar_group_look cascade").await;
    let mut limits = Limits::default();
    limits.add(limit).unwrap();
    Declarations::of_limits([Declaration::new(NEWS, limits)]).apply_once(db).await.unwrap();
    for name in ["first", "second"] {
        let job = group.into_iter().fold(JobRequest::from(new_job(name)), JobRequest::group);
        job.enqueue(&mut db.acquire().await.unwrap()).await.unwrap();
    }
    drain(&relay(db)).await;
    new_job("first").identity.job_id()
}

#[testkit::test(OwnSchema)]
async fn job_without_a_group_keeps_it_until_it_is_finished_unless_a_worker_has_it(db: PgPool) {
    use JobStatus::{Claimed, Dead, Pending, Retry, Succeeded};
    assert_eq!(stays(&db).await, [false; 2]);
    for (status, keeps) in
        [(Pending, true), (Claimed, true), (Retry, true), (Succeeded, false), (Dead, false)]
    {
        execute(&db, "delete from job").await;
        put_in_state(&db, &queued_job(&db).await, status).await;

        assert_eq!(stays(&db).await, [keeps, false], "{status:?}");
    }
}

#[testkit::test(OwnSchema)]
async fn later_job_keeps_it_only_if_the_next_scheduled_run_may_be_too_late(db: PgPool) {
    for (delay, keeps) in [(Duration::from_secs(119), true), (HOUR, false)] {
        let later = || JobRequest::from(new_job("later")).run_at(chrono::Utc::now() + delay);
        for job in [later(), later().group("a")] {
            job.enqueue(&mut db.acquire().await.unwrap()).await.unwrap();
            assert_eq!(stays(&db).await, [keeps; 2], "{delay:?}");
            execute(&db, "delete from job").await;
        }
        let retry = queued_job(&db).await;
        put_in_state(&db, &retry, JobStatus::Retry).await;
        wait(&db, &retry, delay).await;
        assert_eq!(stays(&db).await, [keeps, false], "{delay:?}");
        execute(&db, "delete from job").await;
    }
}

#[testkit::test(OwnSchema, medium)]
async fn parked_job_keeps_it_only_while_its_turn_is_near(db: PgPool) {
    for (limit, group, end, keeps) in [
        (Limit::in_order(), Some("a"), JobStatus::Claimed, [true; 2]),
        (Limit::in_order(), Some("a"), JobStatus::Dead, [false; 2]),
        (Limit::group_rate(1, MINUTE), Some("a"), JobStatus::Succeeded, [true; 2]),
        (Limit::group_rate(1, HOUR), Some("a"), JobStatus::Succeeded, [false; 2]),
        (Limit::destination_rate(1, MINUTE), None, JobStatus::Succeeded, [true; 2]),
        (Limit::destination_rate(1, HOUR), None, JobStatus::Succeeded, [false; 2]),
        (Limit::destination_rate(1, HOUR), None, JobStatus::Claimed, [true, false]),
    ] {
        put_in_state(&db, &two_under(&db, limit, group).await, end).await;

        assert_eq!(stays(&db).await, keeps, "{limit:?}, {end:?}");
    }
}

#[testkit::test(OwnSchema)]
async fn paused_or_unreachable_destination_keeps_it_only_near_the_end_or_while_a_job_runs(db: PgPool) {
    let first = two_under(&db, Limit::in_order(), Some("a")).await;
    execute(&db, "update lane set pause_count = 1, paused_until = now() + '1 hour'").await;
    queued_job(&db).await;
    assert_eq!(stays(&db).await, [false; 2]);
    execute(&db, "update lane set paused_until = now() + '1 minute'").await;
    assert_eq!(stays(&db).await, [true; 2]);

    execute(&db, "update lane set paused_until = now(), failure_count = 1, retry_at = now() + '1 hour'")
        .await;
    assert_eq!(stays(&db).await, [false; 2]);
    put_in_state(&db, &first, JobStatus::Claimed).await;
    assert_eq!(stays(&db).await, [true, false]);
}

#[testkit::test(OwnSchema)]
async fn open_transaction_keeps_it_only_if_it_has_written_to_the_outbox(db: PgPool) {
    let tomorrow = JobRequest::from(new_job("tomorrow")).run_at(chrono::Utc::now() + 24 * HOUR);
    let id = tomorrow.enqueue(&mut db.acquire().await.unwrap()).await.unwrap().id;
    let event = NewEvent { destination: NEWS.into(), body: "paid".into(), ..NewEvent::default() };
    for (write, keeps) in [
        ("enqueue", true),
        ("publish", true),
        ("cancel", true),
        ("reschedule", true),
        ("create table own as select count(*) from job", false),
        ("update outbox set last_error = null where false", false),
    ] {
        let mut tx = db.begin().await.unwrap();
        match write {
            "enqueue" => tailcar::enqueue_one(&mut tx, &new_job("new")).await.map(drop).unwrap(),
            "publish" => tailcar::publish(&mut tx, &event).await.map(drop).unwrap(),
            "cancel" => tailcar::cancel(&mut tx, &id).await.map(drop).unwrap(),
            "reschedule" => tailcar::reschedule(&mut tx, &id, chrono::Utc::now()).await.map(drop).unwrap(),
            sql => sqlx::query(sql).execute(&mut *tx).await.map(drop).unwrap(),
        }

        assert_eq!(stays(&db).await, [keeps; 2], "{write}");
        tx.rollback().await.unwrap();
    }
}
