//! Fires the ticks of a stored schedule without waiting for them.

use sqlx::PgPool;
use sqlx::types::chrono::{DateTime, Utc};
use tailcar::periodic::Schedule;
use tailcar::{JobId, Payload};

/// Enqueues the job for the next tick of the stored schedule of type `P` with `key`, and returns its id. The job is due at once,
/// and its `tick()` is the scheduled time. Each further call fires the tick after that.
///
/// ```
/// # use tailcar::{Failure, Job, JobType, Payload, external};
/// # #[derive(serde::Serialize, serde::Deserialize)]
/// # struct Report { customer: String }
/// # impl Payload for Report { const TYPE: JobType = JobType::new("report"); }
/// # async fn send_report(_: &Job<Report>) -> Result<(), Failure> { Ok(()) }
/// # async fn save_settings(_: &sqlx::PgPool, _: &str, _: &str) {}
/// async fn report_is_sent_on_monday(db: sqlx::PgPool) {
///     let kit = tailcar_testkit::HandlerKit::install(db, external(send_report)).await;
///     save_settings(&kit.db, "acme", "0 9 * * MON").await;
///
///     let job = tailcar_testkit::fire_schedule::<Report>(&kit.db, "acme").await;
///     kit.deliver(&job).await;
///
///     kit.assert_succeeded(&job).await;
/// }
/// ```
///
/// # Panics
///
/// Panics if no such schedule has been committed.
pub async fn fire_schedule<P: Payload>(db: &PgPool, key: &str) -> JobId {
    let job_type = P::TYPE;
    let read = sqlx::query_as::<_, (String, String, DateTime<Utc>)>(
        "select cron, zone, greatest(enqueued_until, now()) from tailcar_outbox.tailcar_stored_schedule
          where (job_type, key, ends_at) = ($1, $2, 'infinity')",
    );
    let Some((cron, zone, after)) = read.bind(job_type.name).bind(key).fetch_optional(db).await.unwrap()
    else {
        panic!("there is no {} schedule with the key {key:?}", job_type.name)
    };
    sqlx::query_scalar::<_, String>("select tailcar_outbox.tailcar_fire_schedule($1, $2, $3, $4, $5, $6)")
        .bind(job_type.name)
        .bind(key)
        .bind(Schedule::in_zone(&cron, &zone).unwrap().next_after(after).unwrap())
        .bind(job_type.destination)
        .bind(job_type.max_attempts)
        .bind(job_type.max_age)
        .fetch_one(db)
        .await
        .unwrap()
        .parse()
        .unwrap()
}

/// Returns the job that a [declared schedule](tailcar::Pipeline::every) enqueues for `tick`, which its handler gets from
/// [`Job::tick`](tailcar::Job::tick). Pass it to [`HandlerKit::add`](crate::HandlerKit::add) or
/// [`first_attempt`](crate::first_attempt()).
pub fn at_tick(payload: impl Payload, tick: impl Into<chrono::DateTime<chrono::Utc>>) -> tailcar::JobRequest {
    payload.key(tailcar::job::tick::key(tick.into(), 1))
}
