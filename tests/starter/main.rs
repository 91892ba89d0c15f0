//! A pipeline that starts a workflow in Temporal for each test job, and writes that down as the job's effect.

use std::env::var;

use system_tests::subject::JOB_TYPE;
use tailcar::workflow::{Starter, Temporal, TemporalSettings};
use tailcar::{Failed, Pipeline};

/// Prevents no second effect, as in all test jobs.
const RECORD: &str = "insert into subject_effect (job_id) \
                      select split_part($1, '-', 1) from tailcar_outbox.job where payload = $2";

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Failed> {
    let settings = TemporalSettings {
        address: var("TEMPORAL_ADDRESS")?,
        namespace: "default".to_owned(),
        api_key: None,
        workflow_type: "Test".to_owned(),
        // Its own for each scenario, which counts its runs.
        task_queue: var("ARTIFACT_BUCKET")?,
    };
    Pipeline::new().handler(Starter::new(JOB_TYPE, Temporal::new(settings)?).recording(RECORD)).run().await
}
