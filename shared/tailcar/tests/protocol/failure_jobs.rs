//! The transaction that records a death enqueues one failure job, and a redrive makes that job stale.

use std::time::Duration;

use serde_json::{Value, json};
use sqlx::{AssertSqlSafe, PgPool};
use tailcar::attempt::answer::Answer;
use tailcar::attempt::claim::{Answered, JobRef, claim_batch};
use tailcar::database::Declarations;
use tailcar::database::job_types::Declaration;
use tailcar::job::JobStatus;
use tailcar::{DeadReason, Job, JobId, JobType, NewJob};
use testkit::consumer::claim_new_first;
use testkit::give_back;
use testkit::jobs::{
    DESTINATION, LEASE, age, asked, claimed, end_lease, new_job, put_in_state, queued, queued_job, redrive,
    row,
};
use testkit::number::whole;

const WORK: JobType = JobType::new(DESTINATION);
const FAILED: JobType =
    JobType::new("failed").destination("aftermath").max_attempts(17).max_age(Duration::from_hours(72));

async fn declare(db: &PgPool) {
    let work = Declaration::new(&WORK, Vec::new()).on_failure(Some(FAILED.name.to_owned()));
    Declarations::of_job_types(vec![work, Declaration::new(&FAILED, Vec::new())])
        .apply_once(db)
        .await
        .unwrap();
}

async fn execute(db: &PgPool, statements: &str) {
    sqlx::raw_sql(AssertSqlSafe(statements)).execute(db).await.unwrap();
}

async fn dead(db: &PgPool) -> JobId {
    let id = queued_job(db).await;
    put_in_state(db, &id, JobStatus::Dead).await;
    id
}

/// The failure jobs of a job that have their message, oldest first.
async fn failure_jobs(db: &PgPool, id: &JobId) -> Vec<JobId> {
    let ids =
        "select job_id from job join outbox using (job_id) where death ->> 'job_id' = $1 order by sequence";
    let ids: Vec<String> = sqlx::query_scalar(ids).bind(id.as_str()).fetch_all(db).await.unwrap();
    ids.into_iter().map(|id| id.try_into().unwrap()).collect()
}

/// Delivers the job's message, as a consumer of `destination` does.
async fn deliver(db: &PgPool, destination: &str, id: &JobId) -> Answered {
    claim_new_first(db, destination, &[asked(db, id).await], LEASE).await.unwrap().remove(0)
}

#[testkit::test(OwnSchema)]
async fn each_cause_of_death_enqueues_one_failure_job_that_can_read_it(db: PgPool) {
    declare(&db).await;
    let job = async |name, max_attempts, max_age| {
        queued(&db, &NewJob { max_attempts, max_age, ..new_job(name) }).await
    };
    let (refused, exhausted, crashed) = (dead(&db).await, job("a", 1, None).await, job("b", 1, None).await);
    let (expired, unsendable) = (job("c", 8, Some(LEASE)).await, job("d", 8, None).await);
    let claim = claimed(&db, &exhausted).await.claim;
    for _ in 0..2 {
        let _ = give_back::retry(&db, &claim, Duration::ZERO, "it is away").await.unwrap();
    }
    claimed(&db, &crashed).await;
    end_lease(&db, &crashed).await;
    age(&db, &expired).await;
    let bury = format!("select tailcar_bury('{{{unsendable}}}', '{{0}}', '{{NO_QUEUE}}', '{{gone}}')");
    execute(&db, &bury).await;

    for (id, reason, error) in [
        (refused, "UNREADABLE", Some("it cannot be read")),
        (exhausted, "ATTEMPTS_EXHAUSTED", Some("it is away")),
        (
            crashed,
            "ATTEMPTS_EXHAUSTED",
            Some("the last attempt never ended: its process was killed, ran out of time or of memory"),
        ),
        (expired, "EXPIRED", None),
        (unsendable, "UNSENDABLE", Some("NO_QUEUE: gone")),
    ] {
        for _ in 0..2 {
            deliver(&db, DESTINATION, &id).await;
        }
        let [failure_job] = failure_jobs(&db, &id).await.try_into().expect(reason);
        let claimed = deliver(&db, FAILED.destination, &failure_job).await.job.unwrap();
        let job = Job::<Value>::read(&FAILED, claimed).unwrap();
        let death = job.death().unwrap();
        assert_eq!((&death.job_id, death.reason.as_str(), death.error.as_deref()), (&id, reason, error));
        let dead = row(&db, &id).await;
        assert_eq!((&dead["payload"], &dead["dead_reason"]), (&job.payload, &json!(reason)));
        let row = row(&db, &failure_job).await;
        assert_eq!((&row["max_attempts"], &row["max_age"]), (&json!(17), &json!("72:00:00")));
    }
}

