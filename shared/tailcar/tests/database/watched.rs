//! Under `cargo lambda watch`, anybody on the network can invoke a program. A server on loopback plays that tool.

use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::json;
use sqlx::{ConnectOptions, PgPool};
use tailcar::Pipeline;
use testkit::jobs::queued_job;
use testkit::number::whole;
use testkit::runtime_api::RuntimeApi;

#[tokio::test]
#[ignore = "the program that the other test starts"]
async fn main_of_the_program() {
    if std::env::var("AWS_LAMBDA_RUNTIME_API").is_ok() {
        Pipeline::new().event_queue("audit").run().await.unwrap();
    }
}

#[testkit::test(OwnSchema)]
async fn invocation_under_cargo_lambda_watch_can_only_preview(db: PgPool) {
    let (job, minute) = (queued_job(&db).await, Duration::from_mins(1));
    let cancel = json!({ "action": "cancel", "job_ids": [job], "who": "eve", "why": "test" });
    let mut preview = cancel.clone();
    preview["dry_run"] = true.into();
    let refused = [
        cancel,
        json!({ "action": "pause", "destination": "audit", "seconds": 60, "who": "eve", "why": "test" }),
        json!({ "action": "inspect", "job_ids": [job] }),
        json!({ "action": "delete", "job_ids": [job], "who": "eve", "why": "test", "dry_run": true }),
        json!({ "requestContext": { "authorizer": { "iam": { "userArn": "eve" } } }, "dry_run": true }),
    ];
    // Without a function's name, the program is a local run.
    for function in [None, Some("operator")] {
        let lambda = RuntimeApi::start().await;
        let environment = lambda.environment("jobs");
        let mut program = Command::new(std::env::current_exe().unwrap())
            .args(["--ignored", "--exact", "database::watched::main_of_the_program"])
            .env_clear()
            .envs(environment.clone())
            .env("AWS_LAMBDA_RUNTIME_API", format!("http://{}/.rt/jobs", environment[0].1))
            .envs(function.map(|name| ("TAILCAR_FUNCTION", name)))
            .envs([("AWS_ENDPOINT_URL", "http://127.0.0.1:1"), ("AWS_EC2_METADATA_DISABLED", "true")])
            .envs([("AWS_REGION", "eu-west-1"), ("TAILCAR_PORT", "0"), ("DATABASE_CONNECTIONS_MAX", "4")])
            .env("DATABASE_URL", db.connect_options().to_url_lossy().as_str())
            .stdout(Stdio::null())
            .spawn()
            .unwrap();

        let mut responses = Vec::new();
        for event in [&preview].into_iter().chain(&refused) {
            responses.push(tokio::time::timeout(minute, lambda.offer(event.clone(), minute)).await);
        }

        program.kill().unwrap();
        program.wait().unwrap();
        let mut responses = responses.into_iter().map(|response| response.unwrap().unwrap());
        assert_eq!(responses.next().unwrap().unwrap()["dry_run"], true, "{function:?}");
        for response in responses {
            assert!(response.unwrap_err().to_string().contains("only dry runs"), "{function:?}");
        }
    }
    assert_eq!(whole(&db, "select count(*) from jobs where dead_reason = 'CANCELLED'").await, 0);
}
