//! Installs the outbox in a test's database, and checks which jobs the code under test has enqueued, and which events
//! it has published.

use serde_json::Value;
use sqlx::types::Json;
use sqlx::{AssertSqlSafe, PgPool};
use tailcar::database::migrate;
use tailcar::{NewEvent, Payload, Pipeline};

/// Adds an outbox to `db` as [`tailcar::migrate`] does, unless it has one. It creates no PostgreSQL roles, because those belong
/// to the whole server and would outlive the test's database.
pub async fn install(db: &PgPool) {
    let mut connection = db.acquire().await.unwrap();
    if migrate::find_outbox(&mut connection).await.unwrap().is_none() {
        let install = sqlx::raw_sql(AssertSqlSafe(migrate::migration_sql_without_roles()));
        install.execute(&mut *connection).await.unwrap();
    }
}

/// Stores the job types of `pipeline` in the database, as a worker or a deployment to AWS does.
///
/// From then on, when a job is given up in the test, the database enqueues the [failure job](Pipeline::on_failure) that the
/// pipeline names for its type. [`enqueued`] lists the failure job, and a [`HandlerKit`](crate::HandlerKit) with that job's
/// handler can run it.
///
/// # Panics
///
/// Panics if the pipeline has a mistake that would keep it from starting.
pub async fn declare(db: &PgPool, pipeline: &Pipeline) {
    install(db).await;
    pipeline.declare_job_types(db).await.unwrap_or_else(|error| panic!("{error}"));
}

/// Returns the payloads of all committed jobs of type `P`, oldest first. Cancelled jobs are left out.
pub async fn enqueued<P: Payload>(db: &PgPool) -> Vec<P> {
    let payloads = sqlx::query_scalar::<_, String>(
        "select payload::text from tailcar_outbox.jobs
          where job_type = $1 and dead_reason is distinct from 'CANCELLED'
          order by created_at, enqueued_at",
    );
    let payloads = payloads.bind(P::TYPE.name).fetch_all(db).await.unwrap();
    let read =
        |text: &String| tailcar::job::read_payload(text).unwrap_or_else(|error| panic!("{text}: {error}"));
    payloads.iter().map(read).collect()
}

/// Returns the committed integration events for `queue`, oldest first.
pub async fn published(db: &PgPool, queue: &str) -> Vec<NewEvent> {
    let rows = sqlx::query_as(
        "select destination, body, coalesce(attributes, '{}'), ordering_key, external_id from tailcar_outbox.integration_event
          where destination = $1
          order by sequence",
    );
    let event = |(destination, body, Json(attributes), ordering_key, id)| NewEvent {
        destination,
        body,
        attributes,
        ordering_key,
        id,
    };
    rows.bind(queue).fetch_all(db).await.unwrap().into_iter().map(event).collect()
}

/// Asserts that exactly one job with `payload` was [`enqueued`].
///
/// ```
/// # use tailcar::{JobType, Payload};
/// # #[derive(serde::Serialize, serde::Deserialize)]
/// # struct Welcome { user_id: i64 }
/// # impl Payload for Welcome { const TYPE: JobType = JobType::new("welcome"); }
/// # async fn sign_up(_: &sqlx::PgPool) -> i64 { 17 }
/// async fn new_user_is_welcomed(db: sqlx::PgPool) {
///     tailcar_testkit::install(&db).await;
///
///     let user_id = sign_up(&db).await;
///
///     tailcar_testkit::assert_enqueued(&db, Welcome { user_id }).await;
/// }
/// ```
pub async fn assert_enqueued<P: Payload>(db: &PgPool, payload: P) {
    let json = |payload: &P| serde_json::to_value(payload).unwrap();
    let (wanted, all): (_, Vec<Value>) = (json(&payload), enqueued(db).await.iter().map(json).collect());
    let found = all.iter().filter(|other| **other == wanted).count();
    let name = P::TYPE.name;
    assert!(
        found == 1,
        "expected one {name} job with {wanted}, but found {found} among {}",
        Value::from(all)
    );
}