#[testkit::test(OwnSchema)]
async fn cancelling_superseding_or_deleting_a_job_in_any_state_enqueues_none(db: PgPool) {
    declare(&db).await;
    for status in testkit::jobs::ORDINARY_STATES {
        for statement in ["select tailcar_cancel_job(job_id) from job", "delete from job"] {
            let id = queued_job(&db).await;
            put_in_state(&db, &id, status).await;

            execute(&db, &format!("{statement} where job_id = '{id}'")).await;

            let of_its_own_death = usize::from(status == JobStatus::Dead);
            assert_eq!(failure_jobs(&db, &id).await.len(), of_its_own_death, "{status}: {statement}");
        }
    }
    let stale = queued_job(&db).await;
    let _ = give_back::bury(&db, &claimed(&db, &stale).await.claim, &DeadReason::Stale, "old").await.unwrap();
    assert_eq!(failure_jobs(&db, &stale).await, []);
}

#[testkit::test(OwnSchema)]
async fn redrive_skips_the_failure_job_that_has_not_started_and_the_next_death_gets_another(db: PgPool) {
    declare(&db).await;
    let id = dead(&db).await;

    redrive(&db, &id).await;
    put_in_state(&db, &id, JobStatus::Dead).await;

    let [first, second] = failure_jobs(&db, &id).await.try_into().unwrap();
    assert_eq!(deliver(&db, FAILED.destination, &first).await.answer, Answer::Stale);
    assert_eq!(row(&db, &first).await["last_error"], "skipped, since the dead job was redriven");
    assert_eq!(deliver(&db, FAILED.destination, &second).await.answer, Answer::Won);
}

#[testkit::test(OwnSchema)]
async fn failure_job_that_is_redriven_together_with_its_dead_job_is_skipped(db: PgPool) {
    declare(&db).await;
    let id = dead(&db).await;
    let [failure_job] = failure_jobs(&db, &id).await.try_into().unwrap();
    let claim = deliver(&db, FAILED.destination, &failure_job).await.job.unwrap().claim;
    let _ = give_back::bury(&db, &claim, &DeadReason::Handler("AWAY"), "the same outage").await.unwrap();

    redrive(&db, &failure_job).await;
    redrive(&db, &id).await;

    assert_eq!(deliver(&db, FAILED.destination, &failure_job).await.answer, Answer::Stale);
    assert_eq!(whole(&db, "select count(*) from job").await, 2);
}

#[testkit::test(OwnSchema)]
async fn failure_job_still_runs_after_its_dead_job_was_dismissed_cancelled_or_deleted(db: PgPool) {
    declare(&db).await;
    for statement in [
        "update job_death set dismissed_at = now()",
        "select tailcar_cancel_job(job_id) from job",
        "delete from job",
    ] {
        let id = dead(&db).await;
        execute(&db, &format!("{statement} where job_id = '{id}'")).await;

        let [failure_job] = failure_jobs(&db, &id).await.try_into().unwrap();

        let claimed = deliver(&db, FAILED.destination, &failure_job).await.job.expect(statement);
        assert_eq!(Job::<Value>::read(&FAILED, claimed).unwrap().death().unwrap().reason, "UNREADABLE");
    }
}

