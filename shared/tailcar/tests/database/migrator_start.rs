//! A migrator that cannot start still responds to CloudFormation. Servers on loopback play Lambda and the bucket.

use std::process::{Command, Stdio};
use std::time::Duration;

use axum::Router;
use axum::routing::put;
use serde_json::{Value, json};
use tailcar::Pipeline;
use testkit::http::Server;
use testkit::runtime_api::RuntimeApi;
use tokio::sync::mpsc;

/// Runs this binary as the migrator, and returns what CloudFormation receives for its request.
async fn response(request_type: &str, variables: &[(&str, &str)]) -> Value {
    let (responses, mut received) = mpsc::unbounded_channel();
    let store = put(async move |body: String| responses.send(body).unwrap());
    let bucket = Server::start(Router::new().route("/response", store)).await;
    let event = json!({
        "RequestType": request_type, "ResponseURL": format!("{}/response", bucket.url()), "StackId": "stack",
        "RequestId": "one", "LogicalResourceId": "Schema",
    });
    let lambda = RuntimeApi::start().await;
    let _answer = lambda.offer(event, Duration::ZERO);
    let mut migrator = Command::new(std::env::current_exe().unwrap())
        .args(["--ignored", "--exact", "database::migrator_start::main_of_the_migrator"])
        .env_clear()
        .envs(lambda.environment("migrator"))
        .env("AWS_ENDPOINT_URL", bucket.url())
        .envs([
            ("TAILCAR_FUNCTION", "migrator"),
            ("AWS_EC2_METADATA_DISABLED", "true"),
            ("AWS_REGION", "eu-west-1"),
        ])
        .envs([("DATABASE_URL", "postgres://127.0.0.1:1/none"), ("DATABASE_CONNECTIONS_MAX", "1")])
        .envs(variables.iter().copied())
        .stdout(Stdio::null())
        .spawn()
        .unwrap();

    let response = tokio::time::timeout(Duration::from_mins(1), received.recv()).await;

    migrator.kill().unwrap();
    migrator.wait().unwrap();
    response.expect("CloudFormation got no response").unwrap().parse().unwrap()
}

#[tokio::test]
#[ignore = "the program that the other test starts"]
async fn main_of_the_migrator() {
    let queue = std::env::var("NO_QUEUE").is_err();
    let pipeline = if queue { Pipeline::new().event_queue("audit") } else { Pipeline::new() };
    if std::env::var("TAILCAR_FUNCTION").is_ok() {
        pipeline.run().await.unwrap();
    }
}

#[tokio::test]
async fn migrator_that_cannot_start_fails_a_deploy_with_the_cause_and_lets_a_deletion_pass() {
    for (variable, cause) in [
        (("DATABASE_CONNECTIONS_MAX", "many"), "DATABASE_CONNECTIONS_MAX"),
        (("DATABASE_URL", "postgres://127.0.0.1:port"), "invalid port"),
        (("FUNCTION_POOLER_HOST", "postgres://shop@pooler/shop"), "PoolerHost is a URL"),
        (("NO_QUEUE", "true"), "the pipeline is empty"),
    ] {
        let created = response("Create", &[variable]).await;

        assert_eq!(created["Status"], "FAILED");
        assert!(created["Reason"].as_str().unwrap().contains(cause), "{created}");
        assert_eq!(response("Delete", &[variable]).await["Status"], "SUCCESS");
    }
}
