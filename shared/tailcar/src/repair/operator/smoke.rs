//! The requests that the smoke test (`make smoke`) sends to the operator's Lambda function. The test checks a deployment in AWS
//! with jobs that have no effect.

use serde::Deserialize;
use serde_json::{Value, json};
use sqlx::PgPool;

use crate::Error;
use crate::fault::FaultPoint;

#[derive(Deserialize)]
#[serde(tag = "action", rename_all = "snake_case", deny_unknown_fields)]
#[expect(clippy::enum_variant_names, reason = "they are the names of the actions")]
pub(super) enum SmokeRequest {
    /// Enqueues test jobs for these destinations. `run` is a unique name for this run of the test.
    ///
    /// It also prepares the test of the sweeper, the function that deletes unused S3 objects. `make smoke` uploads an object
    /// with the key `artifacts/` followed by `run`. This request records that key as abandoned, so the sweeper should delete the
    /// object.
    StartSmoke {
        run: String,
        destinations: Vec<String>,
        /// A destination whose test jobs become due only after `late_seconds`. Until then their messages stay in its queue.
        late: Option<String>,
        late_seconds: i32,
    },
    /// Sends a wake-up, the SQS message that starts a relay which runs on demand. Returns how many wake-ups the relay had
    /// received before, so that the test can see whether the number rises.
    WakeSmoke,
    /// Cleans up after the test: removes its finished jobs and the database row of its S3 object. Returns how many of the jobs
    /// are left.
    EndSmoke { run: String, job_ids: Vec<String> },
}

pub(super) async fn answer(db: &PgPool, request: SmokeRequest) -> Result<Value, Error> {
    match request {
        SmokeRequest::StartSmoke { run, destinations, late, late_seconds } => {
            let job_ids = sqlx::query_scalar!(
                r#"
                -- smoke::start
                select tailcar_outbox.tailcar_start_smoke($1, $2, $3, $4) as "job_ids!"
                "#,
                run,
                &destinations,
                late,
                late_seconds,
            )
            .fetch_one(db)
            .fault_point("smoke::start")
            .await?;
            crate::wake().await;
            Ok(json!({ "job_ids": job_ids }))
        }
        SmokeRequest::WakeSmoke => {
            let received = sqlx::query_scalar!(
                r#"
                -- smoke::wake
                select received from tailcar_outbox.tailcar_wake_up
                "#,
            )
            .fetch_optional(db)
            .fault_point("smoke::wake")
            .await?;
            crate::wake().await;
            Ok(json!({ "received": received.unwrap_or(0) }))
        }
        SmokeRequest::EndSmoke { run, job_ids } => {
            let left = sqlx::query_scalar!(
                r#"
                -- smoke::end
                select tailcar_outbox.tailcar_end_smoke($1, $2) as "left!"
                "#,
                run,
                &job_ids,
            )
            .fetch_one(db)
            .fault_point("smoke::end")
            .await?;
            Ok(json!({ "left": left }))
        }
    }
}