#[testkit::test(OwnSchema)]
async fn death_waits_for_no_other_row_and_its_rollback_takes_the_failure_job_along(db: PgPool) {
    declare(&db).await;
    let id = dead(&db).await;
    redrive(&db, &id).await;
    let claim = claimed(&db, &id).await.claim;
    let mut neighbour = db.begin().await.unwrap();
    let locks = "select from tailcar_job_type for update; select from outbox where is_failure_job for update;
                 select from job where death is not null for update";
    sqlx::raw_sql(locks).execute(&mut *neighbour).await.unwrap();
    let mut tx = db.begin_with("begin; set local lock_timeout = '1ms'").await.unwrap();

    let _ = give_back::bury(&mut *tx, &claim, &DeadReason::Handler("AGAIN"), "it failed").await.unwrap();

    let count = sqlx::query_scalar::<_, i64>("select count(death) from job");
    assert_eq!(count.fetch_one(&mut *tx).await.unwrap(), 2);
    tx.rollback().await.unwrap();
    assert_eq!(failure_jobs(&db, &id).await.len(), 1);
}

#[testkit::test(OwnSchema)]
async fn jobs_that_expire_in_one_statement_get_one_failure_job_each(db: PgPool) {
    declare(&db).await;
    let jobs = "select tailcar_enqueue_job('news', jsonb_build_object('n', n), max_age => '1 min') from generate_series(1, 500) as n";
    execute(&db, jobs).await;
    testkit::elapse(&db, Duration::from_hours(1)).await;
    let ids: Vec<String> = sqlx::query_scalar("select job_id from job").fetch_all(&db).await.unwrap();
    let message = |id: &String| JobRef::new(id.parse().unwrap(), 0);
    let each_twice: Vec<_> = ids.iter().chain(&ids).map(message).collect();

    claim_batch(&db, DESTINATION, &each_twice, LEASE).await.unwrap();

    let pairs = "select count(*) from job as failure
                   join job as dead on dead.job_id = failure.death ->> 'job_id' and dead.payload = failure.payload";
    assert_eq!((whole(&db, pairs).await, whole(&db, "select count(*) from outbox").await), (500, 500));
}

#[testkit::test(OwnSchema, medium)]
async fn statement_that_ends_large_jobs_without_a_claim_leaves_some_to_the_next(db: PgPool) {
    declare(&db).await;
    // Otherwise the parked jobs that are left would be admitted.
    execute(&db, "insert into lane (destination, pause_count, paused_until) values ('news', 1, 'infinity')")
        .await;
    // Fifteen numbers of this length take little time to enqueue, and count as 1,965,000 bytes.
    let expired = "truncate job cascade;
                   select tailcar_enqueue_in_group('acme', 'news', jsonb_build_object('n', array_fill(1e131000, '{15}')), max_age => '1 min')
                     from generate_series(1, 20)";
    let bury = "select tailcar_bury(array_agg(job_id), array_agg(send_round), array_agg('NO_QUEUE'::text), array_agg('gone'::text))
                  from outbox where job_type = 'news'";
    for statement in ["select tailcar_admit('news')", bury] {
        execute(&db, expired).await;
        testkit::elapse(&db, Duration::from_hours(1)).await;

        for failure_jobs in [18, 20] {
            execute(&db, statement).await;
            assert_eq!(whole(&db, "select count(death) from job").await, failure_jobs, "{statement}");
        }
    }
}

#[testkit::test(OwnSchema)]
async fn declaration_ends_when_code_without_it_writes_the_job_type(db: PgPool) {
    declare(&db).await;
    assert_eq!(failure_jobs(&db, &dead(&db).await).await.len(), 1);

    Declarations::of_job_types(vec![Declaration::new(&WORK, Vec::new())]).apply_once(&db).await.unwrap();

    assert_eq!(failure_jobs(&db, &dead(&db).await).await, []);
}
